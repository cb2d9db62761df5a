//! Connection churn must not leak resources.

use std::time::Duration;

use crate::common::{TIMEOUT, fact, key, node, number, numbered, open, station, subscribe, up};
use tidings_suite::help::reserve_port;
use tidings_tokio::{Node, StartError, StationServer};
use tokio::net::TcpStream;

async fn links(station: &StationServer, count: usize) {
    for _ in 0..1000 {
        if station.status().links.len() == count {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{count} links, not {}", station.status().links.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_connects_and_disconnects_leave_memory_where_it_was() {
    let station = station().start().await.unwrap();
    let (reader, writer) = (up(node(2, &station)).await, up(node(3, &station)).await);
    let mut facts = subscribe(&reader, open("churn/facts")).await;
    let mut before = 0;
    for round in 0..1000u64 {
        // A late subscriber waits this long for earlier sequence numbers.
        let joins = node(4, &station).order_timeout(Duration::from_millis(1));
        let passing = up(joins).await;
        let mut heard = subscribe(&passing, open("churn/facts")).await;
        _ = writer
            .publish(numbered("churn/facts", round))
            .await
            .unwrap();
        assert_eq!(number(&fact(&mut facts).await), round);
        assert_eq!(number(&fact(&mut heard).await), round);
        if round % 3 == 0 {
            drop((passing, heard));
        } else {
            passing.abort().await;
        }
        if round == 100 {
            links(&station, 2).await;
            before = station.memory().bytes();
        }
    }
    links(&station, 2).await;
    let after = station.memory().bytes();
    // The station retains 900 more facts, but no state for the 900 nodes.
    assert!(after < before + 900 * 1024, "{before} bytes, then {after}");
}

#[tokio::test]
async fn connections_that_say_nothing_are_dropped_with_the_station() {
    let (at, _reserved) = reserve_port();
    let station = station().listen(&format!("tcp://{at}"));
    let station = station.unwrap().start().await.unwrap();
    let mut silent = Vec::new();
    for _ in 0..50 {
        silent.push(TcpStream::connect(station.local_addr()).await.unwrap());
    }
    links(&station, 50).await;
    silent.truncate(20);
    links(&station, 20).await;
    station.close().await;
    assert_eq!(station.status().links.len(), 0);
    assert!(TcpStream::connect(station.local_addr()).await.is_err());
}

#[tokio::test]
async fn connections_beyond_the_limit_are_dropped_at_once() {
    let mut limits = tidings::StationLimits::default();
    limits.links = 3;
    let station = station().limits(limits).start().await.unwrap();
    let reader = up(node(2, &station)).await;
    let mut others = Vec::new();
    for _ in 0..10 {
        others.push(TcpStream::connect(station.local_addr()).await.unwrap());
    }
    for _ in 0..200 {
        if station.io().refused_connections == 8 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(station.io().refused_connections, 8);
    assert_eq!(reader.connected(1, TIMEOUT).await, Ok(1));
}

#[tokio::test]
async fn a_killed_station_frees_its_port_at_once() {
    let (at, _reserved) = reserve_port();
    let start = |part| {
        StationServer::builder(key(part))
            .listen(&format!("tcp://{at}"))
            .unwrap()
            .start()
    };
    let first = start(1).await.unwrap();
    let reader = up(node(2, &first)).await;
    first.kill().await;
    let second = start(1).await.unwrap();
    assert_eq!(second.local_addr(), at);
    reader.connected(1, TIMEOUT).await.unwrap();
    let third = start(9).await;
    assert_eq!(third.err(), Some(StartError::PortInUse { address: at }));
}

#[test]
fn starting_without_a_runtime_or_a_station_is_refused() {
    let builder = Node::builder(key(2))
        .station("tcp://127.0.0.1:7400")
        .unwrap();
    assert_eq!(builder.start().err(), Some(StartError::NoRuntime));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let _inside = runtime.enter();
    assert_eq!(
        Node::builder(key(2)).start().err(),
        Some(StartError::NoStation)
    );
}

#[test]
fn a_runtime_without_timers_or_io_is_refused_at_start() {
    use tokio::runtime::Builder;

    for enable in [Builder::enable_io, Builder::enable_time] {
        let runtime = enable(&mut Builder::new_current_thread()).build().unwrap();
        runtime.block_on(async {
            let node = Node::builder(key(2)).station(&crate::common::closed_address());
            let expected = tidings_tokio::StartError::IncompleteRuntime;
            assert_eq!(node.unwrap().start().unwrap_err(), expected);
            assert_eq!(station().start().await.unwrap_err(), expected);
        });
    }
}
