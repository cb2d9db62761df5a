//! The one-call methods, handlers, reports and closing.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use tidings::code::{DiagnosticCode, EndReason};
use tidings::{Notice, Outcome, Sources, StationLimits};
use tidings_mio::{Handlers, Node, NodeError, StationServer, StationSettings, TlsFault};

use crate::common::{TIMEOUT, fact, key, number, numbered, open, until};

fn station(scheme: &str, change: impl FnOnce(StationSettings) -> StationSettings) -> StationServer {
    let settings = StationSettings::new(key(1)).listen(&format!("{scheme}://127.0.0.1:0"));
    let settings = change(settings.unwrap());
    StationServer::start(settings).unwrap()
}

#[test]
fn the_first_segment_names_the_realm() {
    let station = station("tls", |settings| settings);
    let reader = Node::connect(&station.address()).unwrap();
    let writer = Node::connect(&station.address()).unwrap();
    assert_ne!(reader.id(), writer.id());
    let mut facts = reader.subscribe_to("suite/*", Sources::Open).unwrap();
    assert_eq!(facts.status().unwrap().carriers, 1);
    let outcome = writer.publish_to("suite/a", &7).unwrap();
    assert_eq!(outcome, Outcome::Routed { subscribers: 1 });
    _ = writer.publish(numbered("suite/a", 8)).unwrap();
    for expected in [7, 8] {
        assert_eq!(number(&fact(&mut facts)), expected);
    }
    let wildcard = reader.subscribe_to("*/a", Sources::Open);
    assert!(matches!(wildcard, Err(NodeError::NoRealm)));
}

#[test]
fn a_refused_subscription_is_reported_on_both_sides() {
    let mut limits = StationLimits::default();
    limits.subscribed_realms = 1;
    let (sender, reports) = mpsc::channel();
    let station = station("tcp", |settings| {
        settings
            .configure(|config| config.limits(limits))
            .on_report(move |report| sender.send(report.code).unwrap_or_default())
    });
    let node = Node::connect(&station.address()).unwrap();
    let _first = node.subscribe_to("other/a", Sources::Open).unwrap();
    let second = node.subscribe_and_wait(open("a"), Duration::from_secs(3));
    assert!(
        matches!(second, Err(NodeError::StationRefused(_))),
        "{second:?}"
    );
    assert_eq!(
        reports.recv_timeout(TIMEOUT),
        Ok(DiagnosticCode::RegistrationRefused)
    );
}

#[test]
fn facts_and_notices_queued_at_close_reach_the_handlers() {
    let station = station("tcp", |settings| settings);
    let node = Node::connect(&station.address()).unwrap();
    let unread = node
        .subscribe_and_wait(open("a").queue_capacity(4), TIMEOUT)
        .unwrap();
    let mut read = node.subscribe_and_wait(open("a"), TIMEOUT).unwrap();
    for n in 0..10 {
        _ = node.publish(numbered("a", n)).unwrap();
        fact(&mut read);
    }
    node.close();
    let (mut facts, mut lagged) = (0, 0);
    let handlers = Handlers::new(|_| facts += 1).on_gap(|notice| {
        if let Notice::Lagged { missed, .. } = notice {
            lagged += missed;
        }
    });
    assert_eq!(unread.run(handlers), Some(EndReason::Closed));
    assert!(facts > 0 && lagged > 0);
    assert_eq!(facts + lagged, 10);
}

#[test]
fn a_report_callback_may_call_the_node() {
    let station = station("tcp", |settings| settings);
    let (sender, reports) = mpsc::channel();
    let shared = Arc::new(OnceLock::<Node>::new());
    let weak = Arc::downgrade(&shared);
    let settings = tidings_mio::NodeSettings::new(key(2)).on_report(move |report| {
        let links = weak.upgrade().map(|node| node.wait().status().links.len());
        sender.send((report.code, links)).ok();
    });
    let settings = settings.station(&station.address()).unwrap();
    let node = shared.get_or_init(|| Node::start(settings).unwrap());
    node.connected(1, TIMEOUT).unwrap();
    station.kill();
    assert_eq!(
        reports.recv_timeout(TIMEOUT),
        Ok((DiagnosticCode::LinkDown, Some(1)))
    );
}

#[test]
fn a_plain_node_recognises_a_tls_station() {
    let station = station("tls", |settings| settings);
    let settings = tidings_mio::NodeSettings::new(key(2))
        .station(&station.local_addr().to_string())
        .unwrap();
    let node = Node::start(settings).unwrap();
    until("the alert is counted", || {
        node.tls_faults().of(TlsFault::TlsRequired) > 0
    });
    let error = NodeError::unreachable(&node.status(), node.tls_faults());
    assert!(error.to_string().contains("speaks TLS"), "{error}");
}

#[test]
fn a_checkpoint_before_the_first_fact_resumes() {
    let station = station("tcp", |settings| settings);
    let first = Node::connect(&station.address()).unwrap();
    let facts = first
        .subscribe_and_wait(open("a").committing(), TIMEOUT)
        .unwrap();
    let request = open("a").resume_from(&facts.checkpoint().unwrap()).unwrap();
    _ = first.publish(numbered("a", 7)).unwrap();
    let second = Node::connect(&station.address()).unwrap();
    let mut resumed = second.subscribe_and_wait(request, TIMEOUT).unwrap();
    loop {
        if let tidings::Item::Fact(fact) = resumed.next(TIMEOUT).unwrap() {
            assert_eq!(number(&fact), 7);
            break;
        }
    }
}
