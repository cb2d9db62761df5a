//! Carries out the random faults that `random.rs` draws, and tells the checker of every fault.

use alloc::format;
use alloc::string::String;

use super::random::{Event, RandomFaults, Targets};
use super::watch::Outage;
use super::{Host, Links, Testbed};
use crate::Duration;
use crate::testing::checker::Fault;

/// Random faults.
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
