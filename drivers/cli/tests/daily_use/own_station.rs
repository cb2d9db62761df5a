//! The example `relay`, which is a station on `StationEndpoint`, beside the command.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use rustix::process::{Resource, getrlimit, setrlimit};
use tidings_common::ConnectionLimits;
use tidings_faults::pipeline::reserve_port;

use crate::common::{example, numbers, wait_until};
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site};

/// Starts the example on the `station.toml` in this folder, with these peers.
fn relay(site: &Site, folder: &str, peers: &str) -> Process {
    let line = format!(
        "'{}' {folder}/station.toml {peers}",
        example("relay").display()
    );
    site.shell(&line).awaits("listening on")
}

/// Writes the folder of a station that keeps this realm and admits any node. Returns its id.
fn open_folder(site: &Site, folder: &str, at: &str, realm: &str) -> String {
    std::fs::create_dir(site.folder.join(folder)).unwrap();
    let settings = format!(
        "[station]\nlisten = 'tls://{at}'\nkey = 'station.key'\ndata = 'data'\n\
         admit = ['open']\nkeep = ['{realm}=1d']\n"
    );
    site.write(&format!("{folder}/station.toml"), settings);
    site.keygen(&format!("{folder}/station.key"))
}

/// Starts such a station, and returns it with its address.
fn open_relay(site: &Site, realm: &str) -> (Process, String) {
    open_folder(site, "relay", "127.0.0.1:0", realm);
    let station = relay(site, "relay", "");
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
fn a_backup_of_the_running_example_has_its_facts() {
    let site = Site::new();
    let (_station, address) = open_relay(&site, "demo");
    site.start(&format!("pub demo/a -m hello --station {address}"))
        .exits(0);
    site.start("data backup relay copy").exits(0);

    let copy = relay(&site, "copy", "");
    let address = between(&copy.out(), "listening on ", "\n");
    site.start(&format!(
        "sub demo/a --from open --since start --station {address}"
    ))
    .awaits("hello");
}

#[test]
fn the_example_obeys_the_permissions_and_the_age_of_its_file_and_names_a_refused_node() {
    let site = Site::new();
    open_folder(&site, "relay", "127.0.0.1:0", "demo");
    let [writer, other] = ["writer.key", "other.key"].map(|file| site.keygen(file));
    let settings = site.read("relay/station.toml").replace("=1d", "=90d");
    site.write(
        "relay/station.toml",
        format!("{settings}may_publish = ['demo/**=node:{writer}']"),
    );
    let station = relay(&site, "relay", "").logged("keeping realm \"demo\" for 90d");
    let address = between(&station.out(), "listening on ", "\n");
    let publish = |key| site.start(&format!("pub demo/a -m x --key {key} --station {address}"));

    publish("writer.key").exits(0);
    publish("other.key").exits(4).logged("not_permitted");
    station.awaits(&format!("not_permitted; node {other}, topic \"demo/a\""));
}

#[test]
fn a_station_on_tokio_opens_the_websocket_listener_of_its_file() {
    let (site, port) = (Site::new(), reserve_port());
    let at = port.local_addr().unwrap();
    open_folder(&site, "relay", "127.0.0.1:0", "demo");
    let settings = site.read("relay/station.toml");
    let start = |origin: &str| {
        let listener = format!("websocket = '{at}'\nwebsocket_origins = ['{origin}']");
        site.write("relay/station.toml", format!("{settings}{listener}"));
        site.shell(&format!(
            "'{}' tokio relay/station.toml",
            example("hosted_relay").display()
        ))
    };
    start("example.com/page").exits(1).logged("is no origin");

    let _station = start("https://example.com").awaits("listening on");
    for (origin, status) in [
        ("https://example.com", b"101"),
        ("https://example.org", b"403"),
    ] {
        let (mut stream, mut answer) = (TcpStream::connect(at).unwrap(), [0; 12]);
        let request = format!(
            "GET / HTTP/1.1\r\nHost: {at}\r\nOrigin: {origin}\r\nConnection: Upgrade\r\n\
             Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: tidings.1\r\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_exact(&mut answer).unwrap();
        assert!(answer.ends_with(status), "{}", answer.escape_ascii());
    }
}

#[test]
#[ignore = "slow"]
fn the_example_dials_its_peer_and_names_it_when_it_fails_and_returns() {
    let site = Site::new();
    let (port, closed) = (reserve_port(), reserve_port());
    let at = port.local_addr().unwrap().to_string();
    let own = open_folder(&site, "relay", "127.0.0.1:0", "demo");
    let id = open_folder(&site, "peer", &at, "demo");
    let name = format!("peer {id:.8} at {at}");
    let station = relay(&site, "relay", &format!("tls://{id}@{at}"));
    let station = station.awaits(&format!("{name} is not connected: connection_refused"));
    let address = between(&station.out(), "listening on ", "\n");

    // The peer has a wrong address for the example, so only the example's dial can link them.
    let nowhere = closed.local_addr().unwrap();
    let line = format!("station --config peer/station.toml --peer tls://{own}@{nowhere}");
    let count = |what: &str| station.err().matches(&format!("{name} is {what}")).count();
    for round in 1..=2 {
        let peer = site.start(&line).awaits("listening on");
        wait_until(|| count("connected") >= round);
        let reader = site.start(&format!("sub demo/a --from open --station tls://{id}@{at}"));
        let reader = reader.awaits("carried by");
        site.start(&format!("pub demo/a -m hello --station {address}"))
            .exits(0);
        reader.awaits("hello");

        let failures = count("not connected");
        drop(peer);
        wait_until(|| count("not connected") > failures);
    }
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
    let first = relay(&site, "relay", "");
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
    let second = relay(&site, "relay", "");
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
