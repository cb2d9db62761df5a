//! A `select` may drop the future of a request at any point.

use std::pin::pin;

use embassy_futures::poll_once;
use tidings::Now;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::testbed::Setup;

use crate::device::Device;
use crate::site::{Faults, Flash, SECOND, Site, TOPIC};

/// Polls each request at most a few times, and sometimes never.
struct Impatient {
    device: Device,
    /// How many futures were dropped before their first poll, and after it.
    dropped: [usize; 2],
}

impl Flash for Impatient {
    fn faults(&mut self) -> &mut Faults {
        self.device.faults()
    }

    fn load(&mut self, slots: u8) -> Option<(u64, Vec<Vec<u8>>)> {
        self.device.load(slots)
    }

    fn store_epoch(&mut self, bound: u64) -> bool {
        self.device.store_epoch(bound)
    }

    fn serve(&mut self, outbox: &mut Outbox, now: Now, request: Work<'_>) {
        let polls = self.device.faults.rng.below(24);
        let store = self.device.store.as_mut().unwrap();
        let mut serving = pin!(store.serve(outbox, now, request));
        if !(0..polls).any(|_| poll_once(serving.as_mut()).is_ready()) {
            self.dropped[usize::from(polls > 0)] += 1;
        }
    }
}

#[test]
fn a_request_whose_future_is_dropped_comes_again() {
    let device = Device::blank(2, 768, 0);
    device.cells().is_slow = true;
    let dropped = [0; 2];
    let mut site = Site::private(Setup::private("demo/acme"), Impatient { device, dropped });
    site.firmware.max_len = 768;
    for _ in 0..100 {
        site.submit(TOPIC, None).ok();
        site.run_for(2 * SECOND);
    }
    site.assert_all_arrive();
    assert!(site.stored.len() > 90);
    assert!(site.flash.dropped.iter().all(|count| *count > 10));
}
