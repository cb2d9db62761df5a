//! Untrusted stations and split services on one host. The test `namespaces` has several.

use std::fs;

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use super::{publish, realm, sub, up};
use crate::common::wait_until;
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site};

fn invite(site: &Site, name: &str) -> (Process, TcpSocket) {
    let port = reserve_port();
    let at = port.local_addr().unwrap();
    let line = format!("invite team {name} --station {at} --untrusted");
    (site.start(&line).exits(0), port)
}

fn station(site: &Site, folder: &str) -> Process {
    let line = format!("station --config {folder}/station.toml");
    site.start(&line).awaits("listening on")
}

fn distributor(site: &Site, folder: &str) -> Process {
    let files = "--key DIR/distributor.key --data DIR/data --config DIR/operator.toml";
    let line = format!("distributor run acme {}", files.replace("DIR", folder));
    site.start(&line).awaits("is ready")
}

#[test]
fn a_running_realm_follows_its_untrusted_stations() {
    let site = Site::new();
    let service = up(&site, "--metrics 127.0.0.1:0");
    let http = between(&service.err(), "http://", "/metrics");
    site.start("invite team early").exits(0);
    let (invited, _port) = invite(&site, "relay");
    let line = between(
        &invited.logged("earlier history").out(),
        "stations = ",
        "\n",
    );
    assert_eq!(fs::read_dir(site.folder.join("relay")).unwrap().count(), 2);
    wait_until(|| request(&http, "GET /healthz").1.contains("station relay"));

    let _relay = station(&site, "relay");
    site.start("invite team alice").exits(0);
    assert!(site.read("alice/node.toml").contains(&line) && !line.contains("tcp://"));
    publish(&site, "alice", "-m hello").exits(0);
    wait_until(|| request(&http, "GET /healthz").0 == 200);
    let early = sub(&site, "early", "");
    let service = service.awaits("uses this host's station");

    // The revocation restarts the distributor. No member may ask for keys meanwhile, because its
    // request would rightly become a dead letter.
    drop(early);
    let starts = || service.err().matches("distributor is ready").count();
    let earlier_starts = starts();
    site.start("invite team --revoke relay").exits(0);
    wait_until(|| starts() > earlier_starts);
    site.start("invite team bob").exits(0);
    assert!(!site.read("bob/node.toml").contains("tls://"));
    publish(&site, "bob", "-m hello").exits(0);
    let log = service.stops("-TERM", 0).err();
    assert!(!log.contains("dead letters so far"), "{log}");
}

#[test]
fn an_untrusted_station_gets_the_settings_in_force_and_no_comment() {
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    let more = "pin = [ # private\n'demo'] # private\n[station.limits]\n# private\ntopics = 77\n";
    site.write("team/station.toml", site.read("team/station.toml") + more);
    let service = up(
        &site,
        "--keep-bytes 8GiB --keep-full refuse --sealed demo/pay",
    );
    let _port = invite(&site, "relay");
    let given = site.read("relay/station.toml");
    for part in ["8589934592", "refuse", "demo/pay", "topics = 77"] {
        assert!(
            given.contains(part) && !given.contains("private"),
            "{given}"
        );
    }
    service.stops("-TERM", 0);

    // A new address of the folder's own station leaves the untrusted one listed.
    let changed = "up team --listen tls://127.0.0.1:PORT --may-publish demo/a=members";
    let _up = site.start(changed).awaits("--renew relay");
    site.start("invite team --renew relay").exits(0);
    let given = site.read("relay/station.toml");
    for part in ["8589934592", "refuse", "demo/a=members"] {
        assert!(
            given.contains(part) && !given.contains("demo/pay"),
            "{given}"
        );
    }
    site.start("config check relay/station.toml").exits(0);
}

#[test]
fn a_refused_station_changes_nothing() {
    let (site, service) = realm(&["alice"]);
    service.stops("-TERM", 0);
    let (_, port) = invite(&site, "relay");
    let before = site.read("team/operator.toml");
    let taken = format!("b --untrusted --station {}", port.local_addr().unwrap());
    for (line, message) in [
        ("b --untrusted", "--station"),
        ("b --untrusted --station localhost:0", "a port is"),
        ("b --untrusted --station tls://localhost", "only a name"),
        ("b --untrusted --station [::1", "members reach"),
        ("b --untrusted --station 0.0.0.0", "members reach"),
        (&taken, "already has that address"),
        ("alice --untrusted --station localhost", "a member has"),
        ("relay", "an untrusted station has this name"),
        ("b --station localhost", "would get every key"),
        ("b --host localhost", "members use the untrusted station"),
    ] {
        site.start(&format!("invite team {line}"))
            .exits(2)
            .logged(message);
    }
    assert_eq!(site.read("team/operator.toml"), before);
    assert_eq!(fs::read_dir(&site.folder).unwrap().count(), 3);
}

/// No renewal runs, so the station never learns of these revocations.
#[test]
fn a_distributor_follows_the_revocations_that_its_station_lacks() {
    let (site, service) = realm(&["alice", "bob", "eve"]);
    site.start("data backup team older").exits(0);
    site.start("invite team --revoke eve --stolen").exits(0);
    site.start("distributor rekey team/distributor.key")
        .exits(0);
    service.stops("-TERM", 0);
    let (_older, keys) = (station(&site, "older"), distributor(&site, "team"));
    let is_refused = |name| {
        drop(
            publish(&site, name, "-m no")
                .exits(4)
                .logged("not_a_member"),
        )
    };
    publish(&site, "bob", "-m hello").exits(0);
    is_refused("eve");

    let bob = site.read("team/members/bob.id");
    let removed = format!("team/distributor.key.removed {bob}");
    site.start(&format!("realm revoke team/realm.key {bob} --offline"))
        .exits(0);
    site.start(&format!("distributor remove {removed}"))
        .exits(0);
    let keys = keys.awaits("removed nodes: 1");
    site.start(&format!("distributor restore {removed}"))
        .exits(0);
    wait_until(|| keys.err().matches("removed nodes: 0").count() == 2);
    is_refused("bob");
    publish(&site, "alice", "-m hello").exits(0);

    site.start(&format!("invite team back --id {bob}")).exits(0);
    publish(&site, "bob", "-m hello").exits(0);
}

#[test]
fn a_moved_service_names_the_files_that_were_left_behind() {
    let (site, service) = realm(&["alice"]);
    wait_until(|| site.folder.join("team/data/periods.keys").exists());
    service.stops("-TERM", 0);
    for line in [
        "mkdir -p keys/data issuer",
        "cp team/operator.toml keys",
        "mv team/distributor.key keys",
        "mv team/data/periods.keys keys/data",
        "mv team/realm.key team/realm.key.records issuer",
    ] {
        site.shell(line).exits(0);
    }
    let _station = station(&site, "team").logged("distributor.key.secret lets this host read");
    distributor(&site, "keys")
        .logged("distributor.key.secret is missing")
        .logged("also move every keys/distributor.key.*")
        .logged("only from its stations");
    site.start("record renew issuer/realm.key --config team/operator.toml")
        .awaits("realm.key.terms");
}
