//! An accident closes a private realm, and never opens it.

use std::fs;

use super::{publish, realm, up};
use crate::daily_use::site::Site;

fn edit(site: &Site, file: &str, more: &str) {
    site.write(file, site.read(file) + more);
}

fn is_refused(site: &Site, name: &str, reason: &str) {
    publish(site, name, "-m hello").exits(4).logged(reason);
}

#[test]
#[ignore = "slow"]
fn a_renewal_beside_a_revocation_does_not_undo_it() {
    let names = ["a", "b", "c", "d", "e", "f"];
    let (site, _up) = realm(&names);
    for (turn, name) in names.into_iter().enumerate() {
        let mut flags = ["--renew", "--revoke"];
        flags.rotate_left(turn % 2);
        let both = flags.map(|flag| (flag, site.start(&format!("invite team {flag} {name}"))));
        for (flag, mut command) in both {
            let code = command.running.wait(crate::common::TIMEOUT);
            assert!(
                code == 0 || (flag, code) == ("--renew", 2),
                "{}",
                command.err()
            );
        }
        is_refused(&site, name, "not_a_member");
    }
}

#[test]
#[ignore = "slow"]
fn a_renewal_keeps_the_grant_of_a_restricted_group() {
    let (site, _up) = realm(&["bob"]);
    let bob = site.read("team/members/bob.id");
    let grant = site.start(&format!("realm grant team/realm.key {bob} demo/acme/pay"));
    let grant = grant.exits(0).out();
    edit(&site, "bob/node.grant", &grant);
    for has_copy in [true, false] {
        if !has_copy {
            fs::remove_dir_all(site.folder.join("bob")).unwrap();
        }
        site.start("invite team --renew bob").exits(0);
        let file = site.read("bob/node.grant");
        assert!(
            file.ends_with(&grant) && file.lines().count() == 2,
            "{file}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn members_without_records_cause_a_warning() {
    let (site, service) = realm(&["bob"]);
    service.stops("-TERM", 0);
    let log = up(&site, "").stops("-TERM", 0).err();
    assert!(!log.contains("revocations"), "{log}");
    fs::remove_dir_all(site.folder.join("team/data")).unwrap();
    up(&site, "").logged("later revocations are lost");
}

#[test]
#[ignore = "slow"]
fn an_empty_or_missing_station_file_opens_nothing() {
    let site = Site::new();
    let service = up(&site, &format!("--reload {}", super::ONLY_THE_GROUP));
    site.start("invite team alice").exits(0);
    let table = site.read("alice/node.toml");
    site.write(
        "stranger.toml",
        Vec::from_iter(table.lines().take(2)).join("\n"),
    );
    let stranger = || site.start("pub demo/public -m text --config stranger.toml");
    let original = site.read("team/station.toml");

    site.write("team/station.toml", "");
    service.running.signal("-HUP");
    let service = service.awaits("reload failed").logged("who it admits");
    stranger().exits(4).logged("not_allowed");
    service.stops("-TERM", 0);
    site.start("up team").exits(2).logged("who it admits");
    assert_eq!(site.read("team/station.toml"), "");

    fs::remove_file(site.folder.join("team/station.toml")).unwrap();
    site.start("up team")
        .exits(2)
        .logged("station.toml is missing");
    assert!(!site.folder.join("team/station.toml").exists());

    site.write(
        "team/station.toml",
        original.replace("demo=members", "demo=open"),
    );
    let _up = up(&site, "");
    stranger().exits(0);
}

#[test]
#[ignore = "slow"]
fn a_permission_for_the_wrong_realm_is_no_protection() {
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    let (original, writer) = (site.read("team/station.toml"), site.keygen("own.key"));
    for filter in ["acme/**", "Demo/**"] {
        let wrong = format!("{filter}=node:{writer}");
        let flag = site.start(&format!("up team --may-publish {wrong}"));
        flag.exits(2).logged("admits nobody");
        site.write(
            "team/station.toml",
            format!("{original}may_publish = [{wrong:?}]\n"),
        );
        site.start("up team").exits(2).logged("would stay open");
        let check = site.start("config check team/station.toml");
        check.exits(0).logged("admits nobody");

        let own = format!("--may-publish demo/acme/**=node:{writer}");
        up(&site, &own).logged("admits nobody").stops("-TERM", 0);
        site.write("team/station.toml", &original);
    }
}

#[test]
#[ignore = "slow"]
fn permissions_and_a_longer_age_outlast_their_run() {
    let (site, service) = realm(&["alice", "bob"]);
    service.stops("-TERM", 0);
    edit(&site, "team/station.toml", "# The operator's remark.\n");
    let writer = |name: &str| {
        let id = site.read(&format!("team/members/{name}.id"));
        format!("--may-publish demo/acme/**=node:{}", id.trim())
    };
    let first = up(&site, &format!("{} --keep demo=30d", writer("alice")));
    first
        .logged("saved may_publish")
        .logged("saved keep")
        .stops("-TERM", 0);
    let saved = site.read("team/station.toml");
    assert!(saved.contains("# The operator's remark."), "{saved}");

    // Flags that the file already decides apply to their run alone.
    let other = up(&site, &format!("{} --keep demo=7d", writer("bob")));
    publish(&site, "bob", "-m hello").exits(0);
    other.stops("-TERM", 0);
    assert_eq!(site.read("team/station.toml"), saved);

    let _plain = up(&site, "").logged("for 30d");
    is_refused(&site, "bob", "not_permitted");
    publish(&site, "alice", "-m hello").exits(0);
}

#[test]
fn the_check_of_a_file_tries_its_peers_with_its_address() {
    let site = Site::new();
    let peer = site.keygen("peer.key");
    for (listen, code) in [("tcp", 2), ("tls", 0)] {
        let peers = format!("peers = ['tls://{peer}@127.0.0.1:7401']");
        site.write(
            "a.toml",
            format!("[station]\nlisten = '{listen}://127.0.0.1:7400'\n{peers}\n"),
        );
        let log = site.start("config check a.toml").exits(code).err();
        assert_eq!(log.contains("a.toml:3: station.peers"), code == 2, "{log}");
    }
}

#[test]
#[ignore = "slow"]
fn a_name_may_have_combining_marks_and_either_composition() {
    let (site, _up) = realm(&["प्रिया", "Jose\u{301}"]);
    publish(&site, "प्रिया", "-m hello").exits(0);
    let twin = site.start("invite team Jos\u{e9}");
    twin.exits(2).logged("a member has this name");
    site.start("invite team --revoke Jose\u{301}").exits(0);
    is_refused(&site, "Jos\u{e9}", "not_a_member");
}

#[test]
#[ignore = "slow"]
fn a_publication_outside_the_group_causes_one_warning() {
    let site = Site::new();
    let _up = up(&site, super::ONLY_THE_GROUP);
    site.start("invite team alice").exits(0);
    let outside = site.start("pub demo/hr/pay --config alice/node.toml");
    let log = outside.feed("one\ntwo\n").exits(0).err();
    assert_eq!(log.matches("warning: not sealed").count(), 1, "{log}");
    let log = publish(&site, "alice", "-m hello").exits(0).err();
    assert!(!log.contains("not sealed"), "{log}");
}

#[test]
#[ignore = "slow"]
fn a_theft_that_is_neither_saved_nor_sent_is_not_promised_for_the_next_start() {
    let (site, service) = realm(&["eve"]);
    service.stops("-TERM", 0);
    site.write("team/realm.key.terms", "damaged");
    let revoke = site.start("invite team --revoke eve --stolen").exits(2);
    let log = revoke.logged("the terms are not saved").err();
    assert!(!log.contains("takes effect"), "{log}");
}

#[test]
#[ignore = "slow"]
fn a_quota_outlasts_its_run_unless_the_file_has_one() {
    let site = Site::new();
    for flags in ["--keep-quota 1kB", "--keep-quota 1GiB"] {
        up(&site, flags).stops("-TERM", 0);
    }
    let service = up(&site, "");
    site.start("invite team alice").exits(0);
    publish(&site, "alice", &format!("-m {}", "x".repeat(1000))).exits(0);
    let _refused = publish(&site, "alice", "-m more");
    service.awaits("quota_used");
}
