//! Checks the delivery guarantee. Each publication that a station admitted for a subscription must
//! be delivered or covered by a notice.
//!
//! Such a publication is *owed*. `owed` finds them in the oracle, which is the simulator's record
//! of the frames on the wire. `check_ledger` removes those that were delivered, named by a notice,
//! admitted within the time *window* of a gap, or excused for a reason that the code states. The
//! rest are *silent*. They break the rule `ledger`, unless the counts and windows of `Dropped` and
//! `Lagged` notices explain them.
//!
//! `check_stations` checks the stations' side for each *hold*, which is one subscription at one
//! station over one link. A publication's *number* is its index in the oracle.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use tidings::Notice;
use tidings::code::GapReason;
use tidings::inbound::drop_report::LONGEST;
use tidings::inbound::lane::Mode;
use tidings::internal::sim::is_fresh;
use tidings::keyring::PULL_PATIENCE;
use tidings::{Duration, Instant, WallMs};

use super::commits::CommittedOutput;
use super::gap_windows::MESH_TIMEOUT;
use super::{ANSWER_TIMEOUT, Findings, Index, Sequence, StreamSummary, describe};
use crate::Tally;
use crate::held_subscription::HeldSubscription;
use crate::oracle::Inbox;
use crate::run::{End, Run};

/// For each owed publication: the held subscriptions that owe it, with the admission times.
type Owed = BTreeMap<u32, Vec<(usize, Instant)>>;

impl Run {
    pub(super) fn check_ledger(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        index: &Index,
        tally: &mut Tally,
        found: &mut Findings,
    ) {
        let this = &self.subs[sub];
        if matches!(this.ended, Some((_, End::Lagged))) {
            // The stream reported its end, so nothing further is owed.
            return;
        }
        let done = self.committed_output(sub);
        let mut owed = self.owed(sub, &done);
        let node = &self.nodes[self.node_of(sub)];
        let forgets = self.plan.nodes[node.plan].dedup_entries < 1024;
        let killed = matches!(this.ended, Some((_, End::Crash)));
        if killed || forgets || this.after.is_some() || sorted.dropped > 0 {
            // Publications that share a seq are exempt in three cases. A killed client has not yet
            // reported the conflict. A client that forgot the first publication mistakes the second
            // for a copy. A drop closes the seq for both.
            owed.retain(|number, _| self.is_only_one(*number, index));
        }
        // An out-of-date publication behind the lane's position is not checked for a conflict.
        let Inbox { arrivals, unsure } = &self.oracle.inboxes[this.inbox];
        owed.retain(|number, _| {
            let came = arrivals.get(number).copied();
            came.is_none_or(|came| self.is_live(sub, *number, came))
                || self.is_only_one(*number, index)
        });
        tally.owed += owed.len() as u64;
        let delivered: BTreeSet<u32> = sorted.facts.iter().map(|(_, number, _)| *number).collect();
        let windows = self.windows(sub, sorted);
        let resynced: BTreeSet<Sequence> = sorted
            .notices
            .iter()
            .filter_map(|(.., notice)| match notice {
                Notice::Resynced { of } => self.numbering(of),
                _ => None,
            })
            .collect();
        let mut silent = Vec::new();
        let (mut superseded, mut newest) = (0u64, BTreeMap::new());
        // An unopened fact can also be the newest.
        let placed = delivered.iter().filter_map(|number| self.place_of(*number));
        for ((key, topic, epoch), seq) in placed.chain(sorted.not_opened()) {
            let best = newest.entry((key, topic)).or_insert((epoch, seq));
            *best = (*best).max((epoch, seq));
        }
        for (number, holds) in &owed {
            let Some((numbering, seq)) = self
                .place_of(*number)
                .filter(|_| !delivered.contains(number))
            else {
                continue;
            };
            let skipped = sorted
                .skipped
                .iter()
                .any(|(_, of, first, last)| *of == numbering && (*first..=*last).contains(&seq));
            let conflict = sorted
                .conflicts
                .iter()
                .any(|(of, first, last)| *of == numbering && (*first..=*last).contains(&seq));
            let inside = holds.iter().any(|(_, at)| {
                let at = (at.as_micros() / 1000) as i64;
                windows.iter().any(|(from, to)| (*from..=*to).contains(&at))
            });
            // After `Resynced`, a client with a small dedup table discards possible copies.
            let unknown = forgets && resynced.contains(&numbering)
                || self.history_lost(sorted, &done.given, numbering, seq, usize::MAX);
            let unopened = sorted.not_opened().any(|of| of == (numbering, seq));
            let refused = self.is_refused(sub, *number);
            if skipped
                || unopened
                || refused
                || conflict
                || inside
                || unknown
                || self.is_undecided(sub, holds, &windows)
            {
                continue;
            }
            let (key, topic, epoch) = numbering;
            if this.wanted.mode == Mode::LatestOnly
                && newest
                    .get(&(key, topic))
                    .is_some_and(|best| *best > (epoch, seq))
            {
                // An out-of-date publication behind a newer fact is not counted as superseded.
                let came = arrivals
                    .get(number)
                    .is_some_and(|came| *came > this.created && self.is_live(sub, *number, *came));
                superseded += u64::from(came && !unsure.contains(number));
                continue;
            }
            match arrivals.get(number) {
                Some(first) if *first <= this.created || unsure.contains(number) => {
                    tally.excused_copy += 1;
                }
                first => silent.push((*number, first.copied())),
            }
        }
        let mut accounted = sorted.missed + sorted.dropped + done.counted;
        if this.wanted.mode == Mode::LatestOnly && sorted.missed > 0 {
            // The newer fact may have been lost to lag.
            accounted += this.superseded;
        }
        // This client cannot have dropped a publication that never arrived. Only an earlier run or
        // a notice lost to lag can account for it.
        let absent = silent.iter().filter(|(_, arrived)| arrived.is_none());
        let absent: Vec<u32> = absent.map(|(number, _)| *number).collect();
        let unseen = absent
            .iter()
            .filter(|number| !self.came_before(sub, **number));
        // A missing publication that did arrive must fall within a drop window, whatever the
        // counts. The windows are unknown if the reader lost notices, or lost a newer fact in
        // `LatestOnly` mode.
        let drops = self.drops(sub, sorted);
        let all_told = sorted.lost_notices + done.lost_notices == 0
            && (this.wanted.mode != Mode::LatestOnly || sorted.missed == 0);
        let elsewhere = silent.iter().find(|(number, arrived)| {
            let came = arrived.is_some() || self.came_before(sub, *number);
            all_told && came && !self.may_be_dropped(*number, &drops)
        });
        if let Some((number, arrived)) = elsewhere {
            found.add("ledger", || {
                let named = describe(*number, self.place_of(*number));
                let arrived = arrived.map_or(-1, |at| at.as_micros() as i64);
                format!("q{sub} was owed {named} (arrived at {arrived} us), which is outside every drop window: {drops:?}")
            });
        }
        let lost = this.wanted.mode != Mode::LatestOnly
            && (absent.len() as u64 > sorted.missed + done.counted
                || unseen.count() as u64 > sorted.missed);
        if lost || silent.len() as u64 > accounted {
            for (number, arrived) in silent {
                found.add("ledger", || {
                    let named = describe(number, self.place_of(number));
                    let arrived = arrived.map_or(-1, |at| at.as_micros() as i64);
                    let (missed, dropped) = (sorted.missed, sorted.dropped);
                    format!("q{sub} was owed {named} (arrived at {arrived} us) and nothing accounts for it; missed {missed}, dropped {dropped}")
                });
            }
        }
        let told = this.superseded;
        if this.ended.is_none() && superseded > told + sorted.missed + sorted.dropped {
            found.add("ledger", || {
                format!("q{sub} counts {told} superseded, expected {superseded}")
            });
        }
        if this.wanted.mode != Mode::LatestOnly && told > 0 {
            found.add("ledger", || {
                format!("q{sub} superseded {told} outside LatestOnly mode")
            });
        }
    }

    /// Whether the client cannot know yet that a publication is lost.
    ///
    /// Either it still waits for the stations of an earlier run, or those stations returned after a
    /// gap and refuse the subscription. In the second case, the refusal stands until they accept.
    fn is_undecided(&self, sub: usize, holds: &[(usize, Instant)], told: &[(i64, i64)]) -> bool {
        let this = &self.subs[sub];
        let all = &self.oracle.holds;
        let own = |hold: usize| {
            let station = |run: usize| self.oracle.runs[run].station;
            let at = station(all[hold].run);
            let own = all.iter().filter(|own| own.upstream == this.upstream);
            own.filter(move |own| station(own.run) == at)
        };
        let waits = |(hold, _): &(usize, Instant)| {
            all[*hold].upstream != this.upstream && !own(*hold).any(|own| own.accepted.is_some())
        };
        let refused = |(hold, at): &(usize, Instant)| {
            let refused = |of: &HeldSubscription| {
                of.accepted.is_none() && of.from.is_none() && of.left.is_some_and(|left| left > *at)
            };
            own(*hold).any(refused)
                && !own(*hold).any(|own| own.accepted.is_some_and(|since| since > *at))
        };
        let after = |(_, at): &(usize, Instant)| {
            let at = (at.as_micros() / 1000) as i64;
            !told.is_empty() && told.iter().all(|(_, to)| at > *to)
        };
        let young = self.net.true_time() <= this.created.saturating_add(MESH_TIMEOUT);
        young && holds.iter().all(waits) || holds.iter().all(after) && holds.iter().all(refused)
    }

    /// Whether no other publication has the same sequence and seq.
    fn is_only_one(&self, number: u32, index: &Index) -> bool {
        self.place_of(number)
            .is_none_or(|((key, topic, epoch), seq)| {
                let numbers = index.by_number.get(&(key, topic, epoch, seq));
                numbers.is_none_or(|numbers| numbers.len() == 1)
            })
    }

    /// Returns the publications admitted during a subscription's life by stations that held it.
    fn owed(&self, sub: usize, done: &CommittedOutput) -> Owed {
        let this = &self.subs[sub];
        let arrivals = self.arrivals(sub);
        let mut owed = Owed::new();
        let holds = self.oracle.holds.iter().enumerate();
        let holds = holds.filter(|(_, hold)| hold.upstream == this.upstream);
        let own = holds.flat_map(|(index, hold)| {
            let admitted = self.oracle.admitted(hold).iter();
            admitted.map(move |(number, at)| (index, *number, *at))
        });
        let own = own.filter(|(_, _, at)| *at > this.created);
        let all = own.chain(self.owed_since_commit(sub, done));
        for (index, number, at) in all {
            let made = &self.oracle.publications[number as usize];
            let bits = this.wanted.sources.unwrap_or(u8::MAX);
            let wanted = bits & (1 << made.key) != 0
                && !made.one
                && self.plan.topics.matches(this.wanted.filter, made.topic);
            if !wanted || self.is_done(done, number, at) {
                continue;
            }
            if let Some((end, how)) = this.ended {
                // Publications in flight are not owed when the subscriber itself ends.
                let margin = self.in_flight(sub, number, how);
                let arrived = arrivals.get(&number);
                if arrived.is_none_or(|arrived| arrived.saturating_add(margin) > end)
                    || this.was_stalled
                {
                    continue;
                }
            }
            owed.entry(number).or_default().push((index, at));
        }
        owed
    }

    /// Whether a publication is fresh at `at`, by the subscriber's wall clock.
    fn is_live(&self, sub: usize, number: u32, at: Instant) -> bool {
        let host = self.oracle.client_runs[self.subs[sub].client_run].host;
        self.is_live_at(host, number, at)
    }

    /// Whether a publication is fresh at `at`, by a host's wall clock.
    pub(crate) fn is_live_at(&self, host: usize, number: u32, at: Instant) -> bool {
        let wall = self.net.hosts[host].clock.wall(at);
        self.oracle.publications[number as usize]
            .fact
            .is_some_and(|fact| is_fresh(wall, fact.published_at, fact.expires_at))
    }

    /// Returns how long a fact can stay undecided after it arrives.
    pub(super) fn waits_at_most(&self, sub: usize) -> Duration {
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        // The fact may wait in the reorder buffer.
        let mut margin = Duration::from_secs(4);
        if self.net.group_keys.on {
            // The fact or a predecessor may wait for two key requests in a row.
            margin += 2 * PULL_PATIENCE;
        }
        if self.net.lookups.on {
            // The fact may wait for a publisher lookup.
            margin += self.net.lookups.longest_wait(self.subs[sub].wanted.on_full);
        }
        if plan.asks.is_some() {
            // The fact or a predecessor may wait for a signature check.
            margin += ANSWER_TIMEOUT;
        }
        margin
    }

    /// Returns how long a fact can stay neither delivered nor reported after it arrives.
    fn in_flight(&self, sub: usize, number: u32, how: End) -> Duration {
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        let bounded = plan.lanes < 64
            || plan.dedup_entries < 1024
            || plan.held_bytes < 1 << 20
            || plan.order_max_buffer < 64;
        let mut margin = self.waits_at_most(sub);
        let counted = bounded || plan.asks.is_some() || self.net.lookups.on;
        if how == End::Crash && (counted || self.may_be_stale(sub, number)) {
            // The fact may be counted in a drop report that is still open.
            margin += LONGEST;
        }
        margin
    }

    /// Returns the reported loss windows, in true milliseconds since the start. Each is widened for
    /// steps of the node's clock.
    pub(super) fn windows(&self, sub: usize, sorted: &StreamSummary<'_>) -> Vec<(i64, i64)> {
        let client_run = &self.oracle.client_runs[self.subs[sub].client_run];
        let clock = &self.net.hosts[client_run.host].clock;
        let window = |at: Instant, from: WallMs, to: WallMs| {
            let (from, to) = (clock.true_range(from, at).0, clock.true_range(to, at).1);
            (from.saturating_sub(2), to.saturating_add(2))
        };
        let mut windows = Vec::new();
        let mut interrupted = None;
        for (_, at, notice) in &sorted.notices {
            match notice {
                Notice::Interrupted { from, .. } => interrupted = Some((*at, *from)),
                Notice::Resumed { .. } => interrupted = None,
                Notice::Gap {
                    from, to, reason, ..
                } => {
                    windows.push(window(*at, *from, *to));
                    if matches!(
                        reason,
                        GapReason::Lost | GapReason::Expired | GapReason::Restored
                    ) {
                        interrupted = None;
                    }
                }
                Notice::Lagged {
                    notices, from, to, ..
                } if *notices > 0 => windows.push(window(*at, *from, *to)),
                _ => {}
            }
        }
        // An open interruption covers everything since its start. `gap_windows` checks that it
        // ends.
        windows.extend(interrupted.map(|(at, from)| (window(at, from, from).0, i64::MAX)));
        windows
    }

    /// Checks that stations send every admitted publication to its subscribers or count it as
    /// skipped.
    pub(super) fn check_stations(&self, found: &mut Findings) {
        for (index, hold) in self.oracle.holds.iter().enumerate() {
            let upstream = &self.oracle.upstreams[hold.upstream];
            let wanted = |number: u32| {
                let made = &self.oracle.publications[number as usize];
                !made.one && self.plan.topics.matches(upstream.filter, made.topic)
            };
            let mut owed: BTreeSet<u32> = self
                .oracle
                .admitted(hold)
                .iter()
                .map(|(number, _)| *number)
                .filter(|number| wanted(*number))
                .collect();
            // What a ring retains has no holes, so a topic is owed from its first event on.
            let all = &self.oracle.runs[hold.run].admitted;
            let retained = all.get(hold.backlog.clone()).unwrap_or_default().iter();
            let (mut begun, mut optional) = (hold.begun.clone(), 0);
            for (number, _) in retained.filter(|(number, _)| wanted(*number)) {
                let topic = self.oracle.publications[*number as usize].topic;
                if hold.arrived.iter().any(|(of, _)| of == number) {
                    begun.insert(topic);
                }
                if begun.contains(&topic) {
                    owed.insert(*number);
                } else {
                    optional += 1;
                }
            }
            let arrived = hold.arrived.iter().filter(|(number, _)| wanted(*number));
            let mut came = 0;
            for (number, _) in arrived {
                came += 1;
                if !owed.contains(number) {
                    found.add("station", || {
                        format!("subscription {index} got #{number}, admitted outside its life")
                    });
                }
            }
            let given = came + hold.skipped;
            let open = hold.to.is_none() && hold.left.is_none() && hold.accepted.is_some();
            let owed = owed.len() as u64;
            // The oracle knows a resume position only to within a frame, and earlier skips may
            // repeat.
            let over = given > owed + optional && !hold.resumed;
            if over || (open && given < owed && upstream.after.is_none()) {
                let skipped = hold.skipped;
                found.add("station", || {
                    format!(
                        "subscription {index} of upstream {}: {owed} admitted, {came} received, {skipped} skipped",
                        hold.upstream
                    )
                });
            }
        }
    }
}
