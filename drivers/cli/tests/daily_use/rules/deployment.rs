//! A station's rules must suit where it listens and what it stores.

use super::{STATION, assert_refused};
use crate::daily_use::mesh::reload::reload;
use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::Site;

const PROXY: &str = "websocket = '127.0.0.1:0'\ntrusted_proxies = ['127.0.0.1']";

fn trust() -> String {
    format!("demo={}", "ab".repeat(32))
}

#[test]
fn a_station_that_other_hosts_can_reach_needs_a_rule() {
    let site = Site::new();
    for exposure in [
        "listen = 'tls://0.0.0.0:0'",
        "listen = '[::]:0'",
        "websocket = '0.0.0.0:0'",
        PROXY,
    ] {
        let text = format!("[station]\n{exposure}");
        assert_refused(&site, &text, "add --admit");
        site.write("t.toml", text + "\nadmit = ['open']");
        site.start("config check t.toml").exits(0);
    }
    site.start("station --listen tls://0.0.0.0:0")
        .exits(2)
        .logged("add --admit");
}

#[test]
fn a_flag_can_supply_the_rule_and_the_data_folder() {
    let site = Site::new();
    let text = format!("[station]\n{PROXY}\ntrust = ['{}']", trust());
    site.write("t.toml", text);
    let check = site.start("config check t.toml").exits(2);
    check.logged("station.admit: ").logged("station.trust: ");
    let (site, _station, _) = monitored_at(site, "--config t.toml --admit open --data data");
    site.publish("", "x").exits(0);
}

#[test]
fn a_realm_without_a_rule_admits_nobody_behind_a_proxy_and_everybody_on_loopback() {
    for (exposure, code) in [(PROXY, 4), ("", 0)] {
        let site = Site::new();
        let text = format!("[station]\n{exposure}\nadmit = ['demo=open']");
        site.write("t.toml", text);
        let (site, _station, _) = monitored_at(site, "--config t.toml");
        site.start("pub demo/a -m x AT").exits(0);
        site.start("pub other/a -m x AT").exits(code);
    }
}

#[test]
fn trust_needs_a_store_for_records() {
    let (site, trust) = (Site::new(), trust());
    let text = format!("[station]\ntrust = ['{trust}']\nadmit = ['members']");
    assert_refused(&site, &text, "add --data");
    site.start(&format!("{STATION} --trust {trust}"))
        .exits(2)
        .logged("add --data");
    site.write("t.toml", text + "\ndata = 'data'");
    site.start("config check t.toml").exits(0);
}

#[test]
fn a_reload_checks_its_rules_against_the_listeners_and_stores_that_are_running() {
    let site = Site::new();
    let text = format!("[station]\n{PROXY}\nadmit = ['demo=open']");
    site.write("t.toml", text);
    let (site, station, _) = monitored_at(site, "--config t.toml --reload");
    let trusting = format!("admit = ['open']\ntrust = ['{}']", trust());
    for (keys, result) in [
        (PROXY, "add --admit"),
        ("", "add --admit"),
        (&trusting, "add --data"),
        (&format!("{trusting}\ndata = 'data'"), "needs a restart"),
        ("admit = ['demo=open']", "reloaded: "),
    ] {
        let log = reload(&site, &station, ("t.toml", keys));
        assert!(log.contains(result), "{log}");
        site.start("pub demo/a -m x AT").exits(0);
        let other = site.start("pub other/a -m x AT");
        other.exits(4).logged("not_allowed");
    }
}

#[test]
fn a_file_without_a_station_table_starts_no_station() {
    let site = Site::new();
    for text in [
        "",
        "# [station]",
        "[node]\nstations = ['tcp://127.0.0.1:1']",
    ] {
        site.write("t.toml", text);
        site.start(&format!("{STATION} --config t.toml"))
            .exits(2)
            .logged("no [station] table");
    }
}

#[test]
fn an_emptied_file_opens_no_realm_at_a_reload() {
    let site = Site::new();
    site.write("t.toml", "station.admit = ['none']");
    let (site, station, _) = monitored_at(site, "--config t.toml --reload");
    site.write("t.toml", "");
    station.running.signal("-HUP");
    let _station = station.awaits("no [station] table");
    site.publish("", "x").exits(4).logged("not_allowed");
}
