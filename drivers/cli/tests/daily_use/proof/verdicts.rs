//! What an auditor sees after redeploys and new keys, and with several files.

use super::hiding::{entries, forge};
use super::{READ, REPLAY, Realm, UP};
use crate::common::raw_publisher::wall;
use crate::daily_use::site::{Process, Site, is_available};

pub(super) const ONLINE: &str = "--config auditor/node.toml --from invited";

impl Realm {
    #[track_caller]
    pub(super) fn export(&self, file: &str, flags: &str, code: i32) -> String {
        let read = self.read(&format!("{REPLAY} --json --signed {flags}"));
        self.site.write(file, read.exits(code).out());
        self.site.read(file)
    }

    pub(super) fn verify(&self, words: &str) -> Process {
        self.site.start(&format!("verify {ONLINE} {words}"))
    }
}

fn now() -> String {
    tidings_common::formats::times::utc(wall())
}

pub(super) fn without(export: &str, part: &str) -> String {
    export
        .split_inclusive('\n')
        .filter(|line| !line.contains(part))
        .collect()
}

#[test]
#[ignore = "slow"]
fn a_new_outbox_has_its_own_message_and_both_of_its_flags_pass() {
    let realm = Realm::start(Site::new());
    realm.publish("a", "paid\nrefunded\n");
    let january = realm.export("january", "--resume at", 0);
    realm.site.shell("rm -r app/outbox").exits(0);
    realm.publish("a", "opened\n");
    let february = realm.export("february", "--resume at", 1);
    let app = realm.id("app");
    let demand = format!("--complete=1h --require {app}");
    let failed = realm.verify(&format!("february january {demand}")).exits(1);
    let log = failed
        .logged(&format!("app ({app}): it has used a new outbox"))
        .err();
    let from = log[log.find("--complete-from").unwrap()..]
        .lines()
        .next()
        .unwrap();
    for flag in [from, &format!("--new-outbox {app}")] {
        let out = realm
            .verify(&format!("february january {demand} {flag}"))
            .exits(0)
            .out();
        assert_eq!(out.matches("): complete on ").count(), 2, "{out}");
        assert!(out.contains("the end of an earlier outbox of app ("));
    }
    assert_eq!(
        realm.read(&format!("{REPLAY} {from}")).exits(0).out(),
        "paid\nrefunded\nopened\n"
    );

    realm
        .site
        .write("short", without(&january, "refunded").trim_end());
    let short = realm.verify(&format!("short february {demand} --new-outbox {app}"));
    short
        .exits(1)
        .logged(&format!("a tally of app ({app}) lists numbers 2 to 2"));
    realm
        .site
        .write("edited", february.replace("opened", "closed"));
    let line = 1 + february
        .lines()
        .position(|it| it.contains("opened"))
        .unwrap();
    realm
        .verify("short edited january")
        .exits(1)
        .logged(&format!("cannot verify edited: line {line}: "));
    realm
        .verify("january absent")
        .exits(2)
        .logged("cannot verify absent: ");
}

#[test]
#[ignore = "slow"]
fn a_replaced_key_passes_online_and_its_theft_fails_a_check_that_lists_it() {
    let realm = Realm::start(Site::new());
    realm.publish("a", "paid\n");
    let old = realm.id("app");
    for words in ["app --revoke", "next"] {
        realm.site.start(&format!("invite team {words}")).exits(0);
    }
    let strong = format!("--complete={} --require {old}", now());
    realm.publisher("next", "a", "--tally 15m -m more").exits(0);
    let export = realm.export("whole", "", 0);
    realm.site.write("short", without(&export, &old));
    realm.verify(&format!("whole {strong}")).exits(0);
    realm
        .verify(&format!("short {strong}"))
        .exits(1)
        .logged("(no_tally)")
        .logged("app (");

    realm
        .site
        .start("invite team app --revoke --stolen")
        .exits(0);
    let listed = ONLINE.replace("invited", &format!("{old} --from {}", realm.id("next")));
    let verify = realm.site.start(&format!("verify whole {listed}"));
    let stolen = format!("app ({old}) may have been stolen");
    verify.exits(1).logged(&stolen);
    let open = ONLINE.replace("invited", "open");
    let verify = realm.site.start(&format!("verify whole {open}")).exits(0);
    verify.logged(&format!("the key of app ({old}) was stolen"));
}

#[test]
#[ignore = "slow"]
fn saved_keys_and_sub_agree_with_an_online_check_of_a_replaced_key() {
    let realm = Realm::start(Site::new());
    realm.publish("a", "paid\n");
    let old = realm.id("app");
    for words in ["app --revoke", "next"] {
        realm.site.start(&format!("invite team {words}")).exits(0);
    }
    let until = now();
    let replay = |code| {
        let read = realm.site.start(&format!("{READ}={until} {REPLAY}"));
        read.exits(code).out()
    };
    assert_eq!(replay(1), "paid\n", "a station could hide the next key");
    realm.publisher("next", "a", "--tally 15m -m more").exits(0);
    assert_eq!(replay(0), "paid\nmore\n");

    realm.export("whole", "", 0);
    let demand = format!("whole --require {old} --complete={until}");
    realm.verify(&format!("{demand} --save-keys k")).exits(0);
    let config = realm.site.read("auditor/node.toml");
    let trust = config.split('"').find(|part| part.starts_with("demo="));
    let offline = |demand: &str| {
        let flags = format!("--trust {} --keys k --from invited", trust.unwrap());
        realm.site.start(&format!("verify {demand} {flags}"))
    };
    offline(&demand).exits(0);

    // The former key may have returned since the keys were saved.
    let later = format!("whole --require {old} --complete={}", now());
    realm.publisher("next", "a", "--tally 15m -m last").exits(0);
    realm.export("whole", "", 0);
    offline(&later).exits(1).logged("(ends_early)");
    realm.verify(&format!("{later} --save-keys k")).exits(0);
    offline(&later).exits(0);

    let damaged = realm.site.read("k").replace("#term 1", "#term 2");
    realm.site.write("k", damaged);
    offline(&later).exits(2).logged("is damaged");
}

#[test]
#[ignore = "slow"]
fn a_replay_passes_over_an_earlier_hole_but_not_over_a_deleted_log() {
    let mut realm = Realm::start(Site::new());
    realm.publish("a", "0\n");
    let before = now();
    realm.publish("a", "1\n2\n3\n");
    let (after, data) = (now(), realm.site.folder.join("team/data"));
    realm = realm.restart(|_| {
        let mut log = entries(&data);
        log.remove(5);
        forge(&data, log);
    });
    for (from, code) in [(before, 1), (after, 0)] {
        let read = realm.read(&format!("{REPLAY} --complete-from {from}"));
        assert_eq!(read.exits(code).logged("skipped").out(), "0\n1\n3\n");
    }
    realm = realm.restart(|_| forge(&data, Vec::new()));
    realm.read(REPLAY).exits(0);
    realm
        .site
        .start(&format!("{READ}=1h {REPLAY}"))
        .exits(1)
        .logged("no tally at all");
}

#[test]
fn a_terminal_gets_a_summary_and_a_pipe_every_range() {
    let realm = Realm::start(Site::new());
    let mut config =
        tidings_common::files::NodeConfig::load(realm.site.folder.join("app/node.toml")).unwrap();
    config.outbox = Some(realm.site.folder.join("app/outbox"));
    config.tally = Some(std::time::Duration::from_secs(900));
    let key = config.trust[0].1;
    let node = tidings_mio::Node::open(config).unwrap();
    for topic in 0..30 {
        node.send(&format!("demo/acme/{topic}"), &topic).unwrap();
    }
    node.finish().unwrap();
    realm.export("export", "", 0);
    let demand = format!("--complete=1h --require {}", realm.id("app"));
    let piped = realm.verify(&format!(
        "export {demand} --topics demo/acme --save-keys keys"
    ));
    let piped = piped
        .exits(0)
        .logged("warning: no fact matches --topics")
        .out();
    assert_eq!(piped.matches(": numbers 1 to 1\n").count(), 30);
    // An editor has put a byte order mark into the file with the realm's key.
    let offline = format!("verify export --from invited --keys keys --trust \u{feff}demo={key}");
    realm.site.start(&offline).exits(0);
    if is_available("script -qec true /dev/null") {
        let shown = realm
            .site
            .shell(&format!("script -qec '\"$T\" {offline}' /dev/null"));
        let shown = shown.exits(0).out();
        assert!(
            shown.contains("): 30 facts in 30 ranges on 30 topics") && shown.lines().count() < 10,
            "{shown}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_fleets_failure_names_the_sensor_with_a_refused_fact_and_a_step_that_works() {
    let site = Site::new();
    let up = format!("{UP} --may-publish demo/acme/*=own");
    let up = site.start(&up).awaits("invite team");
    site.start("invite team auditor").exits(0);
    let names = ["pump", "s1", "s2", "s3", "s4", "s5"];
    site.write("names", names.join("\n"));
    site.start("invite team --names names --tally 15m").exits(0);
    let publish = |name: &str, topic: &str| {
        let flags = format!("--config {name}/node.toml --wait 1s -m reading");
        site.start(&format!("pub demo/acme/{topic} {flags}"))
            .exits(0);
    };
    publish("pump", "pump");
    publish("pump", "pmup");
    let demand = format!("--complete={}", now());
    names.iter().for_each(|name| publish(name, name));
    let realm = Realm { site, up };
    realm.export("fleet", "", 0);
    let pump = format!("unproven: pump ({}): ", realm.id("pump"));

    let fleet = format!("fleet --require {}", names.map(|it| realm.id(it)).join(","));
    let log = realm.verify(&format!("{fleet} {demand}")).exits(1).err();
    let first = log.lines().next().unwrap();
    assert!(first.contains(&pump), "{log}");
    assert!(first.contains("facts still waited in its outbox"), "{log}");
    assert!(
        log.contains("nothing fails for 5 other") && log.lines().count() <= 5,
        "{log}"
    );
    let step = first.rsplit(' ').next().unwrap();
    realm.verify(&format!("{fleet} {step}")).exits(0);
    let replay = format!("{}{demand} {REPLAY}", READ.trim_end_matches("--complete"));
    let replay = realm.site.start(&replay).exits(1);
    replay.logged(&pump).logged("tidings outbox status");
}
