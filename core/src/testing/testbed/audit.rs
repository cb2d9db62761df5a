//! Judges a user's driver by the duties that [`Testbed::audit`](super::Testbed::audit) lists.
//!
//! The audit has two sources. The endpoint logs each *call* of its driver, and the bed *observes*
//! the driver's sockets, sleeps and consumed items, and the passing of time. When the driver hands
//! its log over, the audit replays both in their true order. A duty that may take time is a *debt*,
//! which becomes a *breach* when it is too old. The audit stops at the first breach, because later
//! ones may be its effects.

mod duties;
mod items;
mod outbox;
mod positions;
mod streams;
mod timing;

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicUsize, Ordering};

use self::duties::{Breach, Debt, Debts};
use self::items::Items;
use self::outbox::Outbox;
use self::positions::Positions;
pub(super) use self::streams::SocketEvent;
use self::streams::Streams;
use self::timing::Timing;
use super::driver_faults::Exposure;
use super::wires::Socket;
use crate::endpoint::driver_log::{
    Call, DriverLog, ItemId, LinkCall, OutboxCall, ReaderCall, StoreAnswer,
};
use crate::{Duration, Instant, Notice, Now, Ready, SubscriptionId, WallMs};

/// Something that the bed sees itself.
#[derive(Debug)]
pub(super) enum Observation {
    Consumed(SubscriptionId, ItemId),
    /// The driver sleeps for at most this long.
    Sleep(Duration),
    Socket(Socket, SocketEvent),
    /// The node's clocks have moved, at this true date.
    Time(Now, WallMs),
}

/// The audit of one node, through all of its runs.
#[derive(Debug, Default)]
pub(super) struct Audit {
    /// The first breach, and its true date.
    pub(super) breach: Option<(WallMs, Breach)>,
    /// The counter that the last run shares with its log.
    counter: Arc<AtomicUsize>,
    is_running: bool,
    /// The observations that wait for the driver's log.
    observations: VecDeque<Observation>,
    observed_time: Now,
    /// The fingerprint of each run's entropy.
    entropies: Vec<[u8; 32]>,
    /// The greatest epoch that the driver has called stored.
    epoch: Option<u64>,
    positions: Positions,
    outbox: Outbox,
    run: Run,
}

/// The state of the replay of one run.
#[derive(Debug, Default)]
struct Run {
    /// The number of observations that have been replayed.
    replayed: usize,
    now: Now,
    date: WallMs,
    debts: Debts,
    items: Items,
    streams: Streams,
    timing: Timing,
    /// What has happened since the last question about a power cut.
    exposures: Vec<Exposure>,
}

/// Recording.
impl Audit {
    /// Returns the counter for the log of the new run.
    pub(super) fn begin_run(&mut self, now: Now, date: WallMs) -> Arc<AtomicUsize> {
        self.run = Run {
            now,
            date,
            ..Run::default()
        };
        self.observations.clear();
        self.positions.stop_all();
        self.outbox.begin_run();
        (self.counter, self.is_running, self.observed_time) = (Arc::default(), true, now);
        self.counter.clone()
    }

    /// Stops the run's debts from ageing. Its driver may still hand the log over.
    pub(super) fn end_run(&mut self) {
        self.is_running = false;
    }

    /// The bed is about to run the node itself, and will store what the audit does not see.
    pub(super) fn forget_stored_values(&mut self) {
        self.end_run();
        (self.epoch, self.positions) = (None, Positions::default());
    }

    pub(super) fn observe_time(&mut self, now: Now, date: WallMs) {
        if core::mem::replace(&mut self.observed_time, now) != now {
            self.observe(Observation::Time(now, date));
        }
    }

    pub(super) fn observe(&mut self, observation: Observation) {
        if self.is_running && self.breach.is_none() {
            self.counter.fetch_add(1, Ordering::Relaxed);
            self.observations.push_back(observation);
        }
    }
}

/// Judging.
impl Audit {
    /// Empties the log, and judges all that has happened so far. It ignores an earlier run's log.
    pub(super) fn read_log(&mut self, log: &mut DriverLog) {
        let calls = core::mem::take(&mut log.calls);
        if self.breach.is_none() && Arc::ptr_eq(&self.counter, &log.observations) {
            self.breach = self.replay(calls).err().map(|it| (self.run.date, it));
        }
    }

    /// Describes a debt that the driver seems to have forgotten, but that is not overdue yet.
    pub(super) fn doubtful_debt(&self) -> Option<&'static str> {
        let Run { debts, items, .. } = &self.run;
        let mut all = debts.iter().chain(items.debt()).chain(self.outbox.debt());
        let doubt = all.find_map(|(debt, since)| debt.doubt(self.age(since)));
        let doubt = doubt.or_else(|| self.outbox.doubt());
        doubt.filter(|_| self.is_running && self.breach.is_none())
    }

    /// Takes what has happened since the last call. Returns `None` while the driver has a debt that
    /// has nothing to do with storage, or seems to have forgotten a request of its outbox, because
    /// a power cut would only hide that.
    pub(super) fn take_exposures(&mut self) -> Option<Vec<Exposure>> {
        let exposures = core::mem::take(&mut self.run.exposures);
        let has_other_debt = self.run.debts.iter().any(|(debt, _)| !debt.is_store());
        let is_doubtful = |(debt, since): (Debt, _)| debt.doubt(self.age(since)).is_some();
        let would_hide = has_other_debt || self.outbox.debt().is_some_and(is_doubtful);
        (!would_hide || self.breach.is_some()).then_some(exposures)
    }

    fn replay(&mut self, calls: Vec<(usize, Call)>) -> Result<(), Breach> {
        for (earlier, call) in calls {
            self.replay_observations(earlier)?;
            self.replay_call(call)?;
        }
        self.replay_observations(usize::MAX)?;
        self.update_socket_debts();
        Ok(())
    }

    fn replay_observations(&mut self, count: usize) -> Result<(), Breach> {
        while self.run.replayed < count
            && let Some(observation) = self.observations.pop_front()
        {
            let run = &mut self.run;
            run.replayed += 1;
            match observation {
                Observation::Consumed(reader, item) => run.items.consume(reader, &item),
                Observation::Sleep(limit) => run.timing.check_sleep(run.now.mono, limit)?,
                Observation::Socket(socket, event) => run.streams.handle_socket(socket, event)?,
                Observation::Time(now, date) => self.advance(now, date)?,
            }
        }
        Ok(())
    }

    fn advance(&mut self, now: Now, date: WallMs) -> Result<(), Breach> {
        self.update_socket_debts();
        (self.run.now, self.run.date) = (now, date);
        let mut all = self.run.debts.iter().chain(self.run.items.debt());
        match all.find(|(debt, since)| self.age(*since) > debt.limit()) {
            Some((debt, _)) => Err(Breach::Overdue(debt)),
            None => Ok(()),
        }
    }

    fn age(&self, since: Instant) -> Duration {
        self.run.now.mono.saturating_since(since)
    }

    fn update_socket_debts(&mut self) {
        let run = &mut self.run;
        (run.debts).replace_those_of_streams(&run.streams.debts(), run.now.mono);
    }

    fn replay_call(&mut self, call: Call) -> Result<(), Breach> {
        let (now, run) = (self.run.now.mono, &mut self.run);
        match call {
            Call::Started { entropy, epoch } => return self.check_start(entropy, epoch),
            Call::Time(passed) => return run.timing.check_time(run.now, passed),
            Call::Polled => return run.timing.check_poll(now),
            Call::Wait(deadline) => run.timing.handle_wait(now, deadline),
            Call::Submitted => run.timing.handle_input(),
            Call::Closed => run.debts.forgive_output(),
            Call::Link(station, call) => {
                if !matches!(call, LinkCall::Wrote(0)) {
                    run.timing.handle_input();
                }
                return run.streams.handle_link(station, call);
            }
            Call::Reader(reader, call) => return self.replay_reader_call(reader, call),
            Call::EpochRequested => run.debts.add(Debt::Epoch, now),
            Call::EpochAnswered(bound) => {
                run.debts.remove(Debt::Epoch);
                run.timing.handle_input();
                self.epoch = self.epoch.max(bound);
                run.expose(Exposure::StoredEpoch);
            }
            // An application may ignore the changes of a view, and only look at its values. A held
            // reader may be busy for any time.
            Call::Announced(ready @ Ready::Service(_)) => run.debts.add(Debt::Output(ready), now),
            Call::Announced(_) => {}
            Call::Took(ready, has_got_output) => {
                run.debts.remove(Debt::Output(ready));
                if has_got_output {
                    run.debts.add(Debt::Output(ready), now);
                }
            }
            Call::Outbox(call) => {
                if let OutboxCall::Polled { answer, .. } = &call
                    && matches!(answer, Some(StoreAnswer::Done))
                {
                    run.expose(Exposure::StoredValue);
                }
                return self.outbox.handle_call(call, now);
            }
        }
        Ok(())
    }

    fn check_start(&mut self, entropy: [u8; 32], epoch: Option<u64>) -> Result<(), Breach> {
        if self.entropies.contains(&entropy) {
            return Err(Breach::OldEntropy);
        }
        if epoch < self.epoch {
            return Err(Breach::OldEpoch);
        }
        self.entropies.push(entropy);
        Ok(())
    }

    fn replay_reader_call(
        &mut self,
        reader: SubscriptionId,
        call: ReaderCall,
    ) -> Result<(), Breach> {
        let (run, positions) = (&mut self.run, &mut self.positions);
        match call {
            ReaderCall::Started(request) => positions.start(reader, &request)?,
            ReaderCall::Returned(item) => {
                self.handle_item(reader, &item);
                self.run.items.add(reader, item, self.run.now.mono);
            }
            ReaderCall::Pulled(item) => {
                run.timing.handle_input();
                self.handle_item(reader, &item);
            }
            ReaderCall::Committed if run.items.has_any_of(reader) => {
                return Err(Breach::EarlyCommit);
            }
            ReaderCall::Committed => positions.handle_commit(reader),
            ReaderCall::TookPosition(position) => {
                positions.add_taken(reader, &position);
                run.expose(Exposure::StoredValue);
            }
            ReaderCall::StoreRequested(position) => {
                if positions.lacks_a_position(reader) {
                    run.debts.add(Debt::FirstPosition(reader), run.now.mono);
                }
                positions.add_requested(reader, &position);
            }
            ReaderCall::StoreAnswered(position) => {
                run.debts.remove(Debt::FirstPosition(reader));
                if let Some(position) = position {
                    positions.handle_stored(reader, &position);
                    run.expose(Exposure::StoredValue);
                }
            }
            ReaderCall::Stopped => {
                run.items.forget(reader);
                positions.stop(reader);
            }
        }
        Ok(())
    }

    fn handle_item(&mut self, reader: SubscriptionId, item: &ItemId) {
        if matches!(item, ItemId::Notice(it) if matches!(**it, Notice::Ended { .. })) {
            self.positions.stop(reader);
        }
        self.run.expose(Exposure::Item);
    }
}

impl Run {
    fn expose(&mut self, exposure: Exposure) {
        if !self.exposures.contains(&exposure) {
            self.exposures.push(exposure);
        }
    }
}
