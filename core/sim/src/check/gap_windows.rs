//! Checks the cause and time window of each interruption and gap. Every outage must be reported,
//! and every interruption must end.
//!
//! Each simulated station is a separate mesh. An interruption therefore ends when one station fails
//! to resume, or when all previous carriers have resumed. A station that fails to resume causes its
//! own gap, even if another station carried the subscription meanwhile.

use alloc::format;
use alloc::vec::Vec;

use tidings::Notice;
use tidings::code::GapReason;
use tidings::inbound::queue::OnFull;
use tidings::{Duration, Instant, WallMs};

use super::{Findings, StreamSummary};
use crate::held_subscription::HeldSubscription;
use crate::oracle::Outage;
use crate::run::{End, Run, StreamItem};
use crate::timing_bounds::TimeBounds;
use crate::trace::describe_notice;

impl StreamSummary<'_> {
    /// Returns when the first interruption ended, or the latest instant if none did.
    fn first_end(&self) -> Instant {
        let ends = |notice: &Notice| match notice {
            Notice::Resumed { .. } => true,
            Notice::Gap { reason, .. } => {
                matches!(
                    reason,
                    GapReason::Lost | GapReason::Expired | GapReason::Restored
                )
            }
            _ => false,
        };
        let end = self.notices.iter().find(|(_, _, notice)| ends(notice));
        end.map_or(Instant::from_micros(u64::MAX), |(_, at, _)| *at)
    }
}

/// The tolerance for rounding errors, in milliseconds.
const ROUNDING: i64 = 3;
/// How long a client waits for a mesh to return.
pub(super) const MESH_TIMEOUT: Duration = Duration::from_secs(120);

impl Run {
    pub(super) fn check_windows(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        found: &mut Findings,
    ) {
        let this = &self.subs[sub];
        let upstream = &self.oracle.upstreams[this.upstream];
        // A stream that lost notices or was not fully read cannot be compared item by item.
        let lagged = |(.., notice): &(usize, Instant, &Notice)| {
            this.wanted.on_full == OnFull::Disconnect && matches!(notice, Notice::Lagged { .. })
        };
        // A reader may unsubscribe before it reads that its stream lagged out.
        let partly = sorted.lost_notices > 0
            || matches!(this.ended, Some((_, End::Lagged | End::Crash)))
            || sorted.notices.iter().any(lagged);
        self.check_station_notices(sub, sorted, partly, found);
        let (created, ended) = this.order;
        let is_active = |outage: &&Outage| outage.order.0 > created && outage.order.0 <= ended;
        let mut outages = upstream.outages.iter().filter(is_active);
        let mut open = None;
        let mut interruptions = 0;
        for (_, at, notice) in &sorted.notices {
            let why = match notice {
                Notice::Interrupted { from, reason } => {
                    interruptions += 1;
                    let before = open.replace(*at);
                    let same = |outage: &&Outage| {
                        outage.reason == *reason
                            && outage.began <= *at
                            && self.begins(sub, (*at, *from), outage.began)
                    };
                    let broke = self
                        .holds_of(sub)
                        .any(|hold| hold.resumed && hold.left.is_some_and(|left| left <= *at))
                        && self.begins(sub, (*at, *from), *at);
                    if before.is_some() && !partly {
                        Some("the previous interruption is still open")
                    } else if outages.any(|outage| same(&outage)) || broke || partly {
                        None
                    } else {
                        Some("no outage matches its time and reason")
                    }
                }
                Notice::Resumed { .. } => {
                    let resumed = self.holds_of(sub).any(|hold| {
                        hold.resumed && hold.accepted.is_some_and(|accepted| accepted <= *at)
                    });
                    let was_open = open.take().is_some() || self.joined_open(sub) || partly;
                    match (resumed, was_open) {
                        (true, true) => None,
                        (false, _) => Some("no station resumed"),
                        (_, false) => Some("it was not interrupted"),
                    }
                }
                Notice::Gap {
                    from,
                    to,
                    reason: GapReason::Lost | GapReason::Expired | GapReason::Restored,
                    ..
                } => {
                    open = None;
                    self.gap(sub, *at, (*from, *to))
                }
                _ => None,
            };
            if let Some(why) = why {
                let outages = &upstream.outages;
                found.add("windows", || {
                    format!("q{sub}: {}: {why}; {outages:?}", describe_notice(notice))
                });
            }
        }
        if partly {
            return;
        }
        // A subscription created during an interruption sees only its end. That notice also covers
        // further outages within the interruption.
        let joined = self.joined_open(sub).then(|| sorted.first_end());
        let after = |outage: &Outage| joined.is_none_or(|end| outage.began > end);
        let mut outages = upstream.outages.iter().filter(is_active);
        if interruptions == 0 && outages.any(after) {
            found.add("windows", || {
                format!("q{sub} did not report {:?}", upstream.outages)
            });
        }
        let waits =
            self.holds_of(sub).any(|hold| hold.accepted.is_none()) || !upstream.refusals.is_empty();
        if this.ended.is_none() && open.is_some() && !waits {
            found.add("windows", || {
                format!(
                    "q{sub}: the last interruption never ends; {:?}",
                    upstream.outages
                )
            });
        }
    }

    fn holds_of(&self, sub: usize) -> impl Iterator<Item = &HeldSubscription> {
        let upstream = self.subs[sub].upstream;
        self.oracle
            .holds
            .iter()
            .filter(move |hold| hold.upstream == upstream)
    }

    /// Whether the subscription was created during an outage or an open interruption.
    fn joined_open(&self, sub: usize) -> bool {
        let this = &self.subs[sub];
        let upstream = &self.oracle.upstreams[this.upstream];
        // A subscription that resumes from a commit starts as if interrupted.
        let resumes = this.after.is_some();
        let mut outages = upstream.outages.iter();
        resumes || outages.any(|outage| outage.order.0 <= this.order.0)
    }

    /// Whether `from` is a valid start for a window reported at `at`.
    ///
    /// A window starts at the read position of a carrier lost by `before`, or at the end of an
    /// earlier window.
    fn begins(&self, sub: usize, (at, from): (Instant, WallMs), before: Instant) -> bool {
        let gone = self
            .holds_of(sub)
            .filter(|hold| hold.accepted.is_some() && hold.left.is_some_and(|left| left <= before));
        // Windows belong to the upstream subscription, whichever local stream reported them.
        let upstream = self.subs[sub].upstream;
        let of_wire = self.subs.iter().filter(|one| one.upstream == upstream);
        let told = of_wire.flat_map(|one| &one.items).filter(|(told, what)| {
            *told < at
                && matches!(
                    what,
                    StreamItem::Notice(Notice::Gap {
                        reason: GapReason::Lost,
                        ..
                    })
                )
        });
        let told = told.map(|(told, _)| TimeBounds::at(*told));
        let known = gone.map(|hold| hold.known).chain(told);
        let known: Vec<TimeBounds> = known.chain(self.committed(sub)).collect();
        let Some(first) = known.iter().map(|known| known.low).min() else {
            return false;
        };
        // Client runs share only the wall clock. After a clock step, a window may start arbitrarily
        // early, but never late.
        if self.subs[sub].after.is_some() && self.is_stepped(sub) {
            let last = known.iter().map(|known| known.high.min(before)).max();
            return last.is_some_and(|last| self.means(sub, at, from, None, last));
        }
        known
            .iter()
            .any(|known| self.means(sub, at, from, Some(known.low), known.high.min(before)))
            || (self.is_stepped(sub)
                && self.means(sub, at, from, Some(self.behind(sub, first)), before))
    }

    /// Moves `moment` back by all forward clock steps, which a client mistakes for suspends.
    fn behind(&self, sub: usize, moment: Instant) -> Instant {
        let host = self.oracle.client_runs[self.subs[sub].client_run].host;
        let forward = self.net.hosts[host].clock.forward_steps();
        let micros = u64::try_from(forward.as_micros()).unwrap_or(u64::MAX);
        Instant::from_micros(moment.as_micros().saturating_sub(micros))
    }

    pub(super) fn is_stepped(&self, sub: usize) -> bool {
        let host = self.oracle.client_runs[self.subs[sub].client_run].host;
        self.net.hosts[host].clock.was_stepped()
    }

    /// Checks a gap's window. It ends when a station accepts without resuming, or when the client
    /// stops waiting for a station.
    fn gap(&self, sub: usize, at: Instant, (from, to): (WallMs, WallMs)) -> Option<&'static str> {
        let accepted = self
            .holds_of(sub)
            .filter(|hold| !hold.resumed)
            .filter_map(|hold| hold.accepted);
        let mut ends =
            accepted.filter(|end| *end <= at && self.means(sub, at, to, Some(*end), *end));
        let earlier = self.subs[sub].after.map(|_| self.subs[sub].created);
        let gone = self.holds_of(sub).filter_map(|hold| hold.left);
        let mut gone = gone.chain(earlier);
        // A stalled reader sees the notice later.
        let late = self.subs[sub].was_stalled;
        let given_up = gone.any(|left| {
            let end = left.saturating_add(MESH_TIMEOUT);
            let first = if late { end } else { at };
            end <= at && self.means(sub, at, to, Some(first), at)
        });
        let is_end = ends.next().is_some() || given_up;
        if !is_end {
            return Some("the end time is wrong");
        }
        let begins = self.begins(sub, (at, from), at);
        (!begins).then_some("the start time is wrong")
    }

    /// Whether a reported wall time can mean a true time in `low..=high`. `None` is no lower bound.
    fn means(
        &self,
        sub: usize,
        at: Instant,
        wall: WallMs,
        low: Option<Instant>,
        high: Instant,
    ) -> bool {
        let host = self.oracle.client_runs[self.subs[sub].client_run].host;
        let (from, to) = self.net.hosts[host].clock.true_range(wall, at);
        let millis = |at: Instant| (at.as_micros() / 1000) as i64;
        from <= millis(high) + ROUNDING && low.is_none_or(|low| to >= millis(low) - ROUNDING)
    }

    /// Checks that each skip and refusal by a station is reported. Repeated refusals may be merged.
    fn check_station_notices(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        partly: bool,
        found: &mut Findings,
    ) {
        let this = &self.subs[sub];
        let upstream = &self.oracle.upstreams[this.upstream];
        let (created, ended) = this.order;
        let is_active = |order: &u64| *order > created && *order <= ended;
        let count = |which: fn(&Notice) -> bool| {
            sorted
                .notices
                .iter()
                .filter(|(_, _, notice)| which(notice))
                .count()
        };
        let told = [
            count(|notice| matches!(notice, Notice::SubscriptionRefused { .. })),
            count(|notice| {
                matches!(
                    notice,
                    Notice::Gap {
                        reason: GapReason::StationSkipped,
                        ..
                    }
                )
            }),
        ];
        let due = [
            upstream
                .refusals
                .iter()
                .filter(|(order, _)| is_active(order))
                .count(),
            upstream
                .skips
                .iter()
                .filter(|(order, _)| is_active(order))
                .count(),
        ];
        let least = [usize::from(due[0] > 0), due[1]];
        let counts = told.into_iter().zip(due).zip(least);
        for (((told, due), least), what) in counts.zip(["refusals", "skips"]) {
            if told > due || (!partly && told < least) {
                found.add("windows", || {
                    format!("q{sub} reports {told} {what}, but stations sent {due}")
                });
            }
        }
    }
}
