//! Nodes and stations whose runtime was dropped.

use std::time::Duration;

use tidings::call::{Call, CallError};
use tidings_suite::internal::abandoned::AbandoningDriver;
use tidings_tokio::{
    Accepted, Delivery, IncomingCall, Node, NodeError, NodeSettings, Reader, Service, Sources,
    WaitError,
};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::common::{TIMEOUT, closed_address, key, realm, station};
use crate::driver::On;

tidings_suite::__abandoned!(On<false>);

impl AbandoningDriver for On<false> {
    type Reader = Reader;
    type Service = Service;

    fn open_mortal(settings: NodeSettings) -> (Node, Box<dyn FnOnce()>) {
        let runtime = Runtime::new().unwrap();
        let node = runtime.block_on(Node::open(settings)).unwrap();
        (node, Box::new(move || drop(runtime)))
    }

    fn send_value(&self, node: &Node, topic: &str, value: u64) -> Result<Accepted, NodeError> {
        self.runtime.block_on(node.send(topic, &value))
    }

    fn submit(&self, node: &Node, topic: &str, value: u64) -> Result<(), NodeError> {
        self.runtime.block_on(node.submit(topic, &value))
    }

    fn flush(&self, node: &Node) -> Result<(), NodeError> {
        self.runtime.block_on(node.flush())
    }

    fn finish(&self, node: &Node) -> Result<(), NodeError> {
        self.runtime.block_on(node.finish())
    }

    fn read(&self, node: &Node, filter: &str) -> Result<Reader, NodeError> {
        let read = node.read(filter, Sources::Open);
        self.runtime.block_on(read.into_future())
    }

    fn next_fact(&self, reader: &mut Reader) -> Result<Option<Delivery>, NodeError> {
        self.runtime.block_on(reader.next_fact())
    }

    fn serve(&self, node: &Node, procedure: &str) -> Result<Service, CallError> {
        self.runtime
            .block_on(node.serve(realm(), procedure, TIMEOUT))
    }

    fn next_call(&self, service: &Service) -> Option<IncomingCall> {
        self.runtime.block_on(service.next())
    }

    fn call(&self, node: &Node, call: &Call) -> Result<Vec<u8>, CallError> {
        self.runtime.block_on(node.call(call))
    }
}

/// Runs `start` on a runtime like that of `#[tokio::test]`, and drops that runtime.
fn outlive<T>(start: impl Future<Output = T>) -> T {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(start)
}

#[test]
fn a_node_whose_tasks_never_ran_is_closed() {
    let builder = Node::builder(key(2)).station(&closed_address()).unwrap();
    let node = outlive(async { builder.start().unwrap() });
    assert_eq!(outlive(node.connected(1, TIMEOUT)), Err(WaitError::Ended));
}

#[test]
fn the_waits_of_a_station_end() {
    let station = outlive(station().start()).unwrap();
    let waits = async {
        assert!(station.next_dead_letter(Duration::MAX).await.is_none());
        assert!(station.handle().next(|_| None::<()>).await.is_none());
        station.drain().await;
    };
    outlive(async { timeout(TIMEOUT, waits).await.unwrap() });
}

#[cfg(feature = "outbox")]
#[test]
fn a_view_ends_and_an_outbox_keeps_its_facts_but_takes_no_more() {
    use tidings::latest::Status;
    use tidings_tokio::files::NodeConfig;
    use tidings_tokio::{LogStore, Refusal, Retention};

    let (folder, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
    let store = LogStore::open(&folder.path().join("log"), realm()).unwrap();
    let station = station().keep(store, Retention::default()).start();
    let station = runtime.block_on(station).unwrap();
    let mut config = NodeConfig::default().with_key(key(2));
    config.stations.push(station.address());
    config.outbox = Some(folder.path().join("outbox"));
    let (node, view) = outlive(async {
        let node = Node::open(config).await.unwrap();
        let view = node.latest("suite/*", Sources::Open).await.unwrap();
        station.close().await;
        node.send("suite/a", &1).await.unwrap();
        (node, view)
    });
    let calls = async {
        while view.changed().await.is_some() {}
        assert_eq!(view.status(), Status::Offline);
        let closed = NodeError::Refused(Refusal::Closed).to_string();
        let left = node.drain(Duration::MAX).await.unwrap_err();
        assert_eq!(left.to_string(), format!("not sent yet: 1 ({closed})"));
        let errors = [
            node.send("suite/a", &2).await.err(),
            node.submit("suite/a", &3).await.err(),
            node.finish().await.err(),
        ];
        for error in errors {
            assert_eq!(error.unwrap().to_string(), closed);
        }
    };
    runtime.block_on(async { timeout(TIMEOUT, calls).await.unwrap() });
}
