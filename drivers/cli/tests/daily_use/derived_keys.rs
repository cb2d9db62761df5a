//! A distributor with a secret: backups, restores, rekeys and wrong clocks.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use serde_json::Value;
use tidings_common::files::SecretFile;

use crate::common::numbers;
use crate::daily_use::site::{Process, Site, windows};

const NEW: &str = "up team --group demo/acme --listen tcp://127.0.0.1:PORT --keep demo=forever";
const SECRET: &str = "team/distributor.key.secret";
const PERIODS: &str = "team/data/periods.keys";

fn up(site: &Site, folder: &str) -> Process {
    site.start(&format!("up {folder}")).awaits("is ready")
}

/// Creates a stopped folder with the member alice, and with random keys.
fn with_random_keys(site: &Site) {
    let up = site
        .start(&format!("{NEW} --keep-keys 1000d"))
        .awaits("is ready");
    site.start("invite team alice").exits(0);
    let log = up.stops("-TERM", 0).err();
    assert!(!log.contains("periods.keys"), "{log}");
    assert!(!site.folder.join(SECRET).exists());
}

fn derive_keys(site: &Site) {
    let file = SecretFile::beside(site.folder.join("team/distributor.key"));
    file.create(Duration::from_secs(900)).unwrap();
}

/// Starts a folder with the member alice, and with a secret.
fn realm(site: &Site) -> Process {
    with_random_keys(site);
    derive_keys(site);
    up(site, "team")
}

fn publisher(site: &Site, flags: &str) -> Process {
    site.start(&format!(
        "pub demo/acme/news --config alice/node.toml {flags}"
    ))
}

fn send(site: &Site, text: &str) {
    publisher(site, &format!("-m {text} --wait 45s")).exits(0);
}

fn reader(site: &Site, flags: &str) -> Process {
    site.start(&format!(
        "sub demo/acme/news --config alice/node.toml --from open {flags}"
    ))
}

/// The payloads of the whole history, which must all open.
fn history(site: &Site) -> String {
    reader(site, "--since start --until-now").exits(0).out()
}

#[test]
#[ignore = "slow"]
fn a_backup_of_the_first_day_opens_the_log_of_a_year_later() {
    let Some(site) = Site::shifted() else { return };
    let mut service = realm(&site);
    site.start("data backup team backup").exits(0);
    let mut sent = String::new();
    for day in (0..=375).step_by(25) {
        service.stops("-TERM", 0);
        site.shift(&format!("+{day}d"));
        service = up(&site, "team");
        send(&site, &format!("day{day}"));
        sent += &format!("day{day}\n");
    }
    service.stops("-TERM", 0);
    // Only the log survives the host. The backup's members have lapsed since.
    site.shell("cp team/data/*.sqlite backup/data/").exits(0);
    site.shell("rm -rf team alice backup/data/*.sqlite-wal")
        .exits(0);
    let _up = up(&site, "backup");
    site.start("invite backup bob").exits(0);
    let all = "sub demo/acme/news --config bob/node.toml --from open --since start --until-now";
    assert_eq!(site.start(all).exits(0).out(), sent);
}

#[test]
#[ignore = "slow"]
fn an_hour_old_backup_takes_over_under_a_running_publisher() {
    let Some(site) = Site::shifted() else { return };
    let mut service = realm(&site);
    site.start("data backup team backup").exits(0);
    service.stops("-TERM", 0);
    site.shift("+1h");
    service = up(&site, "team");
    let live = reader(&site, "").awaits("carried by");
    let publisher = publisher(&site, "").feed("first\n");
    live.awaits("first\n").stops("-TERM", 0);
    service.running.signal("-KILL");
    service.running.0.wait().unwrap();

    // These are sealed with a key from the lost host.
    let publisher = publisher.feed(numbers(0, 100));
    let _up = up(&site, "backup");
    publisher.feed(numbers(100, 200)).exits(0);
    let replay = reader(&site, "--since start --until-now").exits(1);
    let opened = replay.logged("(restored:").out();
    assert_eq!(opened.trim_start_matches("first\n"), numbers(0, 200));
}

#[test]
#[ignore = "slow"]
fn facts_from_before_the_secret_and_from_before_a_rekey_stay_open() {
    let site = Site::new();
    with_random_keys(&site);
    let service = up(&site, "team");
    send(&site, "random");
    site.start("distributor rekey team/distributor.key")
        .exits(2)
        .logged("--derive-keys");
    service.stops("-TERM", 0);
    derive_keys(&site);
    let service = up(&site, "team");
    send(&site, "first");
    site.start("distributor rekey team/distributor.key --at 2h")
        .exits(0);
    let service = service.awaits("derived from 2 secrets");
    send(&site, "early");
    site.start("distributor rekey team/distributor.key")
        .exits(0)
        .logged("back the file up");
    let service = service.awaits("derived from 3 secrets");
    send(&site, "second");
    assert_eq!(history(&site), "random\nfirst\nearly\nsecond\n");
    service.stops("-TERM", 0);

    // Without the two new lines, only the last fact is lost.
    let lines = site.read(SECRET);
    assert_eq!(BTreeSet::from_iter(lines.lines()).len(), 3);
    site.write(SECRET, windows(lines.lines().last().unwrap()));
    site.shell("rm team/distributor.key.derived").exits(0);
    let _up = up(&site, "team");
    let older = reader(&site, "--since start --until-now")
        .exits(1)
        .logged("unknown_period");
    assert_eq!(older.out(), "random\nfirst\nearly\n");
}

#[test]
#[ignore = "slow"]
fn a_missing_or_damaged_secret_stops_the_start_and_is_never_shown() {
    let site = Site::new();
    with_random_keys(&site);
    let run =
        "distributor run acme --config team/operator.toml --key team/distributor.key --wait 1ms";
    site.start(&format!("{run} --derive-keys --rotation 5m"))
        .awaits("created team/distributor.key.secret");
    site.start(&format!("{run} --rotation 1m"))
        .awaits("the rotation stays 5m");
    let mode = site
        .folder
        .join(SECRET)
        .metadata()
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    let text = site.read(SECRET);
    let secret = text.split(' ').nth(3).unwrap();
    let refused = |cause: &str| {
        for line in [
            "up team",
            run,
            &format!("{run} --derive-keys"),
            "distributor rekey team/distributor.key",
        ] {
            let refused = site.start(line).exits(2).logged(cause);
            let log = refused.logged("any backup since the last rekey").err();
            assert!(!log.contains(&secret[..16]), "{log}");
        }
    };
    site.write(SECRET, text.replace(" 5m ", " 6m "));
    refused("line 1 is damaged");
    fs::remove_file(site.folder.join(SECRET)).unwrap();
    refused("it is missing");
    site.write(SECRET, &text);
    let quoted = site.shell(&format!("$T distributor rekey \"$(cat {SECRET})\""));
    assert!(!quoted.exits(2).err().contains(&secret[..16]));
    up(&site, "team");
}

#[test]
#[ignore = "slow"]
fn a_clock_that_fell_back_is_logged_until_a_rekey() {
    let Some(site) = Site::shifted() else { return };
    with_random_keys(&site);
    derive_keys(&site);
    site.shift("+20m");
    let service = up(&site, "team");
    send(&site, "ahead");
    site.shift("+0");
    service.awaits("clock fell back").stops("-TERM", 0);
    let service = site.start("up team").awaits("clock fell back");
    site.start("distributor rekey team/distributor.key")
        .exits(0);
    service.awaits("derived from 2 secrets").stops("-TERM", 0);
    let log = site
        .start("up team")
        .awaits("derived from 2 secrets")
        .stops("-TERM", 0)
        .err();
    assert!(!log.contains("fell back"), "{log}");
}

#[test]
#[ignore = "slow"]
fn a_check_finds_the_keys_and_lists_that_a_backup_lacks() {
    let site = Site::new();
    let _up = realm(&site);
    send(&site, "hello");
    fs::create_dir(site.folder.join("copy")).unwrap();
    site.start("data backup team copy/team").exits(0);
    assert_eq!(site.read(&format!("copy/{SECRET}")), site.read(SECRET));
    site.start("data check copy").exits(0);
    for file in [
        PERIODS,
        SECRET,
        "team/realm.key.records",
        "team/realm.key.terms",
    ] {
        let copy = format!("copy/{file}");
        let intact = site.read(&copy);
        // Each file has long runs of hex digits, which a checksum or a signature covers.
        let run = intact
            .split(|c: char| !c.is_ascii_hexdigit())
            .max_by_key(|run| run.len());
        let (run, mut changed) = (run.unwrap(), intact.clone());
        let at = intact.find(run).unwrap() + run.len() / 2;
        changed.replace_range(at..=at, if &intact[at..=at] == "0" { "1" } else { "0" });
        // An older folder has no file of terms until the next use of its key.
        let missing = (!file.ends_with("terms")).then_some(None);
        for content in [Some(changed), Some(String::new())]
            .into_iter()
            .chain(missing)
        {
            match content {
                Some(content) => site.write(&copy, content),
                None => fs::remove_file(site.folder.join(&copy)).unwrap(),
            }
            let out = site.start("data check copy --json").exits(1).out();
            let objects = out.lines().map(|line| line.parse::<Value>().unwrap());
            let damaged = objects.filter(|object| object["intact"] == false);
            assert_eq!(Vec::from_iter(damaged.map(|it| it["file"].clone())), [file]);
        }
        site.write(&copy, intact);
    }
    site.shell("chmod -R a+rX copy").exits(0);
    site.start("data check copy")
        .exits(0)
        .logged("is not checked");
}

#[test]
fn a_start_warns_of_history_whose_random_keys_are_gone() {
    let site = Site::new();
    with_random_keys(&site);
    let service = up(&site, "team");
    send(&site, "hello");
    let log = service.stops("-TERM", 0).err();
    assert!(!log.contains("periods.keys"), "{log}");
    fs::remove_file(site.folder.join(PERIODS)).unwrap();
    site.start("data check team")
        .exits(1)
        .awaits("periods.keys");
    up(&site, "team").logged("periods.keys is missing");
}
