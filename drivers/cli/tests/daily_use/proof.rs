//! Tallies, with which a reader proves that no station has hidden a fact.

mod exports;
mod hiding;
mod replays;
mod unasked;
mod verdicts;

use serde_json::Value;

use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site};

const UP: &str = "up team --group demo/acme --listen tcp://127.0.0.1:PORT --keep demo=forever";
const READ: &str = "sub demo/acme/** --config auditor/node.toml --from invited --complete";
const REPLAY: &str = "--since start --until-now";

/// A realm of `up` with the members `app` and `auditor`.
struct Realm {
    site: Site,
    up: Process,
}

impl Realm {
    fn start(site: Site) -> Self {
        let up = site.start(UP).awaits("invite team");
        for name in ["app", "auditor"] {
            site.start(&format!("invite team {name}")).exits(0);
        }
        Self { site, up }
    }

    /// Runs `change` while the realm is stopped.
    fn restart(self, change: impl FnOnce(&Site)) -> Self {
        let Self { site, up } = self;
        up.stops("-TERM", 0);
        change(&site);
        let up = site.start(UP).awaits("invite team");
        Self { site, up }
    }

    fn publisher(&self, name: &str, topic: &str, flags: &str) -> Process {
        let outbox = format!("--config {name}/node.toml --outbox {name}/outbox");
        (self.site).start(&format!("pub demo/acme/{topic} {outbox} {flags}"))
    }

    /// One run of `app`, which opens and closes its chain.
    #[track_caller]
    fn publish(&self, topic: &str, lines: &str) {
        self.publisher("app", topic, "--tally 15m")
            .feed(lines)
            .exits(0);
    }

    fn id(&self, name: &str) -> String {
        let id = self.site.start(&format!("id {name}/node.key")).exits(0);
        id.out().trim().into()
    }

    fn read(&self, flags: &str) -> Process {
        self.site.start(&format!("{READ} {flags}"))
    }
}

/// The notices of one kind in the output of `--json`.
fn notices(output: &str, kind: &str) -> Vec<Value> {
    let items = output.lines().filter_map(|line| line.parse::<Value>().ok());
    items.filter(|item| item["notice"] == kind).collect()
}

#[test]
#[ignore = "slow"]
fn a_killed_publisher_is_overdue_once_and_a_closed_one_never() {
    let Some(site) = Site::shifted() else { return };
    let realm = Realm::start(site);
    realm.site.start("invite team sensor").exits(0);
    let sensor = realm.site.start("id sensor/node.key").exits(0).out();
    let live = realm.read("--json").awaits("carried by");
    realm.publisher("app", "a", "--tally 1s -m last").exits(0);
    let running = realm.publisher("sensor", "b", "--tally 1s").feed("1\n");
    let of_sensor = |it: &&Value| it["publisher"] == sensor.trim();
    wait_until(|| {
        notices(&live.out(), "tally")
            .iter()
            .filter(of_sensor)
            .count()
            >= 3
    });
    drop(running);
    assert!(notices(&live.stops("-TERM", 0).out(), "overdue").is_empty());

    realm.site.shift("+4m");
    let early = realm.read(&format!("{REPLAY} --json")).exits(0).out();
    assert!(notices(&early, "overdue").is_empty(), "{early}");
    realm.site.shift("+6m");
    let late = realm.read("--since start --json").awaits("caught_up");
    // A later tally shows that the reader has looked at its proofs again.
    let _app = realm.publisher("app", "a", "--tally 1s").feed("again\n");
    let before = notices(&late.out(), "tally").len();
    wait_until(|| notices(&late.out(), "tally").len() >= before + 4);
    let out = late.stops("-TERM", 0).out();
    let overdue = notices(&out, "overdue");
    assert!(
        matches!(&overdue[..], [one] if of_sensor(&one) && one["closed"] == false),
        "{out}"
    );
    let closed = notices(&out, "tally")
        .into_iter()
        .filter(|it| it["closed"] == true);
    assert_eq!(
        closed.map(|it| of_sensor(&&it)).collect::<Vec<_>>(),
        [false]
    );
}

#[test]
#[ignore = "slow"]
fn a_restored_outbox_breaks_the_chain_once_and_the_proof_goes_on() {
    let realm = Realm::start(Site::new());
    realm.publish("a", &numbers(0, 3));
    realm.site.shell("cp -r app/outbox copy").exits(0);
    realm.publish("a", &numbers(3, 6));
    realm
        .site
        .shell("sh -c 'rm -r app/outbox && mv copy app/outbox'")
        .exits(0);
    realm.publish("a", &numbers(6, 9));
    realm.publish("a", &numbers(9, 12));
    let read = realm.read(&format!("{REPLAY} --complete-from 0s --json"));
    realm.read(REPLAY).exits(1).logged("(broken_chain)");
    let out = read
        .exits(0)
        .logged("delivered 12,")
        .logged("missing 0,")
        .out();
    let unproven = notices(&out, "unproven");
    assert!(
        matches!(&unproven[..], [one] if one["reason"] == "broken_chain"),
        "{out}"
    );
    let last = notices(&out, "tally").pop().unwrap();
    let [from, until] = ["from", "until"].map(|end| last[end].as_u64().unwrap());
    assert!(
        unproven[0]["until"].as_u64() < Some(from) && from < until,
        "{out}"
    );
    assert_eq!(last["closed"], true);
}

#[test]
#[ignore = "slow"]
fn the_last_process_closes_the_chain_and_every_later_run_continues_it() {
    let realm = Realm::start(Site::new());
    let live = realm.read("--json").awaits("carried by");
    let first = realm.publisher("app", "a", "--tally 15m").feed("one\n");
    let live = live.awaits("one");
    realm.publisher("app", "b", "-m two").exits(0);
    let refused = realm.publisher("app", "b", "-m brief --ttl 1m").exits(2);
    refused.logged("an outbox with tallies takes no ttl");
    realm.publisher("app", "b", "--wait 0s").exits(0);
    let open = realm.read(&format!("{REPLAY} --json")).exits(0).out();
    assert!(
        notices(&open, "tally")
            .iter()
            .all(|it| it["closed"] == false),
        "{open}"
    );
    first.exits(0);
    drop(live.awaits(r#""closed":true"#));
    realm.publisher("app", "a", "-m three").exits(0);
    let all = realm
        .read(REPLAY)
        .exits(0)
        .logged("from the beginning until")
        .logged(", closed");
    // Topics have no order among each other, which shows if the keys rotate during the test.
    let out = all.out();
    let (of_b, of_a): (Vec<_>, Vec<_>) = out.lines().partition(|line| *line == "two");
    assert_eq!((of_a, of_b), (vec!["one", "three"], vec!["two"]));
}

#[test]
#[ignore = "slow"]
fn only_a_permitted_reader_that_asks_gets_tallies_and_only_from_a_log() {
    let site = Site::new();
    let [app, narrow, wide] = ["app", "narrow", "wide"].map(|key| site.keygen(key));
    let rules = format!(
        "--may-publish demo/a={app} --may-subscribe demo/a=open --may-subscribe demo/**={app} --may-subscribe demo/_tally={wide}"
    );
    let (_station, at) = super::mesh::station(&site, &format!("--data d --keep demo=1d {rules}"));
    let line = format!("pub demo/a -m one --key app --outbox o --tally 1h --station {at}");
    site.start(&line).exits(0);
    let read = |filter: &str, key: &str, flags: &str| {
        let from = format!("--realm demo --from open --key {key} --station {at}");
        site.start(&format!(
            "sub {filter} {from} {REPLAY} --json --wait 1s {flags}"
        ))
    };
    let plain = read("demo/**", "app", "--signed").exits(0).out();
    assert!(plain.contains("one") && !plain.contains("tally"), "{plain}");
    assert!(
        read("demo/a", "narrow", "").exits(0).out().contains("one"),
        "{narrow}"
    );
    let refused = read("demo/a", "narrow", "--complete")
        .exits(4)
        .logged("demo/_tally");
    assert!(!refused.out().contains("one"));
    for key in ["wide", "app"] {
        let proved = read("demo/a", key, "--complete").exits(0).out();
        assert_eq!(notices(&proved, "tally").pop().unwrap()["closed"], true);
    }
    let in_memory = site.start("sub demo/a --from open --complete AT").exits(4);
    in_memory.logged("no_tallies").logged("--keep");
}

#[test]
#[ignore = "slow"]
fn a_listed_or_seen_publisher_without_a_tally_fails_a_replay() {
    let realm = Realm::start(Site::new());
    realm.publish("a", "one\n");
    let ids = ["app", "auditor"].map(|it| {
        realm
            .site
            .start(&format!("id {it}/node.key"))
            .exits(0)
            .out()
    });
    let listed = READ.replace("invited", &ids.join(" --from "));
    let read = realm.site.start(&format!("{listed} {REPLAY}")).exits(1);
    read.logged(&format!("unproven: {}: no tally", ids[1].trim()));
    realm.read(REPLAY).exits(0);
    realm
        .site
        .start("pub demo/acme/a -m two --config auditor/node.toml")
        .exits(0);
    realm.read(REPLAY).exits(1).logged("(no_tally)");
}

#[test]
fn flags_that_cannot_take_effect_are_refused() {
    let site = Site::new();
    site.keygen("key");
    for (line, message) in [
        (
            "pub demo/a -m x --key key --tally 1m AT",
            "without an outbox",
        ),
        (
            "pub demo/a -m x --key key --outbox o --tally 10ms AT",
            "from 1s to 30d",
        ),
        (
            "sub demo/a --from open --complete --mode latest_only AT",
            "--mode ordered",
        ),
        (
            "verify key --from open --complete --topics demo/**/a",
            "no valid filter",
        ),
    ] {
        site.start(line).exits(2).logged(message);
    }
    assert!(!site.folder.join("o").exists());
}
