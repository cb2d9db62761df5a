//! Test cases that the tokio and mio drivers (I/O layers) must pass when a node (client) loses the
//! tasks or the thread that do its I/O.
//!
//! That happens when the program drops the node's runtime, or when the thread dies. The node is
//! then *abandoned*, and a method that waited for it would hang forever. So the node must count as
//! closed: waiting and later operations fail, but a subscriber still gets what has already arrived.
//!
//! Each driver's tests implement `AbandoningDriver`, and run the cases with `__abandoned!`.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use tidings::call::{Call, CallError};
use tidings::code::{CloseReason, EndReason};
use tidings::{Accepted, Delivery, Item, Notice, Refusal};
use tidings_common::{IncomingCall, NodeError, NodeSettings, StationSettings, WaitError};

use super::extended_driver::ExtendedDriver;
use crate::kit::{Kit, TIMEOUT, key, number, numbered, open, realm, until};

const TOPIC: &str = "suite/a";
const PROCEDURE: &str = "echo";

/// A driver whose node can lose its tasks. The calls block, and do not use those tasks to wait.
pub trait AbandoningDriver: ExtendedDriver + Send + Sync {
    /// A reader of a node.
    type Reader: Send;
    /// A service of a node.
    type Service: Send;

    /// Calls `Node::open`. The function drops the node's runtime, or makes its thread die.
    fn open_mortal(settings: NodeSettings) -> (Self::Node, Box<dyn FnOnce()>);

    /// Calls `Node::send`.
    fn send_value(&self, node: &Self::Node, topic: &str, value: u64)
    -> Result<Accepted, NodeError>;

    /// Calls `Node::submit`.
    fn submit(&self, node: &Self::Node, topic: &str, value: u64) -> Result<(), NodeError>;

    /// Calls `Node::flush`.
    fn flush(&self, node: &Self::Node) -> Result<(), NodeError>;

    /// Calls `Node::finish`.
    fn finish(&self, node: &Self::Node) -> Result<(), NodeError>;

    /// Calls `Node::read` for any publisher, and starts the reader.
    fn read(&self, node: &Self::Node, filter: &str) -> Result<Self::Reader, NodeError>;

    /// Calls `Reader::next_fact`.
    fn next_fact(&self, reader: &mut Self::Reader) -> Result<Option<Delivery>, NodeError>;

    /// Calls `Node::serve` in the suite's realm.
    fn serve(&self, node: &Self::Node, procedure: &str) -> Result<Self::Service, CallError>;

    /// Calls `Service::next`, without a timeout.
    fn next_call(&self, service: &Self::Service) -> Option<IncomingCall>;

    /// Calls `Node::call`.
    fn call(&self, node: &Self::Node, call: &Call) -> Result<Vec<u8>, CallError>;
}

/// Writes one test per case of this module for an `AbandoningDriver`.
#[doc(hidden)]
#[macro_export]
macro_rules! __abandoned {
    (@tests $module:ident [$driver:ty] $($case:ident)*) => {
        $(
            #[test]
            fn $case() {
                $crate::internal::$module::$case(<$driver as $crate::Driver>::new());
            }
        )*
    };
    ($driver:ty) => {
        $crate::__abandoned! { @tests abandoned [$driver]
            later_calls_fail_as_closed
            queued_facts_come_before_the_error
            waiting_calls_end_and_no_report_blames_the_station
            waiting_publications_are_not_accepted
        }
    };
}

/// No call waits, and none succeeds.
pub fn later_calls_fail_as_closed<D: AbandoningDriver>(driver: D) {
    let (_station, settings) = station(&driver);
    let (node, abandon) = D::open_mortal(settings);
    abandon();
    let calls = in_background(move || {
        let errors = [
            driver.send_value(&node, TOPIC, 1).err(),
            driver.submit(&node, TOPIC, 2).err(),
            driver.flush(&node).err(),
            driver.read(&node, TOPIC).err(),
            driver.finish(&node).err(),
        ];
        let call = Call::new(realm(), D::node_id(&node), PROCEDURE, "");
        let served = driver.serve(&node, PROCEDURE).err();
        (errors, [driver.call(&node, &call).err(), served])
    });
    let (errors, call_errors) = calls();
    let is_closed = |error: &_| matches!(error, Some(NodeError::Refused(Refusal::Closed)));
    assert!(errors.iter().all(is_closed), "{errors:?}");
    assert_eq!(
        call_errors,
        [Some(CallError::Closed), Some(CallError::Closed)]
    );
}

/// A reader gets what has arrived. It then fails, because the program has not closed the node.
pub fn queued_facts_come_before_the_error<D: AbandoningDriver>(driver: D) {
    let (_station, settings) = station(&driver);
    let (node, abandon) = D::open_mortal(settings);
    let mut reader = driver.read(&node, TOPIC).unwrap();
    let subscription = driver.subscribe_and_wait(&node, open(TOPIC), TIMEOUT);
    let mut subscription = subscription.unwrap();
    let kit = Kit::new(&driver);
    _ = kit.publish(&node, numbered(TOPIC, 7));
    assert_eq!(number(&kit.fact(&mut subscription)), 7);
    abandon();
    let last = kit.item(&mut subscription);
    let is_end = |notice: &Notice| {
        matches!(
            notice,
            Notice::Ended {
                reason: EndReason::Closed,
                ..
            }
        )
    };
    assert!(
        matches!(&last, Item::Notice(notice) if is_end(notice)),
        "{last:?}"
    );
    let [fact, end] = in_background(move || [(); 2].map(|()| driver.next_fact(&mut reader)))();
    assert_eq!(number(&fact.unwrap().unwrap()), 7);
    assert!(
        matches!(end, Err(NodeError::Wait(WaitError::Ended))),
        "{end:?}"
    );
}

/// A reader, a service and a call are woken. The link counts as closed, and not as failed.
pub fn waiting_calls_end_and_no_report_blames_the_station<D: AbandoningDriver>(driver: D) {
    let driver = Arc::new(driver);
    let (station, settings) = station(&*driver);
    let (sender, reports) = mpsc::channel();
    let settings = settings.on_report(move |report| sender.send(report).unwrap_or_default());
    let (node, abandon) = D::open_mortal(settings);
    let other = super::callbacks::connect(&*driver, &station);
    let silent = driver.serve(&other, PROCEDURE).unwrap();

    let (mut reader, own) = (driver.read(&node, TOPIC).unwrap(), Arc::clone(&driver));
    let fact = in_background(move || own.next_fact(&mut reader));
    let (service, own) = (driver.serve(&node, PROCEDURE).unwrap(), Arc::clone(&driver));
    let request = in_background(move || own.next_call(&service));
    let call =
        Call::new(realm(), D::node_id(&other), PROCEDURE, "").timeout(Duration::from_secs(60));
    let own = Arc::clone(&driver);
    let reply = in_background(move || own.call(&node, &call));
    let _unanswered = driver.next_call(&silent).unwrap();

    abandon();
    assert!(matches!(fact(), Err(NodeError::Wait(WaitError::Ended))));
    assert!(request().is_none());
    assert_eq!(reply(), Err(CallError::Closed));
    for report in reports.try_iter() {
        assert_eq!(report.reason, CloseReason::Normal.text(), "{report:?}");
    }
}

/// `send` and `flush` would otherwise wait for the station to return.
pub fn waiting_publications_are_not_accepted<D: AbandoningDriver>(driver: D) {
    let driver = Arc::new(driver);
    let (station, settings) = station(&*driver);
    let (node, abandon) = D::open_mortal(settings);
    driver.kill_station(station);
    driver.submit(&node, TOPIC, 1).unwrap();
    let (own, handle) = (Arc::clone(&driver), node.clone());
    let flushed = in_background(move || own.flush(&handle));
    let (own, handle) = (Arc::clone(&driver), node.clone());
    let sent = in_background(move || own.send_value(&handle, TOPIC, 2));
    until("both are unsettled", || {
        D::node_status(&node).unsettled == 2
    });
    abandon();
    for error in [flushed().err(), sent().err()] {
        assert!(
            matches!(error, Some(NodeError::NotAccepted(_))),
            "{error:?}"
        );
    }
}

/// Starts a station, and returns it with the settings of its node.
fn station<D: AbandoningDriver>(driver: &D) -> (D::Station, NodeSettings) {
    let settings = StationSettings::new(key(1)).listen("tcp://127.0.0.1:0");
    let station = driver.start_station(settings.unwrap()).unwrap();
    let settings = NodeSettings::new(key(2)).station(&driver.station_address(&station));
    (station, settings.unwrap())
}

/// Runs `call` on a thread. The returned function waits for its result, and panics if it hangs.
fn in_background<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> impl FnOnce() -> T {
    let (sender, result) = mpsc::channel();
    std::thread::spawn(move || sender.send(call()).ok());
    move || result.recv_timeout(TIMEOUT).expect("the call ends")
}
