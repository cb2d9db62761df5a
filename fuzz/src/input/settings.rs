//! Decodes the byte that precedes the options in a script for a client.

use tidings::wire::capability::{CALLS, EXPIRED_VALUES, PRESENCE, WORKERS};
use tidings::{ClientConfig, Duration, Mode, OnFull};

use crate::input::options::Options;

/// How the client of a script is set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settings {
    /// The defaults of `ClientConfig::new` and `Subscribe::new`.
    Defaults,
    /// The same, for a client that opens views in place of subscriptions.
    Viewing,
    /// A short order timeout, little or no resending, and mostly readers that lag. The stations
    /// know no roles, and carry neither calls nor presence.
    Lean,
}

/// The default of `resend_for`.
pub const RESEND_FOR: Duration = Duration::from_secs(300);

impl Settings {
    /// Views need the history, which only the stations of a paced script have.
    pub fn new(byte: u8, setup: Options) -> Self {
        match byte % 4 {
            0 => Self::Lean,
            3 if setup.paced => Self::Viewing,
            _ => Self::Defaults,
        }
    }

    /// Returns a byte that selects the defaults, which is `byte` if it already does.
    pub fn with_defaults(byte: u8) -> u8 {
        byte | u8::from(byte.is_multiple_of(4))
    }

    pub fn configure(self, config: ClientConfig, setup: Options) -> ClientConfig {
        let resend_for = Duration::from_secs(if setup.resending { 40 } else { 0 });
        match self {
            Self::Lean => config
                .resend_for(resend_for)
                .order_timeout(self.order_timeout()),
            _ => config,
        }
    }

    pub fn order_timeout(self) -> Duration {
        match self {
            Self::Lean => Duration::from_millis(250),
            _ => Duration::from_secs(2),
        }
    }

    /// The bits that the stations announce beside those of the options.
    pub fn capabilities(self) -> u64 {
        match self {
            Self::Lean => 0,
            _ => CALLS | EXPIRED_VALUES | PRESENCE | WORKERS,
        }
    }

    /// Chooses a subscription's mode and its policy for a full queue. `None` keeps the default.
    pub fn reading(self, choice: u8, setup: Options) -> (Option<Mode>, Option<OnFull>) {
        let (mode, full) = (usize::from(choice >> 3), usize::from(choice >> 5));
        let can_fill = setup.tight || setup.paced;
        if self == Self::Lean {
            let full = [OnFull::Lag, OnFull::Disconnect, OnFull::Pause][full % 3];
            let mode = [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives][mode % 3];
            return (Some(mode), Some(if can_fill { full } else { OnFull::Lag }));
        }
        let full = match full {
            1 if can_fill => Some(OnFull::Disconnect),
            1 | 3 => Some(OnFull::Lag),
            _ => None,
        };
        let modes = [None, Some(Mode::LatestOnly), Some(Mode::AsArrives), None];
        (modes[mode % 4], full)
    }

    /// Chooses whether a subscription is a worker.
    pub fn is_worker(self, choice: u8, setup: Options) -> bool {
        match setup.jobs {
            true => choice & 2 == 0,
            false => self != Self::Lean && choice & 0x30 == 0x30,
        }
    }
}
