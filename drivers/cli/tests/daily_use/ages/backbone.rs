//! The age of a new stream.
#![cfg(feature = "backbone")]

use super::{ASKS, WARNS, log_of, refuses, run, station};
use crate::backbone::nats::{Nats, log_stream, shell};
use crate::daily_use::site::{Process, Site};

const DAY: u64 = 86_400;

fn on(nats: &Nats, site: &Site, flags: &str) -> Process {
    station(site, &format!("--backbone {} {flags}", nats.url()))
}

async fn days(nats: &Nats) -> u64 {
    nats.config(&log_stream()).await.max_age.as_secs() / DAY
}

#[tokio::test]
#[ignore = "slow"]
async fn a_station_asks_only_for_the_age_of_a_new_stream() {
    let Some(nats) = Nats::start("") else { return };
    let site = Site::new();
    for _ in 0..2 {
        refuses(on(&nats, &site, "--keep demo"), ASKS);
    }
    refuses(on(&nats, &site, "--keep 30d"), "that is an age");
    site.write("file", "[station]\nkeep = ['demo=30d']\n");
    log_of(on(&nats, &site, "--config file --keep demo"));
    assert!(!log_of(on(&nats, &site, "--keep demo")).contains(WARNS));
    assert_eq!(days(&nats).await, 30);
    refuses(on(&nats, &site, "--keep shop"), "--keep shop=7d");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_station_recreates_a_lost_stream_with_a_warning() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let site = Site::new();
    log_of(on(&nats, &site, "--keep demo=1d"));
    nats.restart(shell("rm -r store/jetstream/*/streams/*_log_*"));
    assert!(log_of(on(&nats, &site, "--keep demo")).contains(WARNS));
    assert_eq!(days(&nats).await, 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_host_of_up_starts_after_nats_has_lost_everything() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let (site, url) = (Site::new(), nats.url());
    let up = format!("up team --group demo/acme --listen tcp://127.0.0.1:PORT --backbone {url}");
    refuses(site.start(&up), ASKS);
    log_of(site.start(&format!("{up} --keep 30d")));
    nats.restart(shell("rm -r store"));
    log_of(site.start(&up));
    assert_eq!(days(&nats).await, 30);

    nats.restart(shell("rm -r store"));
    run(&site, "sed -i s/demo=30d/demo/ team/station.toml");
    assert!(log_of(site.start(&up)).contains(WARNS));
}
