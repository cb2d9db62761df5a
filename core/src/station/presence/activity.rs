//! Remembers what a station has last seen of one member, so that the operator can tell why that
//! member is silent: its last fact, its last refusal, and its clock if that is wrong.
//!
//! A node states its clock when it connects, and does not report a later correction. A fact with a
//! date near the station's shows such a correction, so it replaces the stated clock.

use alloc::boxed::Box;

use crate::base::time::{Instant, Now, WallMs};
use crate::wire::ActivityRow;

/// A clock that differs from the station's by no more than this counts as right.
const CLOCK_TOLERANCE_MS: u64 = 60_000;

#[derive(Debug)]
pub(in crate::station) struct Activity {
    has_published: bool,
    /// When the station accepted the last fact, or else when it learned of the member.
    silent_since: Instant,
    /// Most members have none, and a station has many members.
    trouble: Option<Box<Trouble>>,
}

#[derive(Debug, Default)]
struct Trouble {
    refusal: Option<(Instant, &'static str)>,
    refused_topic: Option<Box<str>>,
    /// The wall time that the member has stated, and when it did. An offset would be wrong after a
    /// correction of the station's own clock.
    clock: Option<Now>,
}

impl Activity {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            has_published: false,
            silent_since: now,
            trouble: None,
        }
    }

    /// The station has accepted a fact with this date.
    pub(super) fn handle_fact(&mut self, now: Now, date: WallMs) {
        (self.has_published, self.silent_since) = (true, now.mono);
        if self.trouble.is_some() && offset(now, date).is_none() {
            self.handle_clock(now, date);
        }
    }

    pub(super) fn handle_clock(&mut self, now: Now, stated: WallMs) {
        let clock = offset(now, stated).map(|_| Now::new(now.mono, stated));
        if clock.is_some() || self.trouble.is_some() {
            self.trouble.get_or_insert_default().clock = clock;
        }
    }

    pub(super) fn handle_refusal(
        &mut self,
        now: Instant,
        reason: &'static str,
        topic: Option<&str>,
    ) {
        let trouble = self.trouble.get_or_insert_default();
        trouble.refusal = Some((now, reason));
        trouble.refused_topic =
            topic.map(|it| it[..it.floor_char_boundary(ActivityRow::MAX_TOPIC)].into());
    }

    pub(in crate::station) fn describe(&self, now: Now) -> ActivityRow<'_> {
        let age = |at| now.mono.saturating_since(at).as_millis() as u64;
        let trouble = self.trouble.as_deref();
        let clock = trouble.and_then(|it| it.clock);
        ActivityRow {
            has_published: self.has_published,
            silence_ms: age(self.silent_since),
            clock_offset_ms: clock.and_then(|it| offset(now, it.wall.saturating_add(age(it.mono)))),
            refusal: (trouble.and_then(|it| it.refusal)).map(|(at, reason)| (age(at), reason)),
            refused_topic: trouble.and_then(|it| it.refused_topic.as_deref()),
        }
    }

    /// The reason of the last refusal.
    pub(in crate::station) fn refusal(&self) -> Option<&'static str> {
        Some(self.trouble.as_ref()?.refusal?.1)
    }
}

/// A clock minus the station's, unless it counts as right.
fn offset(now: Now, clock: WallMs) -> Option<i64> {
    Some(clock.since(now.wall)).filter(|offset| offset.unsigned_abs() > CLOCK_TOLERANCE_MS)
}
