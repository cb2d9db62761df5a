//! The example `relay`, which is a station on `StationEndpoint`, beside the command.

use std::io::{ErrorKind, Read};
use std::net::TcpStream;

use rustix::process::{Resource, getrlimit, setrlimit};
use tidings_common::ConnectionLimits;
use tidings_faults::pipeline::reserve_port;

use crate::common::{example, numbers, wait_until};
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site};

/// Starts the example in the folder `relay`.
fn relay(site: &Site, address: &str, realm: &str) -> Process {
    let line = format!("'{}' relay {address} {realm}", example("relay").display());
    site.shell(&line).awaits("listening on")
}

/// Returns a station that keeps this realm and admits any node, and its address.
fn open_relay(site: &Site, realm: &str) -> (Process, String) {
    std::fs::create_dir(site.folder.join("relay")).unwrap();
    site.keygen("relay/station.key");
    let station = relay(site, "127.0.0.1:0", &format!("{realm}=open"));
    let address = between(&station.out(), "listening on ", "\n");
    (station, address)
}

#[test]
fn the_loop_of_the_example_has_at_most_100_lines() {
    let source = include_str!("../../../parts/common/examples/relay/driver.rs");
    assert!(source.lines().count() <= 100);
}

#[test]
fn the_example_relays_a_fact_and_drains_when_it_is_told_to_stop() {
    let site = Site::new();
    let (station, address) = open_relay(&site, "demo");
    let reader = site.start(&format!("sub demo/a --from open --station {address}"));
    let reader = reader.awaits("carried by");
    site.start(&format!("pub demo/a -m hello --station {address}"))
        .exits(0);

    let reader = reader.awaits("hello");
    station.feed("\n").exits(0);
    reader.awaits("draining");
}

#[test]
#[ignore = "slow"]
fn the_example_passes_every_conformance_case_of_a_station_over_tls() {
    let site = Site::new();
    let (_station, address) = open_relay(&site, "conformance");
    let run = site.start(&format!("conformance --seed=1 --station {address}"));
    let report = run.exits(0).out();
    // A case that does not apply would also exit with 0.
    assert!(report.contains("history_to_live"), "{report}");
    assert!(report.lines().all(|it| it.ends_with(" ok")), "{report}");
}

#[test]
#[ignore = "slow"]
fn as_an_untrusted_relay_it_carries_sealed_facts_and_keeps_them_and_a_revocation_across_a_kill() {
    let site = Site::new();
    let up = site.start("up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:PORT");
    let up = up.awaits("invite team");
    let port = reserve_port();
    let at = port.local_addr().unwrap().to_string();
    site.start(&format!("invite team relay --station {at} --untrusted"))
        .exits(0);
    let trust = between(&site.read("relay/station.toml"), "trust = [\"", "\"");
    let first = relay(&site, &at, &trust);
    for name in ["alice", "bob", "eve"] {
        site.start(&format!("invite team {name}")).exits(0);
        let stations = between(
            &site.read(&format!("{name}/node.toml")),
            "stations = ",
            "\n",
        );
        assert!(stations.ends_with(&format!("@{at}\"]")) && !stations.contains(','));
    }
    let run = |line: &str, name: &str| site.start(&format!("{line} --config {name}/node.toml"));
    let read = "sub demo/acme/news --from invited --count 1000";
    let facts = numbers(0, 1000).replace('\n', " in secret\n");

    let live = run(read, "bob").awaits("carried by");
    let sent = run("pub demo/acme/news", "alice").feed(&facts).exits(0);
    sent.logged("sealed for group demo/acme");
    assert_eq!(live.exits(0).out(), facts);
    run("pub demo/acme/other -m early", "eve").exits(0);
    site.start("invite team --revoke eve").exits(0);

    // This sends SIGKILL. While `up` is stopped, only the relay's disk knows of the revocation.
    drop(first);
    up.running.signal("-STOP");
    let second = relay(&site, &at, &trust);
    let address = between(&second.out(), "listening on ", "\n");
    let without_keys = |name: &str| {
        site.start(&format!(
            "sub demo/news --from open --station {address} --key {name}/node.key"
        ))
    };
    without_keys("eve").awaits("not_allowed");
    without_keys("bob").awaits("carried by");
    up.running.signal("-CONT");

    let replay = run(&format!("{read} --since start"), "bob").exits(0);
    assert_eq!(replay.out(), facts);
    replay.logged("missing 0, gaps 0");
    run("pub demo/acme/other -m late", "eve").exits(4);
    let other = format!("pub other/a -m hello --station {address} --key bob/node.key");
    site.start(&other).exits(4).logged("not_allowed");
    site.shell("grep -r -q 'in secret' relay").exits(1);
}

#[test]
#[ignore = "slow"]
fn a_flood_of_unfinished_handshakes_meets_the_same_limits_as_at_the_command() {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).unwrap();
    let site = Site::new();
    let (own, own_address) = open_relay(&site, "demo");
    let command = site.start("station --listen tls://127.0.0.1:0 --admit demo=open");
    let command = command.awaits("listening on");
    let limit = ConnectionLimits::default().handshakes;

    for (address, station) in [(own_address, own), (address_of(&command), command)] {
        let (_, place) = address.split_once('@').unwrap();
        let flood = Vec::from_iter((0..=limit).map(|_| TcpStream::connect(place).unwrap()));
        wait_until(|| has_ended(&flood[limit]));
        assert!(!has_ended(&flood[limit - 1]), "{}", station.err());
        let _station = station.awaits("too many handshakes are under way");

        // Overdue handshakes may use only half of the limit, so a node gets in again.
        wait_until(|| flood.iter().filter(|it| !has_ended(it)).count() <= limit / 2);
        site.start(&format!("pub demo/a -m hello --station {address}"))
            .exits(0);
    }
}

fn address_of(command: &Process) -> String {
    let log = command.out() + &command.err();
    let mut words = log.split_whitespace();
    let address = words.find(|word| word.starts_with("tls://") && word.contains('@'));
    address.unwrap_or_else(|| panic!("{log}")).to_owned()
}

fn has_ended(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).unwrap();
    match stream.read(&mut [0; 64]) {
        Ok(count) => count == 0,
        Err(error) => error.kind() != ErrorKind::WouldBlock,
    }
}
