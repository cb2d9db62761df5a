//! A kept realm at its size, and publishers at their quotas.

use crate::common::avoid_midnight;
use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::Site;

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

#[test]
fn a_station_refuses_a_folder_with_the_log_of_a_realm_that_it_does_not_keep() {
    // The empty log of a mistyped name is no obstacle.
    let (site, station, _) = monitored_at(Site::new(), "--data data --keep dmeo=1d");
    station.stops("-TERM", 0);
    let (site, station, _) = monitored_at(site, "--data data --keep demo=1d");
    let station = station.logged("the empty log of a realm");
    site.publish("", "first\n").exits(0);
    station.stops("-TERM", 0);
    for keep in ["", "--keep dmeo"] {
        let line = format!("station --listen tcp://127.0.0.1:0 --data data {keep}");
        let refused = site.start(&line).exits(2);
        refused.logged("--keep REALM").logged("move 2a97516c*");
    }

    // The refusals have left neither a gap nor another log.
    let (site, station, _) = monitored_at(site, "--data data --keep demo");
    assert_eq!(history(&site), "first\n");
    station.stops("-TERM", 0);
    site.start_script("mv data/2a97516c* .").exits(0);
    monitored_at(site, "--data data");
}

#[test]
#[ignore = "slow"]
fn a_quota_outlasts_a_kill_and_the_eviction_of_its_entries() {
    avoid_midnight();
    let flags = "--data data --keep demo=1d --keep-bytes 1MiB --keep-full evict --keep-quota 2MB";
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
