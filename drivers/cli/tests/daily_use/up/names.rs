//! A name stands for the key that the operator means.

use serde_json::Value;
use tokio::net::TcpSocket;

use super::{publish, realm, untrusted, up};
use crate::common::wait_until;
use crate::daily_use::site::{Process, Site, is_available};

fn invite(site: &Site, line: &str) -> Process {
    site.start(&format!("invite team {line}")).exits(0)
}

fn id(site: &Site, name: &str) -> String {
    site.read(&format!("team/members/{name}.id")).trim().into()
}

fn state(site: &Site, id: &str) -> Value {
    let list = invite(site, "--list --former --json").out();
    let mut rows = list.lines().map(|line| line.parse::<Value>().unwrap());
    rows.find(|row| row["id"] == id).unwrap()["state"].take()
}

fn authors(site: &Site) -> String {
    let line = "sub demo/acme/news --config desk/node.toml --from invited --since start";
    site.start(&format!("{line} --until-now --format {{name}}"))
        .exits(0)
        .out()
}

/// Gives the name `lap` to a second key, and returns both ids.
fn replace_lap(site: &Site) -> [String; 2] {
    let first = id(site, "lap");
    invite(site, "--revoke lap");
    invite(site, "lap --json");
    [first, id(site, "lap")]
}

#[test]
#[ignore = "slow"]
fn a_list_cannot_give_a_name_to_a_new_key_and_to_its_former_guest() {
    let (site, _up) = realm(&["ann --json --for 1s"]);
    let ann = id(&site, "ann");
    wait_until(|| state(&site, &ann) == "ended");
    site.write("list", format!("ann\nben {ann}\n"));
    site.start("invite team --names list")
        .exits(2)
        .logged("its first name ann");
    site.write("list", format!("ann {ann}\n"));
    invite(&site, "--names list");
}

/// A realm behind a relay, whose home was then restored to `copy` from before `office` was invited.
fn restored_without_office() -> (Site, [Process; 2], TcpSocket) {
    let site = Site::new();
    let service = up(&site, "--may-publish demo/acme/news=name:office");
    let (_, port) = untrusted::invite(&site, "relay");
    let relay = untrusted::station(&site, "relay");
    site.start("data backup team copy").exits(0);
    invite(&site, "office");
    publish(&site, "office", "-m hi").exits(0);
    service.stops("-TERM", 0);
    site.shell("mv office lost").exits(0);
    let service = site.start("up copy").awaits("is ready");
    (site, [service, relay], port)
}

#[test]
#[ignore = "slow"]
fn a_restored_home_asks_its_relay_before_it_gives_or_revokes_a_name() {
    let (site, _running, _port) = restored_without_office();
    let lost = id(&site, "office");
    site.write("list", "desk\noffice\n");
    for line in ["office", "office --for 1h --json", "--names list"] {
        let run = site.start(&format!("invite copy {line}")).exits(2);
        run.logged(&format!("the member {lost} has it"));
    }
    assert!(!site.folder.join("office").exists() && !site.folder.join("desk").exists());

    let revoked = site.start("invite copy --revoke office --stolen").exits(0);
    assert!(revoked.out().contains(&lost) && !revoked.err().contains("typing error"));
    site.start("invite copy office").exits(0);
    publish(&site, "office", "-m new").exits(0);
}

#[test]
#[ignore = "slow"]
fn a_name_that_was_given_twice_is_logged_with_both_holders_and_bars_neither() {
    let (site, [_service, relay], _port) = restored_without_office();
    relay.stops("-TERM", 0);
    site.start("invite copy office").exits(0);
    let relay = untrusted::station(&site, "relay");
    let (lost, new) = (id(&site, "office"), site.read("copy/members/office.id"));
    let new = new.trim();
    // This sends the new member's records now, so that the test need not wait for the renewal.
    site.start("invite copy --renew office").exits(0);
    publish(&site, "office", "-m no")
        .exits(4)
        .logged("not_permitted");
    let log = relay.awaits("not_permitted");
    let names_both = |line: &str| {
        line.contains("have the name office") && line.contains(&lost) && line.contains(new)
    };
    assert!(log.err().lines().any(names_both), "{}", log.err());

    let theft = site.start("invite copy --revoke office --stolen").exits(2);
    theft.logged(&lost).logged(new);
    site.start(&format!("invite copy --revoke {lost} --stolen"))
        .exits(0);
    publish(&site, "office", "-m yes").exits(0);
}

#[test]
#[ignore = "slow"]
fn a_script_that_reports_a_theft_learns_the_earlier_ids_of_the_name() {
    let (site, _up) = realm(&["lap"]);
    let [first, second] = replace_lap(&site);
    assert!(!invite(&site, "--list").out().contains(&first));
    assert_eq!(state(&site, &first), "revoked");
    invite(&site, "--revoke lap --stolen").logged(&format!("its id: {first}\n"));
    assert_eq!(state(&site, &second), "revoked");
}

#[test]
#[ignore = "slow"]
fn a_terminal_is_asked_which_key_of_a_name_was_stolen() {
    if !is_available("script -qec true /dev/null") {
        return;
    }
    let (site, _up) = realm(&["lap"]);
    let [first, second] = replace_lap(&site);
    for (answer, code) in [("\n", 2), ("1\n", 0)] {
        let line = "script -qec 'exec \"$T\" invite team --revoke lap --stolen' /dev/null";
        site.shell(line)
            .awaits("which one")
            .feed(answer)
            .exits(code);
    }
    assert_eq!(state(&site, &second), "active");
    site.start(&format!("invite team old --id {first}"))
        .exits(2)
        .logged("stolen");
}

#[test]
#[ignore = "slow"]
fn an_id_wins_over_a_name_that_equals_it() {
    let (site, _up) = realm(&["bob"]);
    let (bob, hash) = (id(&site, "bob"), "ab".repeat(32));
    for name in [&bob, &hash] {
        invite(&site, &format!("{name} --for 1h --json"));
        invite(&site, &format!("--revoke {name}"));
    }
    assert_eq!(state(&site, &bob), "revoked");
    assert_eq!(state(&site, &id(&site, &bob)), "active");
    assert_eq!(state(&site, &id(&site, &hash)), "revoked");
}

#[test]
fn an_invisible_character_in_a_name_is_shown() {
    let (site, up) = realm(&["desk", "bob\u{3164}", "bob\u{fe0f}"]);
    let list = invite(&site, "--list").out();
    assert!(
        list.contains(r"bob\u{3164} ") && list.contains(r"bob\u{fe0f} "),
        "{list}"
    );
    publish(&site, "bob\u{3164}", "-m hi").exits(0);
    assert_eq!(authors(&site), "bob\\u{3164}\n");
    up.awaits(r"admitted bob\u{fe0f} (");
}
