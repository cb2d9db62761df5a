//! A publisher dies after stations have stored its facts, but before their answers.

use tidings_faults::pipeline::reserve_port;
use tidings_faults::relay::{Frozen, Relay};

use super::{Realm, endpoint, kill, signed_rows, status};
use crate::backbone::nats::Nats;
use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site};

/// The flags of the parties. The publisher first uses `relay`, and later returns with `direct`.
struct Parties<'a> {
    site: &'a Site,
    relay: &'a Relay,
    relayed: &'a str,
    offline: &'a str,
    direct: &'a str,
    reader: &'a str,
    verifier: &'a str,
}

impl Parties<'_> {
    /// Checks a running reader, a resumed one, a replay and `verify`. The clock is `later` at the
    /// return.
    fn get_each_fact_once(&self, later: &str) {
        let site = self.site;
        let publish = |flags: &str| site.start(&format!("pub demo/acme/pump {flags}"));
        let resume = || self.read("--until-now --resume positions").exits(0).out();
        let running = self.read("").awaits("carried by");

        let publisher = publish(self.relayed).feed("0\n");
        let running = running.awaits("0\n");
        wait_until(|| running.out() == "0\n" && status(site, "pump/outbox")["waiting"] == 0);
        self.relay.freeze(Frozen::Answers);
        let publisher = publisher.feed(numbers(1, 101));
        let running = running.awaits("\n100\n");
        assert_eq!(signed_rows(site, "pump/outbox"), 100);
        kill(publisher);
        self.relay.reset();
        assert_eq!(resume(), numbers(0, 101));
        let offline = publish(&format!("{} --wait 0s", self.offline));
        offline
            .feed(numbers(101, 201))
            .exits(0)
            .logged("not sent yet: 200");

        site.shift(later);
        publish(&format!("{} --wait 1m", self.direct)).exits(0);
        assert_eq!(status(site, "pump/outbox")["waiting"], 0);
        let running = running.awaits("\n200\n").stops("-TERM", 0);
        assert_eq!(running.out(), numbers(0, 201));
        assert_eq!(resume(), numbers(101, 201));
        assert_eq!(self.read("--until-now").exits(0).out(), numbers(0, 201));

        site.write(
            "export",
            self.read("--until-now --json --signed").exits(0).out(),
        );
        let verify = site.start(&format!("verify export {}", self.verifier));
        let report = verify.exits(0).out();
        assert!(report.contains("verified 201, late 0"), "{report}");
    }

    fn read(&self, flags: &str) -> Process {
        let line = format!("sub demo/acme/** --since start {} {flags}", self.reader);
        self.site.start(&line)
    }
}

fn in_a_realm_of_up(later: &str) {
    let Some(realm) = Realm::start() else { return };
    let parties = Parties {
        site: &realm.site,
        relay: &realm.relay,
        relayed: "--config pump/relayed.toml",
        offline: "--config pump/offline.toml",
        direct: "--config pump/node.toml",
        reader: "--config desk/node.toml --from members",
        verifier: "--config desk/node.toml --from invited",
    };
    parties.get_each_fact_once(later);
}

#[test]
#[ignore = "slow"]
fn a_quick_restart_sends_the_same_publications_again() {
    in_a_realm_of_up("+0");
}

#[test]
#[ignore = "slow"]
fn a_restart_after_three_days_sends_twins() {
    in_a_realm_of_up("+3d");
}

/// The first signatures can no longer be sent, but have not expired.
#[test]
#[ignore = "slow"]
fn a_restart_after_eleven_minutes_sends_twins_at_once() {
    in_a_realm_of_up("+11m");
}

/// The publisher dies at the first station, and returns at the second.
fn at_two_stations(site: &Site, [first, second]: [&str; 2]) {
    site.keygen("pump.key");
    site.start("group keygen demo/acme group.keys").exits(0);
    let (relay, closed_port) = (Relay::start(&[endpoint(first)]), reserve_port());
    let at = |address: &dyn std::fmt::Display| {
        format!("--key pump.key --keys group.keys --outbox pump/outbox --station tcp://{address}")
    };
    let parties = Parties {
        site,
        relay: &relay,
        relayed: &at(&relay.addresses[0]),
        offline: &at(&closed_port.local_addr().unwrap()),
        direct: &at(&endpoint(second)),
        reader: &format!("--from open --keys group.keys --station {second}"),
        verifier: "--from open --keys group.keys",
    };
    parties.get_each_fact_once("+3d");
}

fn station(site: &Site, flags: &str) -> (Process, String) {
    let station = site.start(&format!("station --keep demo=forever {flags}"));
    let station = station.awaits("pub demo/hello");
    let address = format!("tcp://{}", endpoint(&station.out()));
    (station, address)
}

#[test]
#[ignore = "slow"]
fn twins_are_copies_in_a_kept_mesh() {
    let Some(site) = Site::shifted() else { return };
    let ports = [reserve_port(), reserve_port()];
    let addresses = ports.each_ref().map(|port| port.local_addr().unwrap());
    let peers = [0, 1].map(|n| {
        format!(
            "tcp://{}@{}",
            site.keygen(&format!("{n}.key")),
            addresses[n]
        )
    });
    let [(a, first), (b, second)] = [0, 1].map(|n| {
        let (own, other) = (addresses[n], &peers[1 - n]);
        station(
            &site,
            &format!("--key {n}.key --data {n} --listen tcp://{own} --peer {other}"),
        )
    });
    let _stations = [a, b].map(|station| station.awaits("connected to 1 of 1 peers"));
    at_two_stations(&site, [&first, &second]);
}

#[test]
#[ignore = "slow"]
fn twins_are_copies_on_a_backbone() {
    let Some((site, nats)) = Site::shifted().zip(Nats::start("")) else {
        return;
    };
    let flags = format!("--listen tcp://127.0.0.1:0 --backbone {}", nats.url());
    let [(_a, first), (_b, second)] = [(); 2].map(|()| station(&site, &flags));
    at_two_stations(&site, [&first, &second]);
}

#[test]
fn a_resuming_reader_gets_a_fact_once_that_was_signed_again_after_no_subscriber() {
    let site = Site::new();
    let flags = "--resume positions --json --signed";
    let reader = site.sub(flags);
    site.publish("-m first", "").exits(0);
    reader.awaits("first").stops("-TERM", 0);

    site.keygen("pump.key");
    let publisher = site.publish("-m again --key pump.key --outbox outbox --wait 1m", "");
    let publisher = publisher.awaits("no_subscriber");
    let reader = site.sub(flags);
    publisher.exits(0);
    site.publish("-m last", "").exits(0);
    let export = reader.awaits("\"last\"").stops("-TERM", 0).out();
    assert_eq!(export.matches("\"again\"").count(), 1, "{export}");
    assert!(!export.contains("conflict"), "{export}");
    site.write("export", export);
    site.start("verify export --from open").exits(0);
}
