//! The facts of former members stay readable, under their names.

use std::fs;

use serde_json::Value;

use super::{publish, realm, up};
use crate::common::raw_publisher::wall;
use crate::common::{TIMEOUT, numbers, wait_until};
use crate::daily_use::membership::Realm;
use crate::daily_use::mesh::{silent_peer, station};
use crate::daily_use::site::{Process, Site};

fn invite(site: &Site, line: &str) -> Process {
    site.start(&format!("invite team {line}")).exits(0)
}

fn id(site: &Site, name: &str) -> String {
    site.read(&format!("team/members/{name}.id")).trim().into()
}

/// Replays the realm as `desk`. Returns each fact as `NAME PAYLOAD`, and each refusal or gap as
/// its reason, in alphabetical order.
fn replay(site: &Site, flags: &str) -> Vec<String> {
    let line = "sub demo/acme/** --config desk/node.toml --since start --until-now --json";
    let mut sub = site.start(&format!("{line} {flags}"));
    sub.running.wait(TIMEOUT);
    let out = sub.out();
    sub.exits(out.contains(r#""notice":"gap""#).into());
    let items = out.lines().map(|line| line.parse::<Value>().unwrap());
    let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
    let mut all = Vec::from_iter(items.filter_map(|item| match item["notice"].as_str() {
        None => Some(format!(
            "{} {}",
            text(&item["name"]),
            text(&item["payload"])
        )),
        Some("source_refused" | "gap") => Some(text(&item["reason"])),
        Some("caught_up" | "restarted" | "delayed" | "outstanding") => None,
        Some(_) => panic!("{item}"),
    }));
    all.sort();
    all
}

fn invited(site: &Site) -> Vec<String> {
    replay(site, "--from invited")
}

/// The terms in the realm's file.
fn terms(site: &Site, folder: &str) -> Vec<Value> {
    let list = site.start(&format!("record list {folder}/realm.key --terms --json"));
    let out = list.exits(0).out();
    out.lines().map(|line| line.parse().unwrap()).collect()
}

fn term(site: &Site, name: &str) -> Option<Value> {
    let mut terms = terms(site, "team").into_iter();
    terms.find(|term| term["name"] == name)
}

#[test]
#[ignore = "slow"]
fn a_revoked_member_and_a_replaced_key_keep_their_history_for_400_days() {
    let Some(site) = Site::shifted() else { return };
    let _up = up(&site, "--keep demo=500d");
    assert!(invite(&site, "desk").out().contains("--from invited"));
    invite(&site, "alice");
    publish(&site, "alice", "").feed(numbers(0, 112)).exits(0);
    let lost = id(&site, "alice");
    invite(&site, "--revoke alice");
    fs::remove_dir_all(site.folder.join("alice")).unwrap();
    invite(&site, "alice");
    publish(&site, "alice", "-m new").exits(0);
    assert_ne!(id(&site, "alice"), lost);

    assert_eq!(replay(&site, "--from members"), ["- new", "withdrawn"]);
    let mut all = Vec::from_iter((0..112).map(|number| format!("alice {number}")));
    all.push("alice new".into());
    all.sort();
    assert_eq!(invited(&site), all);
    for day in (16..=400).step_by(16) {
        site.shift(&format!("+{day}d"));
        let since = wall() + (day - 1) * 86_400_000;
        let is_renewed = |term: &Value| term["issued_at"].as_u64() > Some(since);
        wait_until(|| terms(&site, "team").iter().all(is_renewed));
    }
    // The distributor is ready once it can serve a publisher.
    publish(&site, "alice", "-m old --wait 45s").exits(0);
    all.push("alice old".into());
    assert_eq!(invited(&site), all);
}

#[test]
#[ignore = "slow"]
fn a_mesh_serves_terms_and_returns_them_to_a_restored_folder() {
    let Some(site) = Site::shifted() else { return };
    let (_listener, silent) = silent_peer(&site, "b.key");
    let flags = format!("--listen tls://127.0.0.1:PORT --keep demo=90d --peer {silent}");
    let start = || {
        let line = format!("up team --group demo/acme {flags}");
        site.start(&line).awaits("invite team")
    };
    let service = start();
    invite(&site, "desk");
    let operator: toml_edit::DocumentMut = site.read("team/operator.toml").parse().unwrap();
    let first = |key: &str| operator["node"][key][0].as_str().unwrap().to_owned();
    let (peer, trust) = (first("stations"), first("trust"));
    let rules = format!("--trust {trust} --admit none --admit demo=members --keep demo=90d");
    let (b, at_b) = station(
        &site,
        &format!("--key b.key --data b --peer {peer} {rules}"),
    );
    let _b = b.awaits("connected to 1 of 1 peers");
    let (to_b, at_b) = (
        format!("-m hi --station {at_b}"),
        format!("--from invited --station {at_b}"),
    );
    site.start("data backup team older").exits(0);

    for (name, life) in [("alice", ""), ("eve", ""), ("guest", "--for 1m")] {
        invite(&site, &format!("{name} {life}"));
        publish(&site, name, &to_b).exits(0);
    }
    invite(&site, "--revoke alice");
    invite(&site, "--revoke eve --stolen");
    site.shift("+10m");
    let all = ["alice hi", "guest hi", "stolen"];
    wait_until(|| replay(&site, &at_b) == all);

    // The backup has none of these three. Random group keys do not come back from a peer.
    service.stops("-TERM", 0);
    site.shell("cp team/data/periods.keys older/data").exits(0);
    fs::remove_dir_all(site.folder.join("team")).unwrap();
    fs::rename(site.folder.join("older"), site.folder.join("team")).unwrap();
    assert!(term(&site, "alice").is_none());
    let _up = start().awaits("connected to 1 of 1 peers");
    wait_until(|| invited(&site) == ["alice hi", "guest hi", "restored", "stolen"]);
    for day in [16, 32, 48] {
        site.shift(&format!("+{day}d"));
        let since = wall() + (day - 1) * 86_400_000;
        let is_renewed = |term: Value| term["issued_at"].as_u64() > Some(since);
        wait_until(|| {
            ["alice", "guest", "eve"]
                .iter()
                .all(|name| term(&site, name).is_some_and(is_renewed))
        });
    }
    publish(&site, "desk", "-m back --wait 45s").exits(0);
    let all = ["alice hi", "desk back", "guest hi", "restored", "stolen"];
    assert_eq!(invited(&site), all);
}

#[test]
#[ignore = "slow"]
fn a_realm_from_realm_create_keeps_the_facts_of_a_revoked_member() {
    revokes_and_replays(|_| {});
}

#[test]
#[ignore = "slow"]
fn an_older_key_gets_terms_before_its_next_revocation() {
    revokes_and_replays(|site| fs::remove_file(site.folder.join("realm.key.terms")).unwrap());
}

fn revokes_and_replays(before_revocation: fn(&Site)) {
    let realm = Realm::new();
    let (site, trust) = (&realm.site, &realm.trust);
    let flags = format!("{trust} --data data --admit members --keep demo=1d");
    let (_station, at) = station(site, &flags);
    let start = |line: &str| site.start(&format!("{line} --station {at}"));
    let [alice, bob] = ["alice.key", "bob.key"].map(|key| site.keygen(key));
    start(&format!("realm admit realm.key {alice} {bob}")).exits(0);
    let publisher = start("pub demo/chat --key bob.key");
    publisher.feed(numbers(0, 10)).exits(0);
    before_revocation(site);
    start(&format!("realm revoke realm.key {bob}")).exits(0);
    let replay = "sub demo/chat --key alice.key --from invited --since start --until-now";
    let replay = start(&format!("{replay} {trust}")).exits(0);
    assert_eq!(replay.out(), numbers(0, 10));
}

#[test]
#[ignore = "slow"]
fn an_older_folder_gets_terms_with_its_names_from_any_command_but_a_check() {
    let (site, service) = realm(&["alice"]);
    service.stops("-TERM", 0);
    let file = site.folder.join("team/realm.key.terms");
    fs::remove_file(&file).unwrap();
    site.start("data check team").exits(0);
    assert!(!file.exists());
    let id = site.start("realm id team/realm.key").exits(0);
    id.logged("created team/realm.key.terms");
    assert_eq!(term(&site, "alice").unwrap()["spans"][0][0], 0);
}

#[test]
fn a_key_whose_terms_cannot_be_created_still_revokes() {
    let (realm, node) = (Realm::new(), "ab".repeat(32));
    realm.run(0, &format!("realm admit realm.key {node} --offline"));
    fs::remove_file(realm.site.folder.join("realm.key.terms")).unwrap();
    // A broken link in the place of the lock makes every write fail.
    std::os::unix::fs::symlink("no/folder", realm.site.folder.join("realm.key.terms.lock"))
        .unwrap();
    let revocation = realm.run(2, &format!("realm revoke realm.key {node} --offline"));
    let signed = revocation.logged("their terms are not saved").out();
    realm.site.write("signed", signed);
    assert!(realm.run(0, "record show signed").out().contains("revoked"));
}

#[test]
#[ignore = "slow"]
fn a_term_lapses_with_the_retention_unless_it_records_a_theft() {
    let Some(site) = Site::shifted() else { return };
    let _up = up(&site, "");
    for line in [
        "desk",
        "bob",
        "eve",
        "--revoke bob",
        "--revoke eve --stolen",
    ] {
        invite(&site, line);
    }
    for day in [16, 32] {
        assert!(term(&site, "bob").is_some());
        site.shift(&format!("+{day}d"));
        let since = wall() + (day - 1) * 86_400_000;
        wait_until(|| term(&site, "eve").unwrap()["issued_at"].as_u64() > Some(since));
    }
    wait_until(|| term(&site, "bob").is_none());
    assert_eq!(term(&site, "desk").unwrap()["state"], "valid");
}

#[test]
fn a_damaged_file_of_terms_stops_admissions_but_no_revocation() {
    let (site, _up) = realm(&["bob"]);
    site.write("team/realm.key.terms", "{");
    let admission = site.start("invite team --json").exits(2);
    assert_eq!(admission.logged("realm.key.terms").out(), "");
    let revocation = site.start("invite team --revoke bob").exits(2);
    revocation.logged("their terms are not saved");
    publish(&site, "bob", "-m no").exits(4);
}

#[test]
#[ignore = "slow"]
fn a_name_that_could_act_as_more_than_text_is_refused() {
    let (site, _up) = realm(&["desk"]);
    for name in [
        "=1+1",
        "@a",
        "+a",
        "<b>x",
        "a\u{1b}[2J",
        "a\u{202e}b",
        "a\"b",
        "a\nb",
    ] {
        let command = site.start_with("invite team --json --", |command| command.arg(name));
        let log = command.exits(2).logged("a name is no path").err();
        assert!(!log.contains(['\u{1b}', '\u{202e}']), "{log:?}");
    }
    invite(&site, "zoë@例え.jp");
    publish(&site, "zoë@例え.jp", "-m hi").exits(0);
    assert_eq!(invited(&site), ["zoë@例え.jp hi"]);
}
