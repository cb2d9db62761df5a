//! Test cases that every driver (I/O layer) must pass, so that one misbehaving client cannot harm
//! the others. In one, a subscriber never reads. In the other, a connection sends garbage to the
//! server.

use std::io::{Read, Write};
use std::net::TcpStream;

use tidings::{Notice, OnFull};

use super::stations::rest;
use crate::Driver;
use crate::kit::{Kit, TIMEOUT, host, numbered, open};

/// An unread subscription pauses or lags, while others on any node receive everything.
pub fn a_reader_that_never_reads_changes_nothing_for_another<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let (reader, writer) = (kit.node(2, &[&station]), kit.node(3, &[&station]));
    let mut lazy = kit.subscribe(&reader, open("lazy/reader").queue_capacity(16), 1);
    let lagging = open("lazy/reader").on_full(OnFull::Lag);
    let mut lagging = kit.subscribe(&reader, lagging.queue_capacity(16), 1);
    let mut busy = kit.subscribe(&reader, open("lazy/reader"), 1);
    let other = kit.node(4, &[&station]);
    let mut elsewhere = kit.subscribe(&other, open("lazy/reader"), 1);
    for n in 0..500 {
        kit.routed(&writer, numbered("lazy/reader", n));
        kit.numbers(&mut busy, n, n + 1);
    }
    kit.numbers(&mut elsewhere, 0, 500);
    kit.numbers(&mut lazy, 0, 500);
    // The notices count every fact that the lagging reader missed.
    let (heard, notices) = rest(&kit, &mut lagging);
    let missed: u64 = notices
        .iter()
        .map(|notice| match notice {
            Notice::Lagged { missed, .. } => *missed,
            other => panic!("only a lag, not {other:?}"),
        })
        .sum();
    assert_eq!(heard.len() as u64 + missed, 500, "{notices:?}");
    assert!(
        missed > 0 && heard.last() == Some(&499),
        "{missed} missed, {heard:?}"
    );
}

/// Garbage input ends only the sender's connection.
pub fn a_connection_of_garbage_ends_only_its_own_link<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let (reader, writer) = (kit.node(2, &[&station]), kit.node(3, &[&station]));
    let mut facts = kit.subscribe(&reader, open("port/scan"), 1);
    let at = host(&driver.station_address(&station));
    let garbage: [&[u8]; 5] = [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"\xff\xff\xff\xff\xff\xff\xff\xff",
        b"\x00\x00\x00\x00\x00\x00\x00\x00",
        b"\x00\x00\x00\x04\xa0\xa0\xa0\xa0",
    ];
    for (n, bytes) in garbage.iter().enumerate() {
        let mut scanner = TcpStream::connect(&at).expect("the station accepts");
        scanner
            .set_read_timeout(Some(TIMEOUT))
            .expect("a timeout can be set");
        scanner.write_all(bytes).expect("written");
        // This could begin a slow handshake, which a station with room may await for 90 s.
        if D::SECURE && bytes.starts_with(b"\x16\x03") {
            scanner.shutdown(std::net::Shutdown::Write).expect("ended");
        }
        // The station may reply before it closes the connection.
        let mut answer = Vec::new();
        if let Err(error) = scanner.read_to_end(&mut answer) {
            assert_eq!(
                error.kind(),
                std::io::ErrorKind::ConnectionReset,
                "garbage {n}: {error}"
            );
        }
        assert!(answer.len() < 4096);
        kit.routed(&writer, numbered("port/scan", n as u64));
    }
    // A silent connection blocks nobody either.
    let _silent = TcpStream::connect(&at).expect("the station accepts");
    kit.routed(&writer, numbered("port/scan", 5));
    kit.numbers(&mut facts, 0, 6);
    kit.quiet(&mut facts);
}
