//! The faults of a mobile network, which strike the device's link without a word to either side.

use tidings::{Duration, Instant, Rng};

use crate::Net;
use crate::connection::LinkModel;

/// The bytes in flight that fill a router's queue.
const QUEUE_BYTES: usize = 12 << 10;
/// How long a link carries bytes between two stalls.
const BETWEEN_STALLS: Duration = Duration::from_secs(60);
/// A NAT never tells a host that it has forgotten a connection.
const NEVER: Duration = Duration::from_secs(24 * 3600);

/// A fault of the device's link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outage {
    /// A NAT forgets the connection once, this long after the work has begun.
    Vanishes(Duration),
    /// The network works for `up`, and then carries nothing for `down`, again and again.
    Flaps {
        /// How long the network works.
        up: Duration,
        /// How long it then carries nothing.
        down: Duration,
    },
    /// Whenever the link is busy, a lost segment makes it wait this long behind a queue.
    Stalls(Duration),
}

impl Outage {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let kind = rng.below(3);
        let mut seconds = |least, most| Duration::from_secs(rng.between(least, most));
        match kind {
            0 => Self::Vanishes(seconds(0, 20)),
            1 => Self::Flaps {
                up: seconds(20, 60),
                down: seconds(5, 40),
            },
            _ => Self::Stalls(seconds(32, 60)),
        }
    }

    /// The time for work that needs `clear` without this outage. The node may lose one link, with
    /// all that it has carried, and needs two minutes to replace it.
    pub(super) fn time_allowed(self, clear: Duration) -> Duration {
        let (up, down) = match self {
            Self::Vanishes(_) => (BETWEEN_STALLS, Duration::ZERO),
            Self::Flaps { up, down } => (up, down),
            Self::Stalls(time) => (BETWEEN_STALLS, time),
        };
        let working = clear + Duration::from_secs(120);
        working + down * (working.as_secs() / up.as_secs() + 1) as u32
    }
}

/// Plays an outage on the link between a client and the first station.
#[derive(Debug)]
pub(super) struct Weather {
    outage: Outage,
    client: usize,
    /// When the network changes next. `None` until the work begins.
    change_at: Option<Instant>,
}

impl Weather {
    pub(super) fn new(outage: Outage, client: usize) -> Self {
        Self {
            outage,
            client,
            change_at: None,
        }
    }

    pub(super) fn update(&mut self, net: &mut Net) {
        let (now, client) = (net.true_time(), self.client);
        let first = match self.outage {
            Outage::Vanishes(after) => after,
            Outage::Flaps { up, .. } => up,
            Outage::Stalls(_) => BETWEEN_STALLS / 3,
        };
        if now
            < *self
                .change_at
                .get_or_insert_with(|| now.saturating_add(first))
        {
            return;
        }
        let lasts = match self.outage {
            Outage::Vanishes(_) => {
                net.cut_after(client, 0, [NEVER; 2]);
                NEVER
            }
            Outage::Flaps { up, down } => {
                let model = net.model(client, 0);
                let refuses = !model.refuses;
                net.set_model(client, 0, LinkModel { refuses, ..model });
                if refuses {
                    net.stall(client, 0, down);
                }
                if refuses { down } else { up }
            }
            Outage::Stalls(_) if net.in_flight(client, 0) < QUEUE_BYTES => return,
            Outage::Stalls(time) => {
                net.stall(client, 0, time);
                time + BETWEEN_STALLS
            }
        };
        self.change_at = Some(now.saturating_add(lasts));
    }
}
