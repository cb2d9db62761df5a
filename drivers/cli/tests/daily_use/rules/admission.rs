//! Every host of a station admits the same nodes, at its start and after new rules.

mod hosts;

use tidings::{AccessRules, Admission, KeyId, RealmId};

use self::hosts::{Host, Plan};
use crate::daily_use::membership::Realm;

/// A station's rules, in a form that both a file and a program can have.
#[derive(Clone, Copy, Default)]
struct Rules {
    demo: Option<&'static str>,
    others: Option<&'static str>,
    trust: Option<KeyId>,
}

impl Rules {
    fn keys(self) -> String {
        let demo = self.demo.map(|who| format!("demo={who}"));
        let admit = Vec::from_iter(demo.into_iter().chain(self.others.map(String::from)));
        let trust = Vec::from_iter(self.trust.map(|key| format!("demo={key}")));
        format!("admit = {admit:?}\ntrust = {trust:?}")
    }

    fn build(self) -> AccessRules {
        let (mut rules, demo) = (AccessRules::default(), RealmId::of_name("demo"));
        let admission = |who| match who {
            "members" => Admission::Members,
            _ => Admission::Open,
        };
        if let Some(who) = self.demo {
            rules = rules.admit(demo, admission(who));
        }
        if let Some(who) = self.others {
            rules = rules.admit_by_default(admission(who));
        }
        match self.trust {
            Some(key) => rules.trust(demo, key),
            None => rules,
        }
    }
}

const ONE_REALM: Rules = Rules {
    demo: Some("open"),
    others: None,
    trust: None,
};

fn private(realm: &Realm) -> Rules {
    let (_, key) = realm.trust.rsplit_once('=').unwrap();
    Rules {
        demo: Some("members"),
        others: None,
        trust: Some(key.parse().unwrap()),
    }
}

/// A realm, and the key of its station.
fn realm() -> Realm {
    let realm = Realm::new();
    realm.site.keygen("station.key");
    realm
}

/// A station that other hosts can reach, without a store.
fn exposed(realm: &Realm, rules: Rules) -> Plan<'_> {
    Plan {
        site: &realm.site,
        listen: "0.0.0.0:0",
        rules,
        has_store: false,
    }
}

#[track_caller]
fn assert_admits(realm: &Realm, host: &impl Host, what: &str, is_admitted: bool) {
    let line = format!("pub {what} -m x --station {}", host.address());
    match is_admitted {
        true => realm.run(0, &line),
        false => realm.run(4, &line).logged("not_allowed"),
    };
}

#[track_caller]
fn assert_refusal<T>(result: Result<T, String>, part: &str) {
    let refusal = result.err().expect("a refusal");
    assert!(refusal.contains(part), "{refusal}");
}

fn a_start_needs_a_rule_beyond_loopback_and_a_store_for_trust<H: Host>() {
    let realm = realm();
    assert_refusal(H::start(exposed(&realm, Rules::default())), "admit");
    for listen in ["0.0.0.0:0", "127.0.0.1:0"] {
        let plan = exposed(&realm, private(&realm));
        assert_refusal(H::start(Plan { listen, ..plan }), "revocations");
    }
}

fn a_realm_without_a_rule_admits_nobody_until_a_rule_opens_it<H: Host>() {
    let realm = realm();
    let host = H::start(exposed(&realm, ONE_REALM)).unwrap();
    assert_admits(&realm, &host, "other/a", false);

    host.set_rules(&realm.site, ONE_REALM).unwrap();
    assert_refusal(host.set_rules(&realm.site, Rules::default()), "admit");
    assert_refusal(host.set_rules(&realm.site, private(&realm)), "revocations");
    assert_admits(&realm, &host, "demo/a", true);
    assert_admits(&realm, &host, "other/a", false);

    let others = Some("open");
    (host.set_rules(
        &realm.site,
        Rules {
            others,
            ..ONE_REALM
        },
    ))
    .unwrap();
    assert_admits(&realm, &host, "other/a", true);
}

fn a_private_realm_remembers_its_members_and_revocations_across_a_restart<H: Host>() {
    let realm = realm();
    let [alice, eve] = ["alice.key", "eve.key"].map(|file| realm.site.keygen(file));
    let start = || {
        let plan = exposed(&realm, private(&realm));
        H::start(Plan {
            has_store: true,
            ..plan
        })
        .unwrap()
    };
    let first = start();
    let at = format!("--station {}", first.address());
    assert_admits(&realm, &first, "demo/a --key eve.key", false);
    let admit = realm.run(0, &format!("realm admit realm.key {eve} --offline"));
    realm.site.write("eve.record", admit.bytes());
    realm.run(0, &format!("realm admit realm.key {alice} {eve} {at}"));
    assert_admits(&realm, &first, "demo/a --key eve.key", true);
    realm.run(0, &format!("realm revoke realm.key {eve} {at}"));
    first.stop();

    // A station that had forgotten the revocation would accept the old record again.
    let second = start();
    let put = format!("record put eve.record --station {}", second.address());
    realm.run(4, &put).logged("superseded");
    assert_admits(&realm, &second, "demo/a --key alice.key", true);
    assert_admits(&realm, &second, "demo/a --key eve.key", false);
}

macro_rules! for_each_host {
    ($($module:ident: $host:ident),*) => {$(
        mod $module {
            use super::hosts::$host;

            #[test]
            fn a_start_needs_a_rule_beyond_loopback_and_a_store_for_trust() {
                super::a_start_needs_a_rule_beyond_loopback_and_a_store_for_trust::<$host>();
            }

            #[test]
            fn a_realm_without_a_rule_admits_nobody_until_a_rule_opens_it() {
                super::a_realm_without_a_rule_admits_nobody_until_a_rule_opens_it::<$host>();
            }

            #[test]
            #[ignore = "slow"]
            fn a_private_realm_remembers_its_members_and_revocations_across_a_restart() {
                super::a_private_realm_remembers_its_members_and_revocations_across_a_restart::<$host>();
            }
        }
    )*};
}

for_each_host!(
    command: Command,
    endpoint: Endpoint,
    mio_loop: MioLoop,
    mio_server: MioServer,
    tokio_server: TokioServer
);
