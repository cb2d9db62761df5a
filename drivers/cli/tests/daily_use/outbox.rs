//! A member of a realm of `up` that stores its facts in an outbox.

mod accidents;
mod copies;
mod expiry;
mod kills;
mod mobile;
mod printing;
mod refusals;

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use tidings::{Accepted, Refusal};
use tidings_faults::pipeline::reserve_port;
use tidings_faults::relay::{Frozen, Relay};
use tidings_tokio::{Node, NodeError};
use tokio::net::TcpSocket;

use crate::common::{TIMEOUT, numbers, setting, shifted_clock, wait_until};
use crate::daily_use::site::{Process, Site};

/// The member `pump` has three configurations: `node`, `relayed` and `offline`. `desk` reads.
struct Realm {
    site: Site,
    relay: Relay,
    pump: String,
    up: Process,
    _closed_port: TcpSocket,
}

impl Realm {
    fn start() -> Option<Self> {
        Some(Self::start_with(Site::shifted()?, "", ""))
    }

    /// `settings` are appended to the station's file.
    fn start_with(site: Site, flags: &str, settings: &str) -> Self {
        let line = "up team --group demo/acme --listen tcp://127.0.0.1:PORT --keep demo=forever";
        // Some tests need a topic without keys.
        let line = format!("{line} --sealed demo/acme/** {flags}");
        let start = || site.start(&line).awaits("invite team");
        let mut up = start();
        if !settings.is_empty() {
            up.stops("-TERM", 0);
            site.write(
                "team/station.toml",
                site.read("team/station.toml") + settings,
            );
            up = start();
        }
        for name in ["pump", "desk"] {
            site.start(&format!("invite team {name}")).exits(0);
        }
        let config = site.read("pump/node.toml") + "outbox = 'outbox'\n";
        let station = endpoint(&config);
        let (relay, closed_port) = (Relay::start(&[station]), reserve_port());
        for (name, address) in [
            ("node", station),
            ("relayed", relay.addresses[0]),
            ("offline", closed_port.local_addr().unwrap()),
        ] {
            let config = config.replace(&station.to_string(), &address.to_string());
            site.write(&format!("pump/{name}.toml"), config);
        }
        let pump = site.start("id pump/node.key").exits(0).out();
        Self {
            pump: pump.trim().to_owned(),
            site,
            relay,
            up,
            _closed_port: closed_port,
        }
    }

    fn publish(&self, config: &str, flags: &str) -> Process {
        self.publish_to("demo/acme/pump", config, flags)
    }

    fn publish_to(&self, topic: &str, config: &str, flags: &str) -> Process {
        let line = format!("pub {topic} --config pump/{config}.toml {flags}");
        self.site.start(&line)
    }

    /// Stores lines without a link.
    #[track_caller]
    fn store(&self, lines: &str) {
        self.publish("offline", "--wait 0s").feed(lines).exits(0);
    }

    /// Starts a publisher whose clock alone the offset in `own-clock` shifts.
    fn publish_at(&self, offset: &str, topic: &str, config: &str) -> Process {
        let clock = self.site.folder.join("own-clock");
        shifted_clock::set(&clock, offset);
        let line = format!("pub {topic} --config pump/{config}.toml");
        let site = &self.site;
        site.start_with(&line, |it| it.env("FAKETIME_TIMESTAMP_FILE", &clock))
    }

    fn send(&self, flags: &str) -> Process {
        let line = format!("outbox send --config pump/node.toml {flags}");
        self.site.start(&line)
    }

    fn status(&self) -> Value {
        status(&self.site, "pump/outbox")
    }

    fn read(&self, filter: &str, flags: &str) -> Process {
        let (config, from) = ("--config desk/node.toml", &self.pump);
        let line = format!("sub {filter} {config} --from {from} --since start {flags}");
        self.site.start(&line)
    }

    /// The history of the group. Its reader reports no loss.
    #[track_caller]
    fn history(&self) -> String {
        self.read("demo/acme/**", "--until-now").exits(0).out()
    }
}

/// The first loopback address in a text.
fn endpoint(text: &str) -> SocketAddr {
    let mut parts = text.split(|c: char| !c.is_ascii_digit() && !".:".contains(c));
    parts.find_map(|part| part.parse().ok()).unwrap()
}

fn status(site: &Site, folder: &str) -> Value {
    let status = site.start(&format!("outbox status {folder} --json"));
    status.exits(0).out().parse().unwrap()
}

/// The number of rows that have a stored signature.
fn signed_rows(site: &Site, folder: &str) -> u32 {
    let file = site.folder.join(folder).join("outbox.sqlite");
    let database = rusqlite::Connection::open(file).unwrap();
    let count = database.query_row("SELECT count(*) FROM signed", [], |row| row.get(0));
    count.unwrap()
}

fn kill(mut process: Process) -> Process {
    process.running.0.kill().unwrap();
    process.running.0.wait().unwrap();
    process
}

#[test]
#[ignore = "slow"]
fn a_stopped_publisher_does_not_report_facts_that_leave_while_it_closes() {
    let realm = Realm::start_with(Site::new(), "", "");
    // The wait for a closing tally outlasts the wait for the last answers.
    for (flags, delay_ms) in [("", 300), ("--tally 15m", 2500)] {
        let reader = realm.read("demo/acme/**", "");
        let first = format!("answers take {delay_ms} ms\n");
        let publisher = realm.publish("relayed", flags).feed(&first);
        reader.awaits(&first);
        wait_until(|| realm.status()["waiting"] == 0);
        realm.relay.freeze(Frozen::Answers);
        let publisher = publisher.feed(numbers(0, 5));
        wait_until(|| realm.status()["waiting"] == 5);
        publisher.running.signal("-TERM");
        std::thread::sleep(Duration::from_millis(delay_ms));
        realm.relay.freeze(Frozen::Neither);
        let log = publisher.exits(0).logged("stored 6;").err();
        assert!(!log.contains("not sent yet"), "{log}");
        assert_eq!(realm.status()["waiting"], 0);
    }
}

#[test]
#[ignore = "slow"]
fn facts_that_were_stored_in_1970_arrive_once_the_clock_is_right() {
    let Some(realm) = Realm::start() else { return };
    let reader = realm.read("demo/acme/**", "").awaits("carried by");
    let sensor = realm.publish_at("@1970-01-01 00:00:20", "demo/acme/pump", "node");
    let sensor = sensor
        .feed(numbers(0, 5))
        .awaits("facts wait in the outbox");
    wait_until(|| realm.status()["waiting"] == 5);
    let sensor = sensor.awaits("correct the clocks");
    shifted_clock::set(&realm.site.folder.join("own-clock"), "+0");
    let reader = reader.awaits("\n4\n");
    sensor.feed(numbers(5, 10)).exits(0);
    assert_eq!(
        reader.awaits("\n9\n").stops("-TERM", 0).out(),
        numbers(0, 10)
    );
    assert_eq!(realm.history(), numbers(0, 10));
}

#[test]
#[ignore = "slow"]
fn the_station_names_a_sensor_whose_clock_is_seven_minutes_off() {
    let Some(mut realm) = Realm::start() else {
        return;
    };
    // `up` polls its folder, and shows only the id of a member that it has not found there yet.
    realm.up = realm.up.awaits("admitted pump (");
    let _sensor = realm.publish_at("-7m", "demo/acme/pump", "node");
    let up = realm.up.awaits("about 7 min behind this station");
    up.logged("wrong_clock; node pump");
}

#[test]
#[ignore = "slow"]
fn an_idle_publisher_logs_nothing_and_an_idle_send_writes_nothing() {
    let realm = Realm::start_with(Site::new(), "", "");
    let idle = realm.publish("node", "").awaits("sealed for group");
    std::thread::sleep(Duration::from_millis(5500));
    assert!(!idle.err().contains("stored"), "{}", idle.err());
    idle.exits(0);

    let file = realm.site.folder.join("pump/outbox/outbox.sqlite");
    let before = std::fs::read(&file).unwrap();
    realm.send("").exits(0).logged("sent 0 facts");
    assert!(std::fs::read(&file).unwrap() == before);
    let stranger = realm
        .site
        .start("outbox send pump/outbox --config desk/node.toml");
    stranger.exits(2).logged("is the outbox of node");
}

#[test]
#[ignore = "slow"]
fn a_window_that_was_signed_in_2099_does_not_stall_its_topic() {
    let Some(realm) = Realm::start() else { return };
    let future = "@2099-01-01 00:00:00";
    let refused = realm
        .publish_at(future, "demo/plain", "node")
        .feed(numbers(0, 20));
    refused.exits(0).logged("not_yet_valid");

    // This process dies before it hears the refusals.
    let unanswered = realm
        .publish_at("+0", "demo/plain", "relayed")
        .feed(numbers(20, 21));
    let reader = realm.read("demo/plain", "").awaits("\n20\n");
    wait_until(|| realm.status()["waiting"] == 0);
    shifted_clock::set(&realm.site.folder.join("own-clock"), future);
    realm.relay.freeze(Frozen::Answers);
    let unanswered = unanswered.feed(numbers(21, 40));
    wait_until(|| signed_rows(&realm.site, "pump/outbox") == 19);
    kill(unanswered);

    realm.send("--wait 1m").exits(0);
    assert_eq!(
        reader.awaits("\n39\n").stops("-TERM", 0).out(),
        numbers(0, 40)
    );
}

#[test]
#[ignore = "slow"]
fn the_runs_of_a_job_that_was_offline_arrive_in_order() {
    let Some(realm) = Realm::start() else { return };
    // A lane follows 64 epochs at once.
    let runs = setting("TIDINGS_OUTBOX_RUNS", 70);
    let reader = realm.read("demo/acme/**", "").awaits("carried by");
    for run in 0..runs {
        realm
            .publish("offline", &format!("-m {run} --wait 0s"))
            .exits(0);
    }
    realm.send("").exits(0);
    let reader = reader.awaits(&format!("\n{}\n", runs - 1));
    assert_eq!(reader.stops("-TERM", 0).out(), numbers(0, runs));
    assert_eq!(realm.history(), numbers(0, runs));
}

#[test]
#[ignore = "slow"]
fn a_restored_folder_reuses_no_number() {
    let Some(realm) = Realm::start() else { return };
    realm.publish("node", "").feed(numbers(0, 10)).exits(0);
    realm.store(&numbers(10, 20));
    realm.site.shell("cp -a pump copy").exits(0);
    realm.publish("node", "").feed(numbers(20, 30)).exits(0);
    let reader = realm.read("demo/acme/**", "").awaits("\n29\n");

    realm.site.shift("+7d");
    realm
        .site
        .shell("sh -c 'rm -r pump && mv copy pump'")
        .exits(0);
    let restored = realm.publish("node", "--wait 1m").feed(numbers(30, 40));
    restored.exits(0);
    assert_eq!(
        reader.awaits("\n39\n").stops("-TERM", 0).out(),
        numbers(0, 40)
    );
    assert_eq!(realm.history(), numbers(0, 40));
}

#[test]
fn mistakes_name_the_file_and_the_next_step() {
    let site = Site::new();
    let owner = site.keygen("a.key");
    site.keygen("b.key");
    site.write("small.toml", "[node]\noutbox_bytes = 1000\n");
    site.start("pub demo/a -m x AT --key a.key --outbox box --wait 0s")
        .exits(0);
    site.shell("sh -c 'cp -a box bad && printf junk | dd of=bad/outbox.sqlite conv=notrunc'")
        .exits(0);
    for (line, message) in [
        ("pub demo/a -m x --outbox box", "add --key FILE"),
        (
            "pub demo/a -m x --outbox box --key b.key",
            &format!("box/outbox.sqlite is the outbox of node {owner}"),
        ),
        (
            "pub demo/a -m x --outbox bad --key a.key",
            "bad/outbox.sqlite is not a tidings outbox",
        ),
        ("pub demo/a -m x --outbox a.key --key a.key", "cannot use"),
        (
            "pub demo/a -m x --outbox box --key a.key --one",
            "cannot be used with",
        ),
        ("pub demo/a -m x --config small.toml", "at least \"1MiB\""),
        ("outbox status", "no outbox is named"),
        ("outbox status typo", "typo has no outbox"),
        ("outbox send typo --key a.key", "typo has no outbox"),
    ] {
        site.start(line).exits(2).logged(message);
    }
    assert!(!site.folder.join("typo").exists());
}

#[test]
#[ignore = "slow"]
fn a_tokio_node_stores_without_a_link_and_drains_with_one() {
    let realm = Realm::start_with(Site::new(), "", "");
    let open = |name| Node::open(realm.site.folder.join(name));
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(async {
        let offline = open("pump/offline.toml").await.unwrap();
        let accepted = offline.send("demo/acme/pump", "0").await.unwrap();
        assert_eq!(accepted, Accepted::Stored);
        for number in 1..3000 {
            offline
                .submit("demo/acme/pump", &number.to_string())
                .await
                .unwrap();
        }
        offline.flush().await.unwrap();
        let drained = offline.drain(Duration::ZERO).await;
        assert!(matches!(
            drained,
            Err(NodeError::NotDrained { waiting: 3000, .. })
        ));

        // A node without a link does not keep another from sending.
        let online = open("pump/node.toml").await.unwrap();
        offline.drain(TIMEOUT).await.unwrap();
        offline.finish().await.unwrap();
        let closed = offline.send("demo/acme/pump", "closed").await;
        assert!(matches!(closed, Err(NodeError::Refused(Refusal::Closed))));
        online.submit("demo/acme/pump", "3000").await.unwrap();
        online.finish().await.unwrap();
    });
    assert_eq!(realm.history(), numbers(0, 3001));
}

#[test]
fn invite_writes_an_outbox_and_its_tallies_into_the_folder() {
    let realm = Realm::start_with(Site::new(), "", "");
    let site = &realm.site;
    site.write("names", "c\nd\n");
    for (words, name, settings) in [
        ("a --outbox", "a", "outbox = \"outbox\"\n"),
        (
            "b --tally 15m",
            "b",
            "outbox = \"outbox\"\ntally = \"15m\"\n",
        ),
        (
            "--names names --outbox --tally 721m",
            "d",
            "tally = \"12h 1m\"\n",
        ),
        ("e --tally 30d", "e", "tally = \"30days\"\n"),
    ] {
        site.start(&format!("invite team {words}")).exits(0);
        let config = format!("{name}/node.toml");
        assert!(site.read(&config).ends_with(settings), "{words}");
        let publisher = site.start(&format!("pub demo/acme/x -m 1 --config {config}"));
        publisher.exits(0).logged("stored 1;");
    }
    for (words, why) in [
        ("f --tally 31d", "from 1s to 30d"),
        ("f --outbox --json", "--json"),
        ("a --tally 1m --renew", "--renew"),
    ] {
        let refused = site.start(&format!("invite team {words}"));
        refused.exits(2).logged(why);
    }
    assert!(!site.folder.join("f").exists());
}
