//! Logs, the HTTP endpoint, `top`, and the generated manual.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use serde_json::Value;

use crate::common::{numbers, wait_until};
use crate::daily_use::mesh::silent_peer;
use crate::daily_use::site::{Process, Site, is_available};

const STATION: &str = "station --listen tcp://127.0.0.1:0 --metrics 127.0.0.1:0";

pub(crate) fn between(text: &str, start: &str, end: &str) -> String {
    let (_, rest) = text.split_once(start).unwrap();
    rest.split_once(end).unwrap().0.to_owned()
}

/// Returns a site whose nodes use a monitored station, that station, and its HTTP address.
pub(crate) fn monitored(flags: &str) -> (Site, Process, String) {
    monitored_at(Site::new(), flags)
}

/// Like [`monitored`], with a record store, the kept realm `kept`, and a peer that never answers.
pub(crate) fn full_station() -> (Site, (Process, TcpListener), String) {
    let site = Site::new();
    let (listener, peer) = silent_peer(&site, "peer.key");
    let peer = peer.replace("tls://", "tcp://");
    let (site, station, http) =
        monitored_at(site, &format!("--data data --keep kept=1d --peer {peer}"));
    (site, (station, listener), http)
}

pub(crate) fn monitored_at(mut site: Site, flags: &str) -> (Site, Process, String) {
    let station = site.start(&format!("{STATION} {flags}"));
    let station = station.awaits("Ctrl-C").awaits("/metrics");
    site.station.address = between(&station.out(), "listening on ", "\n");
    let http = between(&station.err(), "http://", "/metrics");
    (site, station, http)
}

/// Returns the status code and the body.
pub(crate) fn request(address: &str, line: &str) -> (u16, String) {
    request_with(address, line, &format!("Host: {address}"))
}

fn request_with(address: &str, line: &str, headers: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream
        .write_all(format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes())
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), body.to_owned())
}

/// The headers of requests that reach loopback from a page of another site, or through a proxy.
const INDIRECT: [&str; 10] = [
    "Host: example.com:7401",
    "Host: localhost.example.com",
    "Host: 127.0.0.1.example.com",
    "Host: 192.0.2.1:7401",
    "Host: localhost\r\nHost: example.com",
    "Host: 127.0.0.1\r\nX-Forwarded-For: 192.0.2.1",
    "Host: 127.0.0.1\r\nX-Forwarded-Host: example.com",
    "Host: 127.0.0.1\r\nX-Real-IP: 192.0.2.1",
    "Host: 127.0.0.1\r\nForwarded: for=192.0.2.1",
    "Host: 127.0.0.1\r\nVia: 1.1 proxy",
];

#[test]
fn pages_with_names_answer_no_proxy_and_no_other_host_name() {
    let (_site, _station, http) = monitored("");
    for line in ["GET /status", "GET /members", "GET /members?from=0"] {
        for headers in INDIRECT {
            let (code, advice) = request_with(&http, line, headers);
            assert_eq!(code, 403, "{line} {headers}");
            assert!(advice.contains("ask directly at 127.0.0.1"), "{advice}");
        }
        for host in [
            "localhost",
            "LocalHost:9",
            "127.0.1.1:9",
            "[::1]:9",
            "0.0.0.0:9",
        ] {
            let (code, _) = request_with(&http, line, &format!("Host: {host}"));
            assert_eq!(code, 200, "{line} {host}");
        }
    }
    assert_eq!(request(&http, "GET http://example.com/members").0, 403);
    for headers in INDIRECT {
        assert_eq!(request_with(&http, "GET /metrics", headers).0, 200);
        let health = request_with(&http, "GET /healthz", headers);
        assert_eq!(health, (200, "ok\n".into()));
    }
}

#[test]
#[ignore = "slow"]
fn only_a_local_request_learns_why_the_health_check_fails() {
    let site = Site::new();
    let up = "up team --group demo/acme --keep demo=7d --listen tcp://127.0.0.1:0";
    let up = site.start(&format!("{up} --metrics 127.0.0.1:0"));
    let up = up.awaits("invite team");
    let http = between(&up.err(), "http://", "/metrics");
    site.start("invite team relay --station 127.0.0.1:PORT --untrusted")
        .exits(0);
    wait_until(|| request(&http, "GET /healthz").1.contains("station relay"));
    for headers in INDIRECT {
        let (code, body) = request_with(&http, "GET /healthz", headers);
        assert_eq!(code, 503);
        let port = site.port().to_string();
        assert!(!body.contains("relay") && !body.contains(&port), "{body}");
    }
}

#[test]
#[ignore = "slow"]
fn status_and_top_name_the_members_of_up_and_the_metrics_do_not() {
    let site = Site::new();
    let up = "up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:0 --metrics 127.0.0.1:0";
    let up = site.start(up).awaits("invite team");
    let http = between(&up.err(), "http://", "/metrics");
    site.start("invite team alice").exits(0);
    let id = site.start("id alice/node.key").exits(0).out();
    let reader = site.start("sub demo/acme/a --config alice/node.toml --from open");
    let _reader = reader.awaits("carried by");

    let named = || {
        let status: Value = serde_json::from_str(&request(&http, "GET /status").1).unwrap();
        let links = status["links"].as_array().unwrap().iter();
        let named = links.filter(|link| link["name"] == "alice");
        Vec::from_iter(named.map(|link| link["id"].clone()))
    };
    wait_until(|| named() == [id.trim()]);
    let top = site.start(&format!("top {http}")).exits(0).out();
    assert!(top.contains(&format!("node {id:.16} alice\n")), "{top}");
    assert!(!request(&http, "GET /metrics").1.contains("alice"));
}

#[test]
#[ignore = "slow"]
fn counters_equal_the_ledgers() {
    let (site, _station, http) = monitored("");
    site.publish("", numbers(0, 7))
        .exits(0)
        .logged("no subscriber 7,");
    let readers = [site.sub("--count 300"), site.sub("--count 300")];
    site.publish("", numbers(0, 300))
        .exits(0)
        .logged("routed 300,");
    for reader in readers {
        reader.exits(0).logged("delivered 300,");
    }

    let (_, metrics) = request(&http, "GET /metrics");
    let status: Value = serde_json::from_str(&request(&http, "GET /status").1).unwrap();
    for (name, total) in [
        ("admitted", 307),
        ("dead_letters_no_subscriber", 7),
        ("events", 600),
        ("publications_refused", 0),
        ("skipped", 0),
    ] {
        assert!(
            metrics.contains(&format!("\ntidings_{name}_total {total}\n")),
            "{name}: {metrics}"
        );
        assert_eq!(status["counters"][name], total);
    }
    assert!(!metrics.contains("demo"), "topics must not become labels");
    assert_eq!(status["topics"][0]["published"], 300);
    let top = site.start(&format!("top {http}")).exits(0).out();
    assert!(
        top.contains("admitted 307") && top.contains("demo/a"),
        "{top}"
    );

    if is_available("promtool --version") {
        site.shell("promtool check metrics").feed(metrics).exits(0);
    }
}

#[test]
fn top_exits_when_its_terminal_closes() {
    const HANG_UP: &str = "
import os, pty, sys, time
child, terminal = pty.fork()
if child == 0:
    os.execv(sys.argv[1], sys.argv[1:])
os.read(terminal, 1)
time.sleep(0.3)
os.close(terminal)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
";
    if is_available("python3 --version") {
        let (site, _station, http) = monitored("");
        site.shell(&format!(
            "env TERM=xterm python3 -c '{HANG_UP}' \"$T\" top {http}"
        ))
        .exits(0);
    }
}

#[test]
#[ignore = "slow"]
fn idle_and_invalid_clients_do_not_stop_the_endpoint() {
    let (site, _station, http) = monitored("");
    let _idle: Vec<_> = (0..70)
        .map(|_| TcpStream::connect(&http).unwrap())
        .collect();
    for (line, status) in [
        ("\x01", 400),
        ("GET /", 404),
        ("POST /status", 405),
        ("GET /healthz?a", 200),
    ] {
        assert_eq!(request(&http, line).0, status, "{line}");
    }
    let taken = format!("station --listen tcp://127.0.0.1:0 --metrics {http}");
    site.start(&taken).exits(2).logged("cannot serve metrics");
    let not_http = site.station.address.replace("tcp://", "");
    site.start(&format!("top {not_http}"))
        .exits(3)
        .logged("--metrics");
}

#[test]
fn json_logs_have_links_and_sources_but_no_payloads_or_control_characters() {
    let (site, station, _) = monitored("-vv --log-format json");
    let id = site.keygen("node.key");
    let reader = site.sub("--count 1 -vv --log-format json");
    let writer = site.publish("--key node.key -vv --log-format json", "confidential\n");
    let (writer, reader) = (writer.exits(0), reader.exits(0).logged("\"subscription\""));
    site.start("pub other/\u{202e}x AT -m confidential")
        .exits(0);
    let station = station.awaits("dead letters").stops("-TERM", 0).logged(&id);
    let failed = site
        .start("id \x1b[2J\u{9b} --log-format json")
        .exits(2)
        .logged("ERROR");
    for line in [station, writer, reader, failed]
        .map(|process| process.err())
        .concat()
        .lines()
    {
        let event: Value = serde_json::from_str(line).expect(line);
        assert!(
            event["message"].is_string() && event["timestamp"].is_string(),
            "{line}"
        );
        assert!(
            !line.contains("confidential") && !line.contains(['\x1b', '\u{9b}', '\u{202e}']),
            "{line}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_highest_verbosity_logs_frames_without_their_content() {
    let site = Site::new();
    let logs = "-vvv --log-format json";
    let realm = "--group demo/acme --keep 7d --sealed demo/acme/**";
    let up = format!("up team {realm} --listen tcp://127.0.0.1:PORT {logs}");
    let up = site.start(&up).awaits("invite team");
    site.start("invite team pump").exits(0);
    let reader = format!("sub demo/acme/a --from open --config pump/node.toml --count 1 {logs}");
    let reader = site.start(&reader).awaits("carried by");
    site.start("invite team desk").exits(0);
    let publish = |topic: &str, flags: &str| {
        let line = format!("pub {topic} -m confidential --config desk/node.toml {flags}");
        site.start(&line).exits(0).err()
    };
    // The first publication is not sealed, so its frames have the text itself.
    let unsealed = publish("demo/public", logs);
    assert!(!publish("demo/public", "-vv").contains("tidings::frames"));
    let sealed = publish("demo/acme/a", logs);
    let (reader, up) = (reader.exits(0).err(), up.stops("-TERM", 0).err());

    let frames = |log: &str| {
        let events = log
            .lines()
            .map(|line| serde_json::from_str(line).expect(line));
        Vec::from_iter(events.filter(|event: &Value| event["target"] == "tidings::frames"))
    };
    let size = |log: &str, direction: &str, frame_type: &str| {
        let is_wanted = |it: &Value| it["direction"] == direction && it["frame_type"] == frame_type;
        let frame = frames(log).into_iter().find(is_wanted);
        frame.expect(frame_type)["size"].as_u64().unwrap()
    };
    assert_eq!(
        size(&sealed, "sent", "opener"),
        size(&up, "received", "opener")
    );
    assert!(size(&unsealed, "sent", "publish") > size(&unsealed, "received", "published"));
    assert!(size(&reader, "received", "event") > 0 && size(&up, "sent", "event") > 0);

    // A member's token is its grant, which it sends when it pulls its keys.
    let grants = ["pump", "desk"].map(|name| site.read(&format!("{name}/node.grant")));
    let fields = "direction frame_type level link message peer size target timestamp";
    for log in [unsealed, sealed, reader, up] {
        assert!(log.contains("link up") && !log.contains("confidential"));
        assert!(grants.iter().all(|grant| !log.contains(grant.trim())));
        for frame in frames(&log) {
            let mut keys = frame.as_object().unwrap().keys();
            assert!(keys.all(|key| fields.split(' ').any(|it| it == key)));
        }
    }
}

#[test]
fn rust_log_selects_events_and_never_stops_a_run() {
    let site = Site::new();
    let publish = |filter| {
        site.shell(&format!("env RUST_LOG={filter} $T pub demo/a -m x $AT"))
            .exits(0)
    };
    publish("tidings=info").logged("INFO");
    assert!(!publish("").err().contains("INFO"));
    publish("tidings=loud").logged("RUST_LOG is ignored");
}

#[test]
fn a_station_raises_its_limit_on_open_files_or_warns() {
    let site = Site::new();
    let station = site.shell(&format!(
        "sh -c 'ulimit -Sn 64; ulimit -Hn 500; exec $T {STATION}'"
    ));
    let station = station.awaits("the limit of 500 open files is too low");
    let limits =
        std::fs::read_to_string(format!("/proc/{}/limits", station.running.0.id())).unwrap();
    assert_eq!(
        between(&limits, "open files", "files").replace(' ', ""),
        "500500"
    );
}

#[test]
fn completions_and_man_pages_cover_subcommands() {
    let site = Site::new();
    let script = site.start("completions bash").exits(0).out();
    assert!(script.contains("--metrics"));
    site.start("man pages").exits(0);
    assert!(site.read("pages/tidings-station.1").contains("metrics"));
}

#[test]
#[ignore = "slow"]
fn a_station_logs_events_with_their_time_and_as_fields() {
    let logs = ["text", "json"].map(|format| {
        let (site, station, _) = monitored(&format!("--admit shut=none --log-format {format}"));
        let id = site.keygen("node.key");
        site.start("pub shut/a -m x --key node.key AT").exits(4);
        site.publish("--key node.key", "x").exits(0);
        (
            station.awaits("not_allowed").awaits("dead letters").err(),
            id,
        )
    });
    let line = |log: &str, part| {
        log.lines()
            .find(|line| line.contains(part))
            .unwrap()
            .to_owned()
    };
    let [(text, text_id), (json, id)] = logs;
    let refusal = line(&text, "not_allowed");
    let (time, message) = refusal.split_once(' ').unwrap();
    humantime::parse_rfc3339(time).unwrap();
    let port = between(message, "127.0.0.1:", ",");
    assert_eq!(
        message,
        format!(
            "publication not admitted: not_allowed; node {text_id} at 127.0.0.1:{port}, topic \"shut/a\""
        )
    );
    let refusal: Value = line(&json, "not_allowed").parse().unwrap();
    assert_eq!(refusal["code"], "facts_dropped");
    assert_eq!(refusal["reason"], "not_allowed");
    assert_eq!(refusal["count"], 1);
    assert_eq!(refusal["node"], id);
    assert_eq!(refusal["topic"], "shut/a");
    let address: SocketAddr = refusal["address"].as_str().unwrap().parse().unwrap();
    assert!(address.ip().is_loopback());
    let letter: Value = line(&json, "dead letters").parse().unwrap();
    assert_eq!(letter["node"], id);
    assert_eq!(letter["topic"], "demo/a");
}
