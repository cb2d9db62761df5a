//! Tests of `--config FILE`, `tidings config` and key rotation.
#![cfg(unix)]

use std::path::Path;
use std::time::Duration;

use crate::common::{
    Reader, Running, Station, folder, numbers, publish_with, run, stderr, stdout, wait_until,
};

const LONG: Duration = Duration::from_secs(60);

fn write(folder: &Path, name: &str, text: &str) -> String {
    let file = folder.join(name);
    std::fs::write(&file, text).unwrap();
    file.to_str().unwrap().to_owned()
}

/// Creates a key file and returns its node id.
fn key(folder: &Path, name: &str) -> String {
    let output = run(&["keygen", folder.join(name).to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    stdout(&output).trim().to_owned()
}

#[test]
fn the_example_is_checked_and_starts_a_station_and_its_nodes() {
    let folder = folder("example");
    let example = stdout(&run(&["config", "example"]));
    // The station picks a free port.
    let station_file = write(&folder, "station.toml", &example.replace(":7400", ":0"));
    assert_eq!(
        run(&["config", "check", &station_file]).status.code(),
        Some(0)
    );
    let station = Station::start_with(&["--config", &station_file]);
    let named = format!("stations = [{:?}]", station.address);
    let node = example.replace("stations = [\"tcp://127.0.0.1:7400\"]", &named);
    let node = write(&folder, "node.toml", &node);
    let checked = run(&["config", "check", &node, "--json"]);
    let log: serde_json::Value = serde_json::from_str(&stdout(&checked)).unwrap();
    assert_eq!(log["valid"], true, "{log}");

    let sub = [
        "sub", "demo/**", "--from", "open", "--count", "3", "--config", &node,
    ];
    let reader = Reader::start(&sub, 1);
    assert_eq!(publish_with(&["--config", &node], &numbers(0, 3)).0, 0);
    assert_eq!(reader.exits(0).0, numbers(0, 3));
}

#[test]
fn errors_name_key_file_and_line_and_prevent_the_start() {
    let folder = folder("wrong");
    let file = write(
        &folder,
        "t.toml",
        "[station]\nring = 5\nprobe_every = \"1ms\"\n",
    );
    let output = run(&["config", "check", &file]);
    assert_eq!(output.status.code(), Some(2));
    let log = stderr(&output);
    let lines: Vec<&str> = log.lines().collect();
    assert_eq!(lines.len(), 2, "{log}");
    assert!(
        lines[0].starts_with(&format!("{file}:2: station.ring: no such key")),
        "{log}"
    );
    assert!(
        lines[1].starts_with(&format!("{file}:3: station.probe_every: ")),
        "{log}"
    );

    let output = run(&["config", "check", &file, "--json"]);
    let told: serde_json::Value = serde_json::from_str(&stdout(&output)).unwrap();
    assert_eq!(
        (&told["valid"], &told["faults"][1]["line"]),
        (&false.into(), &3.into())
    );

    for command in [
        &["station"][..],
        &["sub", "demo/x", "--from", "open"],
        &["pub", "demo/x"],
        &["bench", "pub"],
        &["bench", "sub"],
    ] {
        let output = run(&[command, &["--config", &file]].concat());
        assert_eq!(output.status.code(), Some(2), "{command:?}");
        let log = stderr(&output);
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.contains("t.toml:2: station.ring"), "{log}");
        assert!(
            log.contains(", and 1 more. see tidings config check"),
            "{log}"
        );
    }
    let missing = run(&["station", "--config", "/no/such/file"]);
    assert!(
        stderr(&missing).starts_with("/no/such/file: cannot be read"),
        "{}",
        stderr(&missing)
    );
}

#[test]
fn an_empty_file_fails_the_check() {
    let file = write(&folder("empty"), "station.toml", "\n");
    let checked = run(&["config", "check", &file]);
    assert_eq!(checked.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&checked.stderr).contains("the file is empty"));
}

#[test]
fn a_key_file_that_others_may_read_is_refused_at_its_line() {
    use std::os::unix::fs::PermissionsExt;
    let folder = folder("open-key");
    key(&folder, "node.key");
    let file = write(&folder, "t.toml", "[node]\nkey = \"node.key\"\n");
    assert_eq!(run(&["config", "check", &file]).status.code(), Some(0));
    let mode = std::fs::Permissions::from_mode(0o640);
    std::fs::set_permissions(folder.join("node.key"), mode).unwrap();
    let log = stderr(&run(&["config", "check", &file]));
    assert!(log.starts_with(&format!("{file}:2: node.key: ")), "{log}");
    assert!(log.contains("chmod 600"), "{log}");
}

#[test]
fn flags_override_the_file() {
    let folder = folder("before");
    let file = write(
        &folder,
        "t.toml",
        "[station]\nlisten = \"tcp://127.0.0.1:1\"\n[node]\nstations = [\"tcp://127.0.0.1:1\"]\n",
    );
    // Nothing listens on port 1, so success shows that the flags were used.
    let station = Station::start(&["--config", &file]);
    let given = ["--config", &file, "--station", &station.address];
    assert_eq!(publish_with(&given, &numbers(0, 1)).0, 0);
}

/// Starts a run of `sub --resume`.
fn resume(folder: &Path, name: &str, stations: &[&Station], from: &[&str]) -> Reader {
    let addresses: Vec<&str> = stations.iter().map(|station| &*station.address).collect();
    let file = write(
        folder,
        &format!("{name}.toml"),
        &format!("[node]\nstations = {addresses:?}\n"),
    );
    let positions = folder.join("positions");
    let positions = positions.to_str().unwrap();
    let mut args = vec!["sub", "demo/**", "--config", &file, "--resume", positions];
    let sources: Vec<String> = from.iter().map(|id| format!("node:{id}")).collect();
    for source in &sources {
        args.extend(["--from", source]);
    }
    Reader::start(&args, stations.len())
}

/// Stops the run after `lines` lines.
fn stop(reader: Reader, lines: usize) -> String {
    wait_until(|| reader.out().lines().count() >= lines);
    reader.subscriber.process.signal("-TERM");
    let (out, log) = reader.exits(0);
    assert!(log.contains("gaps 0"), "{log}");
    out
}

/// Follows the manual: rotates a station's key, then a publisher's key, without a loss or a gap.
#[test]
#[ignore = "slow"]
fn keys_are_changed_without_losing_a_fact() {
    let folder = folder("rotation");
    let station = |name: &str| {
        key(&folder, name);
        let file = format!("[station]\nkey = \"{name}\"\nlisten = \"tls://127.0.0.1:0\"\n");
        Station::start_with(&["--config", &write(&folder, &format!("{name}.toml"), &file)])
    };
    let (first, second) = (key(&folder, "p1.key"), key(&folder, "p2.key"));
    let say = |name: &str, stations: &[&Station], from: u64, to: u64| {
        let file = folder.join(name);
        let mut args = vec!["--key", file.to_str().unwrap()];
        for station in stations {
            args.extend(["--station", &station.address]);
        }
        let (code, log) = publish_with(&args, &numbers(from, to));
        assert_eq!(code, 0, "{log}");
    };

    let old = station("old.key");
    let reader = resume(&folder, "1", &[&old], &[&first]);
    say("p1.key", &[&old], 0, 5);
    let mut wrote = stop(reader, 5);
    // A second station has the new key. Every node gets both addresses, then only the new one.
    let new = station("new.key");
    let reader = resume(&folder, "2", &[&old, &new], &[&first]);
    say("p1.key", &[&old], 5, 10);
    say("p1.key", &[&old, &new], 10, 15);
    wrote += &stop(reader, 10);
    // The subscriber lists the publisher's new id before the publisher uses it.
    let reader = resume(&folder, "3", &[&new], &[&first, &second]);
    let mut gone: Running = old.process;
    gone.signal("-INT");
    gone.wait(LONG);
    say("p1.key", &[&new], 15, 20);
    say("p2.key", &[&new], 20, 25);
    wrote += &stop(reader, 10);
    let reader = resume(&folder, "4", &[&new], &[&second]);
    // The old key is no longer accepted.
    say("p1.key", &[&new], 90, 95);
    say("p2.key", &[&new], 25, 30);
    wrote += &stop(reader, 5);
    assert_eq!(wrote, numbers(0, 30));
}
