//! What a world consists of, and what happens to it.

use alloc::vec::Vec;

use tidings::store::Retention;
use tidings::{Batches, ClientLimits, Duration, Instant, OnFull, StationLimits};

use crate::Fault;
use crate::foreign::with_defaults;
use crate::plan::Topics;

#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) topics: Topics,
    pub(crate) storage: Storage,
    /// Whether the stations share a mesh name.
    pub(crate) named: bool,
    pub(crate) stations: Vec<StationPlan>,
    pub(crate) nodes: Vec<NodePlan>,
    /// The number of keys that no node has of its own. They follow those of the nodes.
    pub(crate) spare_keys: usize,
    /// The limits of every node. No node reaches the default ones.
    pub(crate) client_limits: ClientLimits,
    /// How many of the first nodes publish. Any other node starts with its reader.
    pub(crate) publishers: usize,
    /// The readers that [`Op::StartReader`] starts. [`Op::Subscribe`] adds further ones.
    pub(crate) readers: Vec<ReaderPlan>,
    /// The nodes whose readers are workers. Only the readers of other nodes share anything.
    pub(crate) workers: Vec<usize>,
    /// Each host's part of the one-way delay.
    pub(crate) delays: Vec<Duration>,
    pub(crate) resend_for: Option<Duration>,
    /// The life of a publication, if it is not the default.
    pub(crate) ttl: Option<Duration>,
    /// Whether the publications of one instant reach the client together, even from several acts.
    pub(crate) joins_publications: bool,
    /// Whether the stations have limits that lose publications.
    pub(crate) has_small_limits: bool,
    /// Whether entries of a kept realm can age out during the run.
    pub(crate) forgets: bool,
    /// Whether the publishers are members, and the readers that wait out a lookup check that.
    pub(crate) has_members: bool,
    /// The interval of the outbox's tallies in ms. Every reader then asks for them.
    pub(crate) tally: Option<u64>,
    /// Whether the stations lie to the readers.
    pub(crate) has_liars: bool,
    /// The number of rounds that end with [`Op::Settle`].
    pub(crate) rounds: usize,
    /// The shrinker keeps or omits the operations of an act together.
    pub(crate) acts: Vec<Vec<(When, Op)>>,
}

impl Scenario {
    /// A scenario without hosts.
    pub(crate) fn new(seed: u64, topics: Topics, storage: Storage) -> Self {
        Self {
            seed,
            topics,
            storage,
            named: true,
            stations: Vec::new(),
            nodes: Vec::new(),
            spare_keys: 0,
            client_limits: with_defaults!(ClientLimits {
                links: 4,
                subscriptions: 16,
                dedup_entries: 1 << 12,
                publishers: 16,
            }),
            publishers: 0,
            readers: Vec::new(),
            workers: Vec::new(),
            delays: Vec::new(),
            resend_for: None,
            ttl: None,
            joins_publications: false,
            has_small_limits: false,
            forgets: false,
            has_members: false,
            tally: None,
            has_liars: false,
            rounds: 0,
            acts: Vec::new(),
        }
    }

    pub(crate) fn add<T: Into<When>>(&mut self, act: impl IntoIterator<Item = (T, Op)>) {
        let act = act.into_iter().map(|(when, op)| (when.into(), op));
        self.acts.push(act.collect());
    }

    /// The operations of the chosen acts and the ends of the rounds, in order of time.
    pub(super) fn timeline(&self, is_chosen: impl Fn(usize) -> bool) -> Vec<(When, Op)> {
        let ends = (0..self.rounds).map(|round| ((round, SETTLED).into(), Op::Settle));
        let acts = (0..self.acts.len()).filter(|act| is_chosen(*act));
        let mut ops: Vec<_> = ends
            .chain(acts.flat_map(|act| self.acts[act].clone()))
            .collect();
        ops.sort_by_key(|(when, _)| *when);
        ops
    }

    pub(crate) fn host(&self, node: usize) -> usize {
        self.stations.len() + node
    }

    pub(super) fn keys(&self) -> usize {
        self.nodes.len() + self.spare_keys
    }

    pub(crate) fn is_kept(&self) -> bool {
        matches!(self.storage, Storage::Kept(_))
    }

    pub(crate) fn has_backbone(&self) -> bool {
        matches!(self.storage, Storage::Backbone { .. })
    }

    pub(crate) fn has_backbone_history(&self) -> bool {
        matches!(self.storage, Storage::Backbone { history: true })
    }
}

/// Where the stations hold the realm.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Storage {
    /// In memory. The stations are peers.
    Memory,
    /// Each on a disk of its own. The stations are peers.
    Kept(Retention),
    /// In one external log. With `history`, subscriptions start at its oldest entry.
    Backbone { history: bool },
}

#[derive(Debug)]
pub(crate) struct StationPlan {
    pub(crate) interest_interval: Duration,
    /// The offset of the wall clock, in milliseconds.
    pub(crate) skew: i64,
    pub(crate) batches: bool,
    /// Whether it has the capability for jobs.
    pub(crate) has_jobs: bool,
    /// The longest time that a disk takes for a request.
    pub(crate) store_ms: u64,
    pub(crate) store_work: u64,
    pub(crate) limits: StationLimits,
}

impl Default for StationPlan {
    fn default() -> Self {
        Self {
            interest_interval: Duration::from_millis(50),
            skew: 0,
            batches: false,
            has_jobs: true,
            store_ms: 0,
            store_work: 1,
            limits: with_defaults!(StationLimits {
                links: 32,
                dedup_entries: 1 << 14,
                publishers: 16,
                ring_bytes: 4 << 20,
            }),
        }
    }
}

#[derive(Debug)]
pub(crate) struct NodePlan {
    pub(crate) stations: Vec<usize>,
    pub(crate) replication: usize,
    pub(crate) batches: Batches,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ReaderPlan {
    pub(crate) node: usize,
    pub(crate) filter: u8,
    pub(crate) wants: Wants,
    /// `None` for a reader that takes every item at once, and saves no checkpoints.
    pub(crate) queue: Option<Queue>,
}

/// The history that a reader asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wants {
    Nothing,
    Now,
    Last,
    Oldest,
    /// Everything since this many milliseconds after the start of the run.
    Since(u64),
}

/// The queue of a reader that works through its items.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queue {
    pub(crate) on_full: OnFull,
    pub(crate) capacity: usize,
    /// The time that the reader spends on each item.
    pub(crate) item_time: Duration,
}

/// A moment in a round. The next round begins when the publishers have all their outcomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct When {
    round: usize,
    pub(crate) after: Duration,
}

/// The millisecond of a round at which the publishers have all their outcomes.
pub(crate) const SETTLED: u64 = u64::MAX;

impl When {
    pub(super) fn is_settled(self) -> bool {
        self == (self.round, SETTLED).into()
    }
}

/// A round, and the milliseconds since its start.
impl From<(usize, u64)> for When {
    fn from((round, millis): (usize, u64)) -> Self {
        let after = Duration::from_millis(millis);
        Self { round, after }
    }
}

/// A moment in the first round.
impl From<Instant> for When {
    fn from(at: Instant) -> Self {
        let after = at.saturating_since(Instant::ORIGIN);
        Self { round: 0, after }
    }
}

/// Two hosts. Stations have the first indices, and nodes follow.
pub(crate) type Pair = [usize; 2];

/// An operation, the start of a fault, or its end.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Op {
    Publish {
        node: usize,
        topic: u8,
        one: bool,
    },
    Burst {
        node: usize,
        topic: u8,
        count: u8,
    },
    Subscribe {
        node: usize,
        filter: u8,
    },
    Unsubscribe {
        node: usize,
        filter: u8,
    },
    /// Starts the node of a reader if it is down, and subscribes from the last checkpoint.
    StartReader(usize),
    Checkpoint(usize),
    KillReader(usize),
    /// Ends a reader and discards its checkpoint.
    ResetReader(usize),
    /// The reader takes no item for this long.
    StallReader(usize, Duration),
    /// Restarts a node that has nothing unsettled.
    RestartPublisher(usize),
    /// Like `RestartPublisher`, but the node's clock returns to the time of its last start.
    RestorePublisher(usize),
    /// Starts a process on a node, in place of the one that runs there. It takes its epochs from
    /// the epoch file of its key, and reserves this much time beyond each.
    Launch {
        node: usize,
        key: usize,
        reserves: Duration,
    },
    /// Ends the process on a node.
    Exit(usize),
    /// Puts the epoch file of a key this far ahead of the clock.
    AdvanceEpoch(usize, Duration),
    SignAgain(SignAgain),
    Outbox(OutboxOp),
    Set(Pair, Condition),
    /// Cuts a link. The second host notices after the delay.
    Cut(Pair, Duration),
    /// Suspends a host. The flag stops its monotonic clock.
    Suspend(usize, bool),
    Wake(usize),
    /// Lets time pass while every host is suspended. The flag stops their monotonic clocks.
    Pass(Duration, bool),
    /// Lets time pass while the hosts run.
    Wait(Duration),
    /// Moves the wall clocks of all hosts by this many milliseconds.
    Jump(i64),
    /// Waits until the publishers have all their outcomes.
    Settle,
    /// Stops a station. The flag says whether the commit that is under way reaches its disk.
    Crash(usize, bool),
    Drain(usize),
    Restart(usize),
    /// The first station removes the second from its peers.
    Remove(Pair),
    Add(Pair),
    /// All other stations remove this one, and it never runs again.
    Retire(usize, Leaving),
    Disk(usize, DiskOp),
    Log(LogOp),
}

/// A process signs numbers that its key has used before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SignAgain {
    /// The node of that process.
    pub(crate) node: usize,
    /// Selects the first number among all publications of the key.
    pub(crate) pick: usize,
    /// The most numbers that are signed.
    pub(crate) count: u64,
    /// Whether the payloads are the same, as from an outbox. It signs only what has expired.
    pub(crate) is_twin: bool,
}

/// What happens to the outbox that the publishers share.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OutboxOp {
    /// Starts a process on a node, in place of the one that runs there.
    Open(usize),
    Store {
        node: usize,
        topic: u8,
        count: u8,
    },
    Sync,
    /// Cuts the publishers' power after this many steps of their disk, or with `None` never.
    CutPowerAfter(Option<u64>),
    /// A third of the steps fail.
    Failing(bool),
    /// Moves the publishers' wall clock by this many milliseconds.
    Jump(i64),
    /// Makes a tally due. With true, it is that of a closing process.
    Tally(bool),
}

/// What a station does while its peers remove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leaving {
    Runs,
    HasDrained,
    HasCrashed,
}

/// The state of the network between two hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Normal,
    /// Bytes wait in both directions.
    Partitioned,
    /// Bytes to the second host wait.
    OneWay,
    /// The link is cut, and dials fail.
    Unreachable,
    /// The rate is low, and the socket buffer is small.
    Slow,
}

/// A fault of a station's disk, or its end.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskOp {
    Full(bool),
    /// Most reads and commits fail, and leave the contents as they are.
    Failing(bool),
    /// Makes the entry with this number unreadable, if there is one.
    Damage(u64),
    BackUp,
    /// Replaces the contents with the backup, and restarts the station.
    Restore,
}

/// A fault of the external log, or its end.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogOp {
    /// The log neither answers a station nor sends it entries.
    Stall(usize),
    /// The log answers a station's requests, but sends it no entries.
    StallFollower(usize),
    Continue(usize),
    /// Sets the chance of random faults, in percent.
    Flaky(u64),
    LoseFollower(usize),
    /// Discards all but this many entries.
    AgeOut(u64),
    /// Loses this many of the latest entries, and reuses their numbers.
    RollBack(u64),
}

impl Op {
    /// The fault that begins with this operation, in a world with this many stations.
    pub(super) fn fault(self, stations: usize) -> Option<Fault> {
        Some(match self {
            Self::Unsubscribe { .. } => Fault::Unsubscribe,
            Self::Checkpoint(_) => Fault::Commit,
            Self::KillReader(_) | Self::RestartPublisher(_) => Fault::CrashForgetful,
            Self::StallReader(..) => Fault::Stall,
            Self::RestorePublisher(_) | Self::SignAgain(_) => Fault::PublisherRestored,
            Self::Retire(..) => Fault::StationRetired,
            Self::Set(_, Condition::Normal) => return None,
            Self::Set(_, Condition::Slow) => Fault::SlowLink,
            Self::Set([_, host], Condition::Unreachable) if host >= stations => Fault::DialRefused,
            Self::Set([_, host], _) if host >= stations => Fault::Partition,
            Self::Set(_, Condition::OneWay) => Fault::PeerPartitionOneWay,
            Self::Set(..) => Fault::PeerPartition,
            Self::Cut(..) => Fault::CutHalf,
            Self::Suspend(host, _) if host < stations => Fault::SleepStation,
            Self::Suspend(_, true) => Fault::SleepNodeStands,
            Self::Suspend(_, false) => Fault::SleepNodeRuns,
            Self::Pass(..) => Fault::LongAbsence,
            Self::Jump(_) => Fault::StepStation,
            Self::Crash(..) => Fault::CrashStation,
            Self::Drain(_) => Fault::Drain,
            Self::Remove(_) => Fault::PeerRemoved,
            Self::Disk(_, DiskOp::Restore) => Fault::BackupRestored,
            Self::Log(LogOp::Stall(_) | LogOp::StallFollower(_)) => Fault::LogStalled,
            Self::Log(LogOp::Flaky(1..)) => Fault::LogFlaky,
            Self::Log(LogOp::LoseFollower(_)) => Fault::LogFollowerLost,
            Self::Log(LogOp::AgeOut(_)) => Fault::LogAgedOut,
            Self::Log(LogOp::RollBack(_)) => Fault::LogRolledBack,
            _ => return None,
        })
    }
}
