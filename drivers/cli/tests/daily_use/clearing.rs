//! `pub --clear` removes a topic's value.

use crate::common::TIMEOUT;
use crate::daily_use::site::{Process, Site};

const DESK: &str = "--config desk/node.toml";

fn up(site: &Site) -> Process {
    site.start("up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:PORT")
        .awaits("invite team")
}

fn last_values(site: &Site) -> Vec<String> {
    let flags = "--from invited --last --until-now --format {topic}={payload}";
    let output = site
        .start(&format!("sub demo/acme/** {DESK} {flags}"))
        .exits(0)
        .out();
    let mut lines = Vec::from_iter(output.lines().map(|line| line.replace("demo/acme/", "")));
    lines.sort();
    lines
}

#[test]
#[ignore = "slow"]
fn a_cleared_value_is_null_for_an_hour_and_then_absent_unless_an_outbox_has_cleared_it() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site);
    site.start("invite team desk").exits(0);
    let publish = |rest: &str| site.start(&format!("pub demo/acme/{rest} {DESK}"));
    for topic in ["fan", "pump", "valve"] {
        publish(&format!("{topic} -m on")).exits(0);
    }
    // Standard input stays open, and its line is not published.
    let mut clear = publish("pump --clear").feed("off\n");
    assert_eq!(clear.running.wait(TIMEOUT), 0, "{}", clear.err());
    clear
        .logged("sealed for group")
        .logged("published 1: routed 1");
    assert_eq!(last_values(&site), ["fan=on", "pump=null", "valve=on"]);

    service.stops("-TERM", 0);
    publish("valve --clear --outbox outbox --wait 100ms").exits(0);
    site.shift("+2h");
    let _up = up(&site);
    let sent = site.start(&format!("outbox send outbox {DESK} --wait 1m"));
    sent.exits(0).logged("sent 1 fact");
    assert_eq!(last_values(&site), ["fan=on", "valve=null"]);
}

#[test]
fn clearing_takes_one_topic_and_no_input() {
    let site = Site::new();
    for flags in [
        "-m on",
        "values.txt",
        "--json",
        "--raw",
        "--one",
        "--ttl 1m",
    ] {
        let refused = site.start(&format!("pub demo/a AT --clear {flags}"));
        refused.exits(2).logged("cannot be used with");
    }
    site.start("pub demo/** AT --clear")
        .exits(2)
        .logged("without *");
}
