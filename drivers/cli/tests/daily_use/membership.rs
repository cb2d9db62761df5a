//! Admitting, renewing and revoking members.

use std::fs;
use std::io::Write;

use serde_json::{Value, json};
use tidings::crypto::SecretKey;
use tidings::grant::{Capability, Grant};
use tidings::record::{RecordDraft, Statement};
use tidings::{NodeId, RealmId};
use tidings_common::Clock;

use crate::common::wait_until;
use crate::daily_use::mesh::{silent_peer, station};
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site, is_available};

const DAY_MS: u64 = 86_400_000;

/// A site with the realm `demo`, whose key is `realm.key`.
pub(crate) struct Realm {
    pub(crate) site: Site,
    /// The `--trust` flag.
    pub(crate) trust: String,
}

impl Realm {
    pub(crate) fn new() -> Self {
        let site = Site::new();
        site.write(
            "realm.key",
            format!("tidings-key-v1 ed25519 {}", "07".repeat(32)),
        );
        let id = site.start("realm create demo realm.key").exits(0).out();
        Self {
            site,
            trust: format!("--trust={}", id.trim()),
        }
    }

    #[track_caller]
    pub(crate) fn run(&self, code: i32, line: &str) -> Process {
        self.site.start(line).exits(code)
    }

    #[track_caller]
    fn find(&self, code: i32, who: &str, at: &str) -> Process {
        self.run(code, &format!("record find {who} {} {at}", self.trust))
    }

    /// Starts a station that trusts the realm. Also returns the `--station` flag for it.
    fn station(&self, flags: &str) -> (Process, String) {
        let (process, address) = station(&self.site, &format!("{} {flags}", self.trust));
        (process, format!("--station={address}"))
    }

    pub(crate) fn mesh(&self, flags: &str) -> [(Process, String); 2] {
        self.site.keygen("a.key");
        let (_listener, silent_b) = silent_peer(&self.site, "b.key");
        let a = self.station(&format!("--key a.key --data a --peer {silent_b} {flags}"));
        let peer = a.1.replace("--station", "--peer");
        let b = self.station(&format!("--key b.key --data b {peer} {flags}"));
        [a, b].map(|(station, at)| (station.awaits("connected to 1 of 1 peers"), at))
    }

    /// Replaces the list of `realm.key` with endorsements: a node, an age in days, and `renew`.
    fn backdate(&self, members: &[(u8, u64, bool)]) {
        let entry = |&(node, days, renew): &(u8, u64, bool)| {
            let issued_at = Clock::start().now().wall.saturating_sub(days * DAY_MS);
            let statement = Statement::Member {
                node: NodeId::new([node; 32]),
            };
            let draft = RecordDraft::new(RealmId::of_name("demo"), statement, issued_at);
            let record = draft.sign(&SecretKey::from_seed([7; 32])).unwrap();
            json!({ "renew": renew, "record": base16ct::lower::encode_string(record.as_bytes()) })
        };
        let mut list: Value = self.site.read("realm.key.records").parse().unwrap();
        list["records"] = members.iter().map(entry).collect();
        self.site.write("realm.key.records", list.to_string());
    }

    /// A 30-day grant of `realm.key` for `demo/acme` that is `days` old, in hex.
    pub(crate) fn old_grant(node: &str, days: u64) -> String {
        let start = Clock::start().now().wall.saturating_sub(days * DAY_MS);
        let (realm, node) = (RealmId::of_name("demo"), NodeId::from_hex(node).unwrap());
        let capability = Capability::Subscribe {
            prefix: "demo/acme",
        };
        let grant = Grant::new(
            realm,
            capability,
            node,
            start,
            start.saturating_add(30 * DAY_MS),
        );
        base16ct::lower::encode_string(&grant.sign(&SecretKey::from_seed([7; 32])).unwrap())
    }
}

fn node(number: u8) -> String {
    NodeId::new([number; 32]).to_string()
}

fn nodes(count: u8) -> String {
    (0..count).map(node).collect::<Vec<_>>().join(" ")
}

/// Whether one line of `text` contains the parts of `pattern` that `…` separates.
fn shows(text: &str, pattern: &str) -> bool {
    text.lines()
        .any(|line| pattern.split('…').all(|part| line.contains(part)))
}

#[test]
fn the_commands_of_the_manual_do_what_it_says() {
    let background = follow_manual("by-hand.md", "Members");
    assert_eq!(background[1].out(), "hello from Bob\n");
}

/// Runs the `console` blocks under a second-level heading of a page, in an empty folder. Returns
/// the processes that still run.
pub(crate) fn follow_manual(name: &str, heading: &str) -> Vec<Process> {
    const CONNECTS: [&str; 9] = [
        "pub", "sub", "admit", "revoke", "delegate", "find", "renew", "put", "run",
    ];
    let page =
        fs::read_to_string(format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let section = page
        .split("\n## ")
        .find(|section| section.lines().next() == Some(heading))
        .unwrap();
    let blocks = section.split("```console\n").skip(1);
    let lines = blocks.flat_map(|block| block.lines().take_while(|line| *line != "```"));
    let mut site = Site::new();
    let (mut foreground, mut background) = (None, Vec::new());
    for line in lines {
        eprintln!("{line}");
        let Some(command) = line.strip_prefix("$ tidings ") else {
            let visible = || foreground.iter().chain(background.last());
            wait_until(|| visible().any(|run: &Process| shows(&(run.out() + &run.err()), line)));
            continue;
        };
        let (command, code) = command
            .split_once("# exits with ")
            .unwrap_or((command, "0"));
        // The page uses the default port, and the test uses a free one.
        let connects = command.split(' ').any(|word| CONNECTS.contains(&word));
        let at = if connects { "$AT" } else { "" };
        match command.strip_suffix('&') {
            Some(command) if command.starts_with("station") => {
                let station = site.shell(&format!("$T {command} --listen tcp://127.0.0.1:0"));
                let station = station.awaits("pub demo/hello");
                let out = station.out();
                let address = out
                    .split_whitespace()
                    .find(|word| word.starts_with("tcp://"));
                site.station.address = address.unwrap().to_owned();
                background.push(station);
            }
            Some(command) => background.push(site.shell(&format!("$T {command} {at}"))),
            None => {
                let run = site.shell(&format!("$T {command} {at}"));
                foreground = Some(run.exits(code.parse().unwrap()));
            }
        }
    }
    background
}

#[test]
#[ignore = "slow"]
fn facts_refused_between_two_memberships_are_reported_as_skipped() {
    let realm = Realm::new();
    let (site, (_station, at)) = (&realm.site, realm.station("--data data"));
    let bob = site.keygen("bob.key");
    site.write(
        "node.toml",
        "[node.limits.sources]\ncache_ttl_ms = 1\nrefresh_margin_ms = 0\nrefusal_ttl_ms = 0",
    );
    let subscribe = format!(
        "sub demo/a --from members --config node.toml {} {at}",
        realm.trust
    );
    let mut reader = site.start(&subscribe).awaits("carried by 1");
    let mut writer = site.start(&format!("pub demo/a --key bob.key {at}"));
    let mut input = writer.running.0.stdin.take().unwrap();
    for (change, text) in [
        ("admit", "before"),
        ("revoke", "refused"),
        ("admit", "afterwards"),
    ] {
        realm.run(0, &format!("realm {change} realm.key {bob} {at}"));
        writeln!(input, "{text}").unwrap();
        reader = reader.awaits(text);
    }
    reader
        .stops("-TERM", 1)
        .logged("skipped")
        .logged("refused by source 1, missing 1,")
        .logged("silently lost: 0");
}

#[test]
#[ignore = "slow"]
fn a_killed_station_keeps_every_acknowledged_record_and_tombstone() {
    let realm = Realm::new();
    let (station, at) = realm.station("--data data");
    realm
        .run(2, "station --listen tcp://127.0.0.1:0 --data data")
        .logged("another station uses it");
    let old = realm.run(0, &format!("realm admit realm.key {} --offline", nodes(60)));
    realm.site.write("old", old.out());
    realm.run(0, &format!("realm admit realm.key {} {at}", nodes(60)));
    realm.run(0, &format!("realm revoke realm.key {} {at}", nodes(30)));
    // Dropping a process sends SIGKILL.
    drop(station);

    let (_station, at) = realm.station("--data data");
    let replay = realm.run(4, &format!("record put old {at}"));
    let is_superseded = |line: &&str| shows(line, "cannot store member …(superseded)");
    assert_eq!(replay.err().lines().filter(is_superseded).count(), 60);
    realm.find(4, &node(29), &at).logged("withdrawn");
    realm.find(0, &node(59), &at);
}

#[test]
fn a_damaged_store_stops_the_station_and_is_left_alone() {
    let realm = Realm::new();
    drop(realm.station("--data data"));
    let file = realm.site.folder.join("data/records.redb");
    let whole = fs::read(&file).unwrap();
    for damaged in [&[][..], b"not a database", &whole[..100], &whole[..5000]] {
        fs::write(&file, damaged).unwrap();
        realm
            .run(2, "station --listen tcp://127.0.0.1:0 --data data")
            .logged("is damaged");
        assert_eq!(fs::read(&file).unwrap(), damaged);
    }
}

#[test]
fn a_renewal_from_an_old_list_extends_only_current_members() {
    let realm = Realm::new();
    realm
        .run(0, &format!("realm revoke realm.key {} AT", node(1)))
        .logged("typing error");
    realm.backdate(&[
        (1, 20, true),
        (2, 20, true),
        (3, 20, false),
        (4, 40, true),
        (5, 1, true),
    ]);
    realm
        .run(4, "record renew realm.key AT")
        .logged("changed elsewhere")
        .logged("over 30 days old")
        .logged("renewed 1, unchanged 2");
    realm.find(4, &node(1), "AT").logged("withdrawn");
    realm.find(4, &node(4), "AT").logged("not_found");
    let days_left = [2, 3, 5].map(|number| {
        let found: Value = realm
            .find(0, &node(number), "AT --json")
            .out()
            .parse()
            .unwrap();
        (found["expires_at"].as_u64().unwrap() - Clock::start().now().wall.as_millis())
            .div_ceil(DAY_MS)
    });
    assert_eq!(days_left, [30, 10, 29]);
}

#[test]
fn an_unattended_renewal_survives_a_failed_round() {
    let realm = Realm::new();
    let renewal = realm
        .site
        .start("record renew realm.key --every 1s AT")
        .awaits("renewed 0");
    let list = realm.site.read("realm.key.records");
    realm.site.write("realm.key.records", "{");
    let renewal = renewal.awaits("restore the file");
    realm.site.write("realm.key.records", list);
    realm.backdate(&[(1, 20, true)]);
    renewal.awaits("renewed 1").stops("-TERM", 0);
}

#[test]
fn mistakes_name_the_next_step_and_issue_nothing() {
    let realm = Realm::new();
    let (_station, at) = realm.station("--data data");
    realm.run(0, "org create acme acme.key --realm demo");
    realm.site.write("sources", "");
    for (code, line, message) in [
        (2, "realm create demo realm.key", "never overwritten"),
        (2, "realm admit acme.key NODE AT", "organisation's key"),
        (2, "org delegate realm.key NODE AT", "realm's key"),
        (2, "realm admit realm.key org:acme AT", "org:NAME=KEYID"),
        (2, "realm admit realm.key NODE --for 31d AT", "to 30days"),
        (
            4,
            "org delegate acme.key NODE AT",
            "admit an organisation before it delegates",
        ),
        (2, "record put realm.key AT", "line 1 does not start with"),
        (2, "record find NODE AT", "pass --trust"),
        (2, "station --admit members", "trust"),
        (2, "station --admit open --admit none", "conflicting"),
        (
            2,
            "sub demo/a --from members --trust demo=NODE --sources sources AT",
            "one of the two",
        ),
    ] {
        let line = line.replace("NODE", &node(1)).replace("AT", &at);
        let line = line.replace("station --", "station --listen tcp://127.0.0.1:0 --");
        realm.run(code, &line).logged(message);
    }
    for key in ["realm.key", "acme.key"] {
        assert_eq!(realm.run(0, &format!("record list {key}")).out(), "");
    }
}

#[test]
fn a_revocation_goes_out_although_the_issuer_cannot_write_its_list() {
    let realm = Realm::new();
    realm.run(0, &format!("realm admit realm.key {} AT", nodes(2)));
    // With a file size limit of zero, every write to a file fails. The pipe is not a file.
    let full = |line: String| {
        let script = format!("(trap \"\" XFSZ; ulimit -f 0; $T {line} 2>&1; echo exit $?) | cat");
        realm
            .site
            .shell(&format!("sh -c '{script}'"))
            .exits(0)
            .out()
    };
    let revoked = full(format!("realm revoke realm.key {} $AT", node(0)));
    for part in ["revoked at…stored at 1 of 1", "list lacks them", "exit 2"] {
        assert!(shows(&revoked, part), "{revoked}");
    }
    let offline = full(format!("realm revoke realm.key {} --offline", node(1)));
    assert!(
        shows(&offline, "tidings-record-v1 ") && shows(&offline, "exit 2"),
        "{offline}"
    );
    assert!(shows(
        &full(format!("realm admit realm.key {} $AT", node(2))),
        "exit 2"
    ));
    realm.find(4, &node(2), "AT").logged("not_found");
    realm
        .run(0, "record renew realm.key AT")
        .logged("changed elsewhere");
    realm.find(4, &node(0), "AT").logged("withdrawn");
}

#[test]
fn a_station_that_cannot_store_a_revocation_is_unhealthy_until_it_has() {
    if !is_available("prlimit --version") {
        return;
    }
    let realm = Realm::new();
    // The log goes through a pipe, because the limit below makes every write to a file fail.
    let script = "trap \"\" XFSZ; mkfifo log; cat log >&2 & exec $T station --data data \
                  --listen tcp://127.0.0.1:0 --metrics 127.0.0.1:0 2>log";
    let station = realm.site.shell(&format!("sh -c '{script}'"));
    let station = station.awaits("Ctrl-C").awaits("/metrics");
    let at = format!(
        "--station={}",
        between(&station.out(), "listening on ", "\n")
    );
    let http = between(&station.err(), "http://", "/metrics");
    let limit = |bytes| {
        let id = station.running.0.id();
        realm
            .site
            .shell(&format!("prlimit --pid {id} --fsize={bytes}:"))
            .exits(0)
    };
    realm.run(0, &format!("realm admit realm.key {} {at}", node(1)));
    assert_eq!(request(&http, "GET /healthz").0, 200);

    limit("0");
    realm
        .run(4, &format!("realm revoke realm.key {} {at}", node(1)))
        .logged("not_stored");
    assert_eq!(
        request(&http, "GET /healthz"),
        (503, "cannot write the records\n".into())
    );
    assert!(
        request(&http, "GET /metrics")
            .1
            .contains("\ntidings_records_writable 0")
    );
    realm
        .run(2, "station --listen tcp://127.0.0.1:0 --data data")
        .logged("another station uses it");

    limit("unlimited");
    wait_until(|| request(&http, "GET /healthz").0 == 200);
    drop(station);
    let (_station, at) = realm.station("--data data");
    realm.find(4, &node(1), &at).logged("withdrawn");
}

#[test]
fn a_renewal_warns_of_an_ending_grant_until_it_is_replaced_or_its_holder_revoked() {
    let realm = Realm::new();
    let mut list: Value = realm.site.read("realm.key.records").parse().unwrap();
    let ages = [(1, 24), (2, 23), (3, 22), (4, 31)];
    list["grants"] = ages
        .map(|(number, days)| Realm::old_grant(&node(number), days))
        .into();
    realm.site.write("realm.key.records", list.to_string());
    let renewal = realm
        .site
        .start("record renew realm.key --every 1s --metrics 127.0.0.1:0 AT");
    let renewal = renewal.awaits("renewed 0");
    let http = between(&renewal.err(), "http://", "/metrics");
    let ending = |count| {
        request(&http, "GET /metrics")
            .1
            .contains(&format!("\ntidings_grants_ending {count}"))
    };
    assert!(ending(2));

    realm.run(0, &format!("realm grant realm.key {} demo/acme", node(1)));
    wait_until(|| ending(1));
    realm.run(0, &format!("realm revoke realm.key {} AT", node(2)));
    wait_until(|| ending(0));
    let warnings = [1, 2, 3, 4].map(|number| {
        renewal
            .err()
            .matches(&format!("a grant to {}", node(number)))
            .count()
    });
    assert_eq!(warnings, [1, 1, 0, 0]);
    let listed = realm.run(0, "record list realm.key --grants --json").out();
    let holders = listed
        .lines()
        .map(|line| line.parse::<Value>().unwrap()["node"].clone());
    assert_eq!(holders.collect::<Vec<_>>(), [4, 2, 3, 1].map(node));
}

#[test]
fn a_renewal_warns_of_an_interval_in_which_a_record_can_lapse() {
    let realm = Realm::new();
    let org = realm.run(0, "org create acme acme.key --realm demo").out();
    realm.run(0, &format!("realm admit realm.key {org} AT"));
    for (key, every, warns) in [
        ("acme.key", "19m", false),
        ("acme.key", "20m", true),
        ("realm.key", "3h", false),
        ("realm.key", "4h", true),
    ] {
        let renewal = realm
            .site
            .start(&format!("record renew {key} --every {every} AT"));
        let log = renewal.awaits("renewed 0").err();
        assert_eq!(log.contains("--every is too long"), warns, "{every}: {log}");
    }
}
