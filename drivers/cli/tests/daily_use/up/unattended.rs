//! A realm whose operator does nothing, while time passes and clocks go wrong.

use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};
use tidings::RealmId;
use tidings::wire::cbor::Writer;

use super::invitations::state;
use super::{live_until, publish, sub, up};
use crate::common::raw_publisher::{Keys, Publisher, wall};
use crate::common::{Station, numbers, wait_until};
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site};

fn invite(site: &Site, lines: &[&str]) {
    for line in lines {
        site.start(&format!("invite team {line}")).exits(0);
    }
}

/// Publishes once, within less time than the renewal's interval.
#[track_caller]
fn sends(site: &Site, name: &str, text: &str) -> Process {
    publish(site, name, &format!("-m {text} --wait 45s")).exits(0)
}

/// Removes the settings that only a new folder has.
fn make_old(site: &Site) {
    let file = site.read("team/station.toml");
    let is_new = |line: &&str| line.starts_with("extend_grants") || line.starts_with("keep_keys");
    let old = Vec::from_iter(file.lines().filter(|line| !is_new(line)));
    site.write("team/station.toml", old.join("\n") + "\n");
}

#[test]
#[ignore = "slow"]
fn members_stay_members_for_400_days_and_former_ones_stay_out() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site, "");
    invite(&site, &["alice", "bob", "away", "eve", "guest --for 8h"]);
    site.shell("cp -r team older").exits(0);
    let mut reader = sub(&site, "alice", "").awaits("carried by");
    let mut writer = publish(&site, "bob", "").feed("day 0\n");
    reader = reader.awaits("day 0\n");
    sends(&site, "guest", "visit");
    site.shift("+2d");
    invite(&site, &["--revoke eve"]);

    for day in (16..=400).step_by(16) {
        live_until(&site, day, &["team"]);
        let line = format!("day {day}\n");
        writer = writer.feed(&line);
        reader = reader.awaits(&line);
        if day % 64 == 0 {
            let log = sends(&site, "away", &format!("back{day}")).err();
            assert!(!log.contains("warning"), "{log}");
            publish(&site, "eve", "-m no").exits(4);
            publish(&site, "guest", "-m no").exits(2);
        }
    }
    site.start("invite older --renew eve")
        .exits(2)
        .logged("no member");
    publish(&site, "eve", "-m no").exits(4);
    let states = ["alice", "away", "eve", "guest"].map(|name| state(&site, name));
    assert_eq!(states, ["active", "active", "revoked", "ended"]);
    let (lines, log) = (reader.out(), service.err() + &reader.err() + &writer.err());
    let count = |start| lines.lines().filter(|line| line.starts_with(start)).count();
    assert_eq!((count("day"), count("back"), count("no")), (26, 6, 0));
    assert!(!log.contains("a grant"), "{log}");
}

#[test]
#[ignore = "slow"]
fn an_existing_folder_keeps_its_30_days_until_the_setting_is_added() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site, "--keep demo=1h");
    invite(&site, &["alice"]);
    service.stops("-TERM", 0);
    make_old(&site);
    site.shift("+25d");
    let service = up(&site, "--keep demo=30d --metrics 127.0.0.1:0")
        .logged("a grant to alice (")
        .logged("extend_grants = true")
        .logged("kept for 30d, but their keys only for 1h 10m");
    let http = between(&service.err(), "http://", "/metrics");
    assert!(
        request(&http, "GET /metrics")
            .1
            .contains("\ntidings_grants_ending 1")
    );
    sends(&site, "alice", "soon").logged("a grant in alice/node.grant ends at");
    site.shift("+31d");
    publish(&site, "alice", "-m late")
        .exits(2)
        .logged("the grant has expired");
    assert_eq!(state(&site, "alice"), "lapsed");

    service.stops("-TERM", 0);
    site.write(
        "team/station.toml",
        site.read("team/station.toml") + "extend_grants = true\n",
    );
    let _up = up(&site, "");
    sends(&site, "alice", "again");
}

#[test]
#[ignore = "slow"]
fn a_member_warns_once_of_its_expired_grant_even_if_the_file_is_gone() {
    let Some(site) = Site::shifted() else { return };
    let _up = up(&site, "");
    invite(&site, &["alice", "bob"]);
    let grant = |name: &str| {
        let id = site.read(&format!("team/members/{name}.id"));
        let issued = site.start(&format!("org grant team/org.key {id} --for 8h"));
        site.write(&format!("{name}/node.grant"), issued.exits(0).out());
    };
    let [alice, bob] = ["alice", "bob"].map(|name| {
        grant(name);
        sub(&site, name, "").awaits("carried by")
    });
    std::fs::remove_file(site.folder.join("alice/node.grant")).unwrap();
    let alice = alice.awaits("cannot use alice/node.grant");

    site.shift("+7h");
    let alice = alice.awaits("a grant in alice/node.grant ends at");
    site.shift("+9h");
    let alice = alice.awaits("a grant in alice/node.grant expired at");
    let bob = bob.awaits("the grant has expired");

    for (name, member) in [("alice", alice), ("bob", bob)] {
        grant(name);
        let log = member.awaits("loaded the new").err();
        let is_warning = |line: &&str| line.contains("node.grant") && line.contains("expired");
        assert_eq!(log.lines().filter(is_warning).count(), 1, "{log}");
    }
}

#[test]
#[ignore = "slow"]
fn a_realm_recovers_from_a_wrong_clock_and_keeps_its_revocations() {
    let Some(site) = Site::shifted() else { return };
    let mut service = up(&site, "");
    invite(&site, &["alice", "eve", "--revoke eve"]);
    sends(&site, "alice", "before");
    for offset in ["+1h", "+15d", "+365d", "-365d"] {
        service.stops("-TERM", 0);
        site.shift(offset);
        up(&site, "").stops("-TERM", 0);
        site.shift("+0");
        service = up(&site, "");
        sends(&site, "alice", "after");
        publish(&site, "eve", "-m no").exits(4);
        assert_eq!(state(&site, "eve"), "revoked");
    }
    let history = sub(&site, "alice", "--since start --until-now").exits(0);
    assert_eq!(history.out(), "before\nafter\nafter\nafter\nafter\n");
}

#[test]
fn sealed_traffic_resumes_after_a_sleep_and_after_a_step_back() {
    let Some(site) = Site::shifted() else { return };
    let _up = up(&site, "");
    invite(&site, &["alice"]);
    for offset in ["+8h", "+0"] {
        site.shift(offset);
        let start = Instant::now();
        sends(&site, "alice", "awake");
        println!("sent {:?} after the step to {offset}", start.elapsed());
    }
}

#[test]
#[ignore = "slow"]
fn lapsed_members_cost_one_summary_and_top_marks_their_links() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site, "--metrics 127.0.0.1:0");
    invite(&site, &["alice", "bob", "carol"]);
    // `up` polls for new names, and sums up only the refusals of a member that it can name.
    let service = service.awaits("admitted alice");
    let _reader = sub(&site, "alice", "").awaits("carried by");
    invite(&site, &["--revoke alice"]);
    let service = service.awaits("former members keep trying");
    let top = format!("top {}", between(&service.err(), "http://", "/metrics"));
    wait_until(|| site.start(&top).exits(0).out().contains("not admitted: "));
    // Each step starts a round of the renewal, and the station reports every ten seconds.
    for day in 40..46 {
        site.shift(&format!("+{day}d"));
        std::thread::sleep(Duration::from_secs(2));
    }
    let log = service.err();
    let lines = |part| log.lines().filter(|line| line.contains(part)).count();
    let parts = ["cannot renew member", "; node alice (", "keep trying"];
    assert_eq!(parts.map(lines), [1; 3], "{log}");
    assert_eq!(
        ["bob", "carol"].map(|name| state(&site, name)),
        ["lapsed"; 2]
    );
}

#[test]
#[ignore = "slow"]
fn a_new_member_opens_a_month_of_history_and_a_revoked_one_none() {
    const PERIOD_MS: u64 = 900_000;
    const PERIODS: u64 = 30 * 96;
    let Some(site) = Site::shifted() else { return };
    up(&site, "--keep demo=31d").stops("-TERM", 0);
    let open = site
        .start("station --config team/station.toml --admit demo=open")
        .awaits("Ctrl-C");
    let address = between(&open.out(), "listening on ", "\n");
    let mut station = Station::of(open.running, address);
    let (mut writer, keys) = (Publisher::connect(&station), Keys::make("keys", PERIOD_MS));

    // The distributor's store, as a month of rotations leaves it.
    let mut snapshot = Vec::new();
    let w = &mut Writer::new(&mut snapshot);
    w.array(4)
        .unsigned(2)
        .bytes(RealmId::of_name("demo").as_bytes())
        .unsigned(31 * 86_400_000);
    w.array(1)
        .array(3)
        .text("demo/acme")
        .bytes(&[7; 32])
        .array(PERIODS as usize);
    for number in 0..PERIODS {
        site.shift(&format!("+{}m", number * 15));
        let now = wall() + number * PERIOD_MS;
        let (period, key) = keys.at(now);
        writer.publish_at(now, Some(&period), &number.to_string());
        w.array(4).bytes(period.key().id()).bytes(&key);
        w.unsigned(period.issued_at.as_millis())
            .unsigned(period.publish_until.as_millis());
    }
    let hex = base16ct::lower::encode_string;
    let line = format!(
        "tidings-periods-v1 {}{}\n",
        hex(&snapshot),
        hex(&Sha256::digest(&snapshot))
    );
    site.write("team/data/periods.keys", line);
    let id = writer.id();
    drop(writer);
    station.process.signal("-TERM");
    station.process.wait(crate::common::TIMEOUT);

    // A start that states no time keeps that of the store.
    make_old(&site);
    site.shift("+30d");
    let service = up(&site, "");
    assert!(!service.err().contains("their keys only"));
    invite(&site, &["carol", &format!("writer --id {id}")]);
    let read = |flags: &str| {
        site.start(&format!(
            "sub demo/acme/a --config carol/node.toml --from members --until-now {flags}"
        ))
    };
    let start = Instant::now();
    assert_eq!(read("--since start").exits(0).out(), numbers(0, PERIODS));
    println!("replayed {PERIODS} periods in {:?}", start.elapsed());

    site.shift("+37d");
    assert_eq!(
        read("--last --wait 45s").exits(0).out(),
        format!("{}\n", PERIODS - 1)
    );
    invite(&site, &["--revoke carol"]);
    assert_eq!(read("--since start").exits(4).out(), "");
}
