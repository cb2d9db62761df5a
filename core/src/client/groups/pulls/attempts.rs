//! Tracks the open calls by which a member asks distributors (key services) for a group's
//! encryption keys, so that a slow answer can still be used.
//!
//! Each call is an *attempt* of a *pull*, which is one request for keys. When a pull fails, its
//! calls may still be in a busy distributor's queue, and starting again would lose their place.
//! They therefore stay open as *late* attempts, whose answers still count.
//!
//! An attempt is cancelled after `MAX_TIMEOUT`, and the oldest late ones are cancelled when there
//! are more than `MAX_LATE`. Every cancelled attempt appears in `poll_cancelled`, so that the
//! coordinator frees its call too.

use alloc::vec::Vec;
use core::fmt;

use zeroize::Zeroizing;

use super::distributors::Advertised;
use super::pull::Wish;
use crate::Instant;
use crate::call::{CallError, MAX_TIMEOUT};
use crate::code::{PublishRefusal, SubscribeRefusal, UnopenedReason};

/// The most attempts of a group that stay open after their pulls have failed.
const MAX_LATE: usize = 16;

/// Numbers the attempts of a group in the order of their start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AttemptId(u64);

/// A distributor's encoded answer. It is wiped on drop and hidden from `Debug` output.
pub(crate) struct Encoded(pub(crate) Zeroizing<Vec<u8>>);

impl fmt::Debug for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encoded").finish_non_exhaustive()
    }
}

pub(crate) type Reply = Result<Encoded, UnopenedReason>;

/// What the result of a call means for its pull.
#[derive(Debug)]
pub(super) enum CallOutcome {
    /// The target has replied. That counts only if it is a distributor.
    Replied(Reply),
    /// The stations do not admit this node.
    NotAdmitted,
    /// A queue on the way is full.
    Later,
    /// Another target may do better.
    Unreachable,
}

impl CallOutcome {
    pub(super) fn of(result: Result<Vec<u8>, CallError>) -> Self {
        use PublishRefusal::{NotAllowed, QueueFull, WindowFull};
        use UnopenedReason::{NoDistributor, NoGroup, TagInvalid};
        match result {
            Ok(answer) => Self::Replied(Ok(Encoded(Zeroizing::new(answer)))),
            Err(CallError::Failed(text)) => {
                let reason = UnopenedReason::from_text(&text);
                let reason = reason.filter(|reason| !matches!(reason, NoGroup | TagInvalid));
                Self::Replied(Err(reason.unwrap_or(NoDistributor)))
            }
            Err(
                CallError::PublishRefused(NotAllowed)
                | CallError::SubscribeRefused(SubscribeRefusal::NotAllowed),
            ) => Self::NotAdmitted,
            Err(CallError::Busy | CallError::PublishRefused(QueueFull | WindowFull)) => Self::Later,
            Err(_) => Self::Unreachable,
        }
    }
}

#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) id: AttemptId,
    pub(super) wish: Wish,
    pub(super) target: Advertised,
    /// The advertisements at its start. The answer is at least as new as they are.
    pub(super) advertised: Vec<Advertised>,
    /// The reply counts only if the target was confirmed as a distributor at this time or later.
    pub(super) confirm_since: Instant,
    /// Whether its pull has failed.
    pub(super) is_late: bool,
    /// Whether the member has replaced the token that the call carries.
    pub(super) has_old_token: bool,
    /// The reply, while the target awaits its confirmation.
    pub(super) reply: Option<Reply>,
    ends_at: Instant,
}

impl Attempt {
    pub(super) fn asks(&self, target: Advertised, wish: Wish) -> bool {
        (self.target, self.wish) == (target, wish)
    }
}

#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// The oldest comes first.
    pub(super) open: Vec<Attempt>,
    last: AttemptId,
    cancelled: Vec<AttemptId>,
}

impl Attempts {
    pub(super) fn start(
        &mut self,
        now: Instant,
        (wish, confirm_since): (Wish, Instant),
        target: Advertised,
        advertised: &[Advertised],
    ) -> AttemptId {
        self.last.0 += 1;
        self.open.push(Attempt {
            id: self.last,
            wish,
            target,
            advertised: advertised.to_vec(),
            confirm_since,
            is_late: false,
            has_old_token: false,
            reply: None,
            ends_at: now.saturating_add(MAX_TIMEOUT),
        });
        self.last
    }

    pub(super) fn position(&self, id: AttemptId) -> Option<usize> {
        self.open.iter().position(|attempt| attempt.id == id)
    }

    /// The attempts of the running pull for `wish`.
    pub(super) fn of(&self, wish: Wish) -> impl Iterator<Item = &Attempt> {
        let open = self.open.iter();
        open.filter(move |attempt| attempt.wish == wish && !attempt.is_late)
    }

    /// Keeps the attempts of a failed pull open. The oldest such attempts make room for them.
    pub(super) fn mark_late(&mut self, wish: Wish) {
        for attempt in &mut self.open {
            attempt.is_late |= attempt.wish == wish;
        }
        let mut late = self.open.iter().filter(|attempt| attempt.is_late);
        if let Some(surplus) = late.nth_back(MAX_LATE).map(|attempt| attempt.id) {
            self.cancel(|attempt| attempt.is_late && attempt.id <= surplus);
        }
    }

    pub(super) fn cancel(&mut self, select: impl Fn(&Attempt) -> bool) {
        let selected = self.open.extract_if(.., |attempt| select(attempt));
        self.cancelled.extend(selected.map(|attempt| attempt.id));
    }

    /// Returns an attempt whose call the client must cancel.
    pub(super) fn poll_cancelled(&mut self) -> Option<AttemptId> {
        self.cancelled.pop()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.open.first().map(|oldest| oldest.ends_at)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.cancel(|attempt| attempt.ends_at <= now);
    }

    pub(super) fn memory(&self) -> usize {
        let sizes = self.open.iter().map(|attempt| {
            let reply: usize = attempt.reply.iter().flatten().map(|it| it.0.len()).sum();
            size_of::<Attempt>() + size_of_val(&*attempt.advertised) + reply
        });
        sizes.sum()
    }
}
