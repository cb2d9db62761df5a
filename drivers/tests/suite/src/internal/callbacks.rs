//! Test cases that the tokio and mio drivers (I/O layers) must both pass for their
//! subscriptions and callbacks.
//!
//! The cases check that errors and diagnostic callbacks name the cause of a failure, and that such
//! a callback may use the node (client). They also check that a subscription's handlers get what
//! was queued when the node closed, and that a subscription can resume from a position that was
//! saved before its first publication.
//!
//! Each driver's tests run the cases once, with `__callbacks!`. A case starts its own station
//! (server), and chooses TLS or TCP itself.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use tidings::code::{DiagnosticCode, EndReason};
use tidings::tls::TlsFault;
use tidings::{Item, Notice, OnFull, RealmId, Sources, StationLimits, Subscribe};
use tidings_common::{Handlers, NodeError, StationSettings, generate_key};

use super::extended_driver::ExtendedDriver;
use crate::kit::{Kit, TIMEOUT, host, key, number, numbered, open, until};

/// Writes one test per case of this module for an `ExtendedDriver`.
#[doc(hidden)]
#[macro_export]
macro_rules! __callbacks {
    (@tests [$driver:ty] $($case:ident)*) => {
        $(
            #[test]
            fn $case() {
                $crate::internal::callbacks::$case(&<$driver as $crate::Driver>::new());
            }
        )*
    };
    ($driver:ty) => {
        $crate::__callbacks! { @tests [$driver]
            a_checkpoint_before_the_first_fact_resumes
            a_drained_subscription_gives_its_position
            a_plain_node_recognises_a_tls_station
            a_refused_subscription_is_reported_on_both_sides
            a_report_callback_may_call_the_node
            facts_and_notices_queued_at_close_reach_the_handlers
        }
    };
}

/// The subscriber gets an error, and the station's callback gets a report.
pub fn a_refused_subscription_is_reported_on_both_sides<D: ExtendedDriver>(driver: &D) {
    let mut limits = StationLimits::default();
    limits.subscribed_realms = 1;
    let (sender, reports) = mpsc::channel();
    let limited = settings("tcp")
        .configure(|config| config.limits(limits))
        .on_report(move |report| sender.send(report.code).unwrap_or_default());
    let station = driver.start_station(limited).unwrap();
    let node = connect(driver, &station);
    let other = Subscribe::new(RealmId::of_name("other"), "other/a", Sources::Open);
    let _first = driver.subscribe_and_wait(&node, other, TIMEOUT).unwrap();
    let second = driver.subscribe_and_wait(&node, open("a"), Duration::from_secs(3));
    let error = second.err();
    assert!(
        matches!(error, Some(NodeError::StationRefused(_))),
        "{error:?}"
    );
    assert_eq!(
        reports.recv_timeout(TIMEOUT),
        Ok(DiagnosticCode::RegistrationRefused)
    );
}

/// After a close, the handlers still get each fact, or a notice that counts it.
pub fn facts_and_notices_queued_at_close_reach_the_handlers<D: ExtendedDriver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = driver.start_station(settings("tcp")).unwrap();
    let node = connect(driver, &station);
    let unread = driver
        .subscribe_and_wait(
            &node,
            open("a").on_full(OnFull::Lag).queue_capacity(4),
            TIMEOUT,
        )
        .unwrap();
    let mut read = driver
        .subscribe_and_wait(&node, open("a"), TIMEOUT)
        .unwrap();
    for n in 0..10 {
        _ = kit.publish(&node, numbered("a", n));
        kit.fact(&mut read);
    }
    driver.close_node(node);
    let (mut facts, mut lagged) = (0, 0);
    let handlers = Handlers::new(|_| facts += 1).on_gap(|notice| {
        if let Notice::Lagged { missed, .. } = notice {
            lagged += missed;
        }
    });
    assert_eq!(driver.run(unread, handlers), Some(EndReason::Closed));
    assert!(facts > 0 && lagged > 0);
    assert_eq!(facts + lagged, 10);
}

/// The driver does not hold the node's lock while the callback runs.
pub fn a_report_callback_may_call_the_node<D: ExtendedDriver>(driver: &D) {
    let station = driver.start_station(settings("tcp")).unwrap();
    let address = driver.station_address(&station);
    let (sender, reports) = mpsc::channel();
    let shared = Arc::new(OnceLock::<D::Node>::new());
    let weak = Arc::downgrade(&shared);
    let started = driver.start_reporting_node(key(2), &address, move |report| {
        let links = weak
            .upgrade()
            .map(|node| D::node_status(node.wait()).links.len());
        sender.send((report.code, links)).ok();
    });
    let node = shared.get_or_init(|| started.unwrap());
    assert!(driver.connected(node, 1, TIMEOUT));
    driver.kill_station(station);
    assert_eq!(
        reports.recv_timeout(TIMEOUT),
        Ok((DiagnosticCode::LinkDown, Some(1)))
    );
}

/// If the address lacks the station's id, the node dials without TLS. Its error names the cause.
pub fn a_plain_node_recognises_a_tls_station<D: ExtendedDriver>(driver: &D) {
    let station = driver.start_station(settings("tls")).unwrap();
    let plain = host(&driver.station_address(&station));
    let node = driver.start_node(key(2), &[plain]).unwrap();
    until("the alert is counted", || {
        D::tls_faults(&node).of(TlsFault::TlsRequired) > 0
    });
    let error = D::unreachable(&node);
    assert!(error.to_string().contains("speaks TLS"), "{error}");
}

/// A subscription has a position as soon as its station accepts it.
pub fn a_checkpoint_before_the_first_fact_resumes<D: ExtendedDriver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = driver.start_station(settings("tcp")).unwrap();
    let first = connect(driver, &station);
    let facts = driver
        .subscribe_and_wait(&first, open("a").committing(), TIMEOUT)
        .unwrap();
    let request = open("a").resume_from(&D::checkpoint(&facts)).unwrap();
    _ = kit.publish(&first, numbered("a", 7));
    let second = connect(driver, &station);
    let mut resumed = driver
        .subscribe_and_wait(&second, request, TIMEOUT)
        .unwrap();
    loop {
        if let Item::Fact(fact) = kit.item(&mut resumed) {
            assert_eq!(number(&fact), 7);
            break;
        }
    }
}

/// A program learns only from `Ended` that it has read everything.
pub fn a_drained_subscription_gives_its_position<D: ExtendedDriver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = driver.start_station(settings("tcp")).unwrap();
    let node = connect(driver, &station);
    let mut facts = driver
        .subscribe_and_wait(&node, open("a").committing(), TIMEOUT)
        .unwrap();
    _ = kit.publish(&node, numbered("a", 7));
    kit.fact(&mut facts);
    driver.close_node(node);
    while !matches!(kit.notice(&mut facts), Notice::Ended { .. }) {}
    let position = tidings::wire::Positions::decode(&D::checkpoint(&facts)).unwrap();
    assert_eq!(position.lanes()[0].seq, 1);
}

/// Settings for a station on a free port.
fn settings(scheme: &str) -> StationSettings {
    StationSettings::new(key(1))
        .listen(&format!("{scheme}://127.0.0.1:0"))
        .unwrap()
}

pub(super) fn connect<D: ExtendedDriver>(driver: &D, station: &D::Station) -> D::Node {
    let (key, address) = (generate_key().unwrap(), driver.station_address(station));
    let node = driver.start_node(key, &[address]).unwrap();
    assert!(driver.connected(&node, 1, TIMEOUT));
    node
}
