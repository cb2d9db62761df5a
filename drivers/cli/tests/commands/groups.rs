//! Sealed groups and looked-up publishers, with the real command over real sockets.
#![cfg(unix)]

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use crate::common::raw_publisher::{Keys, Publisher, wall};
use crate::common::{Station, Subscriber, folder, publish_to, refused, run, stderr, stdout};

const LONG: Duration = Duration::from_secs(60);

/// Creates group keys for `demo/acme` and returns the file's path.
fn keys(folder: &Path, name: &str) -> String {
    let file = folder.join(name).to_str().unwrap().to_owned();
    let made = run(&["group", "keygen", "demo/acme", &file]);
    assert_eq!(made.status.code(), Some(0), "{}", stderr(&made));
    file
}

/// Publishes lines to a topic.
fn publish(station: &Station, topic: &str, more: &[&str], lines: &str) -> (i32, String) {
    publish_to(
        topic,
        &[&["--station", &station.address], more].concat(),
        lines.as_bytes(),
    )
}

/// Subscribes to all of `demo/acme`, into a file.
fn subscribe(station: &Station, folder: &Path, name: &str, more: &[&str]) -> (Subscriber, PathBuf) {
    let out = folder.join(name);
    let args = ["sub", "demo/acme/**", "--station", &station.address];
    let file = std::fs::File::create(&out).unwrap();
    let subscriber = Subscriber::start(&[&args, more].concat(), file.into(), 1);
    (subscriber, out)
}

fn lines(file: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(file).unwrap();
    text.lines().map(str::to_owned).collect()
}

/// Waits until `file` has `many` lines.
fn wait_for_lines(file: &Path, many: usize) -> Vec<String> {
    let deadline = std::time::Instant::now() + LONG;
    loop {
        let lines = lines(file);
        if lines.len() >= many {
            return lines;
        }
        assert!(std::time::Instant::now() < deadline, "{lines:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn keys_are_for_their_owner_alone_and_never_overwritten() {
    let folder = folder("keygen");
    let file = keys(&folder, "acme.keys");
    let mode = std::fs::metadata(&file).unwrap().permissions();
    let mode = std::os::unix::fs::PermissionsExt::mode(&mode) & 0o777;
    assert_eq!(mode, 0o600);
    let before = std::fs::read(&file).unwrap();
    refused(&["group", "keygen", "demo/acme", &file], "it exists");
    assert_eq!(std::fs::read(&file).unwrap(), before);
    let other = folder.join("other.keys");
    let other = other.to_str().unwrap();
    refused(&["group", "keygen", "demo", other], "two segments");
    let short = ["group", "keygen", "demo/acme", other, "--rotation", "10s"];
    refused(&short, "1m to 24h");
    assert!(!Path::new(other).exists());

    // A keys file must be private and must cover the topic.
    let elsewhere = ["pub", "demo/other", "--keys", &file];
    refused(&elsewhere, "keys for topics at or below demo/acme. choose");
    let named = ["pub", "demo/acme/a", "--keys", &file, "--group", "demo/acm"];
    refused(&named, "no group \"demo/acm\" but demo/acme. omit --group");
    let realm = ["pub", "demo/acme/a", "--keys", &file, "--realm", "other"];
    refused(&realm, "no group of this realm. name theirs with --realm");
    let cut = folder.join("cut.keys");
    let text = std::fs::read_to_string(&file)
        .unwrap()
        .replace("secret", "secrets");
    std::fs::write(&cut, text).unwrap();
    let own = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    std::fs::set_permissions(&cut, own).unwrap();
    let cut = ["pub", "demo/acme/a", "--keys", cut.to_str().unwrap()];
    refused(&cut, "name the file group keygen wrote");
    refused(
        &["group", "keygen", "demo/acme"],
        "see tidings group keygen --help",
    );
    refused(
        &["pub", "demo/acme/a", "--group", "demo/acme"],
        "--keys FILE",
    );
    let open = std::os::unix::fs::PermissionsExt::from_mode(0o644);
    std::fs::set_permissions(&file, open).unwrap();
    refused(&["pub", "demo/acme/a", "--keys", &file], "chmod 600");
}

#[test]
fn members_read_and_outsiders_get_unopened_notices() {
    let folder = folder("sealed");
    let file = keys(&folder, "acme.keys");
    let station = Station::start(&[]);
    let with_keys = ["--from", "open", "--keys", &file, "--json", "--count", "3"];
    let (member, received) = subscribe(&station, &folder, "member", &with_keys);
    let (outsider, told) = subscribe(&station, &folder, "outsider", &["--from", "open", "--json"]);
    let (plain, _) = subscribe(&station, &folder, "plain", &["--from", "open"]);
    let (code, log) = publish(
        &station,
        "demo/acme/a",
        &["--keys", &file],
        "one\ntwo\nthree\n",
    );
    assert_eq!(code, 0, "{log}");
    assert!(log.contains("sealed for group demo/acme"), "{log}");
    let (code, log) = member.end(LONG);
    assert_eq!(code, 0, "{log}");
    let facts: Vec<Value> = lines(&received)
        .iter()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let payloads: Vec<&str> = facts
        .iter()
        .map(|fact| fact["payload"].as_str().unwrap())
        .collect();
    assert_eq!(payloads, ["one", "two", "three"]);
    let id = facts[0]["seal_key_id"].as_str().unwrap();
    assert_eq!((&facts[0]["sealed"], id.len()), (&Value::Bool(true), 16));

    let notices: Vec<Value> = wait_for_lines(&told, 3)
        .iter()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    for (n, notice) in notices.iter().enumerate() {
        assert_eq!(notice["notice"], "unopened");
        assert_eq!(notice["reason"], "no_group");
        assert_eq!(notice["seq"], n as u64 + 1, "{notice}");
        assert_eq!(notice["seal_key_id"], id);
    }
    outsider.process.signal("-TERM");
    let (_, log) = outsider.end(LONG);
    assert!(log.contains("silently lost: 0"), "{log}");
    plain.process.signal("-TERM");
    let (_, log) = plain.end(LONG);
    // The advice appears only once.
    assert_eq!(
        log.matches("name its keys with --keys FILE").count(),
        1,
        "{log}"
    );
    assert_eq!(log.matches("(no_group: ").count(), 3, "{log}");
}

#[test]
fn facts_in_the_clear_are_refused_where_seals_are_required_and_other_keys_do_not_open() {
    let folder = folder("clear");
    let (file, other) = (keys(&folder, "acme.keys"), keys(&folder, "other.keys"));
    let station = Station::start(&[]);
    let with_keys = ["--from", "open", "--keys", &file];
    let (member, received) = subscribe(&station, &folder, "member", &with_keys);
    let (code, log) = publish(&station, "demo/acme/a", &[], "in the clear\n");
    assert_eq!(code, 0, "{log}");
    let (code, log) = publish(&station, "demo/acme/a", &["--keys", &other], "otherwise\n");
    assert_eq!(code, 0, "{log}");
    let (code, log) = publish(&station, "demo/acme/a", &["--keys", &file], "sealed\n");
    assert_eq!(code, 0, "{log}");
    assert_eq!(wait_for_lines(&received, 1), ["sealed"]);
    member.process.signal("-TERM");
    let (_, log) = member.end(LONG);
    assert!(log.contains("unknown_period"), "{log}");
    assert!(
        log.contains(" is in the clear. its publisher lacks --keys"),
        "{log}"
    );
    let told = ", refused in the clear 1, missing 0, gaps 0, lagged 0, unopened 1, ";
    assert!(log.contains(told), "{log}");
    assert_eq!(lines(&received), ["sealed"]);
}

#[test]
fn unsealed_refusals_are_not_counted_as_lost() {
    let keys = Keys::make("acme.keys", 900_000);
    let station = Station::start(&[]);
    let args = ["--from", "open", "--keys", &keys.file];
    let (member, received) = subscribe(&station, &folder("holes"), "member", &args);
    let mut publisher = Publisher::connect(&station);
    let (period, _) = keys.at(wall());
    for (n, sealed) in [false, true, false, false, true, false, true, false]
        .into_iter()
        .enumerate()
    {
        publisher.publish(sealed.then_some(&period), &n.to_string());
    }
    assert_eq!(wait_for_lines(&received, 3), ["1", "4", "6"]);
    member.process.signal("-TERM");
    let (code, log) = member.end(LONG);
    assert_eq!(code, 0, "nothing was lost: {log}");
    let told = ", refused in the clear 5, missing 0, gaps 0, lagged 0, silently lost: 0";
    assert!(log.contains(told), "{log}");
}

#[test]
fn a_file_with_the_old_secret_behind_the_new_one_opens_both() {
    let folder = folder("two");
    let (old, new) = (keys(&folder, "old.keys"), keys(&folder, "new.keys"));
    let both = folder.join("both.keys");
    let text = std::fs::read_to_string(&new).unwrap() + &std::fs::read_to_string(&old).unwrap();
    std::fs::write(&both, text).unwrap();
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    std::fs::set_permissions(&both, mode).unwrap();
    let both = both.to_str().unwrap();
    let station = Station::start(&[]);
    let args = ["--from", "open", "--keys", both, "--count", "3"];
    let (reader, received) = subscribe(&station, &folder, "reader", &args);
    for (file, line) in [(&*old, "old\n"), (&*new, "new\n"), (both, "both\n")] {
        let (code, log) = publish(&station, "demo/acme/a", &["--keys", file], line);
        assert_eq!(code, 0, "{log}");
    }
    let (code, log) = reader.end(LONG);
    assert_eq!(code, 0, "{log}");
    assert_eq!(lines(&received), ["old", "new", "both"]);
}

#[test]
fn only_members_or_nodes_of_the_organisation_are_admitted() {
    let folder = folder("members");
    let ids = ["member", "delegate"].map(|name| {
        let file = folder.join(name).to_str().unwrap().to_owned();
        let made = run(&["keygen", &file]);
        (stdout(&made).trim().to_owned(), file)
    });
    let [(member, member_key), (delegate, delegate_key)] = &ids;
    let sources = folder.join("sources.toml");
    let text = format!(
        "[[realm]]\nname = \"demo\"\nmembers = [\"{member}\"]\n[[realm.org]]\nname = \"acme\"\nnodes = [\"{delegate}\"]\n"
    );
    std::fs::write(&sources, text).unwrap();
    let sources = sources.to_str().unwrap();
    let station = Station::start(&[]);
    let members = ["--from", "members", "--sources", sources];
    let (of_members, members) = subscribe(&station, &folder, "of-members", &members);
    // The configuration may name it as well.
    let config = folder.join("node.toml");
    std::fs::write(&config, "[node]\nsources = \"sources.toml\"\n").unwrap();
    let config = config.to_str().unwrap();
    let acme = ["--from", "org:acme", "--config", config];
    let (of_acme, acme) = subscribe(&station, &folder, "of-acme", &acme);
    let by = |more: &[&str], line: &str| {
        let (code, log) = publish(&station, "demo/acme/a", more, line);
        assert_eq!(code, 0, "{log}");
    };
    by(&[], "an intruder's\n");
    by(&["--key", member_key], "a member's\n");
    by(&["--key", delegate_key], "a delegate's\n");
    by(&[], "an intruder's\n");
    for (subscriber, file, line) in [
        (of_members, members, "a member's"),
        (of_acme, acme, "a delegate's"),
    ] {
        wait_for_lines(&file, 1);
        subscriber.process.signal("-TERM");
        let (_, log) = subscriber.end(LONG);
        assert!(log.contains("silently lost: 0"), "{log}");
        let told = log.matches("refused: a fact whose publisher").count();
        assert_eq!(told, 1, "what is not heard is said once: {log}");
        assert_eq!(lines(&file), [line]);
    }

    // Sources that could never admit a publisher are refused at the start.
    let sources = ["--sources", sources];
    for (filter, more, part) in [
        ("demo/**", &["--from", "members"][..], "--sources FILE"),
        ("demo/**", &["--from", "org:"], "one segment"),
        (
            "demo/**",
            &[&["--from", "org:acm"], &sources[..]].concat(),
            "no organisation \"acm\"",
        ),
        (
            "other/**",
            &[&["--from", "members"], &sources[..]].concat(),
            "does not list realm \"other\"",
        ),
    ] {
        let none = run(&[&["sub", filter], more].concat());
        let log = stderr(&none);
        assert_eq!(none.status.code(), Some(2), "{log}");
        assert!(log.contains(part), "{log}");
    }
}
