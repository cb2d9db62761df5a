//! A backup is complete or absent.

mod fixtures;
mod restores;

use std::fs;
use std::os::unix::fs::{MetadataExt, lchown, symlink};

use tidings::RealmId;
use tidings_tokio::LogStore;

use super::{Kept, check, filled, log_in, restored, tree};
use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site, is_available};

/// Whether anything of a backup is left, in the station's folder or beside the destination.
fn has_leftovers(site: &Site) -> bool {
    let names = tree(&site.folder).into_iter();
    let mut extensions = names.filter_map(|path| Some(path.extension()?.to_str()?.to_owned()));
    extensions.any(|extension| extension.starts_with("backup-") || extension == "incomplete")
}

fn back_up_under_load(backups: usize) {
    let (site, station) = filled(1);
    let live = site.start(&format!("sub demo/a --from open {}", station.at));
    let live = live.awaits("carried by");
    site.shell("mkfifo lines").exits(0);
    let _source = site.shell("seq 1 1000000000 > lines");
    let publisher = site.shell(&format!("$T pub demo/a {} < lines", station.at));
    // A station delivers a line in the same step in which it acknowledges it.
    let delivered = || 1 + live.out().matches('\n').count() as u64;
    let mut acknowledged = Vec::new();
    for backup in 0..backups {
        let before = delivered();
        wait_until(|| delivered() > before);
        acknowledged.push(delivered());
        site.start(&format!("data backup data copy{backup}"))
            .exits(0);
    }
    drop((publisher, live));
    for (backup, acknowledged) in acknowledged.into_iter().enumerate() {
        let copy = format!("copy{backup}");
        let entries = check(&site, &copy, 0)[0]["entries"].as_u64().unwrap();
        println!("{copy} has {entries} entries, and needs {acknowledged}");
        assert!(entries >= acknowledged);
        assert!(restored(&site, &copy) == numbers(0, entries), "{copy}");
        fs::remove_dir_all(site.folder.join(copy)).unwrap();
    }
    wait_until(|| !has_leftovers(&site));
}

#[test]
#[ignore = "slow"]
fn a_few_backups_under_full_load_have_every_acknowledged_line() {
    back_up_under_load(2);
}

#[test]
#[ignore = "checks and replays 20 backups"]
fn each_of_20_backups_under_full_load_has_every_acknowledged_line() {
    back_up_under_load(20);
}

#[test]
fn a_backup_follows_links_and_is_private_to_its_maker() {
    let (site, station) = filled(10);
    station.stop();
    let at = |name| site.folder.join(name);
    fs::create_dir_all(at("private/service")).unwrap();
    symlink("private/service", at("service")).unwrap();
    symlink("../../data", at("service/data")).unwrap();
    site.write("service/notes", "text");
    site.chmod("service/notes", 0o444);
    site.start("data backup service copy").exits(0);
    for path in tree(&at("copy")).into_iter().chain([at("copy")]) {
        let found = fs::symlink_metadata(&path).unwrap();
        let private = if found.is_dir() { 0o040_700 } else { 0o100_600 };
        assert_eq!(found.mode(), private, "{}", path.display());
    }
    assert_eq!(site.read("copy/notes"), "text");
    assert_eq!(restored(&site, "copy/data"), numbers(0, 10));
}

#[test]
fn root_backs_up_the_station_of_another_user() {
    const AS_SERVICE: &str = "setpriv --reuid 61234 --regid 61234 --clear-groups";
    if !is_available(&format!("{AS_SERVICE} true")) {
        return;
    }
    // The service must be able to reach the binary and its folder, wherever the checkout is.
    let (public, mut site) = (tempfile::tempdir().unwrap(), Site::new());
    site.folder = public.path().to_owned();
    site.shell(r#"sh -c 'cp "$T" tidings && chmod 755 . tidings'"#)
        .exits(0);
    let data = site.folder.join("data");
    fs::create_dir(&data).unwrap();
    lchown(&data, Some(61234), Some(61234)).unwrap();
    let line = format!("{AS_SERVICE} ./tidings station {} --data data", Kept::FLAGS);
    let station = Kept::of(site.shell(&line));
    station.publish(&site, 0, 10);
    site.shell("sh -c 'umask 077; $T data backup data copy'")
        .exits(0);
    for path in tree(&site.folder.join("copy")) {
        assert_eq!(path.metadata().unwrap().uid(), 0, "{}", path.display());
    }
    assert_eq!(restored(&site, "copy"), numbers(0, 10));

    site.write("secret", "of root");
    symlink("../secret", data.join("planted")).unwrap();
    lchown(data.join("planted"), Some(61234), None).unwrap();
    let refused = site.start("data backup data other").exits(2);
    refused.logged("different owners");
}

#[test]
fn a_refused_backup_changes_nothing() {
    let (site, station) = filled(1);
    station.stop();
    let at = |name| site.folder.join(name);
    fs::create_dir(at("empty")).unwrap();
    fs::create_dir(at("looped")).unwrap();
    symlink(".", at("looped/again")).unwrap();
    symlink("data", at("alias")).unwrap();
    let listed = || [tree(&at("data")), tree(&at("empty"))];
    let before = listed();
    for (paths, cause) in [
        ("data empty", "empty exists"),
        ("data data", "data exists"),
        ("data data/copy", "lies inside"),
        ("data alias/copy", "lies inside"),
        ("data missing/copy", "create the folder above it"),
        ("empty copy", "neither records.redb nor a log"),
        ("missing copy", "cannot read missing"),
        ("looped copy", "forms a loop"),
    ] {
        site.start(&format!("data backup {paths}"))
            .exits(2)
            .logged(cause);
    }
    assert_eq!(listed(), before);
    assert_eq!(fs::read_dir(&site.folder).unwrap().count(), 4);
}

/// Starts a backup that waits for a frozen station.
fn waiting_backup(site: &Site, station: &Kept) -> Process {
    station.process.running.signal("-STOP");
    let backup = site.start("data backup data copy");
    wait_until(|| {
        log_in(site, "data")
            .with_added_extension("backup-request")
            .exists()
    });
    backup
}

#[test]
fn an_interrupted_backup_leaves_nothing() {
    let (site, station) = filled(1);
    waiting_backup(&site, &station).stops("-INT", 2);
    assert!(!has_leftovers(&site) && !site.folder.join("copy").exists());
}

#[test]
fn a_killed_backup_fails_the_check_and_does_not_hinder_the_next() {
    let (site, station) = filled(10);
    drop(waiting_backup(&site, &station));
    station.process.running.signal("-CONT");
    assert!(!site.folder.join("copy").exists());
    let checked = site.start("data check copy.incomplete").exits(2);
    checked.logged("did not finish");

    station.publish(&site, 10, 20);
    site.start("data backup data copy").exits(0);
    assert_eq!(restored(&site, "copy"), numbers(0, 20));
    wait_until(|| !has_leftovers(&site));
}

#[test]
fn a_backup_finishes_alone_if_the_station_dies() {
    let (site, station) = filled(100);
    let backup = waiting_backup(&site, &station);
    drop(station);
    backup.exits(0);
    assert!(!has_leftovers(&site));
    assert_eq!(check(&site, "copy", 0)[0]["entries"], 100);
    assert_eq!(restored(&site, "copy"), numbers(0, 100));
}

#[test]
#[ignore = "slow"]
fn a_station_that_never_answers_is_named() {
    let site = Site::new();
    let _held = LogStore::open(&site.folder.join("data"), RealmId::of_name("demo")).unwrap();
    let backup = site.start("data backup data copy").exits(2);
    backup
        .logged("has not answered")
        .logged("stop it for the backup");
    assert!(!has_leftovers(&site) && !site.folder.join("copy").exists());
}

#[test]
fn a_backup_fills_neither_its_own_disk_nor_that_of_the_station() {
    if !is_available("unshare -m mount -t tmpfs tmpfs /mnt") {
        return;
    }
    let (site, _station) = filled(1000);
    fs::create_dir(site.folder.join("small")).unwrap();
    let mount = |size| format!("unshare -m sh -c 'mount -t tmpfs -o size={size} tmpfs small &&");
    let line = "! $T data backup data small/copy && ls -A small'";
    let backup = site.shell(&format!("{} {line}", mount("64k"))).exits(0);
    assert_eq!(backup.logged("name another disk").out(), "");

    let line = format!("exec $T station {} --data small'", Kept::FLAGS);
    let cramped = Kept::of(site.shell(&format!("{} {line}", mount("30m"))));
    let enter = format!("nsenter -m -w -t {}", cramped.process.running.0.id());
    let backup = site.shell(&format!("{enter} $T data backup small copy"));
    backup.exits(2).logged("stop the station for the backup");
    cramped.publish(&site, 0, 10);
    assert!(!has_leftovers(&site) && !site.folder.join("copy").exists());
}
