//! The one-call methods, handlers, reports and closing.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use tidings::code::{DiagnosticCode, EndReason};
use tidings::{Notice, Outcome, Sources, StationLimits};
use tidings_tokio::{Handlers, Node, NodeError, StationServer, StationSettings, TlsFault};

use crate::common::{TIMEOUT, fact, key, number, numbered, open, until};

async fn station(
    scheme: &str,
    change: impl FnOnce(StationSettings) -> StationSettings,
) -> StationServer {
    let settings = StationSettings::new(key(1)).listen(&format!("{scheme}://127.0.0.1:0"));
    let settings = change(settings.unwrap());
    tidings_tokio::StationServerBuilder::from(settings)
        .start()
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_segment_names_the_realm() {
    let station = station("tls", |settings| settings).await;
    let reader = Node::connect(&station.address()).await.unwrap();
    let writer = Node::connect(&station.address()).await.unwrap();
    assert_ne!(reader.id(), writer.id());
    let mut facts = reader.subscribe_to("suite/*", Sources::Open).await.unwrap();
    assert_eq!(facts.status().unwrap().carriers, 1);
    let outcome = writer.publish_to("suite/a", &7).await.unwrap();
    assert_eq!(outcome, Outcome::Routed { subscribers: 1 });
    _ = writer.publish(numbered("suite/a", 8)).await.unwrap();
    for expected in [7, 8] {
        assert_eq!(number(&fact(&mut facts).await), expected);
    }
    let wildcard = reader.subscribe_to("*/a", Sources::Open).await;
    assert!(matches!(wildcard, Err(NodeError::NoRealm)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_subscription_is_reported_on_both_sides() {
    let mut limits = StationLimits::default();
    limits.subscribed_realms = 1;
    let (sender, reports) = mpsc::channel();
    let station = station("tcp", |settings| {
        settings
            .configure(|config| config.limits(limits))
            .on_report(move |report| sender.send(report.code).unwrap_or_default())
    })
    .await;
    let node = Node::connect(&station.address()).await.unwrap();
    let _first = node.subscribe_to("other/a", Sources::Open).await.unwrap();
    let second = node
        .subscribe_and_wait(open("a"), Duration::from_secs(3))
        .await;
    assert!(
        matches!(second, Err(NodeError::StationRefused(_))),
        "{second:?}"
    );
    assert_eq!(
        reports.recv_timeout(TIMEOUT),
        Ok(DiagnosticCode::RegistrationRefused)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn facts_and_notices_queued_at_close_reach_the_handlers() {
    let station = station("tcp", |settings| settings).await;
    let node = Node::connect(&station.address()).await.unwrap();
    let unread = node
        .subscribe_and_wait(open("a").queue_capacity(4), TIMEOUT)
        .await
        .unwrap();
    let mut read = node.subscribe_and_wait(open("a"), TIMEOUT).await.unwrap();
    for n in 0..10 {
        _ = node.publish(numbered("a", n)).await.unwrap();
        fact(&mut read).await;
    }
    node.close().await;
    let (mut facts, mut lagged) = (0, 0);
    let handlers = Handlers::new(|_| facts += 1).on_gap(|notice| {
        if let Notice::Lagged { missed, .. } = notice {
            lagged += missed;
        }
    });
    assert_eq!(unread.run(handlers).await, Some(EndReason::Closed));
    assert!(facts > 0 && lagged > 0);
    assert_eq!(facts + lagged, 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_report_callback_may_call_the_node() {
    let station = station("tcp", |settings| settings).await;
    let (sender, reports) = mpsc::channel();
    let shared = Arc::new(OnceLock::<Node>::new());
    let weak = Arc::downgrade(&shared);
    let settings = Node::builder(key(2)).on_report(move |report| {
        let links = weak.upgrade().map(|node| node.wait().status().links.len());
        sender.send((report.code, links)).ok();
    });
    let settings = settings.station(&station.address()).unwrap();
    let node = shared.get_or_init(|| settings.start().unwrap());
    node.connected(1, TIMEOUT).await.unwrap();
    station.kill().await;
    assert_eq!(
        reports.recv_timeout(TIMEOUT),
        Ok((DiagnosticCode::LinkDown, Some(1)))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_node_recognises_a_tls_station() {
    let station = station("tls", |settings| settings).await;
    let settings = Node::builder(key(2))
        .station(&station.local_addr().to_string())
        .unwrap();
    let node = settings.start().unwrap();
    until("the alert is counted", || {
        node.tls_faults().of(TlsFault::TlsRequired) > 0
    });
    let error = NodeError::unreachable(&node.status(), node.tls_faults());
    assert!(error.to_string().contains("speaks TLS"), "{error}");
}

#[tokio::test]
async fn a_checkpoint_before_the_first_fact_resumes() {
    let station = station("tcp", |settings| settings).await;
    let first = Node::connect(&station.address()).await.unwrap();
    let facts = first
        .subscribe_and_wait(open("a").committing(), TIMEOUT)
        .await
        .unwrap();
    let request = open("a").resume_from(&facts.checkpoint().unwrap()).unwrap();
    _ = first.publish(numbered("a", 7)).await.unwrap();
    let second = Node::connect(&station.address()).await.unwrap();
    let mut resumed = second.subscribe_and_wait(request, TIMEOUT).await.unwrap();
    loop {
        if let tidings::Item::Fact(fact) = tokio::time::timeout(TIMEOUT, resumed.next())
            .await
            .unwrap()
            .unwrap()
        {
            assert_eq!(number(&fact), 7);
            break;
        }
    }
}
