//! Test cases that the tokio and mio drivers (I/O layers) must pass when a node (client) finishes
//! or loses its link while it owes replies and outcomes.
//!
//! They need the methods of `AbandoningDriver`. Each driver's tests run them with `__finishing!`.

pub mod dropping;

use std::thread::{Scope, ScopedJoinHandle, scope};
use std::time::Duration;

use tidings::call::{Call, CallError};
use tidings_common::NodeSettings;
use tidings_common::requests::{NodeHandle, OpenService};

use super::abandoned::AbandoningDriver;
use crate::kit::{Kit, TIMEOUT, id, key, realm, reserve_port, until};

const TOPIC: &str = "suite/a";
const PROCEDURE: &str = "echo";

/// Writes one test per case of this module for an `AbandoningDriver`.
#[doc(hidden)]
#[macro_export]
macro_rules! __finishing {
    (@dropping [$driver:ty] $($case:ident)*) => {
        $(
            #[test]
            #[ignore = "slow"]
            fn $case() {
                $crate::internal::finishing::dropping::$case(<$driver as $crate::Driver>::new());
            }
        )*
    };
    ($driver:ty) => {
        $crate::__finishing! { @dropping [$driver] a_drop_waits_while_a_slow_link_transfers }
        $crate::__abandoned! { @tests finishing [$driver]
            a_reply_outlasts_its_link
            a_reply_without_a_station_does_not_fail_finish
            finish_delivers_replies_and_refuses_unread_requests
            finish_waits_for_the_sends_of_other_threads
        }
    };
}

/// Half of the requests are answered, and the others never read.
pub fn finish_delivers_replies_and_refuses_unread_requests<
    D: AbandoningDriver<Node: NodeHandle>,
>(
    driver: D,
) {
    let kit = Kit::new(&driver);
    let station = kit.station(1);
    let [node, caller] = [2, 3].map(|part| kit.node(part, &[&station]));
    let service = driver.serve(&node, PROCEDURE).unwrap();
    scope(|scope| {
        let calls = Vec::from_iter((0..100).map(|_| call(scope, &driver, &caller, TIMEOUT)));
        let open = || node.with_client(|client, _| client.memory().line("calls").unwrap().used);
        until("the requests arrive", || open() == 100);
        for _ in 0..50 {
            driver.next_call(&service).unwrap().reply("").unwrap();
        }
        driver.finish(&node).unwrap();
        let results = Vec::from_iter(calls.into_iter().map(|call| call.join().unwrap()));
        for wanted in [Ok(Vec::new()), Err(CallError::NoResponder)] {
            let count = results.iter().filter(|it| **it == wanted).count();
            assert_eq!(count, 50, "{results:?}");
        }
    });
    assert!(driver.next_call(&service).is_none());
}

/// The node replies and finishes while it waits to dial again.
pub fn a_reply_outlasts_its_link<D: AbandoningDriver<Node: NodeHandle>>(driver: D) {
    let kit = Kit::new(&driver);
    let station = kit.station(1);
    let [node, caller] = [2, 3].map(|part| kit.node(part, &[&station]));
    let service = driver.serve(&node, PROCEDURE).unwrap();
    scope(|scope| {
        let call = call(scope, &driver, &caller, TIMEOUT);
        let request = driver.next_call(&service).unwrap();
        node.with_client(|client, now| client.reconnect(now));
        request.reply("late").unwrap();
        driver.finish(&node).unwrap();
        assert_eq!(call.join().unwrap().unwrap(), b"late");
    });
}

/// The node gives the reply up at its deadline. It refuses one that comes after its end.
pub fn a_reply_without_a_station_does_not_fail_finish<D: AbandoningDriver>(driver: D) {
    let kit = Kit::new(&driver);
    let station = kit.station(1);
    let [node, caller] = [2, 3].map(|part| kit.node(part, &[&station]));
    let service = driver.serve(&node, PROCEDURE).unwrap();
    scope(|scope| {
        let [answered, held] = [(); 2].map(|()| {
            call(scope, &driver, &caller, Duration::from_secs(4));
            driver.next_call(&service).unwrap()
        });
        driver.kill_station(station);
        until("the link ends", || {
            !driver.connected(&node, 1, Duration::ZERO)
        });
        answered.reply("").unwrap();
        driver.finish(&node).unwrap();
        assert!(
            D::node_status(&node)
                .counters
                .contains(&("call_answers_lost", 1))
        );
        assert_eq!(held.reply(""), Err(CallError::Closed));
    });
}

/// The station is away until `finish` has begun.
pub fn finish_waits_for_the_sends_of_other_threads<D: AbandoningDriver<Node: NodeHandle>>(
    driver: D,
) {
    let (kit, (at, _reserved)) = (Kit::new(&driver), reserve_port());
    let start = || {
        driver
            .start_station(kit.settings_at(1, &at.to_string()))
            .unwrap()
    };
    let station = start();
    let settings = NodeSettings::new(key(2)).station(&driver.station_address(&station));
    let (node, _runtime) = D::open_mortal(settings.unwrap());
    driver.kill_station(station);
    let service = OpenService::start(&node, realm(), PROCEDURE, None).unwrap();
    scope(|scope| {
        let send = || driver.send_value(&node, TOPIC, 1);
        let sends = Vec::from_iter((0..50).map(|_| scope.spawn(send)));
        until("the sends begin", || D::node_status(&node).unsettled == 50);
        let finish = scope.spawn(|| driver.finish(&node));
        until("finish begins", || {
            service.status() == Err(CallError::Closed)
        });
        let _station = start();
        finish.join().unwrap().unwrap();
        for send in sends {
            send.join().unwrap().unwrap();
        }
    });
}

/// Calls node 2 on another thread.
fn call<'a, D: AbandoningDriver>(
    scope: &'a Scope<'a, '_>,
    driver: &'a D,
    caller: &'a D::Node,
    timeout: Duration,
) -> ScopedJoinHandle<'a, Result<Vec<u8>, CallError>> {
    let call = Call::new(realm(), id(2), PROCEDURE, "").timeout(timeout);
    scope.spawn(move || driver.call(caller, &call))
}
