//! The bed's random faults, and its verdict on the promise.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::clock::true_date;
use super::random::{Event, RandomFaults, Targets};
use super::watch::{Outage, inspect};
use super::{Host, Links, Testbed};
use crate::testing::checker::{CALM_MS, Fact, Fault, Forgery, OVERDUE_MS, State, Violation};
use crate::{Duration, Notice, WallMs};

/// Why [`Testbed::check`] has failed. Its message names the rule, the reader and the fact, and
/// lists the faults before it. Times count from the start of the bed.
///
/// `Debug` writes the same message as `Display`, because `unwrap` and `main` print that form.
#[derive(Clone)]
pub struct CheckError(pub(super) String);

impl fmt::Display for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for CheckError {}

/// Random faults, and checking the promise.
impl Testbed {
    /// Makes faults happen while time passes, until [`stop_faults`](Self::stop_faults). The same
    /// seed and the same calls give the same faults.
    ///
    /// Links are cut or delayed, the distributor is absent, and stations restart. The first fault
    /// comes within 3 s, a few more in each minute, and every outage ends within a minute. These
    /// faults never restart a node, move a clock or affect the issuer's links. They add to the
    /// test's own cuts and delays, and neither kind ends the other.
    pub fn start_faults(&mut self, seed: u64) {
        self.stop_faults();
        self.faults = Some(RandomFaults::new(seed, self.network.time()));
    }

    /// Ends the random faults, including those in progress.
    pub fn stop_faults(&mut self) {
        self.faults = None;
        self.end_random_faults(&|_| true);
        self.settle();
    }

    /// Whether the system has recovered, so that [`check`](Self::check) can tell what is lost.
    ///
    /// That is so when no fault has begun or ended for 30 s, each submission has its result, each
    /// reader has caught up, and each view is live. If a fact is missing even so, the bed waits a
    /// minute for it. The application may go on publishing meanwhile.
    ///
    /// A node that stays cut off never settles, so limit your wait. Ten minutes are ample after
    /// random faults. If they pass, `check` says what has not settled.
    pub fn is_settled(&self) -> bool {
        self.settled_states().is_ok()
    }

    /// Checks the promise for all nodes since the start of the bed. The
    /// [module](super#what-is-checked) lists the rules.
    ///
    /// Call it while the readers still run, because one that has ended is owed only what was
    /// overdue by then.
    ///
    /// # Errors
    /// A rule is broken, the bed has not [settled](Self::is_settled), or no fact has reached a
    /// reader or a view, so that nothing was checked.
    pub fn check(&self) -> Result<(), CheckError> {
        if let Some(breach) = self.first_breach() {
            return Err(CheckError(breach));
        }
        let Some(first) = violations(self)?.into_iter().next() else {
            return Ok(());
        };
        let faults = self.network.watch.checker.world.list_faults(first.date);
        Err(CheckError(format!("{first}.\n{faults}")))
    }

    /// Carries out the random faults that are due.
    pub(super) fn cause_random_faults(&mut self) {
        let time = self.network.time();
        while let Some(faults) = &mut self.faults {
            let targets = || Targets {
                stations: self.network.stations().collect(),
                nodes: (self.network.nodes())
                    .filter(|node| self.realm.as_ref().is_none_or(|it| !it.is_service(*node)))
                    .collect(),
                distributor: self.realm.as_ref().map(|realm| realm.distributor),
            };
            match faults.poll(time, targets) {
                Some(Event::Begin(number, links, delay)) => {
                    self.begin_link_outage(Outage::Random(number), links, delay);
                    self.network.wires.begin_random(number, links, delay);
                }
                Some(Event::End(number)) => self.end_random_faults(&|it| it == number),
                // A station that the test has stopped or suspended stays so.
                Some(Event::Restart(station)) if self.network.is_serving(station) => {
                    self.add_fault(Fault::Outage, station, "restarts");
                    self.network.start_station(station, None);
                }
                Some(Event::Restart(_)) => {}
                None => return,
            }
        }
    }

    fn end_random_faults(&mut self, has_ended: &dyn Fn(u64) -> bool) {
        self.network.wires.end_random(has_ended);
        self.end_outages(&|outage| matches!(outage, Outage::Random(it) if has_ended(it)));
    }

    /// The state of each node that runs, or else what has not settled.
    fn settled_states(&self) -> Result<Vec<State>, String> {
        let (watch, date) = (&self.network.watch, true_date(self.network.time()));
        let (checker, world) = (&watch.checker, &watch.checker.world);
        let calm_since = world.last_change().unwrap_or(WallMs::new(0));
        if self.faults.is_some() {
            return Err("the random faults go on; call `stop_faults`".into());
        }
        if date < calm_since.saturating_add(CALM_MS) {
            return Err("a fault has begun or ended in the last 30 s".into());
        }
        self.check_no_debt_is_doubtful()?;
        let mut states = Vec::new();
        for (host, run, handed) in watch.runs() {
            let endpoint = self.network.node(host).endpoint.as_ref();
            let own = endpoint.map(|endpoint| inspect(checker, run, endpoint));
            let name = || self.name(host);
            let Some(state) = own.or_else(|| handed.cloned()) else {
                return Err(format!(
                    "the driver of {} has not called `take_journal`",
                    name()
                ));
            };
            // A revoked member waits in vain.
            match state
                .unsettled
                .filter(|_| world.revoked(self.id(host)).is_none())
            {
                Some(reason) => return Err(format!("on {}, {reason}", name())),
                None => states.push(state),
            }
        }
        let since = |missing: &Violation| checker.awaited_since(missing).max(calm_since);
        match checker.missing(date, &states).first() {
            Some(oldest) if date < since(oldest).saturating_add(OVERDUE_MS) => Err(format!(
                "it is less than a minute since this was due: {}",
                oldest.text
            )),
            _ => Ok(states),
        }
    }
}

/// Telling the checker of faults. Each `text` continues a sentence whose subject is the host.
impl Testbed {
    pub(super) fn add_fault(&mut self, fault: Fault, host: Host, text: &str) {
        let (time, text) = (self.network.time(), format!("{} {text}", self.name(host)));
        self.network.watch.add_fault(time, fault, text);
        self.confine((host, None), None);
    }

    pub(super) fn add_restart(&mut self, fault: Fault, host: Host, text: &str) {
        self.end_outages(&|it| it == Outage::Stopped(host) || it == Outage::Suspended(host));
        self.add_fault(fault, host, text);
        self.mark_if_orderly(host);
    }

    /// For the latest fault, which is about to stop or start this host.
    pub(super) fn mark_if_orderly(&mut self, host: Host) {
        if self.network.has_ended(host) {
            self.network.watch.checker.world.mark_orderly();
        }
    }

    pub(super) fn begin_outage(&mut self, outage: Outage, host: Host, text: &str) {
        let (time, text) = (self.network.time(), format!("{} {text}", self.name(host)));
        self.network.watch.begin_outage(time, outage, text);
        self.confine((host, None), None);
    }

    /// Without a `delay`, the links are cut.
    pub(super) fn begin_link_outage(
        &mut self,
        outage: Outage,
        links: Links,
        delay: Option<Duration>,
    ) {
        let (host, other) = links.hosts();
        let effect = match delay {
            Some(delay) => format!("has a delay of {} ms to", delay.as_millis()),
            None => "is cut off from".into(),
        };
        let other = other.map_or_else(|| "all others".into(), |other| self.name(other));
        self.begin_outage(outage, host, &format!("{effect} {other}"));
        self.confine(links.hosts(), delay);
    }

    /// Says which hosts the latest fault affects.
    fn confine(&mut self, (host, other): (Host, Option<Host>), delay: Option<Duration>) {
        let hosts = (self.id(host), other.map(|it| self.id(it)));
        self.network.watch.checker.world.confine(hosts, delay);
    }

    pub(super) fn end_outages(&mut self, has_ended: &dyn Fn(Outage) -> bool) {
        let time = self.network.time();
        self.network.watch.end_outages(time, has_ended);
    }

    pub(super) fn name(&self, host: Host) -> String {
        self.network.watch.checker.world.name(self.id(host))
    }
}

/// Like [`Testbed::check`], but it returns every violation, the earliest first.
///
/// # Errors
/// The bed has not settled, or nothing was checked.
pub fn violations(bed: &Testbed) -> Result<Vec<Violation>, CheckError> {
    let (checker, date) = (&bed.network.watch.checker, true_date(bed.network.time()));
    let states = bed.settled_states().map_err(|reason| {
        let faults = checker.world.list_faults(date);
        CheckError(format!("the bed has not settled: {reason}.\n{faults}"))
    })?;
    let found = checker.check_settled(date, &states);
    if found.is_empty() && !checker.has_checked_a_fact(&states) {
        let text = "nothing was checked, because no fact has reached a reader or a view";
        return Err(CheckError(text.into()));
    }
    Ok(found)
}

/// Falsifies the bed's record in each way that `Checker::falsify` describes, and leaves it as it
/// was.
///
/// # Errors
/// The honest record does not pass.
pub fn falsify(
    bed: &mut Testbed,
    forge: &dyn Fn(&Fact) -> Option<Notice>,
) -> Result<Vec<Forgery>, CheckError> {
    bed.check()?;
    let states = bed.settled_states().map_err(CheckError)?;
    let date = true_date(bed.network.time());
    Ok(bed.network.watch.checker.falsify(date, &states, forge))
}

/// The submissions that lack a result, or have failed without a cause. [`Testbed::check`] leaves
/// them out, because a test may publish what its stations do not permit.
///
/// # Errors
/// The bed has not settled.
pub fn unexplained_failures(bed: &Testbed) -> Result<Vec<Violation>, CheckError> {
    let states = bed.settled_states().map_err(CheckError)?;
    Ok(bed.network.watch.checker.check_failures(&states))
}
