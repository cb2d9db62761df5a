use std::sync::mpsc;

use tidings::{Item, Sources, Subscribe};
use tidings_suite::help::{TIMEOUT, key};
use tokio::sync::oneshot;

use super::*;
use crate::Node;

#[tokio::test]
async fn a_thread_delivers_to_an_idle_link_without_the_runtime() {
    let server = StationServer::builder(key(1)).listen("127.0.0.1:0");
    let server = server.unwrap().start().await.unwrap();
    let (address, realm) = (server.address(), RealmId::of_name("demo"));
    let ((subscribed, ready), (deliver, delivered)) = (oneshot::channel(), mpsc::channel());
    let subscriber = async move {
        let node = Node::builder(key(2)).station(&address).unwrap();
        let (node, request) = (
            node.start().unwrap(),
            Subscribe::new(realm, "demo/a", Sources::Open),
        );
        let mut subscription = node.subscribe_and_wait(request, TIMEOUT).await.unwrap();
        subscribed.send(()).unwrap();
        while let Some(item) = subscription.next().await {
            if let Item::Fact(fact) = item {
                return deliver.send(fact.decode::<u8>().unwrap()).unwrap();
            }
        }
    };
    std::thread::spawn(|| tokio::runtime::Runtime::new().unwrap().block_on(subscriber));
    ready.await.unwrap();

    // From here on, this test blocks the station's only worker.
    let request = Publish::new(realm, "demo/a", &7).unwrap();
    let engine = &server.engine;
    let reached = engine.with_writes(|state, now| state.host.station.publish(now, request));
    assert_eq!(reached.unwrap(), 1);
    assert_eq!(delivered.recv_timeout(TIMEOUT), Ok(7));
}
