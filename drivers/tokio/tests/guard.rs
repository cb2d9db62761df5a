//! The thread that guards a service's replies. This test has its own binary, because it looks for
//! that thread among those of the process.
#![cfg(target_os = "linux")]

mod common;

use std::fs;
use std::time::Duration;

use tidings::call::Call;
use tokio::time::{sleep, timeout};

use crate::common::{TIMEOUT, id, node, realm, station, up};

/// How often the guard has gone to sleep, if its thread exists.
fn sleeps() -> Option<u64> {
    let threads = fs::read_dir("/proc/self/task").unwrap().flatten();
    let mut all = threads.filter_map(|it| fs::read_to_string(it.path().join("status")).ok());
    let status = all.find(|status| status.contains("tidings-replies"))?;
    let (_, rest) = status.split_once("\nvoluntary_ctxt_switches:")?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Waits until the guard has had no reason to wake for a while, or has ended.
async fn settled() -> Option<u64> {
    let quiet = async {
        loop {
            let before = sleeps();
            sleep(Duration::from_millis(500)).await;
            if sleeps() == before {
                return before;
            }
        }
    };
    timeout(TIMEOUT, quiet).await.expect("the guard sleeps")
}

#[tokio::test]
async fn the_guard_starts_on_demand_sleeps_while_its_service_is_idle_and_ends_with_its_node() {
    let station = station().start().await.unwrap();
    let (server, caller) = (up(node(2, &station)).await, up(node(3, &station)).await);
    let service = server.serve(realm(), "echo", TIMEOUT).await.unwrap();
    assert_eq!(sleeps(), None);
    let call = Call::new(realm(), id(2), "echo", "");
    let answer = async {
        for _ in 0..2 {
            service.next().await.unwrap().reply("").unwrap();
        }
    };
    let (first, second, ()) = tokio::join!(caller.call(&call), caller.call(&call), answer);
    assert!(first.is_ok() && second.is_ok());
    tokio::select! {
        _ = service.next() => panic!("nobody has called"),
        count = settled() => assert!(count.is_some()),
    }
    server.close().await.unwrap();
    drop((service, server));
    let ended = async {
        while sleeps().is_some() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, ended).await.expect("the guard ends");
}
