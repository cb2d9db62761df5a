//! The driver against a station of the core, with and without TLS.

mod network;

use std::cell::RefCell;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use embedded_io_async::ErrorKind;
use network::{Network, Port, station_key};
use tidings::code::{CloseReason, OutcomeCode};
use tidings::crypto::SecretKey;
use tidings::embedded::{Config, Event, Node, Refusal, Sources, Storage, SubscriptionId};
use tidings::tls::embedded::Dialler;
use tidings::tls::{NodeKey, TlsFault};
use tidings::{Duration, Entropy, LinkError, NodeId, Publish, RealmId};
use tidings_embedded::{Channel, Clock, Driver, Fault, Local, Tls};

const TOPIC: &str = "plant/count";
/// The number of waits after which a turn is dropped.
const PATIENCES: [usize; 3] = [0, 1, usize::MAX];

/// A device that subscribes to its own topic.
struct Device<H> {
    port: Port<'static>,
    driver: Driver<'static, Port<'static>, Port<'static>, H>,
    node: Node<'static>,
    subscription: SubscriptionId,
    patience: usize,
    seen: Seen,
}

#[derive(Debug, Default)]
struct Seen {
    facts: Vec<u8>,
    notices: Vec<&'static str>,
    outcomes: Vec<OutcomeCode>,
    closes: Vec<CloseReason>,
    faults: Vec<Fault>,
    dropped_turns: usize,
}

fn leak<T>(value: T) -> &'static mut T {
    Box::leak(Box::new(value))
}

fn key() -> &'static NodeKey {
    leak(NodeKey::new(SecretKey::from_seed([1; 32])))
}

fn local(allow_local: bool, patience: usize) -> Device<Local> {
    let port = Port(leak(Network::new(false)));
    let driver = Driver::local(port, port, leak([0; 61]));
    Device::new(port, driver, allow_local, patience)
}

fn tls(station: NodeId, patience: usize) -> Device<Tls> {
    let (port, dialler) = (Port(leak(Network::new(true))), Dialler::new(key()).unwrap());
    let driver = Driver::tls(port, port, leak([0; 61]), dialler, station);
    Device::new(port, driver, false, patience)
}

impl<H: Channel> Device<H> {
    fn new(
        port: Port<'static>,
        driver: Driver<'static, Port<'static>, Port<'static>, H>,
        allow_local: bool,
        patience: usize,
    ) -> Self {
        let config = Config::new(key()).allow_local(allow_local);
        let storage = leak(Storage::<512, 4, 2>::new());
        let mut node = Node::new(config, storage, Entropy::from_hardware([5; 32]));
        node.resend_for(Duration::from_secs(60), leak([0; 2048]));
        let subscription =
            node.subscribe(port.now(), RealmId::of_name("plant"), TOPIC, Sources::Open);
        Self {
            port,
            driver,
            node,
            subscription: subscription.unwrap(),
            patience,
            seen: Seen::default(),
        }
    }

    fn network(&self) -> &'static RefCell<Network> {
        self.port.0
    }

    fn turn(&mut self) {
        let (seen, network) = (&mut self.seen, self.port.0);
        let result = {
            let mut turn = pin!(self.driver.turn(&mut self.node, |event| match event {
                Event::Close { reason, .. } => seen.closes.push(reason),
                Event::Fact(_, fact) => seen.facts.push(fact.payload[0]),
                Event::Notice(_, notice) => seen.notices.push(notice.code().text()),
                Event::Settled { outcome, .. } => seen.outcomes.push(outcome),
                _ => {}
            }));
            (0..=self.patience).find_map(|_| {
                match turn.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                    Poll::Ready(result) => return Some(result),
                    Poll::Pending => network.borrow_mut().tick(),
                }
                assert!(network.borrow().mono.as_micros() < 90_000_000, "time is up");
                None
            })
        };
        seen.dropped_turns += usize::from(result.is_none());
        seen.faults.extend(result.and_then(Result::err));
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..100_000 {
            if is_done(self) {
                return;
            }
            self.turn();
        }
        panic!("the driver spins: {:?}", self.seen);
    }

    fn subscribe(&mut self) {
        self.run_until(|device| device.node.is_subscribed(device.subscription));
    }

    /// The payload is the number, which must be below 24.
    fn publish(&mut self, number: u8) {
        let realm = RealmId::of_name("plant");
        while let Err(refusal) = self.node.publish(self.port.now(), realm, TOPIC, &[number]) {
            assert_eq!(refusal, Refusal::WouldBlock);
            self.turn();
        }
    }

    fn counts_through_a_cut(mut self) {
        self.subscribe();
        for number in 1..=20 {
            self.publish(number);
            if number == 10 {
                self.network().borrow_mut().cut();
            }
        }
        self.run_until(|device| device.seen.facts.len() + device.seen.outcomes.len() == 40);
        assert_eq!(self.seen.facts, Vec::from_iter(1..=20));
        assert_eq!(self.seen.notices, ["interrupted", "resumed"]);
        assert_eq!(self.seen.outcomes, [OutcomeCode::Routed; 20]);
        assert_eq!(self.seen.faults, [Fault::Io(ErrorKind::ConnectionReset)]);
        assert_eq!(self.network().borrow().dials, 2);
        assert_eq!(self.seen.dropped_turns > 0, self.patience != usize::MAX);
    }

    /// Returns how long the driver took to close, in milliseconds.
    fn closes_after_an_invalid_frame(mut self, is_deaf: bool) -> u128 {
        self.subscribe();
        self.network().borrow_mut().is_deaf = is_deaf;
        self.network().borrow_mut().send(&[0, 0, 0, 1, 0xff]);
        self.run_until(|device| !device.seen.closes.is_empty());
        let began = self.port.now().mono;
        self.run_until(|device| device.network().borrow().is_closed());
        let took = self.port.now().mono.saturating_since(began);
        self.network().borrow_mut().is_deaf = false;
        self.subscribe();
        assert_eq!(self.seen.closes, [CloseReason::ProtocolError]);
        took.as_millis()
    }
}

#[test]
fn a_turn_that_is_dropped_at_every_wait_loses_and_repeats_nothing() {
    for patience in PATIENCES {
        local(true, patience).counts_through_a_cut();
        tls(station_key().node_id(), patience).counts_through_a_cut();
    }
}

#[test]
fn a_closing_link_writes_its_goodbye_for_at_most_a_second() {
    for patience in PATIENCES {
        let station = station_key().node_id();
        for (is_deaf, expected) in [(false, 1..10), (true, 1000..1001)] {
            let took = local(true, patience).closes_after_an_invalid_frame(is_deaf);
            assert!(expected.contains(&took), "{took}");
            let took = tls(station, patience).closes_after_an_invalid_frame(is_deaf);
            assert!(expected.contains(&took), "{took}");
        }
    }
}

#[test]
fn the_driver_reads_while_a_write_is_blocked() {
    let mut device = local(true, usize::MAX);
    device.subscribe();
    device.network().borrow_mut().is_deaf = true;
    device.publish(1);
    device.network().borrow_mut().send(&[0, 0, 0, 1, 0xff]);
    device.run_until(|device| !device.seen.closes.is_empty());
    assert_eq!(device.seen.closes, [CloseReason::ProtocolError]);
}

#[test]
fn dropped_turns_do_not_extend_a_dial() {
    for patience in PATIENCES {
        let mut device = local(true, patience);
        device.network().borrow_mut().is_unreachable = true;
        device.run_until(|device| !device.seen.faults.is_empty());
        assert_eq!(device.seen.faults, [Fault::Connect(ErrorKind::TimedOut)]);
        assert_eq!(device.port.now().mono.as_micros(), 10_000_000);
        device.network().borrow_mut().is_unreachable = false;
        device.subscribe();
    }
}

#[test]
fn a_wrong_station_is_refused_and_dialled_again() {
    let mut device = tls(SecretKey::from_seed([9; 32]).node_id(), 0);
    device.run_until(|device| device.network().borrow().dials == 2);
    assert_eq!(device.seen.faults, [Fault::Tls(TlsFault::WrongStation)]);
}

#[test]
fn a_link_without_tls_needs_the_consent_of_the_node() {
    let mut device = local(false, 0);
    device.run_until(|device| device.network().borrow().dials == 2);
    assert_eq!(
        device.seen.faults,
        [Fault::Link(LinkError::LocalNotAllowed)]
    );
}

/// A device that has taken a wrong time from its station, whose clock is right again.
fn misled_by(skew_ms: i64) -> Device<Local> {
    let mut device = local(true, usize::MAX);
    device.network().borrow_mut().skew_ms = skew_ms;
    device.subscribe();
    device.run_until(|device| device.port.now().mono.as_micros() > 61_000_000);
    device.network().borrow_mut().skew_ms = 0;
    device
}

#[test]
fn a_refused_date_makes_a_clockless_device_take_the_corrected_time() {
    for skew_ms in [-3_600_000, 3_600_000] {
        let mut device = misled_by(skew_ms);
        device.publish(1);
        device.run_until(|device| device.network().borrow().dials == 2);
        device.subscribe();
        device.publish(2);
        device.run_until(|device| device.seen.facts == [2] && device.seen.outcomes.len() == 2);
        assert_eq!(
            device.seen.outcomes,
            [OutcomeCode::Refused, OutcomeCode::Routed]
        );
        assert_eq!(device.network().borrow().dials, 2);
    }
}

#[test]
fn a_dropped_date_makes_a_clockless_device_take_the_corrected_time() {
    for skew_ms in [-3_600_000, 3_600_000] {
        let mut device = misled_by(skew_ms);
        let network = device.network();
        let station_publishes = |number: u8| {
            let now = network.borrow().now();
            let request = Publish::raw(RealmId::of_name("plant"), TOPIC, vec![number]);
            network.borrow_mut().station.publish(now, request).unwrap();
        };
        station_publishes(1);
        device.run_until(|device| device.seen.notices.contains(&"dropped"));
        station_publishes(2);
        device.run_until(|device| device.seen.facts == [2]);
    }
}
