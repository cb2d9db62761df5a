//! A folder joins a backbone, restarts on it, and outlives its streams.

use std::time::{Duration, UNIX_EPOCH};

use async_nats::jetstream::stream::DiscardPolicy;
use serde_json::Value;

use super::Hosts;
use crate::backbone::nats::{Nats, log_stream, shell};
use crate::common::numbers;
use crate::daily_use::site::{Process, Site};
use crate::daily_use::up::{publish, realm};

/// Reads as Alice.
pub(super) fn replay(site: &Site, flags: &str) -> Process {
    let line = "sub demo/acme/news --config alice/node.toml --from invited --until-now";
    site.start(&format!("{line} {flags}"))
}

pub(super) fn up(site: &Site, line: &str) -> Process {
    site.start(&format!("up {line}")).awaits("Ctrl-C stops it")
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_flag_of_this_run_narrows_the_limits_of_a_stream() {
    let Some(nats) = Nats::start("") else { return };
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    let saved = site.read("team/station.toml") + "keep_bytes = \"2MiB\"\nkeep_full = \"evict\"\n";
    site.write("team/station.toml", saved);
    nats.station(&[
        "--keep=demo=365d",
        "--keep-bytes=8MiB",
        "--keep-full=refuse",
    ]);
    let narrow = "--keep demo=7d --keep-bytes 2MiB --keep-full evict";
    for (flags, days, mib, discard, warnings) in [
        ("", 365, 8, DiscardPolicy::New, 3),
        (narrow, 7, 2, DiscardPolicy::Old, 0),
    ] {
        let host = up(&site, &format!("team --backbone {} {flags}", nats.url()));
        let config = nats.config(&log_stream()).await;
        assert_eq!(
            (config.max_age, config.max_bytes, config.discard),
            (Duration::from_hours(24 * days), mib << 20, discard)
        );
        assert_eq!(host.err().matches("says less").count(), warnings);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_evict_applies_to_a_new_stream() {
    let Some(nats) = Nats::start("") else { return };
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    let saved = site.read("team/station.toml") + "keep_full = \"evict\"\n";
    site.write("team/station.toml", saved);
    let _host = up(&site, &format!("team --backbone {}", nats.url()));
    let config = nats.config(&log_stream()).await;
    assert_eq!(config.discard, DiscardPolicy::Old);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_log_that_was_left_behind_is_a_gap_until_it_is_uploaded() {
    let Some(nats) = Nats::start("") else { return };
    let (site, service) = realm(&["alice", "eve"]);
    publish(&site, "alice", "").feed(numbers(0, 100)).exits(0);
    replay(&site, "--since start --resume at").exits(0);
    service.stops("-TERM", 0);

    let host = up(&site, &format!("team --backbone {}", nats.url())).logged("data upload team");
    assert_eq!(
        replay(&site, "--since start").exits(1).logged("gap").out(),
        ""
    );
    site.start("data upload team")
        .exits(2)
        .logged("stop that first");
    host.stops("-TERM", 0);

    site.start("invite team --revoke eve").exits(3);
    site.start("data upload team")
        .exits(0)
        .logged("uploaded 100 pub");
    let host = up(&site, "team");
    assert!(!host.err().contains("gap"), "{}", host.err());
    assert_eq!(
        replay(&site, "--since start").exits(0).out(),
        numbers(0, 100)
    );
    assert_eq!(replay(&site, "--last").exits(0).out(), "99\n");
    replay(&site, "--resume at").exits(1).logged("gap");
    publish(&site, "eve", "-m no").exits(4);
    assert_eq!(nats.config(&log_stream()).await.max_bytes, 4 << 30);
}

#[test]
#[ignore = "slow"]
fn a_lost_stream_is_a_gap_and_a_backup_brings_its_history_back() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let mut hosts = Hosts::start(Site::new(), &[nats.url()]);
    hosts.invite("team alice");
    let (site, all) = (&hosts.site, numbers(0, 408));
    publish(site, "alice", "").feed(&all).exits(0);
    site.start("data backup team copy")
        .exits(0)
        .logged("408 publications and 0 gaps");
    site.start("data check copy").exits(0);
    let drill = up(site, "copy --alone");
    let out = drill.out().replace("NAME", "alice").replace('\'', "");
    let (_, command) = out.split_once(" sub ").unwrap();
    assert_eq!(site.start(&format!("sub {command}")).exits(0).out(), all);
    drill.stops("-TERM", 0);

    hosts.ups[0] = None;
    nats.stop();
    site.start("data backup team keys")
        .exits(1)
        .logged("lacks the history");
    site.start("data upload keys")
        .exits(2)
        .logged("complete backup");
    nats.restart(shell("rm -r store"));
    // The new stream begins so soon after the bookmark that a cluster's clocks could explain it.
    let mut saved: Value = site.read("copy/streams.json").parse().unwrap();
    for bookmark in saved.as_object_mut().unwrap().values_mut() {
        bookmark["stored_at"] = (UNIX_EPOCH.elapsed().unwrap().as_millis() as u64).into();
    }
    site.write("copy/streams.json", saved.to_string());
    let host = up(site, "copy").logged("NATS has lost the stream");
    assert_eq!(
        replay(site, "--since start").exits(1).logged("gap").out(),
        ""
    );
    host.stops("-TERM", 0);

    site.start("data upload copy").exits(0);
    let host = up(site, "copy");
    assert!(!host.err().contains("lost"), "{}", host.err());
    // Nobody can know what was published after the backup.
    assert_eq!(
        replay(site, "--since start").exits(1).logged("gap").out(),
        all
    );
    site.start("data backup copy next")
        .exits(0)
        .logged("408 publications and 1 gaps");
}
