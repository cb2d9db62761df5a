//! Lets a node on a test bed run in virtual time.
//!
//! Each node has its own `TimeSource`, so real and simulated nodes can share a process. A thread
//! cannot follow virtual time, so a simulated node also gives its background work to the bed.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use tidings::{Entropy, Instant, Now, Seed};

use crate::Clock;

/// Background work. Each call does one turn, and returns the pause before the next, or `None` when
/// the work has ended.
pub type Turns = Box<dyn FnMut() -> Option<Duration> + Send>;

/// Stands in for the operating system during one run of a node.
pub trait Simulation: fmt::Debug + RefUnwindSafe + Send + Sync {
    /// The node's clocks. The caller may hold the client's lock.
    fn now(&self) -> Now;

    /// Takes the place of [`generate_seeds`](crate::generate_seeds).
    fn seeds(&self) -> (Seed, Entropy);

    /// Takes the place of a thread. The returned waker ends a pause. A crash of the node drops
    /// `turns` at once, and so does this call after a crash.
    fn spawn(&self, turns: Turns) -> Waker;
}

/// The clocks of one node or station. The default reads those of the system.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum TimeSource {
    /// Real time.
    System(Clock),
    /// The virtual time of a test bed.
    Simulated(Arc<dyn Simulation>),
}

impl Default for TimeSource {
    fn default() -> Self {
        Self::System(Clock::start())
    }
}

impl TimeSource {
    /// Both clocks, sampled together.
    #[inline]
    pub fn now(&self) -> Now {
        match self {
            Self::System(clock) => clock.now(),
            Self::Simulated(simulation) => simulation.now(),
        }
    }

    /// The monotonic clock alone, which costs less.
    pub fn mono(&self) -> Instant {
        match self {
            Self::System(clock) => clock.mono(),
            Self::Simulated(simulation) => simulation.now().mono,
        }
    }

    /// The time that has passed since `earlier`.
    pub fn since(&self, earlier: Instant) -> Duration {
        self.mono().saturating_since(earlier)
    }

    /// The time left until `deadline`, or zero if it has passed.
    pub fn until(&self, deadline: Instant) -> Duration {
        deadline.saturating_since(self.mono())
    }

    /// Returns `None` for real time.
    pub fn simulation(&self) -> Option<&Arc<dyn Simulation>> {
        match self {
            Self::System(_) => None,
            Self::Simulated(simulation) => Some(simulation),
        }
    }
}
