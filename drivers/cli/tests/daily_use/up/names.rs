//! A name stands for the key that the operator means.

use serde_json::Value;

use super::{publish, realm, up};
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
fn a_key_that_is_invited_again_keeps_its_name() {
    let (site, _up) = realm(&["desk", "ann --for 1h"]);
    publish(&site, "ann", "-m hi").exits(0);
    let ann = id(&site, "ann");
    invite(&site, &format!("ben --id {ann}"))
        .logged("this key stays ann")
        .logged("a new key");
    assert_eq!(authors(&site), "ann\n");
    invite(&site, "--revoke ben");
    assert_eq!(state(&site, &ann), "revoked");
}

#[test]
#[ignore = "slow"]
fn a_former_key_cannot_return_while_another_member_has_its_name() {
    let (site, _up) = realm(&["lap"]);
    let [first, second] = replace_lap(&site);
    for line in [
        format!("invite team spare --id {first}"),
        format!("invite team --json --id {first}"),
        format!("realm admit team/realm.key {first} --config team/operator.toml"),
    ] {
        site.start(&line).exits(2).logged("its first name lap");
    }
    assert_eq!(state(&site, &first), "revoked");
    assert!(!site.folder.join("spare").exists());
    assert!(!site.folder.join("team/members/spare.id").exists());

    invite(&site, "--revoke lap");
    let both = format!("realm admit team/realm.key {first} {second} --config team/operator.toml");
    site.start(&both).exits(2).logged("its first name lap");
    invite(&site, &format!("spare --id {first}"));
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

#[test]
#[ignore = "slow"]
fn a_key_that_returns_under_another_name_is_told_its_own_topics() {
    let site = Site::new();
    let _up = up(&site, "--may-publish demo/sensors/*/**=own");
    invite(&site, "valve");
    invite(&site, "--revoke valve");
    invite(&site, &format!("boiler --id {}", id(&site, "valve")))
        .logged("own gives it demo/sensors/valve/**, and no topics of boiler");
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
