//! The first commands that a new user runs.

use std::io::Write;
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::common::Station;
use crate::daily_use::site::{Site, is_available};

#[test]
fn a_message_needs_its_flag() {
    let site = Site::new();
    let sub = site.sub("--count 4");
    site.start("pub demo/a notes.txt AT")
        .exits(2)
        .logged("--message");
    site.start("pub demo/a notes.txt -m x AT")
        .exits(2)
        .logged("cannot be used with");
    for (flags, message) in [
        ("-m", "-5 °C\nand falling"),
        ("--message", ""),
        ("--json -m", "[1, 2]"),
        ("--raw -m", "A"),
    ] {
        site.start_with(&format!("pub demo/a AT {flags}"), |command| {
            command.arg(message)
        })
        .exits(0)
        .logged("published 1:");
    }
    assert_eq!(
        sub.exits(0).out(),
        "-5 °C\nand falling\n\n[1,2]\n{\"bytes\":\"41\"}\n"
    );
}

#[test]
fn a_template_prints_the_fields_of_a_fact() {
    let site = Site::new();
    let id = site.keygen("key");
    assert_eq!(site.start("id key").exits(0).out().trim(), id);
    let json = site.sub("--count 1 --json");
    let sub = site
        .sub(r"--count 1 --format {time}|{topic}\t{publisher}|{epoch}|{seq}|{late}|{{{payload}}}");
    site.publish("--key key", "{topic}").exits(0);
    let fact: Value = serde_json::from_str(&json.exits(0).out()).unwrap();
    let out = sub.exits(0).out();
    let (time, rest) = out.split_once('|').unwrap();
    assert_eq!(
        rest,
        format!("demo/a\t{id}|{}|1|false|{{{{topic}}}}\n", fact["epoch"])
    );
    let time = humantime::parse_rfc3339(time)
        .unwrap()
        .duration_since(std::time::UNIX_EPOCH);
    assert_eq!(fact["published_at"], time.unwrap().as_millis() as u64);
    for bad in ["{topik}", "{topic", "json"] {
        site.start(&format!("sub demo/a --from open AT --format {bad}"))
            .exits(2)
            .logged("{payload}");
    }
}

#[test]
fn a_terminal_shows_the_topics_of_a_wildcard_subscription() {
    if !is_available("script -qec true /dev/null") {
        return;
    }
    let site = Site::new();
    let [wildcard, exact] = ["demo/*", "demo/a"].map(|filter| {
        site.shell(&format!(
            "script -qec '\"$T\" sub \"{filter}\" --from open --count 1 $AT' /dev/null"
        ))
        .awaits("carried by")
    });
    site.publish("", "hello\x1b").exits(0);
    wildcard.awaits("\ndemo/a hello\\u{1b}\r\n");
    exact.awaits("\nhello\\u{1b}\r\n");
}

#[test]
fn json_on_a_terminal_has_its_controls_escaped() {
    if !is_available("script -qec true /dev/null") {
        return;
    }
    let site = Site::new();
    let readers = ["--json", "--json --signed"].map(|flags| {
        site.shell(&format!(
            "script -qec '\"$T\" sub demo/a --from open --count 1 {flags} $AT' /dev/null"
        ))
        .awaits("carried by")
    });
    site.publish("", "a\u{9b}b\u{202e}c").exits(0);
    for reader in readers {
        reader.awaits(r#""payload":"a\u009bb\u202ec""#);
    }
}

#[test]
fn wildcards_of_other_systems_get_a_hint() {
    let site = Site::new();
    for (filter, hints) in [
        ("demo/#", 1),
        ("demo/+/+", 1),
        ("demo/>", 1),
        ("demo.>", 1),
        ("#", 1),
        ("demo/c++", 0),
    ] {
        let sub = site
            .start(&format!("sub {filter} --from open AT"))
            .awaits("carried by");
        assert_eq!(sub.err().matches("a final **").count(), hints, "{filter}");
    }
}

#[test]
fn a_tls_station_is_recognised_at_a_tcp_address() {
    let mut site = Site::new();
    site.station = Station::start_at("tls://127.0.0.1:0", &[]);
    let (_, endpoint) = site.station.address.rsplit_once('@').unwrap();
    let publisher = site.start(&format!("pub demo/a --wait 2 --station tcp://{endpoint}"));
    publisher
        .exits(3)
        .logged("that station speaks TLS")
        .logged(&format!("tls://NODEID@{endpoint}"));
}

#[test]
fn a_station_logs_refused_handshakes_and_subscriptions() {
    let site = Site::new();
    site.write("config", "station.limits.subscribers_per_topic = 1");
    let start = |scheme: &str| {
        let station = site
            .start(&format!(
                "station --config config --listen {scheme}://127.0.0.1:0"
            ))
            .awaits("demo/hello");
        let endpoint = station
            .out()
            .lines()
            .nth(1)
            .unwrap()
            .rsplit('/')
            .next()
            .unwrap()
            .to_owned();
        let mut browser = TcpStream::connect(&endpoint).unwrap();
        browser.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        (station.awaits("handshake"), endpoint)
    };
    start("tls").0.logged("not_tls");
    let (station, endpoint) = start("tcp");
    let sub = format!("sub demo/a --from open --station {endpoint}");
    let _accepted = site.start(&sub).awaits("carried by");
    let _refused = site.start(&sub).awaits("subscription_refused");
    station
        .awaits("subscription refused: ")
        .logged("frame_too_large");
}

#[test]
fn values_are_accepted_as_people_type_them() {
    let site = Site::new();
    let id = site.keygen("~/key").to_uppercase();
    assert!(site.folder.join("key").exists());
    site.write(
        "config",
        "[node]\nkey = '~/key'\nprobe_every = 30\norder_timeout = 0.5\n",
    );
    let (_, endpoint) = site.station.address.rsplit_once('@').unwrap();
    let sub = format!(
        "sub demo/a --from node:{id} --mode Latest-Only --probe 1m30s --count 1 --station {endpoint}"
    );
    let sub = site.start(&sub).awaits("carried by");
    site.publish("--config=~/config --rate 1,000 --ttl 2min", "typed")
        .exits(0);
    assert_eq!(sub.exits(0).out(), "typed\n");
    site.start("station --listen 127.0.0.1:0 --ring 10,000")
        .awaits("listening on");
    site.start("station --listen 127.0.0.1:0 --ring 1,5")
        .exits(2)
        .logged("whole number");
    assert_eq!(
        site.start("help sub").exits(0).out(),
        site.start("sub --help").exits(0).out()
    );
}

#[test]
fn json_output_distinguishes_bytes_from_a_map_that_looks_like_them() {
    let site = Site::new();
    let sub = site.sub("--json --count 2");
    site.publish("--raw", [0xc0, 0xde]).exits(0);
    site.publish("--json", r#"{"bytes":"c0de"}"#).exits(0);
    for (line, kind) in sub.exits(0).out().lines().zip(["bytes", "map"]) {
        let fact: Value = serde_json::from_str(line).unwrap();
        assert_eq!(fact["payload"], json!({"bytes": "c0de"}));
        assert_eq!(fact["payload_type"], kind);
    }
}
