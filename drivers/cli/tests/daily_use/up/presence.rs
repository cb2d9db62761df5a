//! `tidings who`, the permission `own`, and the members on the metrics port.

use serde_json::Value;

use super::untrusted::{invite, station};
use super::{UP, sub, up};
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
