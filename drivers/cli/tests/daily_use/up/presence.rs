//! `tidings who`, the permission `own`, and the members on the metrics port.

use serde_json::Value;

use super::untrusted::{invite, station};
use super::{UP, sub, up};
use crate::common::wait_until;
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site};

/// The name, the state and any reason in each complete line of `who --json`.
fn rows(who: &Process) -> Vec<String> {
    let describe = |row: Value| {
        let words = ["name", "state", "reason"].map(|field| row[field].as_str());
        Vec::from_iter(words.into_iter().flatten()).join(" ")
    };
    who.out()
        .lines()
        .flat_map(str::parse)
        .map(describe)
        .collect()
}

fn who(site: &Site, flags: &str) -> Vec<String> {
    rows(&site.start(&format!("who --json {flags}")).exits(0))
}

#[track_caller]
fn await_row(follower: &Process, row: &str) {
    wait_until(|| rows(follower).last().is_some_and(|last| last == row));
}

#[test]
#[ignore = "slow"]
fn a_member_follows_each_state_of_the_others() {
    let site = Site::new();
    let service = up(&site, "--presence members");
    for name in ["desk", "007"] {
        site.start(&format!("invite team {name}")).exits(0);
    }
    let follower = site.start("who --config desk/node.toml --json --follow");
    let follower = follower.awaits("online 1, offline 1");
    assert_eq!(rows(&follower), ["007 offline not_seen", "desk online"]);
    assert_eq!(
        who(&site, "team --offline-for 1h"),
        ["007 offline not_seen"]
    );

    let device = sub(&site, "007", "").awaits("carried by");
    await_row(&follower, "007 online");
    device.stops("-TERM", 0);
    await_row(&follower, "007 offline closed");
    assert!(who(&site, "team --offline-for 1h").is_empty());
    assert_eq!(who(&site, "team --offline-for 1s"), ["007 offline closed"]);

    site.start("invite team --revoke 007").exits(0);
    await_row(&follower, "007 removed");
    site.start("who --config 007/node.toml")
        .exits(4)
        .logged("not_allowed");
    drop(service);
    await_row(&follower, "desk unknown");
    follower.stops("-TERM", 0).logged("no list from 1 of 1");
    site.start("who team --wait 100ms").exits(3);
}

#[test]
fn only_the_operator_may_ask_until_a_reload_adds_a_rule() {
    let site = Site::new();
    let service = up(&site, "--reload");
    site.start("invite team desk").exits(0);
    for operator in ["team", "--config team/operator.toml"] {
        assert_eq!(who(&site, operator), ["desk offline not_seen"]);
    }
    site.start("who --config desk/node.toml")
        .exits(4)
        .logged("--presence");

    let settings = site.read("team/station.toml") + "presence = ['demo=members']\n";
    site.write("team/station.toml", settings);
    service.running.signal("-HUP");
    let _service = service.awaits("reloaded");
    assert_eq!(who(&site, "--config desk/node.toml"), ["desk online"]);
    let stranger = site.start("who --realm demo --station tcp://127.0.0.1:PORT");
    assert_eq!(stranger.exits(4).logged("not_allowed").out(), "");
}

#[test]
#[ignore = "slow"]
fn a_pass_shows_presence_only_if_it_names_that() {
    let site = Site::new();
    let _service = up(&site, "--presence members");
    let inviter = site.start("invite team site --inviter demo/acme/** --json");
    site.write("site", inviter.exits(0).out());
    let id = site.keygen("page.key");
    for (filter, code) in [("demo/_presence", 0), ("demo/acme/**", 4)] {
        let pass = site.start(&format!("invite site --id {id} --read {filter}"));
        site.write("page", pass.exits(0).out());
        let asked = site.start("who --config page --key page.key --json");
        assert_eq!(rows(&asked.exits(code)).len(), usize::from(code == 0));
    }
}

#[test]
#[ignore = "slow"]
fn a_relay_answers_without_its_home_and_the_folder_adds_what_it_lacks() {
    let site = Site::new();
    let service = up(&site, "--presence members");
    let (_, _port) = invite(&site, "relay");
    let relay = station(&site, "relay");
    site.start("invite team desk").exits(0);
    relay.stops("-TERM", 0);
    site.start("invite team late").exits(0);
    service.stops("-TERM", 0).logged("saved presence");

    let _relay = station(&site, "relay");
    let operator = site.start("who team --json").exits(0);
    let listed = rows(&operator.logged("no list from 1 of 2"));
    assert_eq!(listed, ["desk offline not_seen", "late offline not_listed"]);
    assert!(who(&site, "--config desk/node.toml").contains(&"desk online".into()));
}

#[test]
#[ignore = "slow"]
fn a_replaced_device_keeps_its_own_topic_and_its_former_key_loses_it() {
    let site = Site::new();
    let _service = up(
        &site,
        "--may-publish demo/sensors/*=own --sealed demo/acme/**",
    );
    assert!(
        site.read("team/station.toml")
            .contains("demo/sensors/*=own")
    );
    let publish = |folder: &str, name: &str| {
        site.start(&format!(
            "pub demo/sensors/{name} --config {folder}/node.toml -m 1"
        ))
    };
    site.start("invite team pump").exits(0);
    publish("pump", "valve").awaits("not_permitted");
    site.start("invite team --revoke pump").exits(0);
    site.shell("mv pump former").exits(0);
    site.start("invite team pump").exits(0);
    publish("pump", "pump").exits(0);
    publish("former", "pump").awaits("not_allowed");
}

#[test]
#[ignore = "slow"]
fn a_name_as_permission_and_as_source_passes_to_the_replacement() {
    let site = Site::new();
    let _service = up(
        &site,
        "--may-publish demo/acme/settings=name:office --may-publish demo/acme/news=members",
    );
    let publish = |folder: &str, topic: &str| {
        let flags = format!("--config {folder}/node.toml -m {folder}:{topic}");
        site.start(&format!("pub demo/acme/{topic} {flags}"))
    };
    for name in ["office", "valve"] {
        site.start(&format!("invite team {name}")).exits(0);
        publish(name, "news").exits(0);
    }
    publish("valve", "settings").awaits("not_permitted");
    site.start("invite team --revoke office").exits(0);
    site.shell("mv office former").exits(0);
    site.start("invite team office").exits(0);
    publish("office", "settings").exits(0);

    let read = "sub demo/acme/* --from name:office --since start --until-now";
    let reader = site.start(&format!("{read} --config valve/node.toml"));
    let out = reader.exits(0).out();
    let mut facts = Vec::from_iter(out.lines());
    facts.sort_unstable();
    assert_eq!(facts, ["office:news", "office:settings"]);
    site.start(&format!("{read} AT")).exits(2).logged("--trust");
}

#[test]
#[ignore = "slow"]
fn the_metrics_port_pages_the_members_and_top_reads_every_page() {
    let site = Site::new();
    let service = up(
        &site,
        "--metrics 127.0.0.1:0 --may-subscribe demo/a/*=own --sealed demo/acme/**",
    );
    let http = between(&service.err(), "http://", "/metrics");
    site.start("invite team pump").exits(0);
    let _service = service.awaits("admitted pump (");
    let _refused = sub(&site, "pump", "").awaits("not_permitted");
    site.start("pub demo/a/pump --config pump/node.toml -m 1")
        .exits(0);
    let ids = String::from_iter((1..=500).map(|number| format!(" {number:064x}")));
    let admit = format!("realm admit team/realm.key {ids} --config team/operator.toml");
    site.start(&admit).exits(0);

    let page = |query: &str| -> Value {
        request(&http, &format!("GET /members{query}"))
            .1
            .parse()
            .unwrap()
    };
    let first = page("");
    let last = page(&format!("?from={}", first["next"]));
    assert!(last["next"].is_null());
    let mut members = first["members"].as_array().unwrap().iter();
    let pump = members.find(|row| row["name"] == "pump").unwrap();
    assert_eq!(pump["last_refusal"]["reason"], "not_permitted");
    assert!(pump["stored_today"].as_u64() > Some(100), "{pump}");
    assert_eq!(request(&http, "GET /members?from=x").0, 400);
    let top = site.start(&format!("top {http}")).exits(0).out();
    assert!(top.contains("members: 502\n"), "{top}");
    assert!(top.contains("pump 127.0.0.1, not_permitted"), "{top}");
}

#[test]
fn a_rule_with_own_or_for_presence_that_cannot_work_is_refused() {
    let site = Site::new();
    for (flags, why) in [
        ("--admit own", "own needs a filter"),
        ("--presence own", "own needs a filter"),
        ("--may-publish demo/**=own", "own needs a *"),
        ("--may-publish demo/**=name:a/b", "such as name:office"),
        ("--admit name:office", "belongs in a permission"),
        ("--presence other=members", "the realm's key"),
        ("--presence none --presence members", "keep one"),
    ] {
        site.start(&format!("{UP} {flags}")).exits(2).logged(why);
    }
}
