//! Detects busy loops. This test has its own binary, because it measures the process's CPU time.
#![cfg(target_os = "linux")]

mod common;

use std::net::TcpStream;
use std::time::Duration;

use common::creditless::CreditlessStation;
use common::{dialling, fact, node, number, numbered, open, station, subscribe, until};
use tidings::OnFull;
use tidings_mio::Node;

/// Processor time of this process so far, in ticks of 10 ms.
fn ticks() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // The process name may contain spaces. User and system time are fields 12 and 13 after it.
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    let times = fields.skip(11).take(2);
    times.map(|field| field.parse::<u64>().unwrap()).sum()
}

#[test]
fn idle_paused_lonely_and_closed_nodes_cost_no_time() {
    let station = station();
    let streams: Vec<_> = (10..30)
        .map(|part| subscribe(&node(part, &station.address()), open("idle/topic")))
        .collect();
    let pausing = || open("idle/paused").on_full(OnFull::Pause).queue_capacity(4);
    // A node whose link is paused by a full queue.
    let mut creditless = CreditlessStation::start();
    let mut paused = subscribe(&node(6, &creditless.address()), pausing());
    creditless.send("idle/paused", 0..4);
    until("the queue is full", || paused.status().unwrap().queued >= 4);
    creditless.send("idle/paused", 4..50);
    creditless.ping();
    // A node that withholds credit.
    let mut full = subscribe(&node(2, &station.address()), pausing());
    let writer = node(3, &station.address());
    for n in 0..50 {
        let pending = writer.try_publish(numbered("idle/paused", n)).unwrap();
        _ = pending.wait();
    }
    // A node without a reachable station, a closed node, and a node whose station is silent.
    let lonely = Node::start(dialling(4, &common::closed_address())).unwrap();
    let closed = node(5, &station.address());
    closed.close();
    let silent = TcpStream::connect(station.local_addr()).unwrap();
    std::thread::sleep(Duration::from_millis(500));
    let before = ticks();
    std::thread::sleep(Duration::from_secs(3));
    let spent = ticks() - before;
    assert!(spent < 30, "{spent} ticks of 300 were spent on nothing");
    assert!(!creditless.has_pong(), "the link is paused");
    for n in 0..50 {
        assert_eq!(number(&fact(&mut paused)), n);
        assert_eq!(number(&fact(&mut full)), n);
    }
    // A driver retries the link when a reader finds its queue empty.
    assert!(paused.next(Duration::ZERO).is_none());
    until("the link runs again", || creditless.has_pong());
    drop((lonely, closed, streams, silent));
}
