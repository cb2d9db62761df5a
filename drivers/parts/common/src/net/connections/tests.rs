use super::*;
use crate::net::transport::tests::{Pipe, ends, sessions};
use crate::{NodeSettings, StationSettings};
use tidings::crypto::SecretKey;
use tidings::{Client, LinkState, Station};

type Node = Connections<Client, Pipe>;
type Relay = Connections<Station, Pipe>;

fn key(part: u8) -> SecretKey {
    SecretKey::from_seed([part; 32])
}

fn node() -> Node {
    let station = key(1).node_id();
    let settings = NodeSettings::new(key(2)).station(&format!("tls://{station}@127.0.0.1:1"));
    let parts = settings.unwrap().build().unwrap();
    Connections::new(parts.client, parts.clock, 10)
}

fn relay() -> Relay {
    let settings = StationSettings::new(key(1)).listen("tls://127.0.0.1:0");
    let parts = settings.unwrap().build().unwrap();
    Connections::new(parts.station, parts.clock, 1000)
}

/// The node's first dial request.
fn dial(node: &mut Node) -> Dial {
    match node.step() {
        Step::Dial(dial) => dial,
        other => panic!("a dial, not {other:?}"),
    }
}

/// Connects both sides in memory, without readiness events.
fn connect(node: &mut Node, relay: &mut Relay) -> [usize; 2] {
    let dial = dial(node);
    let ((near, far), (dialling, answering)) = (ends(), sessions());
    let numbers = [node.new_token(), relay.new_token()];
    let near = Transport::new(near, Some(dialling), None);
    node.admit(numbers[0], near, Some((dial.station, 1)));
    relay.admit(numbers[1], Transport::new(far, Some(answering), None), None);
    numbers
}

/// Steps both sides until the condition holds.
fn run(
    node: &mut Node,
    relay: &mut Relay,
    numbers: [usize; 2],
    holds: impl Fn(&Node, &Relay) -> bool,
) {
    for _ in 0..1000 {
        if holds(node, relay) {
            return;
        }
        node.push(numbers[0]);
        relay.push(numbers[1]);
        for _ in 0..4 {
            node.step();
            relay.step();
        }
    }
    panic!("it holds in time");
}

fn is_up(node: &Node) -> bool {
    let links = node.machine().status().links;
    links.iter().any(|link| link.state == LinkState::Up)
}

#[test]
fn a_connection_becomes_a_link_and_ends_on_both_sides() {
    let (mut node, mut relay) = (node(), relay());
    let numbers = connect(&mut node, &mut relay);
    assert!(node.owns(numbers[0]) && !node.owns(9));
    run(&mut node, &mut relay, numbers, |node, _| is_up(node));
    assert_eq!(relay.machine().status().links.len(), 1);
    assert!(node.io.bytes_written > 0 && relay.io.bytes_read > 0);
    assert!(node.socket(numbers[0]).is_some());
    node.close();
    run(&mut node, &mut relay, numbers, |node, relay| {
        node.is_closed() && relay.machine().status().links.is_empty()
    });
    assert!(node.socket(numbers[0]).is_none());
    // A closed node stops dialling, and a killed station has no sockets.
    assert!(!matches!(node.step(), Step::Dial(_)));
    relay.kill();
    assert!(relay.is_closed());
}

#[test]
fn a_failed_attempt_requests_the_next_address() {
    let (mut node, mut relay) = (node(), relay());
    let first = dial(&mut node);
    assert_eq!((first.next, first.failure.code()), (0, ""));
    let (near, mut far) = ends();
    far.shut().unwrap();
    let number = node.new_token();
    let transport = Transport::new(near, Some(sessions().0), None);
    node.admit(number, transport, Some((first.station, 1)));
    let again = (0..4).find_map(|_| match node.step() {
        Step::Dial(dial) => Some(dial),
        _ => None,
    });
    let again = again.expect("the next address");
    assert_eq!((again.next, again.failure.code()), (1, "closed"));
    node.dial_failed(again);
    assert_eq!(
        node.machine().status().links[0].dial_failure,
        Some("closed")
    );
    // A failed incoming connection is counted and not redialled.
    let (near, mut far) = ends();
    far.shut().unwrap();
    let number = relay.new_token();
    relay.admit(number, Transport::new(near, Some(sessions().1), None), None);
    for _ in 0..4 {
        assert!(!matches!(relay.step(), Step::Dial(_)));
    }
    assert_eq!(relay.io.refused_connections, 1);
    assert_eq!(relay.tls_faults.total(), 1);
    assert!(relay.socket(number).is_none());
}

#[test]
fn a_listener_token_is_returned_to_the_loop() {
    let mut relay = relay();
    let number = relay.new_token();
    let turn =
        |relay: &mut Relay| (0..4).any(|_| matches!(relay.step(), Step::Turn(at) if at == number));
    assert!(turn(&mut relay));
    assert!(!turn(&mut relay));
    let soon = relay.now().mono;
    relay.arm(number, soon);
    assert!(turn(&mut relay));
    relay.arm(number, soon);
    relay.forget(number);
    assert!(!turn(&mut relay));
}

#[test]
fn lookups_run_in_the_background_and_stop_at_close() {
    let mut node = node();
    let first = dial(&mut node);
    let named = StationAddress::parse("tcp://localhost:7400").unwrap();
    node.look_up(first.clone(), &named);
    let found = |node: &mut Node| {
        (0..2000).find_map(|_| {
            std::thread::sleep(Duration::from_millis(1));
            match node.step() {
                Step::Found(dial, sockets) => Some((dial, sockets)),
                _ => None,
            }
        })
    };
    let (again, sockets) = found(&mut node).expect("this host has its name");
    assert_eq!((again.station, again.next), (first.station, 0));
    assert!(sockets.iter().all(|socket| socket.ip().is_loopback()));
    // An unknown host is reported as a failed dial.
    let nowhere = StationAddress::parse("tcp://nowhere..invalid:7400").unwrap();
    node.look_up(again.clone(), &nowhere);
    let told = |node: &Node| node.machine().status().links[0].dial_failure;
    for _ in 0..20_000 {
        if told(&node) == Some("unknown_host") {
            break;
        }
        std::thread::sleep(Duration::from_millis(1));
        assert!(!matches!(node.step(), Step::Found(..)));
    }
    assert_eq!(told(&node), Some("unknown_host"));
    node.look_up(again, &named);
    node.close();
    std::thread::sleep(Duration::from_millis(50));
    for _ in 0..100 {
        assert!(!matches!(node.step(), Step::Found(..)));
    }
    assert!(node.is_closed());
}

#[test]
fn a_dial_fails_only_when_its_last_attempt_has_failed() {
    let mut node = node();
    let station = dial(&mut node).station;
    let attempts = [1, 2].map(|next| {
        let (number, (near, far)) = (node.new_token(), ends());
        node.admit(
            number,
            Transport::new(near, Some(sessions().0), None),
            Some((station, next)),
        );
        (number, far)
    });
    for ((number, mut far), expected) in attempts.into_iter().zip([None, Some("closed")]) {
        far.shut().unwrap();
        node.push(number);
        for _ in 0..8 {
            if let Step::Dial(dial) = node.step() {
                assert_eq!(dial.next, 2, "no address is tried twice");
                node.dial_failed(dial);
                break;
            }
        }
        assert_eq!(node.machine().status().links[0].dial_failure, expected);
    }
}

/// The handshake bytes that a client and a station send from fixed entropy, as a cloned process
/// would. `called` selects the sides that are first called through the driver.
fn handshake_of_a_clone(called: [bool; 2]) -> Vec<u8> {
    use tidings::{Binding, ClientConfig, Entropy, Seed, StationConfig, WallMs};

    let now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));
    let config = ClientConfig::new(key(2))
        .station(None)
        .allow_local(true)
        .build()
        .unwrap();
    let client = Client::new(config, Seed::new([1; 32]), Entropy::from_os([2; 32]), now);
    let config = StationConfig::new(key(1))
        .allow_local(true)
        .build()
        .unwrap();
    let station = Station::new(config, Seed::new([3; 32]), Entropy::from_os([4; 32]), now);
    let mut node = Node::new(client, Clock::start(), 0);
    let mut relay = Relay::new(station, Clock::start(), 0);
    if called[0] {
        node.with(|_, _| ());
    }
    if called[1] {
        relay.with(|_, _| ());
    }
    let up = |dialled| LinkEvent::Up {
        dialled,
        binding: Binding::Local,
    };
    let dialled = Some(dial(&mut node).station);
    let (mut client, mut station) = (node.machine, relay.machine);
    let near = client.handle_link(now, up(dialled)).unwrap();
    let far = station.handle_link(now, up(None)).unwrap();
    let mut transcript = Vec::new();
    for _ in 0..3 {
        let (mut request, mut reply) = (Vec::new(), Vec::new());
        while client.poll_transmit(near, &mut request).is_some() {}
        assert!(
            station
                .handle_input(now, far, &mut request[..].into())
                .is_ok()
        );
        while station.poll_transmit(far, &mut reply).is_some() {}
        assert!(
            client
                .handle_input(now, near, &mut reply[..].into())
                .is_ok()
        );
        transcript.extend([request, reply].concat());
    }
    transcript
}

#[test]
fn clones_draw_different_nonces_after_a_call_through_the_driver() {
    let repeats = |called| handshake_of_a_clone(called) == handshake_of_a_clone(called);
    assert!(repeats([false, false]));
    assert!(!repeats([true, false]));
    assert!(!repeats([false, true]));
}

#[test]
fn an_action_that_a_quiet_call_causes_is_due() {
    let (mut node, mut relay) = (node(), relay());
    let numbers = connect(&mut node, &mut relay);
    run(&mut node, &mut relay, numbers, |node, _| is_up(node));
    while !matches!(node.step(), Step::Nothing) {}
    node.take(|client| client.last_epoch(), |_| true);
    assert!(!node.is_due());
    let request = tidings::Publish::new(tidings::RealmId::of_name("demo"), "demo/a", &1);
    let now = node.now();
    node.take(
        |client| client.publish(now, request.unwrap()).unwrap(),
        |_| true,
    );
    assert!(node.is_due());
}
