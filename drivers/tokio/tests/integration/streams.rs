//! Readers, views and services as streams.

use std::future::poll_fn;
use std::pin::Pin;

use futures_core::Stream;
use tidings::call::Call;
use tidings_tokio::{Node, NodeError, Sources, WaitError};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::common::{TIMEOUT, number, realm, station};

const TOPIC: &str = "suite/a";

/// The bounds are those of a stream that a spawned task can own.
async fn next<S: Stream + Send + Unpin + 'static>(stream: &mut S) -> Option<S::Item> {
    let next = poll_fn(|cx| Pin::new(&mut *stream).poll_next(cx));
    timeout(TIMEOUT, next).await.unwrap()
}

#[tokio::test]
async fn the_stream_of_a_reader_yields_its_facts_and_ends_with_its_node() {
    let station = station().start().await.unwrap();
    let node = Node::open(station.address()).await.unwrap();
    let mut facts = node.read(TOPIC, Sources::Open).await.unwrap().into_stream();
    for sent in 0..3 {
        node.send(TOPIC, &sent).await.unwrap();
        assert_eq!(number(&next(&mut facts).await.unwrap().unwrap()), sent);
    }
    node.abort().await;
    assert!(next(&mut facts).await.is_none() && next(&mut facts).await.is_none());
}

#[test]
fn the_stream_of_a_reader_ends_after_a_final_error() {
    let (kept, dropped) = (Runtime::new().unwrap(), Runtime::new().unwrap());
    let station = kept.block_on(station().start()).unwrap();
    let node = dropped.block_on(Node::open(station.address())).unwrap();
    let reader = dropped.block_on(node.read(TOPIC, Sources::Open).into_future());
    let mut facts = reader.unwrap().into_stream();
    drop(dropped);
    let last = kept.block_on(next(&mut facts));
    assert!(matches!(last, Some(Err(NodeError::Wait(WaitError::Ended)))));
    assert!(kept.block_on(next(&mut facts)).is_none());
}

#[tokio::test]
async fn the_stream_of_a_service_yields_its_requests_and_ends_with_its_node() {
    let station = station().start().await.unwrap();
    let server = Node::open(station.address()).await.unwrap();
    let caller = Node::open(station.address()).await.unwrap();
    let service = server.serve(realm(), "echo", TIMEOUT).await.unwrap();
    let mut requests = service.into_stream();
    for body in ["one", "two"] {
        let call = Call::new(realm(), server.id(), "echo", body);
        let (reply, ()) = tokio::join!(caller.call(&call), async {
            let request = next(&mut requests).await.unwrap();
            let body = request.body().to_vec();
            request.reply(body).unwrap();
        });
        assert_eq!(reply.unwrap(), body.as_bytes());
    }
    server.abort().await;
    assert!(next(&mut requests).await.is_none());
}

#[cfg(feature = "log-store")]
#[tokio::test]
async fn the_stream_of_a_view_yields_its_changes() {
    use tidings::latest::{Change, Status};
    use tidings_tokio::{LogStore, Retention};

    let folder = tempfile::tempdir().unwrap();
    let store = LogStore::open(folder.path(), realm()).unwrap();
    let station = station().keep(store, Retention::default()).start();
    let station = station.await.unwrap();
    let node = Node::open(station.address()).await.unwrap();
    node.send(TOPIC, &1).await.unwrap();
    let view = node.latest("suite/*", Sources::Open).await.unwrap();
    let mut changes = view.into_stream();
    assert!(matches!(next(&mut changes).await, Some(Change::Set(fact)) if number(&fact) == 1));
    assert!(matches!(
        next(&mut changes).await,
        Some(Change::Status(Status::Live))
    ));
    node.clear(TOPIC).await.unwrap();
    assert!(matches!(next(&mut changes).await, Some(Change::Removed(_))));
}
