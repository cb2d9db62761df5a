//! Many processes that publish with one key, as the workers of a web server do.

use crate::common::raw_publisher::wall;
use crate::common::wait_until;
use crate::daily_use::monitoring::monitored;

const WORKERS: usize = 32;

#[test]
#[ignore = "slow"]
fn the_workers_of_one_key_cause_no_loss_notice_live_in_a_replay_or_for_a_reader_that_joins() {
    let (site, _station, _) = monitored("--data data --keep demo=1d");
    site.keygen("key");
    let (live, mut joined) = (site.sub(""), None);
    let mut workers = Vec::from_iter((0..WORKERS).map(|_| site.publish("--key key", "")));
    for round in 1..=4 {
        let line = format!("{round}\n");
        workers = Vec::from_iter(workers.into_iter().map(|worker| worker.feed(&line)));
        wait_until(|| live.out().lines().count() == round * WORKERS);
        joined.get_or_insert_with(|| site.sub(&format!("--count {}", 3 * WORKERS)));
    }
    for worker in workers {
        worker.exits(0);
    }
    joined.unwrap().exits(0);
    live.stops("-TERM", 0).logged("delivered 128,");
    let replay = site.start("sub demo/** --from open --since start --until-now AT");
    replay.exits(0).logged("delivered 128,");
}

#[test]
#[ignore = "slow"]
fn quick_runs_leave_the_epoch_of_their_key_near_the_clock() {
    let (site, _station, _) = monitored("");
    site.keygen("key");
    let live = site.sub("--count 60");
    for _ in 0..60 {
        site.publish("--key key", "run\n").exits(0);
    }
    live.exits(0);
    let stored: u64 = site.read("key.epoch").trim().parse().unwrap();
    // A slow machine only lets the clock catch up.
    assert!(stored / 1000 < wall() + 3000, "{stored}");
}
