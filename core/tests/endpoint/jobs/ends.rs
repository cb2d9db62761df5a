//! Workers and stations that end in order, and workers that are killed or frozen.

use tidings::Duration;
use tidings::endpoint::Error;
use tidings::testbed::{Host, Testbed};

use super::pool::{Layout, Pool, SECOND, in_each_layout};

const JOB_TIME: Duration = Duration::from_millis(300);
/// With this delay, offers and their answers are in transit when a host ends.
const ONE_WAY: Duration = Duration::from_millis(20);

fn pool(layout: Layout, workers: usize) -> Pool {
    let mut pool = Pool::new(layout, workers, JOB_TIME);
    for station in pool.stations() {
        pool.bed.delay(station, ONE_WAY);
    }
    pool
}

/// Varies with `round`, so that the ends meet every phase of an offer.
fn pause(round: u32) -> Duration {
    Duration::from_millis(u64::from(round) * 37 % 400)
}

#[test]
fn deploys_of_busy_and_idle_workers_lose_no_job() {
    in_each_layout(|layout| {
        let (mut pool, mut busy) = (pool(layout, 3), 0);
        for round in 0..100 {
            let worker = round as usize % 3;
            pool.submit(if round % 2 == 0 { 6 } else { 1 });
            pool.run_for(pause(round));
            busy += u32::from(pool.is_busy(worker));
            pool.deploy(worker, pause(round + 1));
            pool.run_until(60 * SECOND, |pool| pool.unsettled() == 0);
        }
        assert!((20..=80).contains(&busy), "{busy} workers were busy");
        pool.assert_each_job_runs_once(60 * SECOND);
    });
}

#[test]
fn jobs_wait_for_an_only_worker_that_returns_within_five_seconds() {
    in_each_layout(|layout| {
        let mut pool = pool(layout, 1);
        pool.submit(1);
        pool.run_until(10 * SECOND, |pool| pool.unsettled() == 0);
        for round in 0..10 {
            pool.submit(if round % 2 == 0 { 8 } else { 1 });
            pool.run_for(pause(round));
            pool.deploy(0, 5 * SECOND);
            pool.run_until(60 * SECOND, |pool| pool.unsettled() == 0);
        }
        pool.assert_each_job_runs_once(60 * SECOND);
    });
}

#[test]
fn orderly_restarts_of_a_station_lose_no_job() {
    in_each_layout(|layout| {
        let mut pool = pool(layout, 3);
        pool.submit(1);
        pool.run_until(10 * SECOND, |pool| pool.unsettled() == 0);
        for round in 0..20 {
            let stations = pool.stations();
            let station = stations[round as usize % stations.len()];
            pool.submit(12);
            pool.run_for(pause(round));
            pool.bed.drain(station);
            pool.submit(2);
            while !pool.bed.with_station(station, |it, _| it.is_drained()) {
                pool.run_for(ONE_WAY);
            }
            pool.run_for(pause(round + 1));
            pool.bed.restart(station);
            pool.run_until(120 * SECOND, |pool| pool.unsettled() == 0);
            // A link that ends again soon lengthens the pause before the next dial.
            pool.run_for(30 * SECOND);
        }
        pool.assert_each_job_runs_once(60 * SECOND);
    });
}

/// The worker meets the fault while it is idle, and at several moments of a burst.
fn assert_costs_one_job_for_each_station(fault: fn(&mut Testbed, Host), wakes: bool) {
    in_each_layout(|layout| {
        for after_ms in [None, Some(50), Some(400)] {
            let mut pool = pool(layout, 3);
            pool.submit(3);
            pool.run_for(5 * SECOND);
            if let Some(after_ms) = after_ms {
                pool.submit(20);
                pool.run_for(Duration::from_millis(after_ms));
            }
            pool.lose(0, fault);
            pool.submit(20);
            pool.run_until(60 * SECOND, |pool| pool.unsettled() == 0);
            pool.run_for(10 * SECOND);
            let taken = pool.taken.len();
            if wakes {
                pool.wake(0);
            }
            let failures = pool.failures(SECOND);
            let stations = if layout == Layout::Mesh { 2 } else { 1 };
            let is_unknown = |(_, error): &(u32, Error)| match error {
                Error::NotAccepted(it) => it.unknown == 1,
                _ => false,
            };
            assert!(failures.len() <= stations, "{failures:?}");
            assert!(failures.iter().all(is_unknown), "{failures:?}");
            assert!(taken + failures.len() >= pool.submitted as usize);
        }
    });
}

#[test]
fn a_kill_costs_at_most_one_job_for_each_station_of_the_worker() {
    assert_costs_one_job_for_each_station(Testbed::stop, false);
}

#[test]
fn a_freeze_costs_at_most_one_job_for_each_station_of_the_worker() {
    assert_costs_one_job_for_each_station(Testbed::suspend, true);
}
