//! A kept realm at its size, and publishers at their quotas.

use crate::common::{avoid_midnight, wait_until};
use crate::daily_use::monitoring::{monitored_at, request};
use crate::daily_use::site::{Process, Site};

/// Lines of 100 kB that no compression shrinks.
fn large_lines(count: usize) -> String {
    let mut state = 1_u64;
    let mut letter = || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        char::from(b'0' + (state >> 58) as u8)
    };
    let mut line = || String::from_iter((0..100_000).map(|_| letter()).chain(['\n']));
    (0..count).map(|_| line()).collect()
}

fn history(site: &Site) -> String {
    let line = "sub demo/a --from open AT --since start --until-now";
    site.start(line).exits(0).out()
}

fn send_outbox(site: &Site, input: &str) -> Process {
    site.publish("--key heavy.key --outbox outbox --wait 1s", input)
}

#[test]
#[ignore = "slow"]
fn the_warning_of_an_eviction_names_the_member_that_filled_the_log() {
    let site = Site::new();
    let flags = "--listen tcp://127.0.0.1:0 --keep demo=forever --keep-bytes 1MiB";
    let up = site.start(&format!("up team --group demo/acme {flags}"));
    let up = up.awaits("invite team").logged("add --keep-full refuse");
    site.start("invite team guest").exits(0);
    let up = up.awaits("admitted guest");
    let flood = site.start("pub demo/acme/a --config guest/node.toml");
    flood.feed(large_lines(15)).exits(0);
    up.awaits("log_evicting; heaviest publishers since the start: guest (");
}

#[test]
#[ignore = "slow"]
fn a_refusing_log_remembers_that_and_an_outbox_waits_for_room() {
    let flags = "--data data --keep demo=forever --keep-bytes 1MiB";
    let (site, station, http) = monitored_at(Site::new(), &format!("{flags} --keep-full refuse"));
    let (heavy, lines) = (site.keygen("heavy.key"), large_lines(15));
    let publisher = send_outbox(&site, &lines);
    let named = format!("log_full; heaviest publishers since the start: {heavy}");
    let station = station.awaits(&named);
    publisher.exits(0).logged("not_stored");
    let (code, cause) = request(&http, "GET /healthz");
    assert!(code == 503 && cause.contains("full"), "{cause}");
    let stored = history(&site);
    assert!(!stored.is_empty() && stored.len() < lines.len() && lines.starts_with(&stored));
    assert!(!station.stops("-TERM", 0).err().contains("--keep-full"));

    let (site, station, http) = monitored_at(site, flags);
    assert_eq!(request(&http, "GET /healthz").0, 503);
    station.logged("is full").stops("-TERM", 0);

    let (site, _station, http) = monitored_at(site, "--data data --keep demo");
    assert_eq!(request(&http, "GET /healthz").0, 200);
    let _publisher = send_outbox(&site, "");
    wait_until(|| history(&site) == lines);
}

#[test]
#[ignore = "slow"]
fn only_the_publisher_beyond_its_quota_is_refused_and_the_log_names_it() {
    avoid_midnight();
    let flags = "--data data --keep demo --keep-quota 250kB";
    let (site, station, http) = monitored_at(Site::new(), flags);
    let (heavy, lines) = (site.keygen("heavy.key"), large_lines(8));
    let publisher = send_outbox(&site, &lines);
    let station = station.awaits(&format!("quota_used; node {heavy}"));
    site.publish("", "light\n").exits(0);
    publisher.exits(0).logged("not_stored");
    assert_eq!(request(&http, "GET /healthz").0, 200);
    let stored = history(&site).replace("light\n", "");
    assert!(stored.len() < lines.len() && lines.starts_with(&stored));
    station.stops("-TERM", 0);

    let (site, _station, _) = monitored_at(site, "--data data --keep demo");
    let _publisher = send_outbox(&site, "");
    wait_until(|| history(&site).replace("light\n", "") == lines);
}

#[test]
#[ignore = "slow"]
fn a_quota_outlasts_a_kill_and_the_eviction_of_its_entries() {
    avoid_midnight();
    let flags = "--data data --keep demo --keep-bytes 1MiB --keep-quota 2MB";
    let (site, station, _) = monitored_at(Site::new(), flags);
    let heavy = site.keygen("heavy.key");
    site.publish("--key heavy.key", large_lines(20)).exits(0);
    site.publish("", "light\n").exits(0);
    assert!(history(&site).lines().count() < 20);
    station.running.signal("-KILL");
    drop(station);

    let (site, station, _) = monitored_at(site, flags);
    let _publisher = site.publish("--key heavy.key", "one more\n");
    let _station = station.awaits(&format!("quota_used; node {heavy}"));
    site.publish("", "light\n").exits(0);
    assert!(!history(&site).contains("one more"));
}

#[test]
fn mistakes_in_these_settings_name_the_next_step() {
    let site = Site::new();
    for (flags, message) in [
        ("--keep-full refuse", "add --keep REALM"),
        ("--keep-quota 1MiB", "add --keep REALM"),
        ("--keep demo --keep-full never", "write evict or refuse"),
        ("--keep demo --keep-quota 0", "leave it out"),
    ] {
        let station = site.start(&format!("station --listen tcp://127.0.0.1:0 {flags}"));
        station.exits(2).logged(message);
    }
    site.write("a.toml", "[station]\nkeep_quota = '100MiB'");
    site.start("config check a.toml").exits(0);
    site.write("a.toml", "[station]\nkeep_full = 'never'");
    let check = site.start("config check a.toml");
    check.exits(2).logged("station.keep_full");
}
