//! Keeps the sensor's readings in flash until its station has accepted them, with an [`Outbox`] on
//! the store of `tidings-embedded`.
//!
//! RAM stands in for the flash, so the firmware imitates its power cuts. It drops its node and its
//! outbox, and starts them again from the store.

use embassy_futures::block_on;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::endpoint::{self, Step};
use tidings::{Action, Now, Publish, RealmId};
use tidings_embedded::store::Store;

use crate::board::Uart;
use crate::host::{fail, log};
use crate::line::Line;
use crate::node::{self, REALM, STATION};
use crate::ram_flash::{PAGE, PAGES, RamFlash};
use crate::{READINGS, TOPIC, report_end};

const SLOTS: u8 = 4;
const MAX_LEN: usize = 768;

/// What outlasts an imitated power cut.
struct Device {
    flash: RamFlash,
    line: Line<Uart>,
    last_stored: u32,
    removals: u32,
}

pub(crate) fn run(line: Line<Uart>, clock: &mut dyn FnMut() -> Now) -> ! {
    // SAFETY: `main` runs once, and this function never returns.
    let flash = unsafe { RamFlash::take() };
    let mut device = Device {
        flash,
        line,
        last_stored: 0,
        removals: 0,
    };
    loop {
        let occasion = device.run(clock);
        log!("restart {occasion}");
        device.line.close();
    }
}

impl Device {
    /// Runs a node until the next imitated power cut, and says when that has come.
    fn run(&mut self, clock: &mut dyn FnMut() -> Now) -> &'static str {
        let (queue, map) = (0..3 * PAGE, 3 * PAGE..PAGES * PAGE);
        let store = block_on(Store::open(&mut self.flash, queue, map, SLOTS, MAX_LEN));
        let mut store = store.unwrap_or_else(|error| fail!("{error}"));
        let epoch = block_on(store.epoch()).ok();
        let slots = block_on(store.slots()).ok();
        let Some((epoch, slots)) = epoch.zip(slots) else {
            fail!("cannot read the flash")
        };
        let mut node = node::start(clock(), epoch);
        let outbox = Outbox::new(&mut node, clock(), slots, MAX_LEN);
        let mut outbox = outbox.unwrap_or_else(|error| fail!("{error}"));
        let (mut is_storing, mut is_done) = (false, false);
        loop {
            let now = clock();
            if !is_storing && self.last_stored < READINGS {
                let reading = Publish::new(RealmId::of_name(REALM), TOPIC, &(self.last_stored + 1));
                is_storing = reading.is_ok_and(|it| outbox.submit(&node, now, it).is_ok());
            } else if outbox.is_empty() && !core::mem::replace(&mut is_done, true) {
                report_end();
            }
            match outbox.poll(&mut node, now) {
                Work::Stored(..) => {
                    (self.last_stored, is_storing) = (self.last_stored + 1, false);
                    if self.last_stored.is_multiple_of(10) && self.last_stored < READINGS {
                        return "with a backlog";
                    }
                }
                Work::Lost(_, why) => log!("loss {why}"),
                Work::Held(_, why) => log!("held {why}"),
                Work::Failing(why) => log!("failing {why}"),
                Work::Step(Step::Store(request @ endpoint::Store::Epoch(block))) => {
                    match block_on(store.store_epoch(now, block.bound())) {
                        Ok(()) => node.stored(request),
                        Err(_) => node.store_failed(request),
                    }
                }
                Work::Step(Step::Dial(..)) => self.line.dial(),
                Work::Step(Step::Close(_)) => self.line.close(),
                Work::Step(Step::Write(_, bytes)) => {
                    let written = self.line.write(bytes);
                    node.wrote(now, STATION, written);
                }
                Work::Step(Step::Wait(wait)) => {
                    let may_read = wait.may_read.contains(&STATION);
                    node::wait(&mut node, now, &mut self.line, may_read);
                }
                Work::Step(Step::Other(Action::Report(report))) => {
                    log!("report {} {}", report.code, report.reason);
                }
                Work::Step(_) => {}
                request => {
                    if matches!(request, Work::Remove(_)) {
                        self.removals += 1;
                        // The station has this reading, so the next run sends a copy.
                        if self.removals == 5 {
                            return "before a removal";
                        }
                    }
                    if let Err(error) = block_on(store.serve(&mut outbox, now, request)) {
                        log!("store {error}");
                    }
                }
            }
        }
    }
}
