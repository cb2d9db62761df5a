//! `verify` in a realm of `up`: terms, the distributor's keys, and the check years later.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};
use tidings::crypto::SecretKey;
use tidings::record::TermDraft;
use tidings::wire::{Body, Draft};
use tidings::{RealmId, WallMs};
use tidings_common::files::load_key;
use tidings_mio::Node;

use crate::common::raw_publisher::wall;
use crate::common::{TIMEOUT, numbers};
use crate::daily_use::site::{Process, Site, windows};

const ONLINE: &str = "--from invited --config auditor/node.toml";
const MINUTE: u64 = 60_000;

/// A realm that keeps its history, with the members `alice` and `auditor`.
struct Realm {
    site: Site,
    up: Option<Process>,
}

impl Realm {
    fn start(site: Site) -> Self {
        let line = "up team --group demo/acme --listen tcp://127.0.0.1:PORT --keep demo=forever";
        let up = Some(site.start(line).awaits("invite team"));
        let realm = Self { site, up };
        realm.invite("alice");
        realm.invite("auditor");
        realm
    }

    fn invite(&self, words: &str) {
        self.site.start(&format!("invite team {words}")).exits(0);
    }

    fn stop(&mut self) {
        self.up.take().unwrap().stops("-TERM", 0);
    }

    fn publish(&self, name: &str, lines: &str) {
        let line = format!("pub demo/acme/news --config {name}/node.toml");
        self.site.start(&line).feed(lines).exits(0);
    }

    fn sub(&self, flags: &str) -> String {
        let line = format!("sub demo/acme/** {ONLINE} --since start --json --signed {flags}");
        self.site.start(&line).exits(0).out()
    }

    fn export(&self) -> String {
        self.sub("--until-now")
    }

    fn verify(&self, export: &str, flags: &str) -> Process {
        self.site.write("export", export);
        self.site.start(&format!("verify export {flags}"))
    }

    fn key(&self, file: &str) -> SecretKey {
        load_key(self.site.folder.join(file)).unwrap()
    }

    /// The flags of a check without a network.
    fn offline(&self) -> String {
        let key = tidings::record::key_id(&self.key("team/realm.key"));
        format!("--from invited --trust demo={key} --keys saved.keys")
    }

    fn save_keys(&self, export: &str) -> Process {
        self.verify(export, &format!("{ONLINE} --save-keys saved.keys"))
    }
}

/// The line of an unsealed fact that no station has seen.
fn signed_line(key: &SecretKey, topic: &str, published_at: u64) -> String {
    let (realm, publisher, mut signed) = (RealmId::of_name("demo"), key.node_id(), Vec::new());
    let draft = Draft {
        realm,
        topic,
        publisher,
        epoch: Some(7),
        seq: 1,
        published_at: WallMs::new(published_at),
        ttl_ms: None,
        one: false,
        body: Body::Payload(b"\x61a"),
    };
    draft.sign(key, &mut signed).unwrap();
    let signed = String::from_iter(signed.iter().map(|byte| format!("{byte:02x}")));
    let line = json!({
        "topic": topic, "publisher": publisher.to_string(), "epoch": 7, "seq": 1,
        "published_at": published_at, "payload_type": "text", "payload": "a",
        "realm": realm.to_string(), "form": "tidings-signed-v1", "signed": signed,
    });
    format!("{line}\n")
}

#[track_caller]
fn reports(verify: Process, part: &str) -> Process {
    let verify = verify.exits(0);
    assert!(verify.out().contains(part), "{}", verify.out());
    verify
}

#[test]
#[ignore = "slow"]
fn sealed_facts_pass_with_the_distributor_and_offline_with_the_saved_keys() {
    let mut realm = Realm::start(Site::new());
    realm.publish("alice", "pay 10\npay 20\n");
    let (export, alice) = (realm.export(), realm.key("alice/node.key"));
    let edited = export.replace("pay 20", "pay 99");
    let unsealed = export.clone() + &signed_line(&alice, "demo/acme/other", wall());
    let are_refused = |realm: &Realm, flags: &str| {
        let verify = realm.verify(&edited, flags).exits(1);
        verify.logged(r#"line 3: its "payload" differs"#);
        let verify = realm.verify(&unsealed, flags).exits(1);
        verify.logged("it is not sealed");
    };
    realm
        .verify(&export, "--from open")
        .exits(1)
        .logged("--config FILE");
    are_refused(&realm, &format!("{ONLINE} --save-keys saved.keys"));
    let saved = realm.site.folder.join("saved.keys");
    assert!(!saved.exists());

    let alice = format!("alice ({})", alice.node_id());
    let online = reports(realm.save_keys(&export), &format!("from {alice}, epoch"));
    assert!(online.out().contains(&format!("\n{alice}: term of 20")));
    assert_eq!(
        saved.metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    realm.stop();
    let offline = realm.offline();
    reports(realm.verify(&export, &offline), "verified 2, late 0");
    are_refused(&realm, &offline);
    let unreachable = realm.verify(&export, &format!("{ONLINE} --wait 100ms"));
    unreachable.exits(3).logged("cannot reach");

    let keys = realm.site.read("saved.keys");
    realm.site.write("saved.keys", windows(&keys));
    let untrusted = reports(
        realm.verify(&export, "--from open --keys saved.keys"),
        "verified 2",
    );
    assert!(!untrusted.out().contains("alice"));
    let damaged = keys.replace("required", "off");
    realm.site.write("saved.keys", damaged);
    realm.verify(&export, &offline).exits(2).logged("checksum");
}

#[test]
#[ignore = "slow"]
fn saved_keys_replace_no_other_file_and_appear_in_no_message() {
    let realm = Realm::start(Site::new());
    realm.publish("alice", "pay 10\n");
    let (export, site) = (realm.export(), &realm.site);
    realm.save_keys(&export).exits(0);
    site.start("group keygen demo/acme group.keys").exits(0);
    for file in ["export", "auditor/node.key", "group.keys"] {
        let before = site.read(file);
        let verify = realm.verify(&export, &format!("{ONLINE} --save-keys {file}"));
        verify.exits(2).logged("choose another name");
        assert_eq!(site.read(file), before);
    }
    let keys = site.read("saved.keys");
    let line = keys.lines().find(|line| line.starts_with("key ")).unwrap();
    let subkey = line.rsplit(' ').next().unwrap();
    for (words, code) in [
        ("verify saved.keys --from open", 1),
        ("verify export --from open --config saved.keys", 2),
        (r#"verify export --from open --keys "$(cat saved.keys)""#, 2),
        ("sub demo/acme/a --from open --keys saved.keys", 2),
    ] {
        let log = site.shell(&format!("$T {words}")).exits(code).err();
        assert!(!log.contains(&subkey[..16]), "{log}");
    }
}

#[test]
#[ignore = "slow"]
fn the_facts_of_a_revoked_member_pass_also_400_days_later_and_offline() {
    let Some(site) = Site::shifted() else { return };
    let mut realm = Realm::start(site);
    realm.publish("alice", &numbers(0, 112));
    let (older, first) = (realm.export(), realm.key("alice/node.key").node_id());
    realm.invite("alice --revoke");
    fs::remove_dir_all(realm.site.folder.join("alice")).unwrap();
    // The new key seals in another period, and the first is no longer live.
    realm.site.shift("+3h");
    realm.stop();
    realm.up = Some(realm.site.start("up team").awaits("invite team"));
    realm.invite("alice");
    realm.publish("alice", "112\n");
    let (newer, second) = (realm.export(), realm.key("alice/node.key").node_id());
    let report = reports(realm.save_keys(&newer), "verified 113, late 0").out();
    for id in [first, second] {
        assert!(
            report.contains(&format!("alice ({id}): term of")),
            "{report}"
        );
    }

    realm.stop();
    realm.site.shift("+400d");
    assert_eq!(
        realm.verify(&newer, &realm.offline()).exits(0).out(),
        report
    );
    for joined in [older.clone() + &newer, newer + &older] {
        let verify = realm.verify(&joined, &realm.offline());
        reports(verify, "verified 113, late 0, repeated 112");
    }
}

#[test]
#[ignore = "slow"]
fn a_fact_dated_over_five_minutes_after_the_revocation_fails() {
    let realm = Realm::start(Site::new());
    realm.publish("alice", "pay 10\n");
    let (older, alice) = (realm.export(), realm.key("alice/node.key"));
    let before = wall();
    realm.invite("alice --revoke");
    let [timely, late] = [before + 4 * MINUTE, wall() + 6 * MINUTE];
    let [timely, late] = [timely, late].map(|at| signed_line(&alice, "demo/public", at));
    reports(realm.save_keys(&(older.clone() + &timely)), "verified 2");
    for (export, flags) in [(older, ONLINE), (realm.export(), &realm.offline())] {
        let verify = realm.verify(&(export + &late), flags).exits(1);
        verify.logged("was no member at its date");
    }
}

#[test]
#[ignore = "slow"]
fn the_newer_term_of_a_stolen_key_fails_an_older_export() {
    let realm = Realm::start(Site::new());
    realm.publish("alice", "pay 10\n");
    let older = realm.export();
    realm.save_keys(&older).exits(0);
    // Her fact precedes this theft, so a new export carries the newer term.
    let since = tidings_common::formats::times::utc(wall());
    realm.publish("alice", "pay 99\n");
    let with_thief = realm.export();
    realm.save_keys(&with_thief).exits(0);
    realm.invite(&format!("alice --revoke --stolen={since}"));
    reports(realm.verify(&older, ONLINE), "key stolen from");
    let unasked = realm.verify(&with_thief, "--config auditor/node.toml");
    unasked.exits(2).logged("add --from invited");
    let verify = realm.verify(&with_thief, ONLINE).exits(1);
    verify.logged("(stolen)");

    let line = format!("sub demo/acme/** {ONLINE} --since start --count 1 --json --signed");
    let mut sub = realm.site.start(&line);
    sub.running.wait(TIMEOUT);
    let offline = realm.offline();
    reports(realm.verify(&with_thief, &offline), "verified 2");
    let verify = realm.verify(&(with_thief + &sub.out()), &offline);
    verify.exits(1).logged("(stolen)");

    realm.invite("alice --revoke --stolen");
    realm.verify(&older, ONLINE).exits(1).logged("line 2: ");
}

#[test]
fn an_edited_name_fails_whoever_is_accepted() {
    let realm = Realm::start(Site::new());
    realm.publish("alice", "pay 10\n");
    let edited = realm.export().replace("alice", "carol");
    for flags in [ONLINE, "--from open"] {
        let verify = realm.verify(&edited, flags).exits(1);
        verify.logged(r#"line 1: its "name" differs"#);
    }
}

#[test]
#[ignore = "slow"]
fn each_run_of_a_resumed_export_writes_the_term_once_and_counts_only_facts() {
    let realm = Realm::start(Site::new());
    realm.publish("alice", &numbers(0, 5));
    let runs = [3, 2].map(|count| realm.sub(&format!("--resume positions --count {count}")));
    for (run, count) in runs.iter().zip([3, 2]) {
        let lines = Vec::from_iter(run.lines().map(|line| line.parse::<Value>().unwrap()));
        let terms = Vec::from_iter(lines.iter().filter(|line| line["notice"] == "term"));
        let facts = Vec::from_iter(lines.iter().filter(|line| line.get("signed").is_some()));
        assert_eq!((terms.len(), facts.len()), (1, count), "{run}");
        // Released verifiers refuse a notice with a field of a fact, and a fact with a name.
        let mut fields = Vec::from_iter(terms[0].as_object().unwrap().keys());
        fields.sort_unstable();
        assert_eq!(fields, ["name", "notice", "publisher", "term"]);
        assert!(facts.iter().all(|fact| fact.get("name").is_none()));
    }
    reports(realm.save_keys(&runs.concat()), "verified 5, late 0");
    reports(realm.verify(&runs[1], &realm.offline()), "numbers 4 to 5");
}

#[test]
#[ignore = "slow"]
fn a_refused_lookup_is_no_pass_and_no_fault_of_the_file() {
    let realm = Realm::start(Site::new());
    realm.publish("alice", "pay 10\n");
    let export = realm.export();
    realm.save_keys(&export).exits(0);
    realm.invite("auditor --revoke");
    let without_key = realm.verify(&export, ONLINE).exits(4);
    without_key.logged("not_a_member");
    let without_term = realm.verify(&export, &format!("{ONLINE} --keys saved.keys"));
    without_term.exits(4).logged("only to members");
    let without_trust = realm.verify(&export, "--from invited").exits(2);
    without_trust.logged("--trust REALM=KEYID");
}

/// The file has one fact of each former guest, and no terms.
fn fetches_the_terms_of(guests: u32) {
    let realm = Realm::start(Site::new());
    let issuer = Node::open(realm.site.folder.join("auditor/node.toml")).unwrap();
    let (realm_key, now, mut export) = (realm.key("team/realm.key"), wall(), String::new());
    for guest in 0..guests {
        let mut seed = [1; 32];
        seed[..4].copy_from_slice(&guest.to_be_bytes());
        let key = SecretKey::from_seed(seed);
        let mut draft = TermDraft::new(key.node_id());
        draft.term.name = Some(format!("guest{guest}"));
        (draft.term.spans).push(WallMs::new(now - MINUTE)..WallMs::new(now));
        let term = draft.to_record(RealmId::of_name("demo"), WallMs::new(now));
        let stored = issuer.put_record(&term.sign(&realm_key).unwrap(), TIMEOUT);
        assert_eq!(stored.unwrap()[0].1, Ok(()));
        export += &signed_line(&key, "demo/public", now);
    }
    let began = std::time::Instant::now();
    let report = realm.verify(&export, ONLINE).exits(0).out();
    println!("verified {guests} publishers in {:?}", began.elapsed());
    assert_eq!(report.matches(" from guest").count(), guests as usize);
    let stranger = signed_line(&SecretKey::from_seed([2; 32]), "demo/public", now);
    let verify = realm.verify(&stranger, ONLINE).exits(1);
    verify.logged("has no term");
}

#[test]
#[ignore = "slow"]
fn terms_are_fetched_for_more_publishers_than_one_round_of_lookups_takes() {
    fetches_the_terms_of(300);
}

#[test]
#[ignore = "it takes minutes to store the terms"]
fn terms_are_fetched_for_10000_publishers() {
    fetches_the_terms_of(10_000);
}
