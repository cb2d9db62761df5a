//! Jobs between real clients, at one station and in a mesh.

use tidings::{ClientConfig, Item, Outcome, Publish, Sources, Subscribe, SubscriptionId};
use tidings_sim::Net;

use crate::common::pubsub::subscribe;
use crate::common::{NOTHING, TOPIC, counter, ms, realm, secs, signer, words};
use crate::mesh::net::{member, pushing};

const SENDER: usize = 0;

/// A sender at station 0, and a worker at each station.
struct Pool {
    net: Net,
    workers: Vec<(usize, SubscriptionId)>,
    sent: u64,
    taken: Vec<u64>,
}

impl Pool {
    /// `delay` is the time in ms from each client to its station.
    fn new(has_jobs: &[bool], delay: u64) -> Self {
        let mut net = Net::new(1);
        for (host, has_jobs_here) in has_jobs.iter().enumerate() {
            let config = member(host, has_jobs.len());
            net.station(if *has_jobs_here {
                config
            } else {
                pushing(config)
            });
        }
        net.client(ClientConfig::new(signer(10)), &[0]);
        net.delay(SENDER, 0, ms(delay));
        let workers = Vec::from_iter((0..has_jobs.len()).map(|station| {
            let worker = net.client(ClientConfig::new(signer(20 + station as u64)), &[station]);
            net.delay(worker, station, ms(delay));
            let request = Subscribe::new(realm(), TOPIC, Sources::Open).worker();
            (worker, subscribe(&mut net, worker, request))
        }));
        net.run_for(secs(5));
        Self {
            net,
            workers,
            sent: 0,
            taken: Vec::new(),
        }
    }

    /// Lets 50 ms pass, in which the sender fills its window up to job `last`.
    fn step(&mut self, last: u64) {
        let now = self.net.now();
        let job = |number| Publish::new(realm(), TOPIC, &number).unwrap().one();
        while self.sent < last && self.net.at(SENDER).publish(now, job(self.sent)).is_ok() {
            self.sent += 1;
        }
        for (worker, id) in &self.workers {
            for item in self.net.items(*worker, *id) {
                if let Item::Fact(job) = item {
                    self.taken.push(job.decode().unwrap());
                }
            }
        }
        self.net.run_for(ms(50));
    }

    /// Sends up to job `last`, and returns the outcomes of all jobs.
    fn finish(&mut self, last: u64) -> Vec<Outcome> {
        let (end, mut outcomes) = (self.net.now().mono.saturating_add(secs(120)), Vec::new());
        while (outcomes.len() as u64) < last && self.net.now().mono < end {
            self.step(last);
            outcomes.extend(self.net.settled(SENDER).into_iter().map(|it| it.1));
        }
        self.step(last);
        self.taken.sort_unstable();
        outcomes
    }

    fn assert_each_runs_once(&mut self, last: u64) {
        let routed = vec![Outcome::Routed { subscribers: 1 }; last as usize];
        assert_eq!(self.finish(last), routed);
        assert_eq!(self.taken, Vec::from_iter(0..last));
    }
}

#[test]
fn twenty_orderly_restarts_of_a_station_lose_no_job_and_repeat_none() {
    // Station 0 is the sender's.
    for (stations, restarted, delay) in [(1, 0, 10), (1, 0, 300), (2, 0, 10), (2, 1, 300)] {
        let mut pool = Pool::new(&vec![true; stations], delay);
        for run in 1..=20 {
            let (before, last) = (pool.taken.len(), pool.sent + 8);
            for _ in 0..1000 {
                if pool.taken.len() == before {
                    pool.step(last);
                }
            }
            let now = pool.net.now();
            pool.net.at_station(restarted).drain(now);
            while !pool.net.at_station(restarted).is_drained() {
                pool.step(last + 4);
            }
            pool.net.kill(restarted);
            (pool.net).start_station(restarted, member(restarted, stations), run);
        }
        pool.assert_each_runs_once(pool.sent);
    }
}

#[test]
fn a_frozen_worker_at_a_peer_costs_one_job_and_no_watcher_gets_a_gap() {
    let mut pool = Pool::new(&[true; 2], 0);
    let watcher = pool.net.client(ClientConfig::new(signer(30)), &[1]);
    let request = Subscribe::new(realm(), TOPIC, Sources::Open);
    let watching = subscribe(&mut pool.net, watcher, request);
    pool.step(0);
    pool.net.items(watcher, watching);
    // Hosts are numbered stations first.
    let frozen = 2 + pool.workers.remove(1).0;
    pool.net.tap.stalled.extend([(1, frozen), (frozen, 1)]);
    let outcomes = pool.finish(300);
    let unknown = outcomes.iter().filter(|it| **it == Outcome::Unknown);
    assert_eq!((unknown.count(), pool.taken.len()), (1, 299));
    assert_eq!(words(&pool.net.items(watcher, watching)), NOTHING);
    for station in 0..2 {
        let counters = pool.net.at_station(station).status().counters;
        assert_eq!(counter(&counters, "dead_letters"), 0);
    }
}

#[test]
fn each_job_runs_once_whichever_stations_lack_the_capability() {
    for has_jobs in [[true, true], [true, false], [false, true]] {
        Pool::new(&has_jobs, 0).assert_each_runs_once(100);
    }
}
