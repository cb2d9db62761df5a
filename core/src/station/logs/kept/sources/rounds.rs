//! Tracks whether a kept (persistent) log has caught up with the log that it copies from one
//! *peer*, another station.
//!
//! Each request for history begins a *round*. A peer answers it with `replayed`, after everything
//! that it had stored by then. The answer counts once the entries before it are committed here.
//!
//! Until then the peer is *outstanding*, which keeps a subscriber from taking an incomplete history
//! for the whole. A round passes through the fields `asked`, `answered`, `committing` and `stored`.
//! An answer covers all earlier rounds, so the rounds that begin during one request share the next
//! `log_sync`. There is no timeout here. If the link ends, `Sources` resets this state, and the
//! peer is outstanding again.

/// The round that stands for all later ones.
pub(super) const ALL: u64 = u64::MAX;

/// Rounds count from 1, so 0 means none.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// The round that the peer's next `replayed` answers.
    asked: Option<u64>,
    pub(super) answered: u64,
    /// The answer that the commit in flight covers.
    pub(super) committing: u64,
    pub(super) stored: u64,
}

impl Rounds {
    /// The state after a request for the peer's log.
    pub(super) fn asking(round: u64) -> Self {
        Self {
            asked: Some(round),
            ..Self::default()
        }
    }

    /// Returns whether to send `log_sync`. At most one request is unanswered.
    pub(super) fn poll_ask(&mut self, round: u64) -> bool {
        let is_due = self.asked.is_none() && self.answered < round;
        if is_due {
            self.asked = Some(round);
        }
        is_due
    }

    /// Nobody waits for a removed peer once its removal is committed. If the removal leaves a hole,
    /// the peer is outstanding for every round until then.
    pub(super) fn handle_removed(&mut self, is_complete: bool) {
        *self = Self {
            answered: ALL,
            stored: if is_complete {
                self.stored.min(ALL - 1)
            } else {
                0
            },
            ..Self::default()
        };
    }

    pub(super) fn handle_replayed(&mut self) {
        self.answered = self.asked.take().unwrap_or(0).max(self.answered);
    }
}
