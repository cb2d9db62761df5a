//! The age of the realm of `tidings up`, and of its relays.

use tidings_faults::pipeline::reserve_port;

use super::{ASKS, WARNS, keeps, log_name, log_of, refuses, run, station};
use crate::daily_use::site::{Process, Site};

fn up(site: &Site, flags: &str) -> Process {
    let listen = "--listen tcp://127.0.0.1:PORT";
    site.start(&format!("up team --group demo/acme {listen} {flags}"))
}

fn set_keep(site: &Site, file: &str, entries: &str) {
    let script = format!("sed -i 's/^keep = .*/keep = [{entries}]/' {file}");
    run(site, &script);
}

/// Returns a folder as release 0.2.0 left it after `--keep WORD`.
fn with_stray_realm(word: &str) -> Site {
    let site = Site::new();
    log_of(up(&site, &format!("--keep demo=7d --keep {word}=1d")));
    let entries = format!("\"demo=7d\", \"{word}\"");
    set_keep(&site, "team/station.toml", &entries);
    site
}

#[test]
fn a_new_folder_needs_one_clear_age_and_a_refusal_leaves_no_folder() {
    let site = Site::new();
    for (flags, why) in [
        ("", "up team --group demo/acme --keep 7d"),
        ("--keep demo", ASKS),
        ("--keep shop=7d", ASKS),
        ("--keep 6M", "ambiguous"),
        ("--keep 30", "add a unit"),
        ("--keep 30d --keep demo=7d", "two ages"),
    ] {
        refuses(up(&site, flags), why);
        assert!(!site.folder.join("team").exists(), "{flags}");
    }
}

#[test]
fn a_bare_age_applies_to_the_folders_realm_and_is_saved() {
    let site = Site::new();
    for (flags, how_long) in [
        ("--keep 30d", "for 30d"),
        ("", "for 30d"),
        ("--keep demo --keep forever", "forever"),
    ] {
        let log = keeps(up(&site, flags), how_long);
        assert_eq!(log.matches("keeping realm").count(), 1, "{log}");
        assert!(!log.contains("only to this run"), "{log}");
    }
    let settings = site.read("team/station.toml");
    assert!(settings.contains("keep = [\"demo=forever\"]"), "{settings}");
    refuses(up(&site, "--keep shop"), "--keep shop=7d");
}

#[test]
fn an_interrupted_setup_still_asks() {
    let site = Site::new();
    run(&site, "mkdir -m 700 team");
    site.write("team/operator.toml", "[node]\ngroup = 'demo/acme'\n");
    refuses(up(&site, ""), ASKS);
    keeps(up(&site, "--keep 2d"), "for 2d");
}

#[test]
fn a_prepared_file_can_state_the_age() {
    let site = Site::new();
    let prepare = |keep: &str| {
        run(&site, "mkdir -p team && rm -f team/station.toml");
        site.write("team/station.toml", format!("[station]\n{keep}\n"));
        site.chmod("team/station.toml", 0o444);
    };
    for keep in ["", "keep = ['demo']"] {
        prepare(keep);
        refuses(up(&site, ""), ASKS);
        assert!(!site.folder.join("team/operator.toml").exists());
    }
    prepare("keep = ['demo=90d']");
    keeps(up(&site, ""), "for 90d");
}

#[test]
fn an_empty_realm_that_is_named_like_an_age_gives_way_to_that_age() {
    for (word, flags, how_long) in [
        ("30d", "--keep 30d", "for 30d"),
        ("30d", "", "for 30d"),
        ("1h", "", "for 7d"),
    ] {
        let site = with_stray_realm(word);
        for flags in [flags, ""] {
            let log = keeps(up(&site, flags), how_long);
            assert_eq!(log.matches("keeping realm").count(), 1, "{log}");
        }
        assert!(!site.folder.join("team/data").join(log_name(word)).exists());
    }
}

#[test]
fn a_folder_that_has_run_with_an_unclear_age_still_starts() {
    let log = keeps(up(&with_stray_realm("6M"), "--keep 6M"), "for 7d");
    assert!(log.contains("\"6M\" is the name of a realm"), "{log}");
    let two_ages = "--keep demo=90d --keep 30d";
    keeps(up(&with_stray_realm("30d"), two_ages), "for 90d");
}

#[test]
fn a_realm_with_a_rule_or_entries_keeps_a_name_that_reads_as_an_age() {
    let site = with_stray_realm("3d");
    let flags = "--keep 3d --admit demo=members --admit 3d=open";
    let service = up(&site, flags).awaits("Ctrl-C");
    site.start("pub 3d/a -m model --station tcp://127.0.0.1:PORT")
        .exits(0);
    service.stops("-TERM", 0);
    let log = keeps(up(&site, "--keep 3d"), "for 7d");
    assert!(log.contains("its log has 1 entries"), "{log}");
}

#[test]
fn a_folder_that_has_lost_its_data_starts_without_a_flag() {
    let site = Site::new();
    // A folder of 0.2.0 has no list of its logs, and gives the gap too.
    let running = up(&site, "--keep 30d").awaits("is ready");
    run(&site, "$T invite team alice");
    log_of(running);
    run(&site, "rm -r team/data team/station.key.logs");
    let restarted = up(&site, "--keep demo").awaits("log_lost_entries");
    assert!(keeps(restarted, "for 30d").contains("has no records"));
    run(&site, "rm -r team/data");
    set_keep(&site, "team/station.toml", "\"demo\"");
    assert!(keeps(up(&site, ""), "for 1d").contains(WARNS));
}

#[test]
fn a_relay_gets_the_age_of_the_log_and_never_asks() {
    let site = Site::new();
    log_of(up(&site, "--keep demo=30d"));
    set_keep(&site, "team/station.toml", "\"demo\"");
    log_of(up(&site, ""));
    let port = reserve_port();
    let at = port.local_addr().unwrap();
    site.start(&format!("invite team relay --station {at} --untrusted"))
        .exits(0);
    keeps(station(&site, "--config relay/station.toml"), "for 30d");

    // Release 0.2.0 could write these entries.
    set_keep(&site, "relay/station.toml", "\"demo\", \"30d\"");
    run(&site, "rm -r relay/data");
    let log = keeps(station(&site, "--config relay/station.toml"), "for 1d");
    assert!(log.contains(WARNS), "{log}");

    site.start("invite team --renew relay").exits(0);
    keeps(station(&site, "--config relay/station.toml"), "for 30d");
    assert!(
        !site
            .folder
            .join("relay/data")
            .join(log_name("30d"))
            .exists()
    );
}
