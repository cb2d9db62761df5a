//! Test cases for how long the drop of a node (client) blocks while submissions lack their answers.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tidings::Publish;
use tidings_common::node::line::{CallKind, LineHost, Place};

use super::TOPIC;
use crate::internal::abandoned::AbandoningDriver;
use crate::kit::{Kit, TIMEOUT, key, number, open, realm};

/// The 5 s of the rule, with a margin for a busy host.
const LONGEST_DROP: Duration = Duration::from_secs(10);
/// The bytes per second of a link that delays nothing.
const FAST: usize = 1_000_000;
const SILENT: usize = 0;
/// In place of a rate, this ends each connection on which the node writes.
const CUT: usize = usize::MAX;

/// Each connection ends until the drop has returned.
pub fn a_drop_stops_waiting_for_a_dead_station<D: AbandoningDriver>(driver: D) {
    a_drop_returns_and_the_node_goes_on(&driver, CUT);
}

/// The link carries nothing until the drop has returned.
pub fn a_drop_stops_waiting_for_a_silent_station<D: AbandoningDriver>(driver: D) {
    a_drop_returns_and_the_node_goes_on(&driver, SILENT);
}

fn a_drop_returns_and_the_node_goes_on<D: AbandoningDriver>(driver: &D, fault: usize) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let reader = kit.node(3, &[&station]);
    let mut facts = kit.subscribe(&reader, open(TOPIC), 1);
    let (node, rate) = throttled_node(driver, &station);
    rate.store(fault, Ordering::Relaxed);
    driver.submit(&node, TOPIC, 1).unwrap();
    let began = Instant::now();
    drop(node);
    assert!(began.elapsed() < LONGEST_DROP, "{:?}", began.elapsed());
    rate.store(FAST, Ordering::Relaxed);
    assert_eq!(number(&kit.fact(&mut facts)), 1);
}

/// One fact needs 8 s to cross the link, which carries nothing after the drop has returned.
pub fn a_drop_waits_while_a_slow_link_transfers<D: AbandoningDriver<Node: LineHost>>(driver: D) {
    let kit = Kit::new(&driver);
    let station = kit.station(1);
    let reader = kit.node(3, &[&station]);
    let mut facts = kit.subscribe(&reader, open(TOPIC), 1);
    let (node, rate) = throttled_node(&driver, &station);
    rate.store(3000, Ordering::Relaxed);
    let request = Publish::new(realm(), TOPIC, &"x".repeat(24_000)).unwrap();
    assert!(Place::take(&node, request, CallKind::Submit).wait().is_ok());
    drop(node);
    rate.store(SILENT, Ordering::Relaxed);
    assert_eq!(
        kit.fact(&mut facts).decode::<String>().unwrap().len(),
        24_000
    );
}

/// Returns a connected node, and the bytes per second that its link carries to the station.
fn throttled_node<D: AbandoningDriver>(
    driver: &D,
    station: &D::Station,
) -> (D::Node, Arc<AtomicUsize>) {
    let address = driver.station_address(station);
    let (name, at) = address.rsplit_once('@').unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let relayed = format!("{name}@{}", listener.local_addr().unwrap());
    let (at, rate) = (at.parse().unwrap(), Arc::new(AtomicUsize::new(FAST)));
    let shared = Arc::clone(&rate);
    thread::spawn(move || {
        for node in listener.incoming().flatten() {
            relay(&node, at, &shared).ok();
            node.shutdown(Shutdown::Both).ok();
        }
    });
    let node = driver.start_node(key(2), &[relayed]).unwrap();
    assert!(driver.connected(&node, 1, TIMEOUT));
    (node, rate)
}

/// Forwards one connection.
fn relay(mut node: &TcpStream, at: SocketAddr, rate: &AtomicUsize) -> io::Result<()> {
    let mut station = TcpStream::connect(at)?;
    let (mut from, mut to) = (station.try_clone()?, node.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to));
    let mut bytes = [0; 300];
    while let len @ 1.. = node.read(&mut bytes)? {
        let pause = loop {
            match rate.load(Ordering::Relaxed) {
                CUT => return station.shutdown(Shutdown::Both),
                SILENT => thread::sleep(Duration::from_millis(10)),
                rate => break Duration::from_secs_f64(len as f64 / rate as f64),
            }
        };
        thread::sleep(pause);
        station.write_all(&bytes[..len])?;
    }
    Ok(())
}
