//! Edge-triggered readiness, half-closed sockets and bursts of connections.

use std::io::Write;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::{
    TIMEOUT, dialling, fact, node, number, numbered, open, station, subscribe, until,
};
use tidings::OnFull;
use tidings_mio::{Node, StationServer};
use tidings_suite::internal::creditless::CreditlessStation;

#[test]
fn a_paused_link_resumes_without_a_new_edge() {
    let mut station = CreditlessStation::start();
    let reader = node(2, &station.address());
    let full = open("sockets/paused")
        .on_full(OnFull::Pause)
        .queue_capacity(4);
    let mut facts = subscribe(&reader, full);
    station.send("sockets/paused", 0..4);
    until("the queue is full", || facts.status().unwrap().queued >= 4);
    station.send("sockets/paused", 4..200);
    station.ping();
    // Let all data reach the socket before the subscriber reads.
    thread::sleep(Duration::from_millis(300));
    assert!(facts.status().unwrap().delivered < 10, "it waits");
    assert!(!station.has_pong(), "the link is paused");
    for n in 0..200 {
        assert_eq!(number(&fact(&mut facts)), n);
    }
    // A driver retries the link when a reader finds its queue empty.
    assert!(facts.next(Duration::ZERO).is_none());
    until("the link runs again", || station.has_pong());
}

#[test]
fn data_before_a_close_is_read_and_the_close_is_detected() {
    let station = station();
    let before = station.status().links.len();
    for reset in [false, true] {
        let mut peer = TcpStream::connect(station.local_addr()).unwrap();
        until("it is a link", || station.status().links.len() > before);
        if reset {
            // Unread bytes of the station's opener make this a reset.
            thread::sleep(Duration::from_millis(50));
        } else {
            peer.write_all(b"\x00\x00").unwrap();
            peer.shutdown(Shutdown::Write).unwrap();
        }
        let since = Instant::now();
        drop(peer);
        until("it is gone", || station.status().links.len() == before);
        assert!(since.elapsed() < Duration::from_secs(5));
    }
}

#[test]
fn a_burst_of_connections_holds_nobody_up() {
    let station = station();
    let reader = node(2, &station.address());
    let mut facts = subscribe(&reader, open("sockets/burst"));
    let burst: Vec<TcpStream> = (0..300)
        .map(|_| TcpStream::connect(station.local_addr()).unwrap())
        .collect();
    for n in 0..20 {
        _ = reader.publish(numbered("sockets/burst", n)).unwrap();
        assert_eq!(number(&fact(&mut facts)), n);
    }
    until("all are links", || {
        station.status().links.len() == burst.len() + 1
    });
    drop(burst);
    until("all are gone", || station.status().links.len() == 1);
}

#[test]
fn a_station_that_comes_later_is_dialled_again_until_it_is_there() {
    let (at, _reserved) = tidings_suite::help::reserve_port();
    let node = Node::start(dialling(2, &format!("tcp://{at}"))).unwrap();
    assert!(node.connected(1, Duration::from_millis(300)).is_err());
    let settings = tidings_mio::StationSettings::new(crate::common::key(1));
    let _station = StationServer::start(settings.listen(&format!("tcp://{at}")).unwrap()).unwrap();
    node.connected(1, TIMEOUT).unwrap();
}

#[test]
#[cfg(target_os = "linux")]
fn the_listener_queues_more_than_128_connections() {
    let (poll, settings) = (mio::Poll::new().unwrap(), crate::common::settings());
    // The station is never polled, so it accepts nothing.
    let station = tidings_mio::PollDriver::station(settings, poll.registry(), mio::Token(0));
    let (_station, address) = station.unwrap();
    for n in 0..200 {
        assert!(
            TcpStream::connect_timeout(&address, TIMEOUT).is_ok(),
            "connection {n}"
        );
    }
}

/// On loopback the kernel connects at once, so only the driver holds the first bytes back.
#[test]
fn a_dialled_socket_is_not_used_before_its_first_event() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let settings = dialling(2, &format!("tcp://{}", listener.local_addr().unwrap()));
    let (mut poll, mut events) = (mio::Poll::new().unwrap(), mio::Events::with_capacity(8));
    let driver = tidings_mio::PollDriver::node(settings, poll.registry(), mio::Token(0));
    let (mut node, _) = driver.unwrap();
    listener.set_nonblocking(true).unwrap();
    let mut accepted = None;
    until("the node dials", || {
        while node.turn().is_some() {}
        accepted = listener.accept().ok();
        accepted.is_some()
    });
    let (station, _) = accepted.unwrap();
    station.set_nonblocking(true).unwrap();
    let has_bytes = || station.peek(&mut [0]).is_ok();
    for _ in 0..10 {
        while node.turn().is_some() {}
        thread::sleep(Duration::from_millis(10));
        assert!(!has_bytes(), "the node wrote before any event");
    }
    until("the node writes after the event", || {
        poll.poll(&mut events, Some(Duration::ZERO)).unwrap();
        events.iter().for_each(|event| _ = node.handle_event(event));
        while node.turn().is_some() {}
        has_bytes()
    });
}
