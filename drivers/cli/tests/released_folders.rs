//! Whole folders that release 0.2.0 wrote must keep their data and their decisions.
//!
//! The sets are in `compatibility/`. Never regenerate them. Their keys are public test data, and
//! each log has the facts 1 to 20. Its `.spare` file is left out, because that holds no data.
//!
//! `marked-v2/` holds the backup of a running `up`, which has the mark of a backup, and the folders
//! of its members. `alice` published the facts, and `former` was revoked.
//!
//! `evicting-v2/` holds the folder of a station, whose log is nearly empty and remembers `evict`.
//!
//! `distributor-v1/` holds a realm with a distributor of random keys, which it keeps for 30 days.
//! `alice` published the facts, and the distributor's list has `removed`.
#![cfg(target_os = "linux")]

use crate::common::numbers;
use crate::common::raw_publisher::wall;
use crate::daily_use::site::Site;

/// When the sets were written, in Unix seconds, and the port of their stations.
const WRITTEN_AT: i64 = 1_799_414_507;
const WRITTEN_PORT: &str = ":50897";
const TWO_DAYS: i64 = 2 * 24 * 3600;

/// A site with the files of a set, whose clock begins two days after they were written.
fn site_with(set: &str) -> Option<Site> {
    let site = Site::shifted()?;
    let now = i64::try_from(wall() / 1000).unwrap();
    site.shift(&format!("{:+}", WRITTEN_AT + TWO_DAYS - now));
    let from = format!("{}/tests/compatibility/{set}", env!("CARGO_MANIFEST_DIR"));
    let copy = format!("umask 077 && cp -r '{from}'/. .");
    site.start_script(&copy).exits(0);
    Some(site)
}

#[test]
#[ignore = "slow"]
fn a_backup_of_up_keeps_its_mark_its_sealed_history_and_its_revocation() {
    let Some(site) = site_with("marked-v2") else {
        return;
    };
    for file in ["team/station", "team/operator", "alice/node", "former/node"] {
        let (file, port) = (format!("{file}.toml"), format!(":{}", site.port()));
        site.write(&file, site.read(&file).replace(WRITTEN_PORT, &port));
    }
    site.start("data check team").exits(0);
    let up = site.start("up team").awaits("is ready");
    let _up = up.logged("backup").logged("2027-01-08");

    let replay = "sub demo/acme/a --config alice/node.toml --from invited --since start";
    let replay = site.start(&format!("{replay} --until-now")).exits(1);
    assert_eq!(replay.logged("restored").out(), numbers(1, 21));
    for (name, code) in [("alice", 0), ("former", 4)] {
        site.start(&format!("pub demo/acme/a -m 21 --config {name}/node.toml"))
            .exits(code);
    }
}

#[test]
#[ignore = "slow"]
fn a_log_that_was_told_to_evict_keeps_its_facts_until_it_is_full() {
    let Some(site) = site_with("evicting-v2") else {
        return;
    };
    let station = "station --listen tcp://127.0.0.1:PORT --data data --keep demo --keep-bytes 1MiB";
    let _station = site.start(station).awaits("Ctrl-C");
    let at = "--station tcp://127.0.0.1:PORT";
    let replay = format!("sub demo/a --from open --since start --until-now {at}");
    assert_eq!(site.start(&replay).exits(0).out(), numbers(1, 21));

    // Random bytes fill the log even if it compresses them.
    site.start_script("head -c 1500000 /dev/urandom | base64 -w 100000 >flood")
        .exits(0);
    site.start(&format!("pub demo/flood flood {at}")).exits(0);
    assert_eq!(site.start(&replay).exits(0).out(), "");
}

#[test]
#[ignore = "slow"]
fn a_distributors_folder_keeps_its_keys_and_whom_it_refuses() {
    let Some(site) = site_with("distributor-v1") else {
        return;
    };
    let trust = format!("--trust {}", site.read("demo.trust").trim());
    let station = "station --listen tcp://127.0.0.1:PORT --data data --keep demo --admit members";
    let _station = site.start(&format!("{station} {trust}")).awaits("Ctrl-C");
    let at = "--station tcp://127.0.0.1:PORT";
    site.start(&format!("record renew realm.key acme.key {at}"))
        .exits(0);
    // Only the folder says for how long the keys stay.
    let distributor = format!("distributor run acme --key keys.key {trust} {at}");
    let _distributor = site.start(&distributor).awaits("is ready");

    let member = |name| {
        let files = format!("--key {name}.key --grant {name}.grant");
        format!("demo/acme/a --group demo/acme {files} {trust} {at}")
    };
    let replay = "--from members --since start --until-now";
    let replay = site.start(&format!("sub {} {replay}", member("alice")));
    assert_eq!(replay.exits(0).out(), numbers(1, 21));
    let removed = site.start(&format!("pub {} -m no", member("removed")));
    removed.exits(4).logged("not_a_member");
}
