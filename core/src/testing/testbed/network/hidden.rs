//! The faults and settings that only the project's own random runs use.

use alloc::format;

use super::disk_queue::DiskFault;
use crate::Duration;
use crate::testbed::watch::Outage;
use crate::testbed::{Host, Testbed};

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

    /// Leaves all other stations out of the settings of a node's later runs.
    #[doc(hidden)]
    pub fn dial_only(&mut self, node: Host, station: Host) {
        self.network.machines[node.0].only_station = Some(station);
    }
}
