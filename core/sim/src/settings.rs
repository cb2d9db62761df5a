//! Chooses the settings from which the clients and the readers of a run start.
//!
//! The choice has its own random stream, so a seed has the same hosts, acts and faults under both.

use tidings::crypto::Signer;
use tidings::internal::sim::{ORDER_TIMEOUT, set_max_retry_wait};
use tidings::{ClientConfig, Duration, OnFull};

use super::Options;
use super::generate::{Draw, rng};
use super::plan::{Op, Plan};

/// The settings of a run's clients and readers, unless its scenario needs a certain value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settings {
    /// Those of `ClientConfig::new` and `Subscribe::new`, with watchers beside the workers. Three
    /// seeds in four draw these.
    Defaults,
    /// A client sends each publication once, waits 250 ms for order, and backs off for up to 30 s.
    /// Most readers lag when they are full, and most of those that a job matches are workers.
    SendOnce,
}

impl Settings {
    pub(super) fn draw(seed: u64, options: &Options) -> Self {
        let drawn = match Draw(rng(seed, "settings")).once_in(4) {
            true => Self::SendOnce,
            false => Self::Defaults,
        };
        options.settings.unwrap_or(drawn)
    }

    pub(super) fn client_config(self, signer: impl Signer + 'static) -> ClientConfig {
        let mut config = ClientConfig::new(signer);
        if self == Self::Defaults {
            return config;
        }
        set_max_retry_wait(&mut config, Duration::MAX);
        config
            .resend_for(Duration::ZERO)
            .order_timeout(Duration::from_millis(250))
    }

    pub(super) fn resends(self) -> bool {
        self == Self::Defaults
    }

    /// What most readers do when their queue is full.
    pub(super) fn on_full(self) -> OnFull {
        match self {
            Self::Defaults => OnFull::default(),
            Self::SendOnce => OnFull::Lag,
        }
    }

    /// Adapts a plan, which was generated for `SendOnce`. The policy that most of its readers have
    /// changes places with the default one.
    pub(super) fn adapt(self, plan: &mut Plan) {
        if self == Self::SendOnce {
            return;
        }
        for node in &mut plan.nodes {
            node.order_timeout = ORDER_TIMEOUT;
        }
        for act in &mut plan.acts {
            if let Op::Subscribe { wanted, .. } = &mut act.op {
                wanted.on_full = match wanted.on_full {
                    OnFull::Lag => self.on_full(),
                    other if other == self.on_full() => OnFull::Lag,
                    other => other,
                };
            }
        }
    }

    /// Whether the reader in this slot of a plan takes no jobs, although some match its filter.
    pub(super) fn is_watcher(self, seed: u64, slot: usize) -> bool {
        self == Self::Defaults && Draw(rng(seed, &alloc::format!("watcher {slot}"))).once_in(3)
    }
}
