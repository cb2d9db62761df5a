//! Runs the external log of a scenario and the driver of each station.

use alloc::vec::Vec;

use tidings::backbone::{Entry, Event};
use tidings::code::PublishRefusal;
use tidings::internal::fakes::{ExternalLog, LogDriver};
use tidings::{Duration, Instant, soonest};

use super::scenario::{LogOp, Scenario};
use crate::clock::Clock;
use crate::generate::rng;
use crate::keys::Keys;
use crate::net::Net;

/// The path between one station and the log.
#[derive(Debug, Default)]
struct Path {
    driver: LogDriver,
    /// The time that each step of the driver takes.
    delay: Duration,
    /// When the driver's next step ends. `None` while it has no work.
    due: Option<Instant>,
    is_stalled: bool,
    is_follower_stalled: bool,
}

/// The entries that a rollback has removed.
#[derive(Debug)]
pub(crate) struct Rollback {
    /// The last number that remains.
    pub(super) last: u64,
    /// For each station, the number after the entries that it had read.
    pub(super) read: Vec<u64>,
}

#[derive(Debug)]
pub(super) struct Backbone {
    log: ExternalLog,
    paths: Vec<Path>,
}

impl Backbone {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut log = ExternalLog::new(Keys::realm(), 0);
        log.rng = rng(scenario.seed, "log");
        let delays = &scenario.delays[..scenario.stations.len()];
        let paths = delays.iter().map(|&delay| Path {
            delay,
            ..Path::default()
        });
        Self {
            log,
            paths: paths.collect(),
        }
    }

    pub(super) fn reads(&self) -> u64 {
        self.log.reads as u64
    }

    /// The number of the oldest entry that the log has or will have.
    pub(super) fn first(&self) -> u64 {
        let first = self.log.entries.keys().next();
        first.map_or(self.log.last + 1, |first| *first)
    }

    /// Discards the driver of a host that has stopped, if it has one.
    pub(super) fn stop(&mut self, host: usize) {
        if let Some(path) = self.paths.get_mut(host) {
            path.driver = LogDriver::default();
        }
    }

    pub(super) fn apply(&mut self, op: LogOp) -> Option<Rollback> {
        match op {
            LogOp::Stall(station) => self.paths[station].is_stalled = true,
            LogOp::StallFollower(station) => self.paths[station].is_follower_stalled = true,
            LogOp::Continue(station) => {
                let path = &mut self.paths[station];
                (path.is_stalled, path.is_follower_stalled) = (false, false);
            }
            LogOp::Flaky(percent) => self.log.faults = percent,
            LogOp::LoseFollower(station) => self.paths[station].driver.next = None,
            LogOp::AgeOut(keep) => self.log.age_out(keep),
            LogOp::RollBack(count) => {
                let last = self.log.last.saturating_sub(count);
                self.log.roll_back(last);
                let interrupt = |path: &mut Path| path.driver.next.take().unwrap_or(0);
                let read = self.paths.iter_mut().map(interrupt).collect();
                return Some(Rollback { last, read });
            }
        }
        None
    }

    /// Schedules a step for each driver that has work. Returns the time of the earliest.
    pub(super) fn schedule(&mut self, net: &mut Net) -> Option<Instant> {
        let now = net.true_time();
        for (index, path) in self.paths.iter_mut().enumerate() {
            let station = net.hosts[index]
                .awake_station()
                .filter(|_| !path.is_stalled);
            let has_work = station.is_some_and(|station| {
                path.driver.poll(station)
                    || !path.is_follower_stalled && path.driver.is_behind(&self.log)
            });
            let due = path.due.unwrap_or_else(|| now.saturating_add(path.delay));
            path.due = has_work.then_some(due);
        }
        self.paths.iter().map(|path| path.due).fold(None, soonest)
    }

    /// Runs the drivers that are due. Returns the new entries, each with the station that wrote it.
    pub(super) fn step(&mut self, net: &mut Net) -> Vec<(usize, Entry)> {
        let (true_time, mut stored) = (net.true_time(), Vec::new());
        for index in 0..self.paths.len() {
            let path = &mut self.paths[index];
            if path.due.take_if(|due| *due <= true_time).is_none() {
                continue;
            }
            let (now, before) = (net.now_of(index), self.log.last);
            let station = net.at_station(index);
            if !path.is_follower_stalled {
                path.driver.follow(&mut self.log, station, now);
            }
            path.driver.serve(&mut self.log, station, now);
            for (_, entry) in self.log.entries.range_mut(before + 1..) {
                // The log has a clock of its own, which is correct.
                entry.stored_at = Clock::default().now(true_time).wall;
                stored.push((index, entry.clone()));
            }
            for (id, bytes) in core::mem::take(&mut path.driver.forwards) {
                let result = Some(self.forward(net, &bytes));
                let station = net.at_station(index);
                station.handle_backbone(now, Event::Forwarded { id, result });
            }
        }
        stored
    }

    /// Offers an anycast publication to the reachable stations that have an interest, in turn.
    fn forward(&mut self, net: &mut Net, object: &[u8]) -> Result<bool, PublishRefusal> {
        let count = self.paths.len();
        let first = self.log.rng.below(count as u64) as usize;
        let mut result = Ok(false);
        for index in (first..count).chain(0..first) {
            let path = &self.paths[index];
            if path.is_stalled || path.driver.interests.is_empty() || !net.hosts[index].is_awake() {
                continue;
            }
            let now = net.now_of(index);
            match net.at_station(index).accept_anycast(now, object) {
                Ok(true) => return Ok(true),
                Ok(false) => {}
                refused => result = refused,
            }
        }
        result
    }
}
