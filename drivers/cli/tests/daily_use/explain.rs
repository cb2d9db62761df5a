//! Every name that a user meets can be looked up.

use tidings::code;
use tidings_tokio::{LimitReached, TlsFault};

use crate::common::{run, stdout};
use crate::daily_use::monitoring::{full_station, request};

#[track_caller]
fn explain(name: &str) -> String {
    let output = run(&["explain", name]);
    assert!(output.status.success(), "{name} is not explained");
    stdout(&output)
}

#[test]
#[ignore = "slow"]
fn the_names_in_the_tables_of_the_manual_are_explained() {
    const HEADINGS: [&str; 5] = ["Notice", "Outcome", "Reason", "Metric", "Result"];
    for page in [
        "calls",
        "concepts",
        "membership",
        "mesh",
        "operations",
        "presence",
        "security",
    ] {
        let file = format!("{}/../../docs/{page}.md", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(file).unwrap();
        let tables = text.split("\n\n| ");
        let tables = tables.filter(|table| HEADINGS.iter().any(|word| table.starts_with(word)));
        let rows = tables.flat_map(|table| table.lines().skip(2).take_while(|row| !row.is_empty()));
        let cells = rows.map(|row| row.split('|').nth(1).unwrap());
        let names: Vec<&str> = cells
            .flat_map(|cell| cell.split('`').skip(1).step_by(2))
            .filter_map(|name| name.split(['(', '{']).next())
            .filter(|name| !matches!(*name, "" | "Ok"))
            .collect();
        assert!(!names.is_empty(), "{page}");
        names.into_iter().for_each(|name| drop(explain(name)));
    }
}

#[test]
fn the_reasons_of_a_mesh_and_the_metrics_outside_the_manual_are_explained() {
    let reasons = "mesh_unsupported too_many_claims rules_differ rules_unknown no_subscriber \
                   misrouted_anycast unknown_frame";
    let metrics = "build_info skipped_total batch_signed_total turned_back_total faults_total \
                   table_bytes peer_rules_differ peer_backlog_bytes peer_backlog_capacity \
                   peer_backlog_capacity_bytes kept_commits_total kept_commit_seconds_total \
                   kept_damaged_reads_total kept_failed_reads_total";
    for name in reasons.split(' ').chain(metrics.split(' ')) {
        explain(name);
    }
}

#[test]
fn the_reasons_for_a_rejected_connection_are_explained() {
    let faults = TlsFault::ALL.iter().map(|fault| fault.text());
    for name in faults.chain(LimitReached::ALL.iter().map(|limit| limit.text())) {
        assert!(explain(name).contains("do: "), "{name}");
    }
}

#[test]
fn a_fallback_names_the_codes_for_which_it_stands() {
    for (fallback, hidden) in [
        ("not_the_publisher", "not_allowed not_permitted not_sealed"),
        ("not_allowed", "not_permitted not_permitted not_sealed"),
        ("dedup_full", "topics_full queue_full"),
        ("draining", "not_stored"),
        ("too_large", ""),
    ] {
        let text = explain(fallback);
        let rows = text.lines().filter_map(|line| line.strip_prefix("    "));
        let names = Vec::from_iter(rows.map(|row| row.split(':').next().unwrap()));
        assert_eq!(names.join(" "), hidden, "{text}");
    }
}

#[test]
fn the_codes_of_a_stations_log_are_explained() {
    let folders = [
        "src/commands/station",
        "../parts/common/src/station",
        "../parts/common/src/station/log",
    ];
    let folders = folders.map(|it| format!("{}/{it}", env!("CARGO_MANIFEST_DIR")));
    let entries = folders.iter().flat_map(|it| std::fs::read_dir(it).unwrap());
    let files = entries
        .map(|it| it.unwrap().path())
        .filter(|it| it.is_file());
    let source = String::from_iter(files.map(|it| std::fs::read_to_string(it).unwrap()));
    for start in ["\"code\": \"", "Level::INFO, \"", "Level::WARN, \""] {
        let codes: Vec<_> = source.split(start).skip(1).collect();
        assert!(!codes.is_empty(), "{start}");
        for rest in codes {
            explain(rest.split_once('"').unwrap().0);
        }
    }
}

#[test]
fn the_codes_of_an_outbox_in_flash_are_explained() {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let source = std::fs::read_to_string(format!("{root}/core/src/node/endpoint/flash/why.rs"));
    let source = source.unwrap();
    // Every other string in that file has a space.
    let is_code = |text: &&str| text.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    let strings = source.split("=> \"").skip(1);
    let strings = strings.map(|rest| rest.split_once('"').unwrap().0);
    let codes = Vec::from_iter(strings.filter(is_code));
    assert!(codes.len() >= 16, "{codes:?}");
    for code in codes {
        let heading = format!("{code} (what an outbox in flash reports)");
        assert!(explain(code).contains(&heading), "{code}");
    }
}

#[test]
fn an_explanation_lists_reasons_and_flags_in_place_of_references() {
    let gap = explain("Notice::Gap");
    assert!(
        gap.contains("reason peer_interrupted: ") && gap.contains("--keep"),
        "{gap}"
    );
    assert!(explain("limits.ring_items").contains("station.limits.ring_items (a setting)"));
    let referring = code::all().filter(|code| {
        let text = format!("{} {}", code.means, code.advice);
        text.contains("table 1") || text.contains("section")
    });
    let all: String = referring.map(|code| explain(code.text)).collect();
    let all = all + &stdout(&run(&["explain"]));
    assert!(
        !all.contains("table 1") && !all.contains("section"),
        "{all}"
    );
}

#[test]
fn every_metric_has_a_help_text_and_one_names_the_version() {
    let (_site, _station, http) = full_station();
    let metrics = request(&http, "GET /metrics").1;
    assert!(!metrics.contains("Total of "), "{metrics}");
    let version = env!("CARGO_PKG_VERSION");
    assert!(metrics.contains(&format!("\ntidings_build_info{{version=\"{version}\"}} 1")));
}
