//! Checks that each notice and each late flag has a cause. `gap_windows` covers interruptions and
//! gaps.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use tidings::Notice;
use tidings::code::DropReason;
use tidings::inbound::lane::Mode;
use tidings::internal::sim::MAX_UNREPORTED;
use tidings::{Duration, Instant, OnFull};

use super::{Findings, Index, Sequence, StreamSummary, describe};
use crate::foreign::unknown;
use crate::plan::Op;
use crate::run::{Run, StreamItem};
use crate::trace::describe_notice;

/// The most sequence numbers checked for one notice.
const MAX_CHECKED: u64 = 4096;

impl Run {
    pub(super) fn check_causes(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        index: &Index,
        found: &mut Findings,
    ) {
        for (place, at, notice) in &sorted.notices {
            if let Err(why) = self.cause(sub, (*place, *at), notice, sorted, index) {
                found.add("cause", || {
                    format!("q{sub}, place {place}: {}: {why}", describe_notice(notice))
                });
            }
        }
        self.check_late(sub, sorted, index, found);
    }

    fn cause(
        &self,
        sub: usize,
        (place, at): (usize, Instant),
        notice: &Notice,
        sorted: &StreamSummary<'_>,
        index: &Index,
    ) -> Result<(), &'static str> {
        let this = &self.subs[sub];
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        let pauses = this.wanted.on_full == OnFull::Pause;
        let numbering = match notice.numbering() {
            Some(of) => self.numbering(of).ok_or("the publisher is unknown")?,
            None => (0, 0, 0),
        };
        let (key, topic, epoch) = numbering;
        let ensure = |is: bool, why| if is { Ok(()) } else { Err(why) };
        match notice {
            Notice::Skipped { first, last, .. } => {
                self.skipped(sub, place, numbering, (*first, *last), sorted, index)
            }
            Notice::Restarted { greater, .. } => {
                let arrived = self.arrived_epochs(sub, key, topic, at);
                ensure(arrived.contains(&epoch), "no fact of that epoch arrived")?;
                ensure(arrived.len() > 1, "there was no other epoch before")?;
                if let [low, high] = arrived[..]
                    && low != high
                    && sorted.lost_notices == 0
                    && self.has_large_limits(sub)
                {
                    ensure(*greater == (epoch == high), "greater is wrong")?;
                    // A third epoch may replace this one later, so count only the notices so far.
                    let so_far = sorted.notices.iter().take_while(|(at, ..)| *at <= place);
                    let same = so_far.filter(|(_, _, other)| *other == notice);
                    ensure(
                        same.count() == 1 || this.wanted.mode == Mode::LatestOnly,
                        "it was already reported",
                    )?;
                }
                Ok(())
            }
            Notice::TwoCounters { .. } => {
                let arrived = self.arrived_epochs(sub, key, topic, at);
                ensure(arrived.len() > 1, "there is only one epoch")
            }
            Notice::Conflict {
                first, last, count, ..
            } => {
                let range = (key, topic, epoch, *first)..=(key, topic, epoch, *last);
                let mut all = index.by_number.range(range);
                ensure(*count > 0, "the count is zero")?;
                ensure(
                    all.any(|(_, numbers)| numbers.len() > 1),
                    "every number was used once",
                )
            }
            Notice::Lagged { .. } => {
                let small = this.wanted.capacity < 64 || plan.held_bytes < 1 << 20;
                ensure(this.was_stalled || small, "its reader was never slow")
            }
            Notice::Dropped { reason, .. } => ensure(
                match reason {
                    DropReason::OutOfDate => self.clocks_may_differ() || self.had_stale(sub),
                    DropReason::BytesFull => {
                        plan.held_bytes < 1 << 20 || plan.order_max_buffer < 64
                    }
                    DropReason::DedupFull => plan.dedup_entries < 1024,
                    DropReason::LanesFull => plan.lanes < 64,
                    DropReason::VerifyFull => {
                        self.client_limits(self.node_of(sub)).pending_verifications < 64
                    }
                    DropReason::Unanswered => plan.asks.is_some() || this.looked_up.is_some(),
                    DropReason::HoldExpired => {
                        (this.looked_up.is_some() || self.got_fact_with_ttl(sub))
                            && (self.clocks_may_differ() || self.went_stale(sub, at))
                    }
                    DropReason::HoldFull
                    | DropReason::LookupsFull
                    | DropReason::UndecidedSource
                    | DropReason::VerdictsFull => this.looked_up.is_some(),
                    _ => false,
                },
                "no limit or clock explains it",
            ),
            Notice::Warning { .. } => ensure(plan.dedup_entries < 1024, "the table is large"),
            Notice::Resynced { .. } => {
                // Each late or dropped fact below the join point can add one unreported range.
                let late = sorted.facts.iter().filter(|(at, number, late)| {
                    let of = self.place_of(*number).map(|(of, _)| of);
                    *late && *at < place && of == Some(numbering)
                });
                let missed = usize::try_from(sorted.missed).unwrap_or(usize::MAX);
                let scattered = sorted.dropped > 0
                    || this.after.is_some()
                    || late.count().saturating_add(missed) + 1 >= MAX_UNREPORTED;
                ensure(
                    plan.resting_lanes < 64 || scattered,
                    "no limit or late fact explains it",
                )
            }
            Notice::Unopened { reason, .. } => self.unopened(sub, *reason),
            Notice::CaughtUp => {
                ensure(pauses, "it did not ask for history")?;
                let same = sorted.notices.iter().filter(|(.., other)| *other == notice);
                ensure(same.count() == 1, "it came twice")
            }
            Notice::Outstanding { .. } => Err("no station keeps the realm"),
            Notice::Overdue { .. } | Notice::Tally { .. } | Notice::Unproven { .. } => {
                Err("it does not ask for tallies")
            }
            Notice::Delayed { .. } => {
                ensure(pauses && this.looked_up.is_some(), "it waits for no lookup")
            }
            Notice::SourceRefused { publisher, .. } => ensure(
                self.has_refused(sub, *publisher, at),
                "no lookup has refused that publisher",
            ),
            Notice::LastRefused { .. } => Err("it did not ask for last values"),
            Notice::SubscriptionRefused { .. }
            | Notice::Ended { .. }
            | Notice::Interrupted { .. }
            | Notice::Resumed { .. }
            | Notice::Gap { .. } => Ok(()),
            other => unknown(&other),
        }
    }

    /// Returns a publisher's epochs that reached the client by `at`, in ascending order.
    fn arrived_epochs(&self, sub: usize, key: u8, topic: u8, at: Instant) -> Vec<u64> {
        let before = self.ancestors(sub).map(|of| of.sub);
        let inboxes: Vec<usize> = before
            .chain([sub])
            .map(|sub| self.subs[sub].inbox)
            .collect();
        let holds = self.oracle.holds.iter();
        let holds =
            holds.filter(|hold| inboxes.contains(&self.oracle.upstreams[hold.upstream].inbox));
        let came = holds.flat_map(|hold| &hold.arrived);
        let came = came.filter(|(_, came)| *came <= at);
        // Include facts delivered at the instant when the stream lagged out.
        let told = self.subs[sub].items.iter().filter(|(told, _)| *told <= at);
        let told = told.filter_map(|(_, told)| match told {
            StreamItem::Fact { number, .. } => Some(number),
            StreamItem::Notice(_) => None,
        });
        let numbers = came.map(|(number, _)| number).chain(told);
        let places = numbers.filter_map(|number| self.place_of(*number));
        let epochs: BTreeSet<u64> = places
            .filter(|((of, on, _), _)| (*of, *on) == (key, topic))
            .map(|((.., epoch), _)| epoch)
            .collect();
        epochs.into_iter().collect()
    }

    /// Checks that the skipped facts had not arrived when they were skipped.
    fn skipped(
        &self,
        sub: usize,
        place: usize,
        (key, topic, epoch): Sequence,
        (first, last): (u64, u64),
        sorted: &StreamSummary<'_>,
        index: &Index,
    ) -> Result<(), &'static str> {
        let this = &self.subs[sub];
        if this.wanted.mode == Mode::LatestOnly {
            return Err("this mode never skips");
        }
        // An evicted epoch starts again. The notice about that may have been lost to lag.
        let begun = sorted.notices.iter().filter(|(at, _, notice)| {
            let anew = match notice {
                Notice::Restarted { of, .. } | Notice::Resynced { of } => {
                    self.numbering(of) == Some((key, topic, epoch))
                }
                Notice::Lagged { notices, .. } => *notices > 0,
                _ => false,
            };
            *at < place && anew
        });
        let begun = begun.map(|(at, ..)| *at).last().unwrap_or(0);
        let before = |(at, number, late): &(usize, u32, bool)| {
            let same = self.place_of(*number);
            let skips = same.is_some_and(|(of, seq)| {
                of == (key, topic, epoch) && (first..=last).contains(&seq)
            });
            (begun..place).contains(at)
                && skips
                && !*late
                && !self.oracle.publications[*number as usize].one
        };
        if sorted.facts.iter().any(before) {
            return Err("it was delivered before");
        }
        // Notices lost to lag may have reported drops.
        let dropped = sorted.dropped + sorted.lost_notices > 0;
        // The fact may have waited for a verdict.
        let waits = this.looked_up.is_some();
        if waits || !self.has_large_limits(sub) || index.epochs(key, topic).len() > 2 || dropped {
            return Ok(());
        }
        let arrivals = self.arrivals(sub);
        let came = |seq: u64| {
            let numbers = index.by_number.get(&(key, topic, epoch, seq))?;
            numbers
                .iter()
                .filter_map(|number| arrivals.get(number))
                .min()
                .copied()
        };
        let behind = index
            .by_number
            .range((key, topic, epoch, last + 1)..=(key, topic, epoch, u64::MAX));
        let next = behind.filter_map(|((.., seq), _)| came(*seq)).min();
        let Some(next) = next else {
            return Err("no later fact arrived");
        };
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        let patience = next.saturating_add(plan.order_timeout);
        // Ending a subscription skips its open gaps at once.
        let patience = this.ended.map_or(patience, |(end, _)| patience.min(end));
        for seq in (first..=last).take(MAX_CHECKED as usize) {
            if came(seq).is_some_and(|came| came > this.created && came < patience) {
                return Err("it arrived in time");
            }
        }
        Ok(())
    }

    /// Checks that each late fact was skipped earlier, has an older epoch or precedes the join
    /// point.
    fn check_late(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        index: &Index,
        found: &mut Findings,
    ) {
        if !self.has_large_limits(sub) || sorted.missed + sorted.dropped + sorted.lost_notices > 0 {
            return;
        }
        let committed = self.committed_joins(sub);
        let done = self.committed_output(sub);
        let mut joined: BTreeMap<Sequence, u64> = BTreeMap::new();
        let mut notices = sorted.notices.iter().peekable();
        for (place, number, late) in &sorted.facts {
            let Some((of, seq)) = self.place_of(*number) else {
                continue;
            };
            // After `Resynced`, the lane joins the sequence again.
            while let Some((.., notice)) = notices.next_if(|(at, ..)| at < place) {
                let Some(of) = notice.numbering().and_then(|of| self.numbering(of)) else {
                    continue;
                };
                match notice {
                    Notice::Resynced { .. } => {
                        joined.remove(&of);
                    }
                    // An unopened fact can be the join point.
                    Notice::Unopened { seq, .. } => {
                        joined.entry(of).or_insert(*seq);
                    }
                    _ => {}
                }
            }
            if !late {
                joined.entry(of).or_insert(seq);
            }
            let mut joins = joined.get(&of).into_iter().chain(committed.get(&of));
            let below = joins.any(|joined| seq < *joined);
            let skipped = sorted.skipped.iter().any(|(at, other, first, last)| {
                at < place && *other == of && (*first..=*last).contains(&seq)
            });
            let epochs = index.epochs(of.0, of.1);
            // A committed epoch that was since evicted is late up to its committed position.
            let replaced = self.subs[sub].after.is_some() && epochs.len() > 2;
            let older = replaced || epochs.last().is_some_and(|last| *last > of.2);
            // The client may have forgotten whether it delivered the fact.
            let given_up = self.history_lost(sorted, &done.given, of, seq, *place);
            // A later copy of a dropped or refused publication can be delivered.
            let (at, _) = self.subs[sub].items[*place];
            let again = self.may_be_unreported(sub, of, seq) || self.was_refused(sub, of, seq, at);
            let caused = below || skipped || older || given_up || again;
            if *late
                && !caused
                && sorted.conflicts.is_empty()
                && !self.may_be_second_copy(sub, *number)
            {
                found.add("cause", || {
                    format!(
                        "q{sub} got {} marked late without a cause",
                        describe(*number, Some((of, seq)))
                    )
                });
            }
        }
    }

    /// Whether any fact that had arrived by `at` was out of date at that time.
    fn went_stale(&self, sub: usize, at: Instant) -> bool {
        let client_run = &self.oracle.client_runs[self.subs[sub].client_run];
        let mut came = self.arrivals(sub).iter().filter(|(_, came)| **came <= at);
        came.any(|(number, _)| !self.is_live_at(client_run.host, *number, at))
    }

    /// Whether a fact has arrived that is dropped if it outlives its time to live in its lane.
    fn got_fact_with_ttl(&self, sub: usize) -> bool {
        let facts = self.arrivals(sub).keys();
        facts
            .filter_map(|number| self.oracle.publications[*number as usize].fact)
            .any(|fact| fact.has_ttl())
    }

    /// Whether the client may have dropped a fact as out of date.
    pub(crate) fn may_be_stale(&self, sub: usize, number: u32) -> bool {
        self.stale.contains(&(self.subs[sub].inbox, number)) || self.clocks_may_differ()
    }

    /// Whether a publication with this sequence and seq was out of date on arrival.
    pub(super) fn was_stale(&self, sub: usize, of: Sequence, seq: u64) -> bool {
        let mut all = self.numbered(of, seq);
        all.any(|number| self.stale.contains(&(self.subs[sub].inbox, number)))
    }

    /// Whether any publication was out of date on arrival.
    fn had_stale(&self, sub: usize) -> bool {
        let inbox = self.subs[sub].inbox;
        let mut all = self.stale.range((inbox, 0)..=(inbox, u32::MAX));
        all.next().is_some()
    }

    /// Whether clock steps or long delays may have exceeded the skew tolerance.
    pub(crate) fn clocks_may_differ(&self) -> bool {
        let long = Duration::from_secs(240);
        self.plan.calm > Instant::ORIGIN.saturating_add(long)
            || self.net.hosts.iter().any(|host| host.clock.was_stepped())
            || self.plan.acts.iter().any(|act| match act.op {
                Op::SleepNode { lasts, .. } | Op::SleepStation { lasts, .. } => lasts > long,
                _ => false,
            })
    }
}
