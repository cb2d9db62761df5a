//! The manual's recipes, long frames and backlogs, on slow and distant links.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use tidings_faults::party::comes_true;
use tidings_faults::relay::{Line, Relay};

use crate::common::numbers;
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site};

const SATELLITE: Line = Line::distant(Duration::from_millis(600));
const SLOW_AND_FAR: Line = Line::slow(50_000, Duration::from_secs(2));
const PHOTO_BYTES: usize = 250_000;
/// Leaves room for the envelope within the default limit of a publication.
const LARGEST_BYTES: usize = 1_047_000;
const HISTORY: &str = "--since start --until-now";

/// The member `pump` has an outbox, and `desk` has none. Each has the configurations `near`, which
/// reaches the station directly, and `far`, which goes through the relay.
struct Realm {
    site: Site,
    up: Process,
    relay: Relay,
}

impl Realm {
    fn start(line: Line, flags: &str) -> Self {
        let site = Site::new();
        let flags = site.with_age(flags);
        let up = format!("up team --group demo/acme --listen tls://127.0.0.1:PORT {flags}");
        let up = site.start(&up).awaits("invite team");
        let relay = Relay::over(line, &[SocketAddr::from(([127, 0, 0, 1], site.port()))]);
        let realm = Self { site, up, relay };
        for (name, setting) in [("pump", "outbox = 'outbox'\n"), ("desk", "")] {
            realm.run(&format!("invite team {name}"));
            let config = realm.site.read(&format!("{name}/node.toml")) + setting;
            realm
                .site
                .write(&format!("{name}/far"), realm.relayed(&config));
            realm.site.write(&format!("{name}/near"), config);
        }
        realm
    }

    fn relayed(&self, config: &str) -> String {
        let station = format!("127.0.0.1:{}", self.site.port());
        assert!(config.contains(&station));
        config.replace(&station, &self.relay.addresses[0].to_string())
    }

    /// Returns the output of a command that must succeed.
    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.site.start(line).exits(0).out()
    }

    fn publish(&self, config: &str, topic: &str, flags: &str) -> Process {
        self.site
            .start(&format!("pub demo/acme/{topic} --config {config} {flags}"))
    }

    fn read(&self, config: &str, flags: &str) -> Process {
        self.site.start(&format!(
            "sub demo/acme/** --config {config} --from invited {flags}"
        ))
    }

    /// Stores lines for these topics in the outbox, while the station is stopped.
    fn store_offline(mut self, inputs: &[(&str, &str)]) -> Self {
        self.up.running.signal("-TERM");
        self.up.running.0.wait().unwrap();
        for (topic, lines) in inputs {
            self.publish("pump/near", topic, "--wait 0s")
                .feed(lines)
                .exits(0);
        }
        self.up = self.site.start("up team").awaits("invite team");
        self
    }

    fn waiting(&self) -> Value {
        let status = self.run("outbox status --config pump/near --json");
        status.parse::<Value>().unwrap()["waiting"].take()
    }

    /// Sends the outbox, and returns the `count` lines that a live reader prints. Both processes
    /// must succeed without reconnecting.
    fn transfer(&self, sender: &str, reader: &str, count: usize) -> String {
        let relayed = [sender, reader]
            .into_iter()
            .filter(|config| config.ends_with("far"));
        let connections = relayed.count() as u64;
        let mut reader = self
            .read(reader, &format!("--count {count}"))
            .awaits("carried by");
        let mut sender = self.site.start(&format!("outbox send --config {sender}"));
        for process in [&mut sender, &mut reader] {
            let has_reconnected = || self.relay.gates[0].traffic().connections > connections;
            comes_true(|| has_reconnected() || process.running.0.try_wait().unwrap().is_some());
            assert!(!has_reconnected(), "{}{}", process.err(), self.up.err());
            assert_eq!(process.running.wait(Duration::ZERO), 0, "{}", process.err());
        }
        assert_eq!(self.waiting(), 0);
        reader.out()
    }
}

#[test]
#[ignore = "slow"]
fn a_run_of_pub_delivers_its_reading_over_a_satellite() {
    assert_each_run_delivers(1);
}

#[test]
#[ignore = "takes 40 s"]
fn later_runs_of_pub_deliver_over_a_satellite_too() {
    assert_each_run_delivers(5);
}

fn assert_each_run_delivers(runs: u64) {
    let realm = Realm::start(SATELLITE, "");
    for run in 0..runs {
        let publisher = realm
            .publish("pump/far", "pump", &format!("-m {run}"))
            .exits(0);
        assert_eq!(realm.waiting(), 0, "{}", publisher.err());
    }
    assert_eq!(
        realm.read("desk/near", HISTORY).exits(0).out(),
        numbers(0, runs)
    );
}

#[test]
#[ignore = "takes 30 s"]
fn running_publishers_get_their_keys_on_a_distant_link() {
    let realm = Realm::start(SLOW_AND_FAR, "");
    let reader = realm.read("desk/near", "").awaits("carried by");
    let _storing = realm.publish("pump/far", "a", "").feed("with an outbox\n");
    let plain = realm.publish("desk/far", "b", "").feed("without one\n");
    plain.exits(0);
    reader.awaits("with an outbox").awaits("without one");
}

#[test]
#[ignore = "takes 80 s"]
fn the_sensor_recipe_works_on_a_slow_link() {
    let realm = Realm::start(SLOW_AND_FAR, "--keep demo=30d");
    let publisher = realm.publish("pump/far", "pump", "--json");
    let publisher = publisher.feed(r#"{"bar": 3.6}"#).exits(0);
    assert_eq!(realm.waiting(), 0, "{}", publisher.err());

    let realm = realm.store_offline(&[("pump", "offline")]);
    assert_eq!(realm.waiting(), 1);
    realm.run("outbox send --config pump/far");
    let history = realm.read("desk/far", HISTORY).exits(0).out();
    assert_eq!(history, "{\"bar\":3.6}\noffline\n");
}

#[test]
#[ignore = "takes 90 s"]
fn the_audit_recipe_works_on_a_slow_link() {
    let realm = Realm::start(SLOW_AND_FAR, "--keep demo=forever --keep-full refuse");
    let publisher = realm.publish("pump/far", "audit", "--tally 15m");
    let publisher = publisher.feed("opened 17\npaid 17\nrefunded 17\n").exits(0);
    assert_eq!(realm.waiting(), 0, "{}", publisher.err());

    let export = realm.read("desk/far", &format!("{HISTORY} --complete --json --signed"));
    realm.site.write("audit.jsonl", export.exits(0).out());
    let pump = realm.run("id pump/node.key");
    let verify = format!("verify audit.jsonl --from invited --complete=1h --require {pump}");
    realm.run(&format!(
        "{verify} --config desk/far --save-keys audit.keys"
    ));
    let key = between(&realm.site.read("desk/near"), "demo=", "\"");
    let report = realm.run(&format!("{verify} --keys audit.keys --trust demo={key}"));
    for part in [
        "verified 3,",
        "complete on ** from the beginning",
        ", closed",
    ] {
        assert!(report.contains(part), "{report}");
    }
}

/// The command stands in for the page.
#[test]
#[ignore = "takes 50 s"]
fn the_dashboard_recipe_works_on_a_slow_link() {
    let realm = Realm::start(SLOW_AND_FAR, "");
    let inviter = realm.run("invite team site --inviter demo/acme/** --json");
    realm.site.write("site.json", inviter);
    realm.publish("desk/far", "pressure", "-m 3.6").exits(0);

    let id = realm.site.keygen("page.key");
    let pass = realm.run(&format!("invite site.json --id {id} --read demo/acme/**"));
    realm.site.write("page.json", realm.relayed(&pass));
    let flags = "--key page.key --last --count 2";
    let page = realm.read("page.json", flags).awaits("3.6");
    realm.publish("desk/near", "pressure", "-m 3.7").exits(0);
    assert_eq!(page.exits(0).out(), "3.6\n3.7\n");
}

#[test]
#[ignore = "takes 70 s"]
fn a_photo_leaves_a_device_on_one_connection() {
    assert_photo_and_readings_arrive(PHOTO_BYTES, "pump/far", "desk/near");
}

#[test]
#[ignore = "takes 70 s"]
fn a_photo_reaches_a_device_on_one_connection() {
    assert_photo_and_readings_arrive(PHOTO_BYTES, "pump/near", "desk/far");
}

#[test]
#[ignore = "takes 200 s"]
fn the_largest_fact_leaves_a_device_on_one_connection() {
    assert_photo_and_readings_arrive(LARGEST_BYTES, "pump/far", "desk/near");
}

#[test]
#[ignore = "takes 200 s"]
fn the_largest_fact_reaches_a_device_on_one_connection() {
    assert_photo_and_readings_arrive(LARGEST_BYTES, "pump/near", "desk/far");
}

fn assert_photo_and_readings_arrive(bytes: usize, sender: &str, reader: &str) {
    let (photo, readings) = ("x".repeat(bytes) + "\n", numbers(0, 30));
    let realm = Realm::start(SLOW_AND_FAR, "");
    let realm = realm.store_offline(&[("camera", &photo), ("pump", &readings)]);
    let output = realm.transfer(sender, reader, 31);
    // Two topics have no common order.
    let (before, after) = output.split_once(&photo).expect("the photo is missing");
    assert_eq!([before, after].concat(), readings);
}

#[test]
#[ignore = "takes 140 s"]
fn a_history_that_begins_with_a_photo_reaches_a_new_reader() {
    assert_first_photo_arrives("--since start");
}

#[test]
#[ignore = "takes 140 s"]
fn a_photo_as_the_last_value_reaches_a_new_reader() {
    assert_first_photo_arrives("--last --wait 30s");
}

/// The photo takes longer than `sub` waits for its first keys.
fn assert_first_photo_arrives(start: &str) {
    let photo = "x".repeat(PHOTO_BYTES) + "\n";
    let realm = Realm::start(Line::slow(16_000, SATELLITE.round_trip), "");
    let publisher = realm.publish("desk/near", "camera", "");
    publisher.feed(&photo).exits(0);
    let mut reader = realm.read("desk/far", &format!("{start} --until-now"));
    let code = reader.running.wait(Duration::from_secs(300));
    assert_eq!(code, 0, "{}", reader.err());
    assert!(reader.out() == photo, "{}", reader.err());
}

#[test]
#[ignore = "takes 200 s"]
fn a_backlog_leaves_a_device_on_one_connection() {
    assert_backlog_arrives("pump/far", "desk/near");
}

#[test]
#[ignore = "takes 200 s"]
fn a_backlog_reaches_a_device_on_one_connection() {
    assert_backlog_arrives("pump/near", "desk/far");
}

/// The backlog delays a probe for longer than the 90 s after which a silent link ends.
fn assert_backlog_arrives(sender: &str, reader: &str) {
    let lines = String::from_iter((0..1000).map(|number| format!("{number:0200}\n")));
    let realm = Realm::start(Line::slow(16_000, SATELLITE.round_trip), "");
    let realm = realm.store_offline(&[("pump", &lines)]);
    assert_eq!(realm.transfer(sender, reader, 1000), lines);
}
