//! Running a key distributor, and pulling keys from it across a mesh.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value;
use tidings::RealmId;
use tidings::distributor::DistributorConfig;
use tidings_common::files::NodeConfig;
use tidings_tokio::{Distributor, DistributorError, NodeBuilder, RemovedFile};

use crate::common::{numbers, wait_until};
use crate::daily_use::membership::{Realm, follow_manual};
use crate::daily_use::site::{Process, utf16, windows};

/// Two meshed stations, an organisation, and its members `alice` and `bob`.
struct Org {
    realm: Realm,
    stations: [(Process, String); 2],
    bob: String,
}

impl Org {
    fn new() -> Self {
        Self::with_stations("")
    }

    fn with_stations(flags: &str) -> Self {
        let realm = Realm::new();
        let stations = realm.mesh(flags);
        let run = |line: String| realm.run(0, &line).out();
        let org = run("org create acme acme.key --realm demo".into());
        let [alice, bob, keys] =
            ["alice.key", "bob.key", "keys.key"].map(|key| realm.site.keygen(key));
        let at = &stations[0].1;
        run(format!("realm admit realm.key {org} {alice} {bob} {at}"));
        run(format!("org delegate acme.key {keys} --distributor {at}"));
        for (file, node) in [("alice.grant", &alice), ("bob.grant", &bob)] {
            realm
                .site
                .write(file, run(format!("org grant acme.key {node}")));
        }
        Self {
            realm,
            stations,
            bob,
        }
    }

    fn start(&self, station: usize, line: &str) -> Process {
        let (trust, at) = (&self.realm.trust, &self.stations[station].1);
        self.realm.site.start(&format!("{line} {trust} {at}"))
    }

    fn distributor(&self, flags: &str) -> Process {
        let line = format!("distributor run acme --key keys.key --keep-keys 70m {flags}");
        self.start(0, &line)
    }

    fn config_of_alice(&self) -> NodeConfig {
        self.config("key = 'alice.key'\ngroup = 'demo/acme'\ngrant = 'alice.grant'")
    }

    fn config(&self, lines: &str) -> NodeConfig {
        let value = |flag: &str| flag.split_once('=').unwrap().1.to_owned();
        let (trust, at) = (value(&self.realm.trust), value(&self.stations[0].1));
        let text = format!("[node]\nstations = ['{at}']\ntrust = ['{trust}']\n{lines}");
        self.realm.site.write("node.toml", text);
        NodeConfig::load(self.realm.site.folder.join("node.toml")).unwrap()
    }

    /// Runs `pub` or `sub` in the group. Alice uses the distributor's station, and Bob the other.
    fn member(&self, name: &str, line: &str) -> Process {
        let flags = format!("--key {name}.key --grant {name}.grant --group demo/acme");
        self.start(usize::from(name == "bob"), &format!("{line} {flags}"))
    }
}

#[test]
fn the_commands_of_the_manual_do_what_it_says() {
    let background = follow_manual("by-hand.md", "Group keys");
    assert_eq!(background[3].out(), "for members\n");
}

#[test]
fn only_the_first_start_needs_the_time_to_keep_keys() {
    let (realm, run) = (Realm::new(), "distributor run acme --key keys.key AT");
    let start = |flags: &str| realm.site.start(&format!("{run} {} {flags}", realm.trust));
    start("--keep-keys 70m").exits(2).logged("no such file");
    realm.site.keygen("keys.key");
    for flags in ["", "--data keys", "--derive-keys"] {
        start(flags).exits(2).logged("needs --keep-keys");
    }
    for name in ["keys", "keys.key.data", "keys.key.secret"] {
        assert!(!realm.site.folder.join(name).exists(), "{name}");
    }
    for flags in ["--keep-keys 70m", ""] {
        drop(start(flags).awaits("key: "));
    }
}

#[test]
#[ignore = "slow"]
fn stored_facts_stay_readable_after_a_restart_without_flags() {
    let org = Org::with_stations("--keep demo=30d");
    let start = |flags| org.start(0, &format!("distributor run acme --key keys.key {flags}"));
    let distributor = start("--keep-keys 30d").awaits("is ready");
    let publisher = org.member("alice", "pub demo/acme/a");
    publisher.feed(numbers(0, 10)).exits(0);
    drop(distributor);
    let distributor = start("").awaits("is ready");
    assert!(!distributor.err().contains("warning"));
    let replay = "sub demo/acme/a --from members --since start --until-now";
    assert_eq!(org.member("alice", replay).exits(0).out(), numbers(0, 10));
}

/// Starts the distributor with `host`, which returns its node and its handle.
fn a_hosted_distributor_keeps_its_keys<N>(
    host: impl Fn(
        NodeConfig,
        DistributorConfig,
        RemovedFile,
    ) -> Result<(N, Distributor), DistributorError>,
) {
    let org = Org::with_stations("--keep demo=30d");
    let removed = RemovedFile::new(org.realm.site.folder.join("removed"));
    removed.create().unwrap();
    let (month, config) = (
        Duration::from_secs(30 * 86_400),
        DistributorConfig::new(RealmId::of_name("demo"), "acme"),
    );
    let try_start = |config| host(org.config("key = 'keys.key'"), config, removed.clone());
    let refusal = try_start(config.clone()).err().expect("a refusal");
    assert!(refusal.to_string().contains("keep_keys"), "{refusal}");
    let start = |config| {
        let (node, distributor) = try_start(config).unwrap();
        wait_until(|| distributor.status().unwrap().ready.is_ok());
        assert_eq!(distributor.status().unwrap().keep_keys, month);
        (distributor, node)
    };
    let first = start(config.clone().keep_keys(month));
    let publisher = org.member("alice", "pub demo/acme/a");
    publisher.feed(numbers(0, 10)).exits(0);
    drop(first);
    let _second = start(config);
    let replay = "sub demo/acme/a --from members --since start --until-now";
    assert_eq!(org.member("alice", replay).exits(0).out(), numbers(0, 10));
}

#[test]
#[ignore = "slow"]
fn a_distributor_on_tokio_keeps_its_keys_across_a_restart() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    a_hosted_distributor_keeps_its_keys(|node, config, removed| {
        let node = NodeBuilder::from(node.subscriber().unwrap());
        let node = node.start().unwrap();
        let distributor = node.start_distributor(config, removed)?;
        Ok((node, distributor))
    });
}

#[test]
#[ignore = "slow"]
fn a_distributor_on_mio_keeps_its_keys_across_a_restart() {
    a_hosted_distributor_keeps_its_keys(|node, config, removed| {
        let node = tidings_mio::Node::start(node.subscriber().unwrap()).unwrap();
        let distributor = node.start_distributor(config, removed)?;
        Ok((node, distributor))
    });
}

#[test]
#[ignore = "slow"]
fn members_pull_keys_and_a_removal_survives_a_kill() {
    let org = Org::new();
    let (site, bob) = (&org.realm.site, &org.bob);
    let publish = || org.member("bob", "pub demo/acme/a -m hello");
    let distributor = org.distributor("--counting demo/acme").awaits("is ready");
    let alice = org
        .member("alice", "sub demo/acme/a --from members")
        .awaits("carried by");
    let outsider = org.start(1, "sub demo/** --from open").awaits("carried by");
    publish().exits(0);
    assert_eq!(outsider.awaits("no_group").out(), "");
    site.write("alice.grant", site.read("alice.grant").repeat(2));
    let alice = alice.awaits("hello");

    org.realm
        .run(0, &format!("distributor remove keys.key.removed {bob}"));
    let distributor = distributor.awaits("removed nodes: 1");
    let list = site.read("keys.key.removed");
    site.write("keys.key.removed", "");
    let distributor = distributor.awaits("the previous list still applies");
    publish().exits(4).logged("not_a_member");
    // Dropping a process sends SIGKILL.
    drop(distributor);
    org.distributor("").exits(2).logged("first line");
    site.write("keys.key.removed", list);

    let distributor = org.distributor("--counting demo/acme").awaits("is ready");
    publish().exits(4).logged("not_a_member");
    org.realm
        .run(0, &format!("distributor restore keys.key.removed {bob}"));
    let distributor = distributor.awaits("removed nodes: 0");
    publish().exits(0);
    alice
        .awaits("hello\nhello")
        .awaits("loaded the new alice.grant");
    distributor
        .stops("-TERM", 0)
        .logged("under demo/acme: 1 not_a_member, 1 would_refuse");
}

#[test]
#[ignore = "slow"]
fn sub_subscribes_while_it_waits_for_its_keys() {
    let org = Org::new();
    let alice = org.member("alice", "sub demo/acme/a --from members --wait 2m");
    wait_until(|| {
        let unsealed = org.start(0, "pub demo/acme/a -m unsealed --key bob.key");
        unsealed.awaits("published 1").err().contains("routed 1")
    });
    let _distributor = org.distributor("");
    let alice = alice.awaits("carried by");
    org.member("bob", "pub demo/acme/a -m hello").exits(0);
    assert_eq!(alice.awaits("hello").out(), "hello\n");
}

#[test]
#[ignore = "slow"]
fn mistakes_name_the_next_step_and_publish_nothing() {
    let org = Org::new();
    for (code, flags, message) in [
        (2, "--key bob.key", "--group"),
        (2, "--group demo/acme", "--key FILE"),
        (2, "--group demo/ac --key bob.key", "does not cover"),
        (2, "--group demo --key bob.key", "cannot join group"),
        (
            2,
            "--group demo/acme --key alice.key",
            "use that node's --key",
        ),
        (
            2,
            "--group demo/acme --key bob.key --realm other",
            "add --trust",
        ),
        (
            4,
            "--group demo/acme --key bob.key --wait 3s",
            "(no_distributor). check that one runs, and that its clock agrees",
        ),
    ] {
        org.start(
            0,
            &format!("pub demo/acme/a -m hello --grant bob.grant {flags}"),
        )
        .exits(code)
        .logged(message);
    }
    org.distributor("--rotation 5s")
        .exits(2)
        .logged("--rotation must be 1 minute");
    org.distributor("--refusing demo/other")
        .exits(2)
        .logged("second segment");
    org.start(0, "distributor run acme --key bob.key --keep-keys 70m")
        .awaits("org delegate --distributor");
}

#[test]
#[ignore = "slow"]
fn a_restricted_topic_is_published_only_through_its_own_group() {
    let org = Org::new();
    let distributor = org.distributor("--refusing demo/acme/pay");
    let _distributor = distributor.awaits("is ready");
    let bob = org.member("bob", "sub demo/acme/** --from members");
    let bob = bob.awaits("carried by");
    org.member("alice", "pub demo/acme/pay/x -m salary")
        .exits(2)
        .logged("restricts the topic's first 3 segments");
    let grant = format!("realm grant realm.key {} demo/acme/pay", org.bob);
    let grant = org.realm.run(0, &grant).out();
    org.realm.site.write("pay.grant", grant);
    let flags = "--key bob.key --grant pay.grant --group demo/acme/pay";
    org.start(0, &format!("pub demo/acme/pay/x -m salary {flags}"))
        .exits(0);
    org.member("alice", "pub demo/acme/news -m news").exits(0);
    assert_eq!(bob.awaits("unopened").awaits("news\n").out(), "news\n");
}

#[test]
#[ignore = "slow"]
fn stored_keys_outlast_a_kill_and_none_is_handed_out_unstored() {
    let org = Org::new();
    let site = &org.realm.site;
    let distributor = org.distributor("--data keys").awaits("is ready");
    org.distributor("--data keys")
        .exits(2)
        .logged("another run");
    // A folder in the place of the temporary file makes every write fail.
    let obstacle = site.folder.join("keys/periods.keys.new");
    std::fs::create_dir(&obstacle).unwrap();
    let publisher = org.member("alice", "pub demo/acme/a --wait 60s");
    let publisher = publisher.awaits("waiting up to");
    let distributor = distributor.awaits("no new key until it is stored");
    assert!(!publisher.err().contains("sealed for"));
    std::fs::remove_dir(&obstacle).unwrap();
    let publisher = publisher.awaits("sealed for");
    let stored = site.read("keys/periods.keys");

    drop(distributor);
    let distributor = org.distributor("--data keys").awaits("is ready");
    let reader = org.member("alice", "sub demo/acme/a --from members --count 1");
    let reader = reader.awaits("carried by");
    publisher.feed("hello\n").exits(0);
    assert_eq!(reader.exits(0).out(), "hello\n");
    assert_eq!(site.read("keys/periods.keys"), stored);

    drop(distributor);
    org.start(0, "distributor run other --key keys.key --data keys")
        .exits(2)
        .logged("another realm or organisation");
    let mut damaged = stored.into_bytes();
    let key = damaged.len() - 120;
    damaged[key] = if damaged[key] == b'0' { b'1' } else { b'0' };
    site.write("keys/periods.keys", damaged);
    org.distributor("--data keys").exits(2).logged("damaged");
}

#[test]
fn the_removed_file_keeps_comments_and_is_never_read_in_part() {
    let (realm, node) = (Realm::new(), "ab".repeat(32));
    let edit = |code, verb| realm.run(code, &format!("distributor {verb} list {node}"));
    edit(2, "remove").logged("check the path");
    let text = format!(
        "tidings-removed-v1\n# left in May\n  {} # Bob",
        node.to_uppercase()
    );
    for variant in [
        windows(&text).into_bytes(),
        utf16(&text, u16::to_le_bytes),
        text.replace('\n', "\r").into_bytes(),
        format!("{text}\n{text}").into_bytes(),
    ] {
        realm.site.write("list", variant);
        edit(0, "remove").logged("already removed");
        edit(0, "restore").logged("is restored");
        edit(0, "remove").logged("is removed");
        assert!(realm.site.read("list").contains("# left in May"));
    }
    for (content, message) in [
        (utf16(&text, u16::to_le_bytes)[2..].to_vec(), "UTF-8"),
        (text[..60].into(), "line 3"),
    ] {
        realm.site.write("list", content);
        edit(2, "restore").logged(message);
    }
}

#[test]
#[ignore = "waits two minutes for key rotations"]
fn a_member_reads_across_a_rotation_and_opens_no_period_after_its_revocation() {
    let org = Org::new();
    let _distributor = org.distributor("--rotation 1m").awaits("is ready");
    let [alice, bob] = ["alice", "bob"].map(|name| {
        org.member(name, "sub demo/acme/a --from members --json")
            .awaits("carried by")
    });
    let opened = |reader: &Process| -> Vec<String> {
        let out = reader.out();
        let facts = out.lines().filter_map(|line| line.parse::<Value>().ok());
        facts
            .filter(|fact| fact.get("payload").is_some())
            .map(|fact| fact["seal_key_id"].to_string())
            .collect()
    };
    let periods = |reader| BTreeSet::from_iter(opened(reader)).len();
    let await_period = |count| {
        let start = Instant::now();
        while periods(&alice) < count {
            assert!(
                start.elapsed() < Duration::from_secs(120),
                "{}",
                alice.out()
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    };
    let _publisher = org
        .member("alice", "pub demo/acme/a --rate 5")
        .feed("tick\n".repeat(2000));
    let bob_publishing = org
        .member("bob", "pub demo/acme/b --rate 5")
        .feed("tick\n".repeat(2000));

    await_period(2);
    wait_until(|| periods(&bob) == 2);
    let revoked = Instant::now();
    org.realm.run(
        0,
        &format!("realm revoke realm.key {} {}", org.bob, org.stations[1].1),
    );
    org.member("bob", "pub demo/acme/a -m late")
        .exits(4)
        .logged("not_a_member");
    eprintln!("a new pull was refused after {:?}", revoked.elapsed());

    await_period(3);
    eprintln!(
        "the publisher left Bob's last period after {:?}",
        revoked.elapsed()
    );
    bob_publishing.exits(4).logged("not_a_member");
    let bob = bob.awaits("unopened");
    let (all, readable) = (opened(&alice), opened(&bob));
    let third = all.iter().position(|id| Some(id) == all.last()).unwrap();
    assert_eq!(readable, all[..third]);
}

#[test]
#[ignore = "slow"]
fn a_node_whose_file_names_a_group_seals_or_refuses() {
    let org = Org::new();
    let site = &org.realm.site;
    let _distributor = org.distributor("").awaits("is ready");
    let text = "[node]\nkey = 'alice.key'\ngroup = 'demo/acme'\n";
    site.write("no-grant.toml", text);
    site.write("alice.toml", format!("{text}grant = 'alice.grant'"));
    let outsider = org.start(0, "sub demo/** --from open").awaits("carried by");
    let member = org.start(0, "sub demo/acme/a --from members --config alice.toml");
    let member = member.awaits("carried by");
    org.start(0, "pub demo/acme/a -m secret --config no-grant.toml")
        .exits(2)
        .logged("its keys are missing");
    org.start(0, "pub demo/acme/a -m secret --config alice.toml")
        .exits(0);
    let plain = "pub demo/other -m public --config alice.toml";
    org.start(0, plain).exits(4).logged("--unsealed FILTER");
    org.start(0, &format!("{plain} --unsealed demo/other"))
        .exits(0);
    assert_eq!(member.awaits("secret").out(), "secret\n");
    assert_eq!(
        outsider.awaits("no_group").awaits("public").out(),
        "public\n"
    );
    org.realm.run(0, "group keygen demo/acme/pay pay.keys");
    org.start(
        0,
        "pub demo/acme/pay/a -m secret --config alice.toml --keys pay.keys",
    )
    .exits(0)
    .logged("sealed for group demo/acme/pay");
    for text in [
        "grant = 'alice.grant'",
        "group = 'demo'",
        "group = 'demo/#'",
    ] {
        site.write("bad.toml", format!("node.{text}"));
        org.realm.run(2, "config check bad.toml");
    }
}

#[test]
#[ignore = "slow"]
fn a_program_pulls_keys_with_the_grant_of_its_file() {
    let org = Org::new();
    let _distributor = org.distributor("").awaits("is ready");
    let config = org.config_of_alice();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let node = NodeBuilder::from(config.publisher().unwrap())
        .start()
        .unwrap();
    let group = node
        .join_group(config.joined_group(node.id()).unwrap().unwrap())
        .unwrap();
    wait_until(|| node.group(group).unwrap().policy.is_some());
}

#[test]
#[ignore = "slow"]
fn an_open_node_loads_a_renewed_grant() {
    let org = Org::new();
    let _distributor = org.distributor("--refusing demo/acme").awaits("is ready");
    let site = &org.realm.site;
    let alice = site.start("id alice.key").exits(0).out();
    let renewed = format!("realm grant realm.key {alice} demo/acme");
    let renewed = org.realm.run(0, &renewed).out();
    let node = tidings_mio::Node::open(org.config_of_alice()).unwrap();
    // The organisation's grant does not cover a restricted prefix.
    let refusal = node.send("demo/acme/a", "early").unwrap_err().to_string();
    assert!(refusal.contains("not_authorized"), "{refusal}");
    site.write("alice.grant", renewed);
    wait_until(|| node.send("demo/acme/a", "hello").is_ok());
}

#[test]
#[ignore = "slow"]
fn a_member_warns_of_its_ending_grant_unless_the_file_has_a_successor() {
    let org = Org::new();
    let _distributor = org.distributor("--refusing demo/acme").awaits("is ready");
    let line = |days| format!("tidings-grant-v1 {}\n", Realm::old_grant(&org.bob, days));
    for (grants, warns) in [
        (line(22), false),
        (line(23), true),
        (line(23) + &line(0), false),
    ] {
        org.realm.site.write("bob.grant", grants);
        let log = org.member("bob", "pub demo/acme/a -m hello").exits(0).err();
        assert_eq!(log.contains("a grant in bob.grant ends at"), warns, "{log}");
    }
}
