//! Setting up and operating a mesh.

mod copies;
pub(crate) mod reload;

use std::net::TcpListener;

use crate::common::numbers;
use crate::daily_use::site::{Process, Site};

/// Starts a station on a free port and returns its address too.
pub(crate) fn station(site: &Site, flags: &str) -> (Process, String) {
    let process = site.start(&format!("station --listen tls://127.0.0.1:0 {flags}"));
    let process = process.awaits("pub demo/hello");
    let out = process.out();
    let address = out.split_whitespace().find(|word| word.contains('@'));
    (process, address.unwrap().to_owned())
}

/// Creates a key, and an address for it that never answers. One direction is enough for a link.
pub(crate) fn silent_peer(site: &Site, key: &str) -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!(
        "tls://{}@{}",
        site.keygen(key),
        listener.local_addr().unwrap()
    );
    (listener, address)
}

#[test]
#[ignore = "slow"]
fn workers_at_two_stations_share_jobs_and_the_operator_sees_what_happens() {
    let site = Site::new();
    site.keygen("a.key");
    let (_listener, silent_b) = silent_peer(&site, "b.key");
    let (a, at_a) = station(
        &site,
        &format!("--key a.key --mesh-name demo --peer {silent_b}"),
    );
    site.write(
        "mesh.toml",
        format!("[station]\nmesh_name = 'demo'\npeers = ['{at_a}', '{silent_b}']"),
    );

    let (misnamed, _) = station(&site, "--key b.key --config mesh.toml --mesh-name other");
    drop(misnamed.awaits("mesh_mismatch. give all stations the same --mesh-name"));
    site.keygen("c.key");
    let (unlisted, _) = station(&site, &format!("--key c.key --peer {at_a}"));
    drop(unlisted.awaits("not_accepted. list this station there"));

    let (b, at_b) = station(&site, "--key b.key --config mesh.toml");
    let [a, b] = [a, b].map(|station| station.awaits("connected to 1 of 1 peers"));
    let workers = [&at_a, &at_b].map(|at| {
        site.start(&format!(
            "sub demo/jobs --worker --from open --count 3 --station {at}"
        ))
        .awaits("carried by")
    });
    site.start(&format!("pub demo/jobs --one --station {at_a}"))
        .feed(numbers(0, 6))
        .exits(0);
    let done = workers.map(|worker| worker.exits(0).out()).concat();
    let mut done = Vec::from_iter(done.split_inclusive('\n'));
    done.sort_unstable();
    assert_eq!(done.concat(), numbers(0, 6));

    site.start(&format!("pub demo/typo -m hello --station {at_a}"))
        .exits(0);
    a.awaits("dead letters so far: 1 no_subscriber; most recently \"demo/typo\"")
        .stops("-TERM", 0)
        .logged("; dead letters 1 no_subscriber");
    b.awaits("connected to 0 of 1 peers")
        .logged("is not connected: ");
}

#[test]
fn mistakes_in_the_mesh_settings_name_the_next_step() {
    let site = Site::new();
    site.keygen("a.key");
    let (listener, peer) = silent_peer(&site, "b.key");
    let host = listener.local_addr().unwrap();
    for (flags, message) in [
        (
            format!("--key a.key --peer tcp://{host}"),
            "tidings id KEYFILE",
        ),
        (format!("--peer {peer}"), "without --key"),
        (
            format!("--key a.key --peer {peer} --peer {peer}"),
            "the same station",
        ),
        (format!("--key a.key --peer {peer}"), "listens on tls://"),
    ] {
        site.start(&format!("station --listen tcp://127.0.0.1:0 {flags}"))
            .exits(2)
            .logged(message);
    }
    for (keys, message) in [
        (format!("peers = ['{host}']"), "no node id"),
        (format!("peers = ['{peer}', '{peer}']"), "the same station"),
        (
            format!("peers = ['{peer}']\nmax_frame = 1024"),
            "station.max_frame",
        ),
        ("mesh_name = ''".to_owned(), "station.mesh_name"),
        (
            "interest_interval = '1s'".to_owned(),
            "station.interest_interval",
        ),
    ] {
        site.write("mesh.toml", format!("[station]\n{keys}"));
        site.start("config check mesh.toml")
            .exits(2)
            .logged(message);
    }
}
