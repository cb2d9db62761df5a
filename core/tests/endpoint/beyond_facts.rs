//! What an endpoint offers beyond sending and reading: links, views, calls and new grants.

use tidings::call::{Call, CallError};
use tidings::crypto::SecretKey;
use tidings::endpoint::{Address, Endpoint, Error, Settings, Step};
use tidings::latest::{Change, Status};
use tidings::testbed::{Host, Testbed};
use tidings::{
    Action, Binding, Duration, Entropy, Group, Misuse, Ready, RealmId, Refusal, Sources,
    StationRef, Token,
};

const MINUTE: Duration = Duration::from_secs(60);

fn links(bed: &Testbed, node: Host) -> usize {
    let is_link = |step: &&Step<'_>| matches!(step, Step::Linked(StationRef(0)));
    bed.steps(node).iter().filter(is_link).count()
}

fn is_announced(bed: &Testbed, node: Host, wanted: Ready) -> bool {
    let mut steps = bed.steps(node).iter();
    steps.any(|step| matches!(step, Step::Other(Action::Ready(ready)) if *ready == wanted))
}

#[test]
fn each_link_is_announced_once_when_its_handshake_has_ended() {
    let mut bed = Testbed::open();
    let node = bed.add_node();
    bed.run_for(MINUTE);
    assert_eq!(links(&bed, node), 1);

    bed.cut(node);
    bed.run_for(MINUTE);
    bed.restore(node);
    bed.delay(node, Duration::from_secs(1));
    assert!(bed.run_until(MINUTE, |bed| links(bed, node) == 2));
    let link = bed.with(node, |node, _| node.client().status().links[0]);
    assert_eq!(link.state, tidings::LinkState::Up);
    bed.run_for(MINUTE);
    assert_eq!(links(&bed, node), 2);
}

#[test]
fn a_call_succeeds_as_soon_as_the_link_is_announced() {
    let (mut bed, realm) = (Testbed::private("demo/acme"), RealmId::of_name("demo"));
    let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
    let service = bed.with(pump, |node, now| node.serve(now, realm, "start"));
    let (service, call) = (
        service.unwrap(),
        Call::new(realm, bed.id(pump), "start", "now"),
    );
    let start = |node: &mut Endpoint, now| node.call(now, &call);

    bed.cut(desk);
    assert_eq!(bed.with(desk, start), Err(CallError::NoStation));
    bed.restore(desk);
    bed.delay(desk, Duration::from_millis(100));
    assert!(bed.run_until(MINUTE, |bed| links(bed, desk) == 2));
    let id = bed.with(desk, start).unwrap();

    assert!(bed.run_until(MINUTE, |bed| {
        let is_ready = is_announced(bed, pump, Ready::Service(service));
        is_ready
            && bed.with(pump, |node, now| {
                let request = node.poll_request(service);
                request.is_some_and(|it| node.reply(now, it.id, Ok(&it.body)).is_ok())
            })
    }));
    assert!(bed.run_until(MINUTE, |bed| is_announced(bed, desk, Ready::Call(id))));
    let reply = bed.with(desk, |node, _| node.poll_reply(id));
    assert_eq!(reply, Some(Ok(b"now".to_vec())));
}

#[test]
fn a_view_has_the_newest_sealed_value_and_announces_its_changes() {
    let mut bed = Testbed::private("demo/acme");
    let (office, valve) = (bed.invite("office"), bed.invite("valve"));
    let set = |bed: &mut Testbed, value: u32| {
        let sent = bed.with(office, |node, now| {
            node.submit(now, "demo/acme/flow", &value)
        });
        sent.unwrap();
        bed.run_for(MINUTE);
    };
    set(&mut bed, 1);
    set(&mut bed, 2);
    let view = bed.with(valve, |node, now| {
        node.latest(now, "demo/acme/**", Sources::Invited)
    });
    let view = view.unwrap();
    bed.run_for(MINUTE);
    bed.with(valve, |node, _| {
        let values = node.client().view(view).unwrap();
        assert_eq!(values.status(), Status::Live);
        assert_eq!(values.get("demo/acme/flow").unwrap().decode(), Ok(2));
        while node.poll_change(view).is_some() {}
    });

    bed.take_steps(valve);
    set(&mut bed, 3);
    assert!(is_announced(&bed, valve, Ready::View(view)));
    let change = bed.with(valve, |node, _| node.poll_change(view));
    assert!(matches!(change, Some(Change::Set(fact)) if fact.decode() == Ok(3)));
}

#[test]
fn a_view_of_members_needs_the_key_of_their_realm() {
    let mut bed = Testbed::open();
    let node = bed.add_node();
    let view = bed.with(node, |node, now| {
        node.latest(now, "demo/**", Sources::Invited)
    });
    assert_eq!(view, Err(Error::UnknownMembers));
}

#[test]
fn a_running_node_takes_a_new_grant() {
    let mut bed = Testbed::private("demo/acme");
    let pump = bed.invite("pump");
    let group = Group::new(RealmId::of_name("demo"), "demo/acme").pull_keys();
    bed.restart_with(pump, |it| it.group(group.token(Token::new(Vec::new()))));
    let send = |bed: &mut Testbed| {
        let sent = bed.with(pump, |node, now| node.submit(now, "demo/acme/a", &1));
        sent.unwrap();
        bed.run_for(MINUTE);
        bed.results(pump).pop().unwrap().1
    };
    let refused = send(&mut bed);
    assert!(matches!(
        refused,
        Err(Error::Refused(Refusal::Group { .. }))
    ));

    let granted = bed.grant(pump, MINUTE * 60);
    let joined = bed.with(pump, |node, now| node.join_group(now, granted));
    joined.unwrap();
    send(&mut bed).unwrap();
}

#[test]
fn a_link_that_the_driver_must_secure_is_never_plain() {
    let mut bed = Testbed::open();
    let host = bed.add_node();
    let (now, station) = (bed.now(host), bed.id(bed.station(0)));
    let settings = Settings::new(SecretKey::from_seed([1; 32]))
        .station(Address::secured(station, "station", 7400))
        .station(Address::local(([127, 0, 0, 1], 7400).into()).unwrap());
    let mut node = Endpoint::new(settings, None, now, Entropy::from_os([2; 32])).unwrap();
    while !matches!(node.poll(now), Step::Wait(_)) {}

    let first = StationRef(0);
    assert_eq!(node.connected(now, first), Err(Misuse::LocalNotAllowed));
    let (exporter, peer) = ([3; 32], station);
    let secured = node.connected_with(now, first, Binding::Proved { exporter, peer });
    assert_eq!(secured, Ok(()));
}
