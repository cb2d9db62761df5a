//! How `who`, `top` and the station's log explain a fleet.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use serde_json::Value;

use super::up;
use crate::common::{setting, shifted_clock, wait_until};
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site};

/// Asserts that the line of each name has these parts, and no other cause.
#[track_caller]
fn assert_lines(text: &str, expected: &[(&str, &[&str])]) {
    for (name, parts) in expected {
        let line = text.lines().rfind(|line| line.contains(name)).unwrap();
        assert!(parts.iter().all(|part| line.contains(part)), "{text}");
        for cause in ["clock", "not_permitted", "last fact"] {
            let is_expected = parts.iter().any(|part| part.contains(cause));
            assert_eq!(line.contains(cause), is_expected, "{text}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn one_list_tells_four_silent_sensors_apart() {
    let Some(site) = Site::shifted() else { return };
    let flags = "--metrics 127.0.0.1:0 --presence members --may-publish demo/acme/*=own";
    let service = up(&site, flags);
    let http = between(&service.err(), "http://", "/metrics");
    let start = |name: &str, topic: &str, offset: &str| -> Process {
        site.start(&format!("invite team {name}")).exits(0);
        let clock = site.folder.join(name).join("clock");
        shifted_clock::set(&clock, offset);
        let line = format!("pub demo/acme/{topic} --config {name}/node.toml --wait 5m");
        site.start_with(&line, |it| it.env("FAKETIME_TIMESTAMP_FILE", &clock))
    };
    start("stopped", "stopped", "+0").feed("1\n").exits(0);
    let _early = start("early", "early", "+10m").feed("1\n");
    let _foreign = start("foreign", "other", "+0").feed("1\n");
    let _idle = start("idle", "idle", "+0").awaits("sealed for group");
    let service = service.awaits("wrong_clock").awaits("not_permitted");

    let expected: [(_, &[_]); 4] = [
        ("stopped", &["closed", "last fact "]),
        (
            "early",
            &["online", "clock was about 10 min ahead", "no fact since"],
        ),
        ("foreign", &["online", "not_permitted", "no fact since"]),
        ("idle", &["online", "no fact since"]),
    ];
    let service = service.awaits("disconnected: closed");
    assert_lines(
        &site.start(&format!("top {http}")).exits(0).out(),
        &expected,
    );
    assert_lines(&site.start("who team").exits(0).out(), &expected);
    let log = service.err();
    let mut lines = log.lines().filter(|line| line.contains(" stopped ("));
    assert!(lines.any(|line| line.ends_with(" connected")), "{log}");
    assert!(
        lines.any(|line| line.ends_with(" disconnected: closed")),
        "{log}"
    );

    let page: Value = request(&http, "GET /members").1.parse().unwrap();
    let listed = site.start("who team --json").exits(0).out();
    let listed = Vec::from_iter(listed.lines().flat_map(str::parse::<Value>));
    for rows in [&listed, page["members"].as_array().unwrap()] {
        let row = |name| rows.iter().find(|row| row["name"] == name).unwrap();
        let offset = row("early")["clock_offset_ms"].as_i64().unwrap();
        assert!((590_000..610_000).contains(&offset), "{offset}");
        assert_eq!(row("foreign")["last_refusal"]["reason"], "not_permitted");
        assert!(row("stopped")["last_fact"].is_u64() && row("stopped")["no_fact_since"].is_null());
        assert!(row("idle")["last_fact"].is_null() && row("idle")["no_fact_since"].is_u64());
    }
    let member = site.start("who --config stopped/node.toml").exits(0).out();
    assert_lines(&member, &[("early", &["online"]), ("foreign", &["online"])]);
}

/// `TIDINGS_MEMBERS=5000` needs as high a limit on open files.
#[test]
#[ignore = "slow"]
fn a_fleet_that_connects_at_once_is_summed_up_in_the_log() {
    let (site, members) = (Site::new(), setting("TIDINGS_MEMBERS", 150));
    let names = Vec::from_iter((0..members).map(|number| format!("sensor{number}")));
    site.write("names", names.join("\n"));
    let first = up(&site, "");
    site.start("invite team --names names").exits(0);
    first.stops("-TERM", 0);

    let service = up(&site, "--log-format json");
    let totals = |service: &Process| {
        let mut totals = BTreeMap::<String, u64>::new();
        for line in service.err().lines().flat_map(str::parse::<Value>) {
            let code = line["code"].as_str().unwrap_or_default();
            *totals.entry(code.into()).or_default() += line["count"].as_u64().unwrap_or(0);
        }
        totals
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let open = |name| tidings_tokio::Node::open(site.folder.join(name).join("node.toml"));
    let nodes = runtime.block_on(join_all(names.iter().map(open)));
    assert!(nodes.iter().all(Result::is_ok));
    wait_until(|| totals(&service).get("member_connected") >= Some(&members));
    runtime.block_on(join_all(nodes.iter().flatten().map(|node| node.close())));
    wait_until(|| totals(&service).get("member_disconnected") >= Some(&members));
    let log = service.stops("-TERM", 0).err();
    println!("{} lines:\n{log}", log.lines().count());
    assert!(log.lines().count() < 200, "{log}");
}
