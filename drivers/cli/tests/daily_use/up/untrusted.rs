//! Untrusted stations and split services on one host. The test `namespaces` has several.

use std::fs;

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use super::{publish, realm, sub, up};
use crate::common::wait_until;
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site};

pub(super) fn invite(site: &Site, name: &str) -> (Process, TcpSocket) {
    let port = reserve_port();
    let at = port.local_addr().unwrap();
    let line = format!("invite team {name} --station {at} --untrusted");
    (site.start(&line).exits(0), port)
}

pub(super) fn station(site: &Site, folder: &str) -> Process {
    let line = format!("station --config {folder}/station.toml");
    site.start(&line).awaits("listening on")
}

fn distributor(site: &Site, folder: &str) -> Process {
    let files = "--key DIR/distributor.key --data DIR/data --config DIR/operator.toml";
    let line = format!("distributor run acme {}", files.replace("DIR", folder));
    site.start(&line).awaits("is ready")
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
fn a_restored_home_gives_no_keys_to_a_member_that_only_its_relay_knows() {
    let (site, service) = realm(&[]);
    let (_, _port) = invite(&site, "relay");
    let _relay = station(&site, "relay");
    site.start("invite team alice").exits(0);
    site.start("data backup team copy").exits(0);
    site.start("invite team dave").exits(0);
    publish(&site, "dave", "-m before").exits(0);
    service.stops("-TERM", 0);

    let service = site.start("up copy").awaits("is ready");
    publish(&site, "alice", "-m listed").exits(0);
    publish(&site, "dave", "-m unlisted").exits(4);
    let id = site.read("team/members/dave.id");
    let advice = format!("invite copy NAME --id {}", id.trim());
    let _service = service.logged(&advice);
    site.start(&format!("{} --json", advice.replace("NAME", "dave")))
        .exits(0);
    publish(&site, "dave", "-m again").exits(0);
    site.start("invite copy --revoke dave").exits(0);
    publish(&site, "dave", "-m revoked").exits(4);
}

#[test]
fn the_manuals_steps_replace_a_relays_key_and_address_and_add_it_to_an_older_home() {
    let (site, service) = realm(&[]);
    site.start("data backup team early").exits(0);
    let (_, first_port) = invite(&site, "relay");
    let relay = station(&site, "relay");
    site.start("invite team alice").exits(0);
    publish(&site, "alice", "-m 1").exits(0);
    let stations = |file: &str| between(&site.read(file), "stations = ", "\n");
    let replace = |file: &str, old: &str, new: &str| {
        site.write(file, site.read(file).replace(old, new));
    };

    // The relay loses its key.
    relay.stops("-TERM", 0);
    site.shell("rm relay/station.key").exits(0);
    let refused = site.start("station --config relay/station.toml").exits(2);
    refused.logged("restore that key");
    site.start("invite team --revoke relay").exits(0);
    let (invited, port) = invite(&site, "relay2");
    site.shell("mv relay/data relay2/").exits(0);
    let line = between(&invited.out(), "stations = ", "\n");
    replace("alice/node.toml", &stations("alice/node.toml"), &line);
    let relay = station(&site, "relay2");
    publish(&site, "alice", "-m 2 --wait 100s").exits(0);

    // It moves to another address.
    relay.stops("-TERM", 0);
    let [old, new] = [&port, &first_port].map(|it| format!(":{}", it.local_addr().unwrap().port()));
    for file in [
        "relay2/station.toml",
        "team/operator.toml",
        "alice/node.toml",
    ] {
        replace(file, &old, &new);
    }
    let _relay = station(&site, "relay2");
    publish(&site, "alice", "-m 3 --wait 100s").exits(0);

    // Home is restored from a backup that has neither the relay nor Alice.
    service.stops("-TERM", 0);
    let (address, own) = (stations("alice/node.toml"), stations("early/operator.toml"));
    let both = format!("{}, {}", own.trim_end_matches(']'), &address[1..]);
    replace("early/operator.toml", &own, &both);
    fs::create_dir(site.folder.join("early/untrusted")).unwrap();
    site.write("early/untrusted/relay2.id", between(&address, "//", "@"));
    let _service = site.start("up early").awaits("is ready");
    let id = site.start("id alice/node.key").exits(0).out();
    let again = format!("invite early alice --id {id} --json");
    site.start(&again).exits(0);
    publish(&site, "alice", "-m 4 --wait 100s").exits(0);
    let line = "sub demo/acme/news --config alice/node.toml --from invited --since start";
    let replay = site.start(&format!("{line} --until-now")).exits(0);
    assert_eq!(replay.out(), "1\n2\n3\n4\n");
}

#[test]
#[ignore = "slow"]
fn a_change_waits_for_a_slow_relay_and_names_an_absent_one() {
    let (site, _service) = realm(&[]);
    let (_, port) = invite(&site, "relay");
    let address = port.local_addr().unwrap().to_string();
    let absent = site.start("invite team eve").exits(0);
    absent.logged(&format!("{address} is out of reach"));

    let relay = station(&site, "relay");
    relay.running.signal("-STOP");
    let revocation = site.start("invite team --revoke eve");
    // The command has a link to its own station long before this.
    std::thread::sleep(std::time::Duration::from_secs(3));
    relay.running.signal("-CONT");
    let revocation = revocation.exits(0);
    let told = revocation.out() + &revocation.err();
    assert!(
        told.contains("stored at 2 of 2") && !told.contains("out of reach"),
        "{told}"
    );
}

#[test]
#[ignore = "slow"]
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
fn an_untrusted_station_is_told_even_the_default_policy_of_a_full_log() {
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    let _port = invite(&site, "relay");
    let given = site.read("relay/station.toml");
    assert!(given.contains("keep_full = \"refuse\""), "{given}");
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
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

    site.start(&format!("invite team bob --json --id {bob}"))
        .exits(0);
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
