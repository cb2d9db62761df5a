//! What the operator of a realm meets: its first start, other users, failures and long stops.

use std::fs;
use std::os::unix::fs::MetadataExt;

use super::invitations::state;
use super::{publish, realm, up};
use crate::common::wait_until;
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Site, is_available};

#[test]
fn a_first_start_logs_only_what_a_new_user_needs() {
    let site = Site::new();
    let log = up(&site, "").awaits("distributor is ready").err();
    let starts = Vec::from_iter(log.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(
        starts,
        ["created", "keeping", "key:", "distributor"],
        "{log}"
    );
}

#[test]
#[ignore = "slow"]
fn a_new_folder_keeps_what_its_first_start_says() {
    for (flags, age) in [("--keep 7d", "7d"), ("--keep demo=10m", "10m")] {
        let site = Site::new();
        up(&site, flags).stops("-TERM", 0);
        up(&site, "").logged(&format!("keeping realm \"demo\" for {age}"));
    }
}

#[test]
#[ignore = "slow"]
fn a_new_folder_derives_its_keys_unless_they_are_to_be_erased() {
    for (flags, derives) in [
        ("", true),
        ("--keep-keys forever", true),
        ("--keep-keys 1h", false),
    ] {
        let site = Site::new();
        let has_secret = || site.folder.join("team/distributor.key.secret").exists();
        up(&site, flags).stops("-TERM", 0);
        up(&site, "").stops("-TERM", 0);
        assert_eq!(has_secret(), derives, "{flags}");
        up(&site, "--derive-keys").stops("-TERM", 0);
        assert!(has_secret());
    }
}

#[test]
#[ignore = "slow"]
fn a_renewal_that_cannot_read_its_list_fails_the_health_check() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site, "--metrics 127.0.0.1:0");
    let http = between(&service.err(), "http://", "/metrics");
    let get = |path: &str| request(&http, &format!("GET {path}"));
    assert_eq!(get("/healthz").0, 200);
    let list = site.read("team/org.key.records");
    site.write("team/org.key.records", "{");
    site.shift("+40m");
    wait_until(|| get("/healthz").1.contains("org.key.records"));
    assert_eq!(get("/healthz").0, 503);
    assert!(get("/metrics").1.contains("tidings_realm_failing 1"));

    site.write("team/org.key.records", list);
    site.shift("+41m");
    wait_until(|| get("/healthz").0 == 200);
}

#[test]
#[ignore = "slow"]
fn the_files_that_root_changes_stay_with_the_owner_of_the_folder() {
    let (site, _up) = realm(&[]);
    let team = site.folder.join("team");
    if !is_available(&format!("chown -R 4711:4711 {}", team.display())) {
        return;
    }
    for line in ["alice", "--revoke alice"] {
        site.start(&format!("invite team {line}")).exits(0);
    }
    for file in [
        "realm.key.records",
        "realm.key.terms",
        "org.key.records",
        "members",
        "members/alice.id",
    ] {
        let found = fs::metadata(team.join(file)).unwrap();
        assert_eq!((found.uid(), found.gid()), (4711, 4711), "{file}");
    }
}

#[test]
#[ignore = "slow"]
fn an_invitation_that_cannot_be_written_says_how_to_revoke_its_node() {
    let (site, _up) = realm(&[]);
    let (reader, closed) = std::io::pipe().unwrap();
    drop(reader);
    let into_pipe = site.start_with("invite team --json", |command| command.stdout(closed));
    for failed in [into_pipe, site.shell("$T invite team --json >/dev/full")] {
        let log = failed.exits(2).err();
        let node = between(&log, "invite team --revoke ", "\n");
        let revoke = site.start(&format!("invite team --revoke {node}")).exits(0);
        assert!(!revoke.err().contains("typing error"), "{}", revoke.err());
    }
}

#[test]
#[ignore = "slow"]
fn one_command_restores_all_lapsed_members_but_the_revoked() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site, "");
    for line in [
        "alice",
        "bob",
        "eve",
        "mallory",
        "guest --for 30d",
        "--revoke eve",
    ] {
        site.start(&format!("invite team {line}")).exits(0);
    }
    // Only the station keeps this revocation.
    let list = site.read("team/realm.key.records");
    site.start("invite team --revoke mallory").exits(0);
    service.stops("-TERM", 0);
    site.write("team/realm.key.records", list);
    site.shift("+32d");
    site.start("invite team --renew --all").exits(3);

    let _up = up(&site, "").logged("--renew --all");
    publish(&site, "alice", "-m hi").exits(4);
    let restored = site.start("invite team --renew --all").exits(0).out();
    assert!(restored.starts_with("restored 2,"), "{restored}");
    for (name, code) in [
        ("alice", 0),
        ("bob", 0),
        ("eve", 4),
        ("mallory", 4),
        ("guest", 4),
    ] {
        publish(&site, name, "-m hi").exits(code);
    }
    assert_eq!(state(&site, "mallory"), "revoked");
}

#[test]
#[ignore = "slow"]
fn one_command_restores_lapsed_split_services() {
    let Some(site) = Site::shifted() else { return };
    let service = up(&site, "");
    site.start("invite team alice").exits(0);
    service.stops("-TERM", 0);
    site.shift("+31d");
    let _station = site
        .start("station --config team/station.toml")
        .awaits("listening on");
    let renew = "record renew team/realm.key team/org.key --config team/operator.toml";
    site.start(renew).exits(4).logged("--renew --all");
    let line = "distributor run acme --key team/distributor.key --config team/operator.toml";
    let distributor = site.start(&format!("{line} --data team/data --extend-grants"));
    site.start("invite team --renew --all").exits(0);
    site.start(renew).exits(0);
    let _distributor = distributor.awaits("is ready");
    publish(&site, "alice", "-m hi").exits(0);
}
