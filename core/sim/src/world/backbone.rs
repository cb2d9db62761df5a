//! Runs the external log of a scenario and the driver of each station.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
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

/// How long a driver waits for the reply to a job, as that of NATS does.
const JOB_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a subscriber has got an anycast.
type Reply = Result<bool, PublishRefusal>;

/// A job that another station holds for a worker.
#[derive(Debug)]
struct Held {
    id: u64,
    deadline: Instant,
    reply: Option<Reply>,
}

impl Held {
    fn has_ended(&self, now: Instant) -> bool {
        self.reply.is_some() || self.deadline <= now
    }
}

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
    /// Without that capability, the station pushes the jobs of other stations too.
    has_jobs: bool,
    /// The jobs that it has forwarded, by the address for their replies.
    held: BTreeMap<String, Held>,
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
    last_address: u64,
}

impl Backbone {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut log = ExternalLog::new(Keys::realm(), 0);
        log.rng = rng(scenario.seed, "log");
        let stations = scenario.stations.iter().zip(&scenario.delays);
        let paths = stations.map(|(plan, &delay)| Path {
            delay,
            has_jobs: plan.has_jobs,
            ..Path::default()
        });
        Self {
            log,
            paths: paths.collect(),
            last_address: 0,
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
            path.held.clear();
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
                    || path.held.values().any(|job| job.has_ended(now))
            });
            let due = path.due.unwrap_or_else(|| now.saturating_add(path.delay));
            path.due = has_work.then_some(due);
        }
        let held = self.paths.iter().flat_map(|path| path.held.values());
        let deadlines = held.map(|job| Some(job.deadline).filter(|at| *at > now));
        let steps = self.paths.iter().map(|path| path.due);
        steps.chain(deadlines).fold(None, soonest)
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
            self.carry_anycasts(net, index);
        }
        stored
    }

    /// Passes on what one station has forwarded or replied, and gives it the results so far.
    fn carry_anycasts(&mut self, net: &mut Net, index: usize) {
        let (true_time, now) = (net.true_time(), net.now_of(index));
        for (to, reply) in core::mem::take(&mut self.paths[index].driver.replies) {
            if let Some(job) = self.paths.iter_mut().find_map(|it| it.held.get_mut(&to)) {
                job.reply = Some(reply);
            }
        }
        let held = &mut self.paths[index].held;
        for (_, job) in held.extract_if(.., |_, job| job.has_ended(true_time)) {
            let (id, result) = (job.id, job.reply);
            (net.at_station(index)).handle_backbone(now, Event::Forwarded { id, result });
        }
        for (id, bytes) in core::mem::take(&mut self.paths[index].driver.forwards) {
            self.last_address += 1;
            let address = self.last_address.to_string();
            let is_job = net.at_station(index).forwards_job(id);
            let result = self.forward(net, &bytes, is_job.then_some(&*address));
            if result.is_some() {
                (net.at_station(index)).handle_backbone(now, Event::Forwarded { id, result });
            } else {
                let (deadline, reply) = (true_time.saturating_add(JOB_TIMEOUT), None);
                let job = Held {
                    id,
                    deadline,
                    reply,
                };
                self.paths[index].held.insert(address, job);
            }
        }
    }

    /// Offers an anycast to the reachable stations that have an interest, in turn. A job has an
    /// address for its reply, and `None` means that a station holds it.
    fn forward(&mut self, net: &mut Net, object: &[u8], reply_to: Option<&str>) -> Option<Reply> {
        let count = self.paths.len();
        let first = self.log.rng.below(count as u64) as usize;
        let mut result = Ok(false);
        for index in (first..count).chain(0..first) {
            let path = &self.paths[index];
            if path.is_stalled || path.driver.interests.is_empty() || !net.hosts[index].is_awake() {
                continue;
            }
            let now = net.now_of(index);
            let reply = match reply_to.filter(|_| path.has_jobs) {
                Some(address) => net.at_station(index).offer_job(now, object, address)?,
                None => net.at_station(index).accept_anycast(now, object),
            };
            match reply {
                Ok(false) => {}
                // The station itself finds the next place for a job that comes back.
                Err(_) if reply_to.is_none() => result = reply,
                _ => return Some(reply),
            }
        }
        Some(result)
    }
}
