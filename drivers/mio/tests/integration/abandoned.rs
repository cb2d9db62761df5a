//! Nodes whose thread has died.

use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::Duration;

use tidings::call::{Call, CallError};
use tidings_mio::{
    Accepted, Delivery, IncomingCall, Node, NodeError, NodeSettings, Reader, Service, Sources,
    WaitError,
};
use tidings_suite::internal::abandoned::AbandoningDriver;

use crate::common::{TIMEOUT, dialling, realm, station};
use crate::driver::Mio;

tidings_suite::__abandoned!(Mio<false>);

#[test]
fn the_facts_of_a_reader_end_after_a_final_error() {
    let station = station();
    let (node, abandon) = Mio::open_mortal(dialling(2, &station.address()));
    let mut reader = node.read("suite/a", Sources::Open).start().unwrap();
    abandon();
    let results = Vec::from_iter(reader.facts().take(2));
    assert!(matches!(
        results[..],
        [Err(NodeError::Wait(WaitError::Ended))]
    ));
}

/// Panics on the thread that wakes it.
struct Fatal;

impl Wake for Fatal {
    fn wake(self: Arc<Self>) {
        panic!("the test ends the node's thread");
    }
}

impl AbandoningDriver for Mio<false> {
    type Reader = Reader;
    type Service = Service;

    fn open_mortal(settings: NodeSettings) -> (Node, Box<dyn FnOnce()>) {
        let node = Node::open(settings).unwrap();
        let handle = node.clone();
        let abandon = move || {
            handle.wake_after_turn(&Waker::from(Arc::new(Fatal)));
            // Any call of the client causes a turn.
            handle.with(|_, _| ());
            assert_eq!(handle.connected(2, TIMEOUT), Err(WaitError::Ended));
        };
        (node, Box::new(abandon))
    }

    fn send_value(&self, node: &Node, topic: &str, value: u64) -> Result<Accepted, NodeError> {
        node.send(topic, &value)
    }

    fn submit(&self, node: &Node, topic: &str, value: u64) -> Result<(), NodeError> {
        node.submit(topic, &value)
    }

    fn flush(&self, node: &Node) -> Result<(), NodeError> {
        node.flush()
    }

    fn finish(&self, node: &Node) -> Result<(), NodeError> {
        node.finish()
    }

    fn read(&self, node: &Node, filter: &str) -> Result<Reader, NodeError> {
        node.read(filter, Sources::Open).start()
    }

    fn next_fact(&self, reader: &mut Reader) -> Result<Option<Delivery>, NodeError> {
        reader.next_fact()
    }

    fn serve(&self, node: &Node, procedure: &str) -> Result<Service, CallError> {
        node.serve(realm(), procedure, TIMEOUT)
    }

    fn next_call(&self, service: &Service) -> Option<IncomingCall> {
        service.next(Duration::MAX)
    }

    fn call(&self, node: &Node, call: &Call) -> Result<Vec<u8>, CallError> {
        node.call(call)
    }
}
