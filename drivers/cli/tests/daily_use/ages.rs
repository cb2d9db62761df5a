//! A new log needs an age, and an existing or a lost one does not.

mod backbone;
mod times;
mod up;

use tidings::RealmId;

use crate::daily_use::site::{Process, Site, is_available};

const ASKS: &str = "a new log needs an age";
const WARNS: &str = "has no log and no age";

fn station(site: &Site, flags: &str) -> Process {
    site.start(&format!("station --listen tcp://127.0.0.1:0 {flags}"))
}

/// Waits until a station or `up` has started, stops it, and returns its log.
#[track_caller]
fn log_of(process: Process) -> String {
    process.awaits("Ctrl-C").stops("-TERM", 0).err()
}

#[track_caller]
fn keeps(process: Process, how_long: &str) -> String {
    let log = log_of(process);
    let line = format!("keeping realm \"demo\" {how_long},");
    assert!(log.contains(&line), "{log}");
    log
}

#[track_caller]
fn refuses(process: Process, part: &str) -> Process {
    process.awaits("cannot ").exits(2).logged(part)
}

fn log_name(realm: &str) -> String {
    format!("{}.sqlite", RealmId::of_name(realm))
}

fn run(site: &Site, script: &str) {
    site.start_script(script).exits(0);
}

#[test]
fn a_station_asks_for_the_age_of_a_new_log_and_leaves_nothing_behind() {
    let site = Site::new();
    site.write("file", "[station]\ndata = 'data'\nkeep = ['demo']\n");
    site.start("config check file").exits(0);
    for flags in [
        "--data data --keep demo",
        "--data data --keep a=7d --keep demo",
        "--data data --keep demo --alone",
        "--config file",
    ] {
        refuses(station(&site, flags), ASKS).logged("--keep demo=7d or --keep demo=forever");
        assert!(!site.folder.join("data").exists(), "{flags}");
    }
    let first = station(&site, "--config file --keep demo=forever");
    keeps(first, "forever");
    let log = keeps(station(&site, "--config file"), "forever");
    assert!(!log.contains("warning"), "{log}");
}

#[test]
fn a_used_folder_asks_for_the_age_of_a_further_log() {
    let site = Site::new();
    log_of(station(&site, "--data data"));
    refuses(station(&site, "--data data --keep demo"), ASKS);
    log_of(station(&site, "--data data --keep demo=7d"));
    let further = station(&site, "--data data --keep demo --keep shop");
    refuses(further, "--keep shop=7d");
}

#[test]
fn a_new_log_takes_the_age_of_the_file_if_the_flag_has_none() {
    let site = Site::new();
    site.write("file", "[station]\ndata = 'data'\nkeep = ['demo=30d']\n");
    keeps(station(&site, "--config file --keep demo"), "for 30d");
}

#[test]
fn a_station_recreates_a_lost_log_with_a_warning() {
    let (site, log) = (Site::new(), log_name("demo"));
    site.keygen("key");
    for (flags, loss) in [
        ("--data a --key key --keep b=1d", format!("rm a/{log}")),
        ("--data b", format!("rm b/{log:.8}*")),
        ("--data d --key key", "rm -r d".into()),
        (
            "--data c --key key",
            format!("$T data backup c copy && rm -r c && mv copy c && rm c/{log}*"),
        ),
    ] {
        log_of(station(&site, &format!("{flags} --keep demo=1d")));
        run(&site, &loss);
        let log = keeps(station(&site, &format!("{flags} --keep demo")), "for 1d");
        assert!(log.contains(WARNS), "{loss}: {log}");
    }
}

#[test]
fn a_station_starts_with_its_key_in_a_read_only_folder() {
    if !is_available("unshare -rm true") {
        return;
    }
    let site = Site::new();
    run(&site, "mkdir keys && $T keygen keys/key");
    let line = "$T station --listen tcp://127.0.0.1:0 --key keys/key --data data --keep demo=1d";
    let mounted = format!("unshare -rm sh -c 'mount --bind -o ro keys keys && exec {line}'");
    assert!(log_of(site.shell(&mounted)).contains("cannot use"));
}

#[test]
fn a_drill_starts_on_a_copy_that_lacks_a_log() {
    let site = Site::new();
    log_of(station(&site, "--data data --keep a=1d"));
    let drill = station(&site, "--data data --keep a --keep demo --alone");
    assert!(keeps(drill, "for 1d").contains(WARNS));
}

#[test]
fn a_station_takes_no_age_for_the_name_of_a_new_realm() {
    let site = Site::new();
    for age in ["30d", "forever", "6M", "30"] {
        let flags = format!("--data data --keep demo --keep {age}");
        refuses(station(&site, &flags), "that is an age").logged("--keep demo=30d");
    }
    log_of(station(&site, "--data data --keep 3d=7d"));
    let log = log_of(station(&site, "--data data --keep 3d"));
    assert!(log.contains("keeping realm \"3d\" for 7d"), "{log}");
}
