//! Keeps a process whose link may be dead from taking over an outbox that several processes share.
//!
//! The sending process releases the store's lock when it loses its link. The other processes of its
//! host have probably lost theirs too, but an idle link needs long to show that. One that took the
//! lock would keep it meanwhile, even from a process that has a new link. So a sender that has been
//! locked out, and whose links are silent when its turn comes, releases the lock again and probes
//! them. It goes on when a byte arrives. If none does, its links end by their own timers.

use crate::base::optional::Part;
use crate::{Client, Duration, Instant, Now};

/// A link that has brought no byte for this time must be probed.
const SILENCE: Duration = Duration::from_secs(5);
/// A sender that has not asked for the lock for this time has had nothing to take over.
const CONTEST: Duration = Duration::from_secs(2);

/// What a sender needs from a takeover. The sender of a firmware is alone, and links none.
pub(super) trait Sharing: Part<State = Takeover> {
    fn drive(&mut self, client: &mut Client, now: Now);

    fn handle_locked_out(&mut self, at: Instant);

    /// Notes that the sender has the lock, and whether it has found rows.
    fn handle_lock(&mut self, has_rows: bool);

    /// Whether the sender must not load rows yet.
    fn is_waiting(&self) -> bool;
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Takeover {
    /// No other sender was in the way.
    #[default]
    None,
    LockedOut {
        at: Instant,
        is_silent: bool,
    },
    MustProbe,
    Probing,
}

impl Sharing for Takeover {
    fn drive(&mut self, client: &mut Client, now: Now) {
        let is_silent = |client: &Client| {
            let heard_at = client.last_arrival();
            heard_at.is_some_and(|at| now.mono.saturating_since(at) >= SILENCE)
        };
        *self = match *self {
            Self::LockedOut { at, .. } if now.mono.saturating_since(at) < CONTEST => {
                let is_silent = is_silent(client);
                Self::LockedOut { at, is_silent }
            }
            Self::None | Self::LockedOut { .. } => Self::None,
            _ if !is_silent(client) => Self::None,
            Self::MustProbe => {
                client.await_sign_of_life(now);
                Self::Probing
            }
            Self::Probing => Self::Probing,
        };
    }

    fn handle_locked_out(&mut self, at: Instant) {
        let is_silent = false;
        *self = Self::LockedOut { at, is_silent };
    }

    fn handle_lock(&mut self, has_rows: bool) {
        *self = match *self {
            Self::LockedOut { is_silent, .. } if is_silent && has_rows => Self::MustProbe,
            _ => Self::None,
        };
    }

    fn is_waiting(&self) -> bool {
        matches!(self, Self::MustProbe | Self::Probing)
    }
}
