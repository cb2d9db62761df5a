//! A kept realm at its size, and publishers at their quotas.

use crate::backbone::nats::Nats;
use crate::common::{avoid_midnight, numbers, wait_until};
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

/// A shop stores 100 orders, and a camera then sends 12 MB to a realm of 8 MiB.
fn assert_that_the_shop_outlasts_the_camera(site: &Site, further_stations: &str) {
    site.keygen("shop.key");
    site.publish("--key shop.key", numbers(0, 100)).exits(0);
    let camera = site.start(&format!("pub demo/camera AT {further_stations} --wait 10s"));
    camera.feed(large_lines(120)).exits(4).logged("not_stored");
    site.publish("--key shop.key", numbers(100, 200)).exits(0);
    assert_eq!(history(site), numbers(0, 200));
}

#[test]
#[ignore = "slow"]
fn a_heavy_publisher_neither_erases_the_history_nor_stops_a_light_one() {
    avoid_midnight();
    let flags = "--data data --keep demo=forever --keep-bytes 8MiB";
    let (site, station, http) = monitored_at(Site::new(), flags);
    assert_that_the_shop_outlasts_the_camera(&site, "");
    assert_eq!(request(&http, "GET /healthz").0, 503);
    station.awaits("log_full; heaviest publishers");
}

#[test]
#[ignore = "slow"]
fn a_heavy_publisher_at_two_stations_of_a_backbone_stops_no_light_one() {
    avoid_midnight();
    let Some(nats) = Nats::start("") else { return };
    let other = nats.station(&["--keep=demo=forever", "--keep-bytes=8MiB"]);
    let flags = format!("--backbone {} --keep demo=forever", nats.url());
    let (site, station, http) = monitored_at(Site::new(), &flags);
    assert_that_the_shop_outlasts_the_camera(&site, &format!("--station {}", other.address));
    assert_eq!(request(&http, "GET /healthz").0, 503);
    station.awaits("backbone_full; heaviest publishers");
}

#[test]
fn a_station_refuses_a_folder_with_the_log_of_a_realm_that_it_does_not_keep() {
    let (site, station, _) = monitored_at(Site::new(), "--data data --keep demo=1d");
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
fn the_warning_of_an_eviction_names_the_member_that_filled_the_log() {
    let site = Site::new();
    let flags =
        "--listen tcp://127.0.0.1:0 --keep demo=forever --keep-bytes 1MiB --keep-full evict";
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
fn a_full_log_stays_unhealthy_after_a_restart_and_an_outbox_waits_for_room() {
    let flags = "--data data --keep demo=forever --keep-bytes 1MiB";
    let (site, station, http) = monitored_at(Site::new(), flags);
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
    let flags = "--data data --keep demo=1d --keep-quota 250kB";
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
