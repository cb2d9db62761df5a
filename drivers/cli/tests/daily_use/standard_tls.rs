//! A publisher on Node's own `tls` module, which has no raw public keys, joins a realm of `up`.

use crate::daily_use::site::{Process, Site, is_available};

const JS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../js");

struct Realm {
    site: Site,
    address: String,
    _up: Process,
}

impl Realm {
    /// Has the members alice and bob, and the key of a stranger. `None` without Node.
    fn start() -> Option<Self> {
        let site = is_available("node --version").then(Site::new)?;
        let up = site.start(
            "up team --group demo/acme --keep 7d --sealed demo/acme/** --listen tls://127.0.0.1:0",
        );
        let _up = up.awaits("invite team");
        site.start("invite team alice").exits(0);
        site.start("invite team bob").exits(0);
        site.keygen("stranger.key");
        let table = site.read("alice/node.toml");
        let address = table.split('"').find(|part| part.starts_with("tls://"));
        let address = address.unwrap().to_owned();
        Some(Self { site, address, _up })
    }

    fn publish(&self, address: &str, words: &str) -> Process {
        let line = format!("node '{JS}/examples/from-spec/publish.mjs' {address} {words}");
        self.site.shell(&line)
    }

    /// Publishes a last fact. Expects the realm's history to have only these payloads before it.
    fn has_only(&self, payloads: &[&str]) {
        self.publish(&self.address, "alice/node.key demo/doors end")
            .exits(0);
        let sub = "sub demo/doors --config bob/node.toml --from invited --since start --json";
        let out = self.site.start(sub).awaits("caught_up").out();
        let lines = out
            .split_inclusive('\n')
            .filter(|line| line.ends_with('\n'));
        let lines = lines.map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let facts = Vec::from_iter(lines.filter(|line| line["notice"].is_null()));
        assert!(facts.iter().all(|fact| fact["name"] == "alice"), "{out}");
        let read = Vec::from_iter(facts.iter().filter_map(|fact| fact["payload"].as_str()));
        assert_eq!(read, [payloads, &["end"]].concat(), "{out}");
    }
}

#[test]
#[ignore = "slow"]
fn a_member_publishes_and_the_rules_of_the_realm_hold() {
    let Some(realm) = Realm::start() else { return };
    let publish = |words| realm.publish(&realm.address, words);
    let accepted = publish("alice/node.key demo/doors opened closed").exits(0);
    assert_eq!(accepted.out(), "routed\nrouted\n");
    let stranger = publish("stranger.key demo/doors forced");
    stranger.exits(1).logged("not_allowed");
    let unsealed = publish("alice/node.key demo/acme/news secret");
    unsealed.exits(1).logged("not_sealed");

    let other = realm.site.keygen("other.key");
    let (_, socket) = realm.address.split_once('@').unwrap();
    let wrong = realm.publish(
        &format!("tls://{other}@{socket}"),
        "alice/node.key demo/doors lost",
    );
    wrong.exits(1).logged("wrong_station");
    realm.has_only(&["opened", "closed"]);
}

#[test]
#[ignore = "slow"]
fn no_handshake_can_be_relayed_and_no_node_can_pose_as_another() {
    const REFUSED: &str = "refused by the station: not_accepted";
    let Some(realm) = Realm::start() else { return };
    if !is_available("openssl version") {
        return;
    }
    let certificate =
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=tidings -keyout - > relay.pem";
    realm.site.shell(certificate).exits(0);
    for (scene, other, answer) in [
        ("honest", "stranger.key", "routed"),
        ("pinned_relay", "stranger.key", "wrong_station"),
        ("unpinned_relay", "stranger.key", REFUSED),
        ("local_binding", "stranger.key", REFUSED),
        ("borrowed_key", "stranger.key", REFUSED),
        ("borrowed_key", "bob/node.key", REFUSED),
        ("borrowed_id", "bob/node.key", "not_the_publisher"),
        ("borrowed_publication", "bob/node.key", "not_the_publisher"),
    ] {
        let words = format!("{scene} {} alice/node.key {other}", realm.address);
        let line = format!("node '{JS}/test/from-spec/guards.mjs' {words}");
        let out = realm.site.shell(&line).exits(0).out();
        assert_eq!(out.trim(), answer, "{scene}");
    }
    realm.has_only(&["honest"]);
}
