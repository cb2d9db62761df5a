//! Calls through stations that can remember only a few publications.

use tidings::call::Call;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, RealmId, StationLimits};

const SECOND: Duration = Duration::from_secs(1);

/// Makes many times more calls than a station could remember, and than a target's credit.
fn answers_each_call_once(stations: usize, dial: impl Fn(&mut Testbed, [Host; 2])) {
    let mut bed = Testbed::new(Setup::open().stations(stations).configure(|config| {
        let mut limits = StationLimits::default();
        limits.dedup_entries = 16;
        config.limits(limits)
    }));
    let (realm, caller, target) = (RealmId::of_name("demo"), bed.add_node(), bed.add_node());
    dial(&mut bed, [caller, target]);
    let service = bed.with(target, |it, now| it.serve(now, realm, "echo"));
    let service = service.unwrap();
    bed.run_for(SECOND);

    let calls = Vec::from_iter((0..100).map(|number| {
        let call = Call::new(realm, bed.id(target), "echo", vec![number]);
        bed.with(caller, |it, now| it.call(now, &call)).unwrap()
    }));
    let mut runs = 0;
    for _ in 0..20 {
        bed.run_for(SECOND / 10);
        while let Some(request) = bed.with(target, |it, _| it.poll_request(service)) {
            let replied = bed.with(target, |it, now| {
                it.reply(now, request.id, Ok(&request.body))
            });
            replied.unwrap();
            runs += 1;
        }
    }
    for (call, number) in calls.into_iter().zip(0..) {
        let reply = bed.with(caller, |it, _| it.poll_reply(call));
        assert_eq!(reply, Some(Ok(vec![number])));
    }
    assert_eq!(runs, 100);
    bed.run_until(60 * SECOND, |bed| bed.is_settled());
    bed.check().unwrap();
}

#[test]
fn calls_take_no_room_in_the_table_of_copies() {
    answers_each_call_once(1, |_, _| {});
}

#[test]
fn calls_cross_a_mesh_without_room_in_its_tables() {
    answers_each_call_once(2, |bed, nodes| {
        for (station, node) in nodes.into_iter().enumerate() {
            bed.dial_only(node, bed.station(station));
            bed.restart(node);
        }
    });
}

#[test]
fn the_copies_from_several_stations_do_not_use_up_the_credit_of_a_target() {
    answers_each_call_once(3, |_, _| {});
}
