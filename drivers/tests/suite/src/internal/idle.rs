//! A test case that the tokio and mio drivers (I/O layers) must pass: clients and a server that
//! have nothing to do must use almost no CPU time. It detects busy loops.
//!
//! The case reads the CPU time of the whole process from `/proc`, so it needs Linux and a test
//! binary of its own.

use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use tidings::OnFull;

use super::creditless::CreditlessStation;
use super::extended_driver::ExtendedDriver;
use crate::kit::{Kit, TIMEOUT, host, key, number, numbered, open, reserve_port, until};

/// Nodes and a station that have nothing to do use less than a tenth of a core together.
pub fn idle_paused_lonely_and_closed_nodes_cost_no_time<D: ExtendedDriver>(driver: &D) {
    let kit = Kit::new(driver);
    // Each participant's number selects its key. The last argument of `subscribe` is the number of
    // stations that must accept.
    let station = kit.station(1);
    // A subscription keeps its node running.
    let _idle: Vec<_> = (10..30)
        .map(|part| kit.subscribe(&kit.node(part, &[&station]), open("idle/topic"), 1))
        .collect();
    let pausing = || open("idle/paused").on_full(OnFull::Pause).queue_capacity(4);

    // A node whose link is paused by a full queue.
    let mut creditless = CreditlessStation::start();
    let reader = driver.start_node(key(6), &[creditless.address()]).unwrap();
    assert!(driver.connected(&reader, 1, TIMEOUT));
    let mut paused = kit.subscribe(&reader, pausing(), 1);
    creditless.send("idle/paused", 0..4);
    until("the queue is full", || {
        D::subscription_status(&paused).queued >= 4
    });
    creditless.send("idle/paused", 4..50);
    creditless.ping();

    // A node that withholds credit.
    let mut full = kit.subscribe(&kit.node(2, &[&station]), pausing(), 1);
    let writer = kit.node(3, &[&station]);
    for n in 0..50 {
        _ = kit.publish(&writer, numbered("idle/paused", n));
    }

    // A node without a reachable station, a closed node, and a connection that sends nothing.
    let (unreachable, _reserved) = reserve_port();
    let _lonely = driver
        .start_node(key(4), &[format!("tcp://{unreachable}")])
        .unwrap();
    let closed = kit.node(5, &[&station]);
    driver.close_node(closed.clone());
    let _silent = TcpStream::connect(host(&driver.station_address(&station))).unwrap();

    sleep(Duration::from_millis(500));
    let before = ticks();
    sleep(Duration::from_secs(3));
    let spent = ticks() - before;
    assert!(spent < 30, "{spent} ticks of 300 were spent on nothing");

    assert!(!creditless.has_pong(), "the link is paused");
    for n in 0..50 {
        assert_eq!(number(&kit.fact(&mut paused)), n);
        assert_eq!(number(&kit.fact(&mut full)), n);
    }
    // A driver resumes reading a paused link when a reader finds its queue empty.
    let item = kit.next(&mut paused, Duration::from_millis(10));
    assert!(item.is_none(), "nothing, not {item:?}");
    until("the link runs again", || creditless.has_pong());
}

/// Processor time of this process so far, in ticks of 10 ms.
fn ticks() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // The process name may contain spaces. User and system time are fields 12 and 13 after it.
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    let times = fields.skip(11).take(2);
    times.map(|field| field.parse::<u64>().unwrap()).sum()
}
