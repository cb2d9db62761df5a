//! What `up` says when it starts on a backup.

use std::time::UNIX_EPOCH;

use serde_json::Value;

use super::{publish, realm, sub};
use crate::common::raw_publisher::wall;
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site};

const WARNING: &str = "is a backup from ";

fn start(site: &Site, line: &str) -> Process {
    site.start(line).awaits("is ready")
}

#[test]
#[ignore = "slow"]
fn a_restored_realm_gives_the_date_of_its_backup_and_says_what_is_lost() {
    let (site, service) = realm(&["alice", "eve"]);
    publish(&site, "alice", "-m hello").exits(0);
    let before = wall();
    site.start("data backup team copy").exits(0);
    let made = before..=wall();
    let records = |folder| {
        let check = site.start(&format!("data check {folder} --json")).exits(0);
        let store: Value = check.out().lines().nth(1).unwrap().parse().unwrap();
        store["records"].as_u64().unwrap()
    };
    site.start("invite team --revoke eve").exits(0);
    site.start("data backup team later").exits(0);
    service.stops("-TERM", 0);
    assert!(records("later") >= 4 && records("later") == records("team"));
    let original = start(&site, "up team").stops("-TERM", 0).err();
    assert!(!original.contains(WARNING), "{original}");
    let drill = start(&site, "up copy --alone").stops("-TERM", 0);
    drill.logged(WARNING);

    let lost = "later invitations, revocations and rekeys are lost";
    let restored = start(&site, "up copy").logged(lost);
    let date = humantime::parse_rfc3339(&between(&restored.err(), WARNING, ",")).unwrap();
    let date = u64::try_from(date.duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap();
    assert!(made.contains(&date), "{date}");
    let replay = sub(&site, "alice", "--since start --until-now").exits(1);
    assert_eq!(replay.logged("restored").out(), "hello\n");
    site.start("invite copy --revoke eve").exits(0);
    publish(&site, "eve", "-m back").exits(4);
    restored.stops("-TERM", 0);
    let again = start(&site, "up copy").stops("-TERM", 0).err();
    assert!(!again.contains(WARNING), "{again}");
}
