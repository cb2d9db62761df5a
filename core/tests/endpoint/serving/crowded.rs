//! A reply that crosses a mesh in which the caller's station has reached a limit.

use tidings::call::{Call, CallError, CallId, ServiceId};
use tidings::code::PublishRefusal;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, RealmId, StationLimits};

const SECOND: Duration = Duration::from_secs(1);

/// Adds a node that dials only one station, and serves the procedure `echo`.
fn add_node(bed: &mut Testbed, station: usize) -> (Host, ServiceId) {
    let node = bed.add_node();
    bed.dial_only(node, bed.station(station));
    bed.restart(node);
    let service = bed.with(node, |it, now| {
        it.serve(now, RealmId::of_name("demo"), "echo")
    });
    bed.run_for(SECOND / 100);
    (node, service.unwrap())
}

fn call(bed: &mut Testbed, caller: Host, target: Host) -> CallId {
    let call = Call::new(RealmId::of_name("demo"), bed.id(target), "echo", vec![1]);
    let id = bed.with(caller, |it, now| it.call(now, &call));
    bed.run_for(SECOND / 100);
    id.unwrap()
}

#[test]
fn a_reply_from_a_peer_passes_a_station_that_can_remember_no_more() {
    let mut bed = Testbed::new(Setup::open().stations(2).configure(|config| {
        let mut limits = StationLimits::default();
        limits.dedup_entries = 16;
        config.limits(limits)
    }));
    let ((caller, _), (target, service)) = (add_node(&mut bed, 0), add_node(&mut bed, 1));
    let open = call(&mut bed, caller, target);
    let request = bed.with(target, |it, _| it.poll_request(service)).unwrap();

    // These calls fill the table of the caller's station alone.
    let mut last_result = None;
    for _ in 0..16 {
        let (node, _) = add_node(&mut bed, 0);
        let id = call(&mut bed, node, node);
        last_result = bed.with(node, |it, _| it.poll_reply(id));
    }
    let refusal = CallError::PublishRefused(PublishRefusal::DedupFull);
    assert_eq!(last_result, Some(Err(refusal)));

    let replied = bed.with(target, |it, now| it.reply(now, request.id, Ok(&[2])));
    replied.unwrap();
    bed.run_for(SECOND);
    assert_eq!(
        bed.with(caller, |it, _| it.poll_reply(open)),
        Some(Ok(vec![2]))
    );
}
