use std::time::Duration;

use tidings::{ClientConfig, ClientLimits, StationConfig, StationLimits};
use tidings_common::formats::node_limits::{NODE_LIMITS, SOURCE_LIMITS};
use tidings_common::station::settings::{CONNECTION_LIMITS, STATION_LIMITS};
use tidings_tokio::ConnectionLimits;

use super::*;
use crate::settings::example;
use crate::settings::readers::placeholder_key;
use crate::settings::station::*;

fn parse(text: &str) -> Result<Config, Vec<Fault>> {
    Config::parse(Path::new("t.toml"), text)
}

/// The errors in `text`, one line each.
fn errors(text: &str) -> Vec<String> {
    let faults = parse(text).expect_err("something is wrong");
    faults.iter().map(Fault::to_string).collect()
}

#[test]
fn the_example_is_valid_and_says_the_defaults() {
    let parsed = parse(example::TEXT).expect("valid");
    let plain = Config::default();
    assert_eq!(parsed.station.limits, plain.station.limits);
    assert_eq!(
        parsed.station.connection_limits,
        plain.station.connection_limits
    );
    let core =
        |part: &StationPart| format!("{:?}", part.core(StationConfig::new(placeholder_key())));
    assert_eq!(core(&parsed.station), core(&plain.station));
    // The output includes the limits.
    let core = |part: &NodeConfig| format!("{:?}", part.core(ClientConfig::new(placeholder_key())));
    assert_eq!(core(&parsed.node), core(&plain.node));
    assert_eq!(parsed.station.listen.as_deref(), Some(DEFAULT_LISTEN));
    assert_eq!(parsed.node.stations, [DEFAULT_LISTEN]);
}

#[test]
fn the_example_names_every_bound_of_the_core() {
    let fields = |debug: String| -> Vec<String> {
        let parts = debug
            .split([' ', '{'])
            .filter_map(|word| word.strip_suffix(':'));
        parts.map(str::to_owned).collect()
    };
    let mut listed: Vec<&str> = STATION_LIMITS.iter().map(|(name, _)| *name).collect();
    let mut known = fields(format!("{:?}", StationLimits::default()));
    known.sort();
    assert_eq!(listed, known);
    let station = example::TEXT.find("[station.limits]").expect("there");
    let node = example::TEXT.find("[node.limits]").expect("there");
    for name in listed {
        assert!(
            example::TEXT[station..node].contains(&format!("\n{name} = ")),
            "{name}"
        );
    }
    listed = CONNECTION_LIMITS.iter().map(|(name, _)| *name).collect();
    listed.push("bound_loopback");
    let mut known = fields(format!("{:?}", ConnectionLimits::default()));
    known.sort();
    listed.sort_unstable();
    assert_eq!(listed, known);
    for name in listed {
        assert!(
            example::TEXT[station..node].contains(&format!("\n{name} = ")),
            "{name}"
        );
    }
    listed = NODE_LIMITS.iter().map(|(name, _)| *name).collect();
    listed.extend(SOURCE_LIMITS.iter().map(|(name, _)| *name));
    listed.push("sources");
    listed.sort_unstable();
    known = fields(format!("{:?}", ClientLimits::default()));
    known.sort();
    assert_eq!(listed, known);
    listed.retain(|name| *name != "sources");
    for name in listed {
        // These two have no fixed default, so they are commented out.
        let mark = match name {
            "held_per_key" | "lookups_per_window" => "#",
            _ => "",
        };
        assert!(
            example::TEXT[node..].contains(&format!("\n{mark}{name} = ")),
            "{name}"
        );
    }
}

#[test]
fn bounds_are_kept_under_their_own_names() {
    let mut limits = StationLimits::default();
    for (n, (_, field)) in STATION_LIMITS.iter().enumerate() {
        *field(&mut limits) = n;
    }
    let debug = format!("{limits:?}");
    for (n, (name, _)) in STATION_LIMITS.iter().enumerate() {
        assert!(debug.contains(&format!("{name}: {n}")), "{name}: {debug}");
    }
    let mut limits = ClientLimits::default();
    for (n, (_, field)) in NODE_LIMITS.iter().enumerate() {
        *field(&mut limits) = n;
    }
    let debug = format!("{limits:?}");
    for (n, (name, _)) in NODE_LIMITS.iter().enumerate() {
        assert!(debug.contains(&format!("{name}: {n}")), "{name}: {debug}");
    }
    for (n, (_, set)) in SOURCE_LIMITS.iter().enumerate() {
        set(&mut limits, n as u64);
    }
    let debug = format!("{:?}", limits.sources);
    for (n, (name, _)) in SOURCE_LIMITS.iter().enumerate() {
        assert!(debug.contains(&format!("{name}: {n}")), "{name}: {debug}");
    }
}

#[test]
fn every_error_names_file_line_and_key() {
    let text = "[station]\nlisten = \"tls://nowhere\"\nprobe_evry = \"30s\"\nmax_frame = true\n\
        pin = [\n  \"good\",\n  \"\",\n]\n\n[node]\nstations = \"tcp://127.0.0.1:1\"\norder_timeout = \"soon\"\n[nod]\n";
    let errors = errors(text);
    let starts = [
        "t.toml:2: station.listen: ",
        "t.toml:3: station.probe_evry: no such key. did you mean probe_every?",
        "t.toml:4: station.max_frame: a number or a size such as \"64MiB\" is expected, not a boolean",
        "t.toml:7: station.pin[1]: a realm's name has 1 to 255 bytes",
        "t.toml:11: node.stations: a list of strings is expected, not a string",
        "t.toml:12: node.order_timeout: write it as 500ms, 30s, 10m or 1h",
        "t.toml:13: nod: no such key. did you mean node?",
    ];
    assert_eq!(errors.len(), starts.len(), "{errors:#?}");
    for (line, start) in errors.iter().zip(starts) {
        assert!(line.starts_with(start), "{line} is not {start}");
    }
}

#[test]
fn a_conflict_is_reported_at_the_key_that_must_change() {
    let found = errors("[station]\nprobe_every = \"10ms\"\n");
    assert_eq!(found, ["t.toml:2: station.probe_every: 1 s to 1 h"]);
    let found = errors("[station.limits]\nring_bytes = 10\nlinks = 5\n");
    assert_eq!(
        found,
        ["t.toml:2: station.limits.ring_bytes: at least `limits.publication_bytes`"]
    );
    // Both keys are set, so neither follows the other.
    let found = errors("[node]\n\nmax_frame = 16777215\n[node.limits]\nheld_bytes = \"1MiB\"\n");
    assert_eq!(
        found,
        ["t.toml:5: node.limits.held_bytes: at least four times `max_frame`"]
    );
    let found = errors(
        "[node]\nrealm = \"\"\nstations = [\"tcp://127.0.0.1:1\", \"tcp://127.0.0.1:2\"]\nlimits.links = 1\n",
    );
    let two = [
        "t.toml:2: node.realm: a realm's name has 1 to 255 bytes",
        "t.toml:3: node.stations: at most `limits.links` stations",
    ];
    assert_eq!(found, two);
    let found = errors("[node.limits.sources]\nwindow_ms = 1000\nheld_per_key = 0\n");
    assert_eq!(
        found,
        ["t.toml:3: node.limits.sources.held_per_key: at least 1"]
    );
    let found = errors("[station]\nmax_frame = 600\nlimits.publication_bytes = 600\n");
    assert_eq!(
        found,
        ["t.toml:3: station.limits.publication_bytes: at most `max_frame` less 128"]
    );
}

#[test]
fn connection_limits_are_read_under_their_current_and_their_former_name() {
    for name in ["connection_limits", "doors"] {
        let text = format!("[station.{name}]\nhandshakes = 10\nbound_loopback = true\n");
        let limits = parse(&text).expect("valid").station.connection_limits;
        assert_eq!(
            (
                limits.handshakes,
                limits.handshakes_per_address,
                limits.bound_loopback
            ),
            (10, 10, true)
        );
        let found = errors(&format!(
            "[station.{name}]\nhandshakes = 10\nbound_loopback = 1\nhandshakes_per_address = 11\n"
        ));
        let two = [
            format!(
                "t.toml:3: station.{name}.bound_loopback: true or false is expected, not an integer"
            ),
            format!("t.toml:4: station.{name}.handshakes_per_address: 1 to `{name}.handshakes`"),
        ];
        assert_eq!(found, two);
    }
}

#[test]
fn connection_limits_under_both_names_are_refused() {
    let found =
        errors("[station.connection_limits]\nhandshakes = 9\n[station.doors]\nhandshakes = 8\n");
    let wanted = "t.toml:3: station.doors: it is the former name of station.connection_limits, \
        which the file also sets. move its keys there";
    assert_eq!(found, [wanted]);
}

#[test]
fn keys_reach_the_core_and_a_later_source_overrides_them() {
    let text = "[station]\ninterest_interval = '7ms'\nprobe_every = 8\nmax_frame = 9000\n\
                slow_subscribers = 'skip'\n";
    let mut station = parse(text).expect("valid").station;
    station.core.set(
        "probe_every",
        Some(Duration::from_secs(3)),
        StationConfig::probe_every,
    );
    station
        .core
        .set("interest_interval", None, StationConfig::interest_interval);
    let config = format!("{:?}", station.core(StationConfig::new(placeholder_key())));
    for setting in [
        "interest_interval: 7ms",
        "slow_subscribers: Skip",
        "probe_every: 3s",
        "max_frame: 9000",
    ] {
        assert!(config.contains(setting), "{setting}: {config}");
    }
}

#[test]
fn duplicate_stations_are_refused_and_unresolved_names_are_not() {
    let id = "ab".repeat(32);
    let text = format!(
        "[node]\nstations = [\n  \"tls://{id}@nowhere.invalid:1\",\n  \"tcp://127.0.0.1:2\",\n  \"tls://{id}@192.0.2.1:1\",\n  \"tcp://127.0.0.1:2\",\n]\n"
    );
    let found = errors(&text);
    assert_eq!(found.len(), 2, "{found:#?}");
    let twice = "@nowhere.invalid:1 are the same station";
    assert!(found[0].starts_with("t.toml:5: node.stations[2]: ") && found[0].contains(twice));
    assert!(
        found[1].starts_with("t.toml:6: node.stations[3]: "),
        "{found:#?}"
    );
}

#[test]
fn an_empty_key_file_name_is_reported() {
    for part in ["station", "node"] {
        let found = errors(&format!("[{part}]\nkey = \"\"\n"));
        let wanted = format!(
            "t.toml:2: {part}.key: a file name is expected. omit the key if there is no file"
        );
        assert_eq!(found, [wanted]);
    }
}

#[test]
fn bounds_beyond_what_a_process_can_hold_are_refused_by_name() {
    let names = |bounds: Vec<&'static str>| bounds.into_iter();
    let station = names(STATION_LIMITS.iter().map(|(name, _)| *name).collect());
    let node = names(NODE_LIMITS.iter().map(|(name, _)| *name).collect());
    let both = station.map(|name| ("station", name));
    for (part, name) in both.chain(node.map(|name| ("node", name))) {
        let found = errors(&format!("[{part}.limits]\n{name} = {}\n", 1u64 << 60));
        let start = format!("t.toml:2: {part}.limits.{name}: ");
        assert!(
            found.len() == 1 && found[0].starts_with(&start),
            "{found:?}"
        );
    }
    for (name, _) in SOURCE_LIMITS {
        let text = format!("[node.limits.sources]\n{name} = {}\n", 1u64 << 60);
        let beyond = parse(&text).err().map(|found| found[0].to_string());
        let start = format!("t.toml:2: node.limits.sources.{name}: ");
        // These two saturate at 32 bits and allocate nothing.
        let has_none = ["held_per_key", "lookups_per_window"].contains(name);
        assert_eq!(
            beyond.is_some_and(|found| found.starts_with(&start)),
            !has_none,
            "{name}"
        );
    }
    let found = errors("[node.limits]\nlinks = 1073741825\n");
    assert_eq!(found, ["t.toml:2: node.limits.links: at most 1073741824"]);
    assert!(parse("[node.limits]\nlinks = 1073741824\nheld_bytes = \"1GiB\"\n").is_ok());
}

#[test]
fn invalid_toml_is_reported_with_its_line() {
    let found = errors("[station]\nlisten = \n");
    assert!(found[0].starts_with("t.toml:2: "), "{found:?}");
    let found = errors("[station]\nlinks = 1\nlinks = 2\n");
    assert!(found[0].starts_with("t.toml:3: "), "{found:?}");
}

#[test]
fn numbers_and_sizes_are_read_as_they_are_written() {
    let limits = |text: &str| {
        parse(&format!("[station.limits]\n{text}\n"))
            .expect("valid")
            .station
            .limits
            .clone()
    };
    assert_eq!(limits("links = 1_000").links, 1000);
    assert_eq!(limits("links = 0x10").links, 16);
    assert_eq!(limits("ring_bytes = \"2GiB\"").ring_bytes, 2 << 30);
    for bad in [
        "links = -1",
        "links = \"1KiB\"",
        "links = 1.5",
        "ring_bytes = \"2,5 GB\"",
        "links = 99999999999999999999",
    ] {
        assert!(
            parse(&format!("[station.limits]\n{bad}\n")).is_err(),
            "{bad}"
        );
    }
}

#[test]
fn a_key_file_is_looked_for_beside_the_configuration() {
    let found = Config::parse(
        Path::new("/no/such/folder/t.toml"),
        "[node]\nkey = \"node.key\"\n",
    );
    let found = found.expect_err("missing");
    assert!(
        found[0].to_string().contains("/no/such/folder/node.key"),
        "{found:?}"
    );
    assert!(
        found[0]
            .to_string()
            .starts_with("/no/such/folder/t.toml:2: node.key: "),
        "{found:?}"
    );
}
