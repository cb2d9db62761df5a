//! Injects bugs between the machines and the oracle, to show that each checker detects its bug.
//!
//! A checker that cannot fail proves nothing. So a test plants one `Sabotage` in a simulated run,
//! and expects a violation. The client and the station stay unchanged. Instead, the simulator
//! passes items, outcomes, commits and limits through the `Saboteur`, which alters them as that bug
//! would. Without a planted bug, it alters nothing.

use alloc::vec::Vec;
use core::cell::Cell;
use core::sync::atomic::{AtomicU64, Ordering};

use tidings::code::SourceRefusal;
use tidings::inbound::verdicts::SourceAnswer;
use tidings::keyring::ACCEPT_MS;
use tidings::wire::SKEW_MS;
use tidings::{ClientConfig, Duration, Item, Notice, SequenceId, Subscribe};
use tidings::{MemoryReport, WallMs};

use super::commit::Commit;
use crate::foreign::unknown;

/// A bug to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sabotage {
    /// A fact is not delivered.
    DropFact,
    /// A fact is delivered twice.
    DeliverTwice,
    /// Two facts change places.
    SwapTwo,
    /// A notice is not delivered.
    SwallowNotice,
    /// A notice is delivered without a cause.
    InventNotice,
    /// The window of a notice begins late.
    NarrowWindow,
    /// The window of a notice begins early.
    WidenWindow,
    /// A publication is settled twice.
    SettleTwice,
    /// A publication is not settled.
    SettleNever,
    /// Tickets leak.
    Leak,
    /// An expired deadline is never cleared.
    StandingDeadline,
    /// Timers fire needlessly.
    BusyDeadlines,
    /// Timing depends on state outside the seed.
    Unseeded,
    /// A station loses an event on its way to a link.
    DropEvent,
    /// Delivery depends on how often the stream is polled.
    CountPolls,
    /// The first commit is kept in place of the last.
    StaleCommit,
    /// A commit covers facts that the application has not processed.
    EagerCommit,
    /// A restart loses the persisted epoch.
    ForgetEpoch,
    /// An unopened fact is reported twice.
    UnopenedTwice,
    /// An unopened fact is not reported.
    SwallowUnopened,
    /// Expired keys still open facts.
    OpenLate,
    /// A revoked publisher is admitted.
    AdmitRevoked,
    /// A commit covers a drop that was not yet reported.
    CommitUntold,
    /// A drop is counted twice.
    DropTwice,
    /// A station sends one event more than its credit allows.
    Overdraw,
    /// A worker takes a job, and does not deliver it.
    DropJob,
    /// A watcher subscribes as a worker.
    WatcherWorks,
    /// A client stops resending after a second.
    GiveUpEarly,
}

impl Sabotage {
    /// Every bug.
    pub const ALL: &'static [Self] = &[
        Self::DropFact,
        Self::DeliverTwice,
        Self::SwapTwo,
        Self::SwallowNotice,
        Self::InventNotice,
        Self::NarrowWindow,
        Self::WidenWindow,
        Self::SettleTwice,
        Self::SettleNever,
        Self::Leak,
        Self::StandingDeadline,
        Self::BusyDeadlines,
        Self::Unseeded,
        Self::DropEvent,
        Self::CountPolls,
        Self::StaleCommit,
        Self::EagerCommit,
        Self::ForgetEpoch,
        Self::UnopenedTwice,
        Self::SwallowUnopened,
        Self::OpenLate,
        Self::AdmitRevoked,
        Self::CommitUntold,
        Self::DropTwice,
        Self::Overdraw,
        Self::DropJob,
        Self::WatcherWorks,
        Self::GiveUpEarly,
    ];
}

/// A process-wide count of writes, which is independent of the seed.
static UNSEEDED: AtomicU64 = AtomicU64::new(0);

/// A one-time bug triggers at this opportunity.
const ONCE_AT: u32 = 9;

/// Injects at most one bug into a run.
#[derive(Debug, Default)]
pub(super) struct Saboteur {
    bug: Option<Sabotage>,
    seen: u32,
    held: Option<(usize, Item)>,
    leaked: usize,
    polls: Cell<u32>,
}

impl Saboteur {
    pub(super) fn plant(&mut self, bug: Option<Sabotage>) {
        self.bug = bug;
    }

    fn is(&self, bug: Sabotage) -> bool {
        self.bug == Some(bug)
    }

    /// Counts an opportunity for a one-time bug, and returns whether it triggers.
    fn triggers(&mut self, bug: Sabotage) -> bool {
        if !self.is(bug) {
            return false;
        }
        self.seen += 1;
        self.seen == ONCE_AT
    }

    /// Returns the settings with which a client starts.
    pub(super) fn client_config(&self, config: ClientConfig) -> ClientConfig {
        match self.is(Sabotage::GiveUpEarly) {
            true => config.resend_for(Duration::from_secs(1)),
            false => config,
        }
    }

    /// Returns the request of a worker or a watcher.
    pub(super) fn with_role(&self, request: Subscribe, is_worker: bool) -> Subscribe {
        match is_worker || self.is(Sabotage::WatcherWorks) {
            true => request.worker(),
            false => request,
        }
    }

    /// Returns the items that the reader receives instead of `item`.
    pub(super) fn item(&mut self, stream: usize, item: Item) -> [Option<Item>; 2] {
        match item {
            Item::Fact(fact) => self.fact(stream, fact),
            Item::Notice(notice) => self.notice(*notice),
            other => unknown(&other),
        }
    }

    fn fact(&mut self, stream: usize, fact: tidings::Delivery) -> [Option<Item>; 2] {
        let bug = |saboteur: &mut Self, bug| !fact.anycast() && saboteur.triggers(bug);
        if bug(self, Sabotage::DropFact) || fact.anycast() && self.triggers(Sabotage::DropJob) {
            return [None, None];
        }
        if bug(self, Sabotage::DeliverTwice) {
            return [Some(Item::Fact(fact.clone())), Some(Item::Fact(fact))];
        }
        if bug(self, Sabotage::InventNotice) {
            let of = SequenceId {
                publisher: fact.publisher(),
                topic: fact.topic().into(),
                epoch: fact.epoch().unwrap_or(0),
            };
            let (first, last) = (fact.seq() + 1, fact.seq() + 1);
            let invented = notice(Notice::Skipped { of, first, last });
            return [Some(Item::Fact(fact)), Some(invented)];
        }
        if self.held.as_ref().is_some_and(|(held, _)| *held == stream)
            && let Some((_, held)) = self.held.take()
        {
            return [Some(Item::Fact(fact)), Some(held)];
        }
        if bug(self, Sabotage::SwapTwo) {
            self.held = Some((stream, Item::Fact(fact)));
            return [None, None];
        }
        if self.is(Sabotage::CountPolls) && self.polls.get() % 61 == 60 {
            self.polls.set(0);
            return [None, None];
        }
        [Some(Item::Fact(fact)), None]
    }

    fn notice(&mut self, told: Notice) -> [Option<Item>; 2] {
        if matches!(told, Notice::Unopened { .. }) {
            if self.triggers(Sabotage::UnopenedTwice) {
                return [Some(notice(told.clone())), Some(notice(told))];
            }
            if self.is(Sabotage::SwallowUnopened) {
                return [None, None];
            }
        }
        let changed = match told {
            Notice::Dropped { .. } if self.is(Sabotage::DropTwice) => {
                return [Some(notice(told.clone())), Some(notice(told))];
            }
            Notice::Gap {
                from,
                to,
                reason,
                count,
            } if self.is(Sabotage::NarrowWindow) => {
                let from = WallMs::new(from.as_millis().midpoint(to.as_millis()) + 5);
                Notice::Gap {
                    from,
                    to,
                    reason,
                    count,
                }
            }
            Notice::Gap {
                from,
                to,
                reason,
                count,
            } if self.is(Sabotage::WidenWindow) => {
                let from = from.saturating_sub(500);
                Notice::Gap {
                    from,
                    to,
                    reason,
                    count,
                }
            }
            Notice::Gap { .. } | Notice::Skipped { .. } if self.is(Sabotage::SwallowNotice) => {
                return [None, None];
            }
            told => told,
        };
        [Some(notice(changed)), None]
    }

    /// Counts a poll of a stream.
    pub(super) fn polled(&self) {
        self.polls.set(self.polls.get() + 1);
    }

    /// Returns how many times to report an outcome.
    pub(super) fn settles(&mut self) -> usize {
        if self.triggers(Sabotage::SettleTwice) {
            return 2;
        }
        usize::from(!self.triggers(Sabotage::SettleNever))
    }

    /// Chooses which of two commits is stored.
    pub(super) fn committed(
        &self,
        before: Option<(Commit, Vec<u8>)>,
        now: (Commit, Vec<u8>),
    ) -> (Commit, Vec<u8>) {
        match before.filter(|(of, _)| of.sub == now.0.sub) {
            Some((_, bytes)) if self.is(Sabotage::StaleCommit) => (now.0, bytes),
            Some((of, _)) if self.is(Sabotage::EagerCommit) => (of, now.1),
            _ => now,
        }
    }

    /// Whether to commit despite a pending drop notice.
    pub(super) fn commits_untold(&self) -> bool {
        self.is(Sabotage::CommitUntold)
    }

    /// Returns the persisted epoch that a restarted client receives.
    pub(super) fn last_epoch(&self, epoch: u64) -> u64 {
        match self.is(Sabotage::ForgetEpoch) {
            true => 0,
            false => epoch,
        }
    }

    /// Returns the key expiry that the checker applies.
    pub(super) fn opens_until(&self, until: WallMs) -> WallMs {
        match self.is(Sabotage::OpenLate) {
            true => until.saturating_sub(ACCEPT_MS + SKEW_MS),
            false => until,
        }
    }

    /// Returns the lookup result that the client receives.
    pub(super) fn verdict(&self, found: SourceAnswer) -> SourceAnswer {
        match found {
            SourceAnswer::Refuse(SourceRefusal::Withdrawn) if self.is(Sabotage::AdmitRevoked) => {
                SourceAnswer::Admit {
                    until: WallMs::new(u64::MAX),
                }
            }
            found => found,
        }
    }

    /// Whether a handled deadline appears to be still due.
    pub(super) fn deadline_stands(&mut self) -> bool {
        self.triggers(Sabotage::StandingDeadline)
    }

    /// Whether every machine wakes each millisecond.
    pub(super) fn is_busy(&self) -> bool {
        self.is(Sabotage::BusyDeadlines)
    }

    /// Returns the limit of items that the checker applies.
    pub(super) fn credit(&self, items: u64) -> u64 {
        items.saturating_sub(self.is(Sabotage::Overdraw).into())
    }

    /// Whether this event is lost.
    pub(super) fn drops_event(&mut self) -> bool {
        self.triggers(Sabotage::DropEvent)
    }

    /// Returns a delay in microseconds that is independent of the seed.
    pub(super) fn unseeded(&self) -> u64 {
        if !self.is(Sabotage::Unseeded) {
            return 0;
        }
        UNSEEDED.fetch_add(1, Ordering::Relaxed) % 1009
    }

    /// Returns the memory report that the checker sees.
    pub(super) fn report(&mut self, mut report: MemoryReport) -> MemoryReport {
        if self.is(Sabotage::Leak) {
            self.leaked += 1;
            if let Some(line) = report.lines.iter_mut().find(|line| line.name == "tickets") {
                line.used += self.leaked;
            }
        }
        report
    }
}

fn notice(notice: Notice) -> Item {
    Item::Notice(alloc::boxed::Box::new(notice))
}
