//! The shipped alert rules, against the series of real stations.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::common::{numbers, wait_until};
use crate::daily_use::mesh::silent_peer;
use crate::daily_use::monitoring::{between, full_station, monitored, monitored_at, request};
use crate::daily_use::site::{Site, is_available};

const RULES: &str = include_str!("../../../../packaging/alerts.yml");
const LOSS: &str = "TidingsSubscribersLostPublications";
const RISING: &str = "0+1x20";

/// An alert, the start of a series, and values of that series which must fire the alert.
const FAULTS: &[(&str, &str, &str)] = &[
    ("TidingsStationUnavailable", "up", "0x20"),
    ("TidingsStationUnavailable", "tidings_accepting", "0x20"),
    ("TidingsPeerDisconnected", "tidings_peer_connected", "0x20"),
    ("TidingsRealmFailing", "tidings_realm_failing", "1x20"),
    ("TidingsGrantsEnding", "tidings_grants_ending", "1x20"),
    ("TidingsPeerBehind", "tidings_peer_backlog{", "40000x20"),
    (
        "TidingsPeerBehind",
        "tidings_peer_backlog_bytes{",
        "26843546x20",
    ),
    (
        "TidingsPeerRulesDiffer",
        "tidings_peer_rules_differ",
        "1x20",
    ),
    (LOSS, "tidings_skips_total", RISING),
    (LOSS, "tidings_peer_holes_total", RISING),
    (LOSS, "tidings_resumes_expired_total", RISING),
    (LOSS, "tidings_kept_damaged_reads_total", RISING),
    (LOSS, "tidings_backbone_resets_total", RISING),
    (LOSS, "tidings_backbone_invalid_entries_total", RISING),
    ("TidingsStorageFailing", "tidings_records_writable", "0x20"),
    ("TidingsStorageFailing", "tidings_kept_writable", "0x20"),
    ("TidingsRealmFull", "tidings_kept_full", "1x20"),
    (
        "TidingsKeptValuesNearlyFull",
        "tidings_kept_value_bytes",
        "900000000x20",
    ),
    (
        "TidingsKeptValuesNearlyFull",
        "tidings_kept_values",
        "400001x20",
    ),
    (
        "TidingsHistoryCutShort",
        "tidings_kept_evicted_total",
        RISING,
    ),
    (
        "TidingsDiskFailsReads",
        "tidings_kept_failed_reads_total",
        RISING,
    ),
    (
        "TidingsRequestsRefused",
        "tidings_publications_refused_total",
        RISING,
    ),
    (
        "TidingsRequestsRefused",
        "tidings_subscriptions_refused_total",
        RISING,
    ),
    (
        "TidingsTableNearlyFull",
        "tidings_table_used{table=\"links\"",
        "53000x20",
    ),
    (
        "TidingsTableNearlyFull",
        "tidings_table_used{table=\"realms\"",
        "900x20",
    ),
    (
        "TidingsTableNearlyFull",
        "tidings_table_used{table=\"topics\"",
        "105000x20",
    ),
    (
        "TidingsTableNearlyFull",
        "tidings_table_used{table=\"records\"",
        "200000x20",
    ),
    (
        "TidingsClockSkew",
        "tidings_faults_total{reason=\"expired\"",
        RISING,
    ),
    (
        "TidingsClockSkew",
        "tidings_faults_total{reason=\"not_yet_valid\"",
        RISING,
    ),
];

/// Each series of a station with its value, and the one that Prometheus adds.
fn scrape(http: &str) -> Vec<(String, String)> {
    let text = request(http, "GET /metrics").1 + "up{job=\"tidings\"} 1\n";
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let samples = samples.map(|line| line.rsplit_once(' ').unwrap());
    samples
        .map(|(series, value)| (series.to_owned(), value.to_owned()))
        .collect()
}

/// The series that only a station on a backbone has. There are none without NATS.
fn backbone_series(site: &Site) -> Vec<(String, String)> {
    if !is_available("nats-server --version") {
        return Vec::new();
    }
    let nats = site
        .shell("nats-server -js -a 127.0.0.1 -p -1 -sd nats")
        .awaits("Server is ready");
    let address = between(&nats.err(), "client connections on ", "\n");
    let (_site, _station, http) = monitored(&format!(
        "--backbone nats://{address} --backbone-realm demo"
    ));
    let mut series = scrape(&http);
    series.retain(|(name, _)| name.starts_with("tidings_backbone_"));
    assert!(!series.is_empty());
    series
}

fn renewal_series(site: &Site) -> Vec<(String, String)> {
    site.start("realm create demo realm.key").exits(0);
    let renewal = site.start("record renew realm.key --every 1m --metrics 127.0.0.1:0 AT");
    let renewal = renewal.awaits("/metrics");
    let mut series = scrape(&between(&renewal.err(), "http://", "/metrics"));
    series.retain(|(name, _)| name.starts_with("tidings_"));
    series
}

/// A test for promtool: after 20 minutes of `series`, exactly the `alerts` fire.
fn case(series: impl Iterator<Item = (String, String)>, alerts: &[&str]) -> Value {
    let input = series.map(|(series, values)| json!({ "series": series, "values": values }));
    let sample = |alert| json!({ "labels": format!("{{alertname=\"{alert}\"}}"), "value": 1 });
    json!({
        "interval": "1m",
        "input_series": input.collect::<Value>(),
        "promql_expr_test": [{
            "expr": "group by (alertname) (ALERTS{alertstate=\"firing\"})",
            "eval_time": "20m",
            "exp_samples": alerts.iter().map(sample).collect::<Value>(),
        }],
    })
}

fn test_rules(site: &Site, tests: &[Value]) {
    site.write("alerts.yml", RULES);
    let file = json!({ "rule_files": ["alerts.yml"], "tests": tests });
    site.write("tests.yml", file.to_string());
    if is_available("promtool --version") {
        site.shell("promtool test rules tests.yml").exits(0);
    }
}

/// A test in which the station's series change from one scrape to the other in the last minute.
fn change(before: &[(String, String)], after: &[(String, String)], alerts: &[&str]) -> Value {
    let series = after.iter().map(|(series, last)| {
        let (_, first) = before.iter().find(|(name, _)| name == series).unwrap();
        (series.clone(), format!("{first}x19 {last}"))
    });
    case(series, alerts)
}

#[test]
fn every_metric_and_label_of_a_rule_exists() {
    let (site, _station, http) = full_station();
    let backbone = backbone_series(&site);
    let all = [scrape(&http), renewal_series(&site), backbone.clone()].concat();
    let exists = |start: &str| {
        all.iter()
            .any(|(series, _)| format!("{series}{{").starts_with(start))
    };
    for (at, _) in RULES.match_indices("tidings_") {
        let rest = RULES[at..].trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '_');
        let name = &RULES[at..RULES.len() - rest.len()];
        let lacks_nats = name.contains("backbone") && backbone.is_empty();
        assert!(lacks_nats || exists(&format!("{name}{{")), "{name}");
        let selector = rest
            .strip_prefix('{')
            .map(|rest| rest.split_once('}').unwrap().0);
        for matcher in selector.iter().flat_map(|selector| selector.split(',')) {
            let (label, values) = matcher.trim().split_once('=').unwrap();
            for value in values.trim_matches(['~', '"']).split('|') {
                let series = format!("{name}{{{label}=\"{value}\"");
                assert!(exists(&series), "{series}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_fault_fires_its_alert_and_a_healthy_station_fires_none() {
    let (site, _station, http) = full_station();
    let backbone = backbone_series(&site);
    let all = [scrape(&http), renewal_series(&site), backbone.clone()].concat();
    let with = |faulty: &str, values: &str| {
        let series = all.iter().map(|(series, value)| {
            let values = match series {
                _ if series.starts_with(faulty) => values.to_owned(),
                // The peer of this station never answers.
                _ if series.starts_with("tidings_peer_connected") => "1x20".to_owned(),
                _ if series == "tidings_uptime_seconds" => "3600+60x20".to_owned(),
                _ => format!("{value}x20"),
            };
            (series.clone(), values)
        });
        series.collect::<Vec<_>>().into_iter()
    };
    let fault =
        |(alert, series, values): &(&str, &str, &str)| case(with(series, values), &[*alert]);
    let possible = FAULTS
        .iter()
        .filter(|(_, series, _)| !series.contains("backbone") || !backbone.is_empty());
    let mut tests: Vec<Value> = possible.map(fault).collect();
    tests.push(case(with("up", "1x20"), &[]));
    tests.push(case(with("tidings_peer_backlog{", "39999x20"), &[]));
    test_rules(&site, &tests);

    let shipped = RULES
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "));
    let fired = FAULTS.iter().map(|(alert, ..)| *alert);
    assert_eq!(BTreeSet::from_iter(shipped), BTreeSet::from_iter(fired));
}

#[test]
#[ignore = "slow"]
fn a_gap_before_the_first_scrape_fires_the_loss_alert() {
    let site = Site::new();
    site.keygen("a.key");
    let (site, first, _) = monitored_at(site, "--key a.key");
    site.sub("--resume position").stops("-TERM", 0);
    drop(first);
    let (site, _second, http) = monitored_at(site, "--key a.key");
    site.sub("--resume position").awaits("gap ");
    let after = scrape(&http);
    test_rules(&site, &[change(&after, &after, &[LOSS])]);
}

#[test]
#[ignore = "slow"]
fn a_lost_peer_warns_at_40_percent_of_its_ring_and_its_gap_fires_the_loss_alert() {
    lose_a_peer(
        "peer_ring_items = 100",
        &numbers(0, 40),
        "its ring is 40 % full",
    );
}

#[test]
#[ignore = "slow"]
fn large_publications_cause_the_warning_by_their_size() {
    let limits = "peer_ring_bytes = '1MiB'";
    let lines = format!("{}\n", "x".repeat(105_000)).repeat(4);
    lose_a_peer(
        limits,
        &lines,
        "40 % full, and an overflow causes a gap. restore the link, or raise peer_ring_bytes",
    );
}

fn lose_a_peer(limit: &str, lines: &str, warning: &str) {
    let site = Site::new();
    site.keygen("a.key");
    site.write("a.toml", format!("station.limits.{limit}"));
    let (_listener, silent_b) = silent_peer(&site, "b.key");
    let silent_b = silent_b.replace("tls://", "tcp://");
    let flags = format!("--key a.key --config a.toml --peer {silent_b}");
    let (site, a, http) = monitored_at(site, &flags);
    let id = site.start("id a.key").exits(0).out();
    let peer = site
        .station
        .address
        .replace("//", &format!("//{}@", id.trim()));
    let start_b = || {
        site.start(&format!(
            "station --listen tcp://127.0.0.1:0 --key b.key --peer {peer}"
        ))
    };
    let b = start_b().awaits("Ctrl-C");
    let at_b = between(&b.out(), "listening on ", "\n");
    let (a, b) = (a.awaits("1 of 1 peers"), b.awaits("1 of 1 peers"));
    let remote = site
        .start(&format!("sub demo/a --from open --station {at_b}"))
        .awaits("carried by");
    let local = site.sub("");

    drop((b, remote));
    let a = a.awaits("0 of 1 peers");
    site.publish("", lines).exits(0);
    let _a = a.awaits(warning);
    let before = scrape(&http);
    let _b = start_b();
    let _local = local.awaits("peer_interrupted");
    wait_until(|| request(&http, "GET /status").1.contains("\"backlog\":0"));
    test_rules(&site, &[change(&before, &scrape(&http), &[LOSS])]);
}
