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

/// Returns a station that admits any node to this realm, and its address.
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
fn the_example_serves_only_its_realm_and_drains_when_it_is_told_to_stop() {
    let site = Site::new();
    let (station, address) = open_relay(&site, "demo");
    let reader = site.start(&format!("sub demo/a --from open --station {address}"));
    let reader = reader.awaits("carried by");
    site.start(&format!("pub demo/a -m hello --station {address}"))
        .exits(0);
    let other = site.start(&format!("pub other/a -m hello --station {address}"));
    other.exits(4).logged("not_allowed");

    let reader = reader.awaits("hello");
    station.feed("\n").exits(0);
    reader.awaits("draining");
}

#[test]
#[ignore = "slow"]
fn the_example_passes_every_conformance_case_of_a_station_over_tls() {
    let site = Site::new();
    let (_station, address) = open_relay(&site, "conformance");
    let verdicts = |address: &str| {
        let run = site
            .start(&format!("conformance --seed=1 --station {address}"))
            .exits(0);
        run.out() + &run.err()
    };
    let own = verdicts(&address);
    assert!(own.contains(" ok\n"), "{own}");

    let flags =
        "--listen tls://127.0.0.1:0 --admit conformance=open --data data --keep conformance";
    let command = site
        .start(&format!("station {flags}"))
        .awaits("listening on");
    let expected = verdicts(&address_of(&command));
    let passed = |report: &str| report.matches(" ok\n").count();
    assert_eq!(passed(&own), passed(&expected), "{own}{expected}");
    println!("{own}");
}

#[test]
#[ignore = "slow"]
fn as_an_untrusted_relay_it_carries_sealed_facts_and_keeps_them_and_a_revocation_across_a_kill() {
    let site = Site::new();
    let up = site.start("up team --group demo/acme --listen tcp://127.0.0.1:PORT");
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
    let _second = relay(&site, &at, &trust);
    let stranger = run("sub demo/acme/news --from open", "eve");
    stranger.awaits("not_allowed");
    let member = run("sub demo/acme/news --from open", "bob").awaits("carried by");
    assert!(!member.err().contains("not_allowed"));
    up.running.signal("-CONT");

    let replay = run(&format!("{read} --since start"), "bob").exits(0);
    assert_eq!(replay.out(), facts);
    assert!(!replay.err().contains("gap"), "{}", replay.err());
    run("pub demo/acme/other -m late", "eve").exits(4);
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
