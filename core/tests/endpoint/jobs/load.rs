//! Workers that are slow, distant or not ready, and more jobs than they can take.

use tidings::{Duration, Sources, Start};

use super::pool::{JOBS, Pool, SECOND, in_each_layout, request};

const READINGS: &str = "demo/acme/readings";
const JOB_TIME: Duration = Duration::from_millis(100);

#[test]
fn a_slow_worker_gets_through_jobs_that_wait_longer_than_a_node_resends() {
    in_each_layout(|layout| {
        let mut pool = Pool::new(layout, 1, 20 * SECOND);
        pool.submit(100);
        pool.assert_each_job_runs_once(100 * 21 * SECOND);
    });
}

#[test]
fn a_crawler_whose_workers_feed_their_own_pool_finishes() {
    in_each_layout(|layout| {
        let mut pool = Pool::new(layout, 2, JOB_TIME);
        // The first page alone has more links than a topic's window has room for.
        pool.spawns = |page| match page {
            0 => 40,
            1..=40 => 3,
            _ => 0,
        };
        pool.submit(1);
        pool.assert_each_job_runs_once(120 * SECOND);
        assert_eq!(pool.submitted, 161);
    });
}

#[test]
fn busy_workers_hold_up_no_other_fact_and_fill_no_memory() {
    in_each_layout(|layout| {
        let mut pool = Pool::new(layout, 2, 70 * SECOND);
        let (sender, desk) = (pool.sender, pool.invite("desk"));
        let read = (pool.bed).with(desk, |node, now| node.read(now, READINGS, Sources::Invited));
        read.unwrap();
        pool.submit(150);
        let mut usage = Vec::new();
        for second in 0..60 {
            // The stations keep these facts, so none is sent while the memory is measured.
            if (15..45).contains(&second) {
                pool.run_for(SECOND);
                usage.push(memory(&mut pool));
                continue;
            }
            let sent = (pool.bed).with(sender, |node, now| node.submit(now, READINGS, &second));
            sent.unwrap();
            pool.run_for(SECOND);
            let last = pool.bed.facts(desk).pop().unwrap();
            assert_eq!(last.decode::<u32>().unwrap(), second);
        }
        assert_eq!((pool.taken.len(), pool.unsettled()), (2, 148));
        // Each job of the window goes back and forth every 2 s.
        let (early, late) = usage.split_at(15);
        assert!(late.iter().max() <= early.iter().max(), "{usage:?}");
        let names_cause = |report: &String| report == "publication_delayed: queue_full";
        assert!(pool.reports.iter().any(names_cause), "{:?}", pool.reports);
        pool.job_time = Duration::ZERO;
        pool.assert_each_job_runs_once(120 * SECOND);
    });
}

/// The bytes that the sender and the stations keep.
fn memory(pool: &mut Pool) -> usize {
    let (stations, bed) = (pool.stations(), &mut pool.bed);
    let mut reports = vec![bed.with(pool.sender, |node, _| node.client().memory())];
    for station in stations {
        reports.push(bed.with_station(station, |it, _| it.memory()));
    }
    for line in reports.iter().flat_map(|it| &it.lines) {
        assert!(line.used <= line.capacity, "{line:?}");
    }
    reports.iter().map(|it| it.bytes()).sum()
}

#[test]
fn jobs_and_deploys_pass_links_with_a_round_trip_of_600_ms() {
    in_each_layout(|layout| {
        let mut pool = Pool::new(layout, 2, SECOND);
        // In a mesh, the link between the stations is slow too.
        for station in pool.stations() {
            pool.bed.delay(station, Duration::from_millis(300));
        }
        pool.submit(60);
        for worker in [0, 1, 0, 1] {
            pool.run_for(5 * SECOND);
            pool.deploy(worker, SECOND);
        }
        pool.assert_each_job_runs_once(180 * SECOND);
    });
}

#[test]
fn a_worker_that_also_reads_history_gets_each_fact_and_each_job() {
    in_each_layout(|layout| {
        let mut pool = Pool::new(layout, 0, JOB_TIME);
        let publish = |pool: &mut Pool, numbers: std::ops::Range<u32>| {
            pool.bed.with(pool.sender, |node, now| {
                numbers.for_each(|number| _ = node.submit(now, JOBS, &number).unwrap());
            });
        };
        publish(&mut pool, 0..100);
        pool.run_for(5 * SECOND);
        // The replay needs many grants of credit, between which the jobs arrive.
        pool.request = request().history(Start::Oldest).queue_capacity(4);
        pool.add_worker();
        pool.bed.delay(pool.workers[0].host, JOB_TIME);
        pool.submit(20);
        publish(&mut pool, 100..120);
        pool.assert_each_job_runs_once(120 * SECOND);
        assert_eq!(pool.facts, Vec::from_iter(0..120));
        assert_eq!(pool.losses, []);
    });
}

#[test]
fn a_worker_that_lacks_its_key_loses_no_job() {
    in_each_layout(|layout| {
        let mut pool = Pool::new(layout, 0, JOB_TIME);
        let fetches_key = (pool.bed).with(pool.sender, |node, now| node.submit(now, READINGS, &0));
        fetches_key.unwrap();
        pool.run_for(SECOND);
        let distributor = pool.bed.distributor();
        pool.bed.cut(distributor);
        pool.add_worker();
        pool.run_for(SECOND);
        pool.submit(10);
        pool.run_for(40 * SECOND);
        assert_eq!((pool.taken.len(), pool.unsettled()), (0, 10));
        pool.bed.restore(distributor);
        pool.assert_each_job_runs_once(120 * SECOND);
        assert_eq!(pool.losses, []);
    });
}
