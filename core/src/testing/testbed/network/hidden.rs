//! The faults, settings and counts that only the project's own tests use.

use alloc::format;
use alloc::vec::Vec;

use super::disk_queue::DiskFault;
use crate::testbed::watch::Outage;
use crate::testbed::{Host, Testbed};
use crate::{Duration, Instant};

impl Testbed {
    /// Makes a host's disk answer each request after `delay`, with a failure if it `fails`. That
    /// lasts until the next call, also across restarts. A station still stores its records at once,
    /// because the issuer's requests take no time.
    #[doc(hidden)]
    pub fn disturb_disk(&mut self, host: Host, delay: Duration, fails: bool) {
        let fault = DiskFault { delay, fails };
        self.end_outages(&|it| it == Outage::Disk(host));
        if fault != DiskFault::default() {
            let verb = if fails { "fails" } else { "answers" };
            let text = format!("has a disk that {verb} after {} ms", delay.as_millis());
            self.begin_outage(Outage::Disk(host), host, &text);
        }
        self.network.set_disk_fault(host, fault);
        self.settle();
    }

    /// Starts to record the writes to and from a host, and returns those that were recorded since
    /// the last call: the time, the writer and the length of each. This is outside the promise of
    /// compatibility.
    #[doc(hidden)]
    pub fn meter(&mut self, host: Host) -> Vec<(Instant, Host, usize)> {
        let earlier = self.network.wires.metered.replace((host, Vec::new()));
        earlier.map_or_else(Vec::new, |(_, writes)| writes)
    }

    /// Limits each connection of a host to this rate in each direction, for all later writes. Zero
    /// lifts the limit. The checker is not told, so it excuses no loss by it.
    #[doc(hidden)]
    pub fn throttle(&mut self, host: Host, bits_per_second: u32) {
        let rates = &mut self.network.wires.rates;
        match core::num::NonZeroU32::new(bits_per_second) {
            Some(rate) => rates.insert(host, rate),
            None => rates.remove(&host),
        };
    }

    /// Leaves all other stations out of the settings of a node's later runs.
    #[doc(hidden)]
    pub fn dial_only(&mut self, node: Host, station: Host) {
        self.network.machines[node.0].only_station = Some(station);
    }

    /// Lets a node's later runs store no epoch, as if its key came from an invitation.
    #[doc(hidden)]
    pub fn store_no_epoch(&mut self, node: Host) {
        self.network.node_mut(node).stores_no_epoch = true;
    }
}
