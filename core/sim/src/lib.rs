//! Deterministic simulation and test peers, for this repository's own tests.
//!
//! - [`ScriptedStation`] refuses, withholds, delays and restarts on command, to test a driver.
//! - [`run()`] generates hosts, limits, subscriptions, publications and faults from a seed. It then
//!   checks every stream against a record of the frames on the wire. The result depends only on the
//!   seed and the [`Options`].
//! - [`shrink()`] removes acts (planned operations and faults) from a failing run.
//!
//! To test an application against a private realm, use `tidings::testbed` instead.
//!
//! [`FAKE_PROFILE`] replaces signatures with a cheap hash. Machines that use it reject every other
//! profile, and all other machines reject it.

#![no_std]

extern crate alloc;

mod accidents;
mod acts;
mod batches;
mod capacity;
mod check;
mod clock;
mod clock_skew;
mod commit;
mod connection;
mod credit_audit;
mod extra_faults;
mod findings;
mod foreign;
mod frame_log;
mod generate;
mod group_keys;
mod hash;
mod held_subscription;
mod issuers;
mod keys;
mod latest;
mod link_progress;
mod lookups;
mod lossless;
mod membership;
mod mesh;
mod net;
mod observe;
mod offer_audit;
mod oracle;
mod outbox;
mod persisted;
mod plan;
mod report;
mod run;
mod run_trace;
mod sabotage;
mod scripted;
mod settings;
mod shrink;
mod small_limits;
mod spawn;
mod tallies;
mod timing_bounds;
mod trace;
mod weeks;
mod world;

use alloc::format;
use alloc::vec::Vec;

pub use self::capacity::{Burst, Outage, Workload};
pub use self::membership::Deployment;
pub use self::net::{Net, Tap};
pub use self::plan::Fault;
pub use self::report::{Broken, Outcomes, Tally};
pub use self::sabotage::Sabotage;
pub use self::scripted::{FrameKind, Script, ScriptedStation};
pub use self::settings::Settings;
pub use self::shrink::{Shrunk, shrink};
pub use tidings::internal::fakes::{ExternalLog, LogDriver, START, entropy};
pub use tidings::internal::fakes::{FAKE_PROFILE, fake_signer};

/// Settings of one simulated run.
///
/// These fields each select a kind of run. If several are set, the first in this list wins:
/// `latest`, `issuers`, `capacity`, `tallies`, `outbox`, `weeks`, `accidents`, `kept`, `resending`,
/// `membership`, `backbone`, `mesh`. [`drawn`] describes only a run with none of them.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Whether to record the trace as text, in [`Outcomes::lines`].
    pub trace: bool,
    /// A bug to inject, for testing the checkers.
    pub sabotage: Option<Sabotage>,
    /// How the simulated driver reads sockets and streams.
    pub habit: Habit,
    /// Whether to sign with Ed25519 instead of the fake profile.
    pub real_keys: bool,
    /// Indices of the acts to omit, in ascending order.
    pub without: Vec<usize>,
    /// The settings of the clients and the readers. With `None`, the seed draws them. A test that
    /// keeps a seed for a certain case states them.
    pub settings: Option<Settings>,
    /// Whether the seed generates a mesh of stations.
    pub mesh: bool,
    /// Whether most hosts use batch signatures. The others behave like peers without the
    /// capability.
    pub batches: bool,
    /// Whether the seed generates revocations, lying stations and restarts of a key distributor.
    /// Such a run ignores `sabotage` and `batches`.
    pub membership: bool,
    /// Whether the seed generates stations on an external log that stalls, fails and rolls back.
    pub backbone: bool,
    /// Whether the seed generates stations that keep the realm, power cuts and readers of history.
    pub kept: bool,
    /// Whether the seed generates resending publishers, slow readers that pause, and short link
    /// faults, which must lose nothing.
    pub resending: bool,
    /// Whether all stations lack the capabilities for credit and for jobs. Those show on the wire
    /// when a reader reads, so only such a run has the same trace under every [`Habit`]. The other
    /// kinds of run ignore this.
    pub without_credit: bool,
    /// Whether all stations lack the capability for jobs, and so push them as they push calls. In
    /// a mesh or on a backbone, every reader is then a worker.
    pub without_jobs: bool,
    /// Whether the seed generates a kept realm whose disks fail or damage entries, and whose clocks
    /// jump.
    pub accidents: bool,
    /// Whether the seed generates weeks in a kept realm: quiet publishers, shared keys, and readers
    /// that return after days.
    pub weeks: bool,
    /// Whether the seed generates processes that share an outbox, with power cuts, outages and
    /// wrong clocks.
    pub outbox: bool,
    /// Like `outbox`, with tallies and with readers that check them. In every second seed, the
    /// stations withhold, delay and reorder facts and tallies.
    pub tallies: bool,
    /// Whether the seed generates work for a slow or distant link, or for a slow distributor. The
    /// work must end in a time that fits their capacity.
    pub capacity: bool,
    /// Whether the seed generates a year in which three hosts admit, renew and revoke with one key.
    pub issuers: bool,
    /// Whether the seed generates [views](tidings::latest) of topics that several writers set and
    /// clear.
    pub latest: bool,
}

impl Options {
    fn omits(&self, act: usize) -> bool {
        self.without.binary_search(&act).is_ok()
    }
}

/// How the simulated driver reads sockets and streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Habit {
    /// Read everything as soon as it is ready.
    #[default]
    Prompt,
    /// Read sockets in small pieces. Poll streams periodically, ready or not.
    Small {
        /// Bytes per read.
        cut: usize,
        /// Simulation steps between two polls of the streams.
        every: u32,
    },
}

/// Runs one seed.
pub fn run(seed: u64, options: &Options) -> Outcomes {
    if options.latest {
        return latest::run(seed, options);
    }
    if options.issuers {
        return issuers::run(seed, options);
    }
    if options.capacity {
        return capacity::run(seed, options);
    }
    if options.tallies {
        return tallies::run(seed, options);
    }
    if options.outbox {
        return outbox::run(seed, options);
    }
    if options.weeks {
        return weeks::run(seed, options);
    }
    if options.accidents {
        return accidents::run(seed, options);
    }
    if options.kept || options.resending {
        return lossless::run(seed, options);
    }
    if options.membership {
        return membership::run(seed, options);
    }
    if options.mesh || options.backbone {
        return mesh::run(seed, options);
    }
    let plan = generate::plan(seed);
    let mut run = run::Run::new(plan, options.clone());
    let acts = run.plan.acts.len();
    run.run();
    let broken = run.check_all();
    Outcomes {
        seed,
        trace: run.whole_hash(),
        streams: run.stream_hashes(),
        tally: run.tally,
        broken,
        lines: run.trace.lines,
        acts,
    }
}

/// A fingerprint of the scenario that `seed` generates, apart from its [`Settings`].
///
/// A regression test stores it to detect that its seed now generates a different scenario. It
/// hashes the scenario's `Debug` form, so renaming a type or a field changes it too.
pub fn drawn(seed: u64) -> u64 {
    let mut hash = hash::Hash::default();
    let plan = generate::plan(seed);
    let extra = extra_faults::ExtraFaults::draw(&plan);
    hash.bytes(format!("{plan:?}").as_bytes());
    if extra.is_any() {
        hash.bytes(format!("{extra:?}").as_bytes());
    }
    let group_keys = group_keys::GroupKeys::draw(&plan);
    if group_keys.on {
        hash.bytes(format!("{group_keys:?}").as_bytes());
    }
    let lookups = lookups::Lookups::draw(&plan);
    if lookups.on {
        hash.bytes(format!("{lookups:?}").as_bytes());
    }
    let skew = clock_skew::ClockSkew::draw(&plan, group_keys.on, lookups.on, &extra.commits);
    if skew.is_any() {
        hash.bytes(format!("{skew:?}").as_bytes());
    }
    if let Some(limits) = small_limits::SmallLimits::draw(&plan) {
        hash.bytes(format!("{limits:?}").as_bytes());
    }
    hash.value() as u64
}
