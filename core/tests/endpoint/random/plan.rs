//! The setting and the steps of a random run. `basic.rs` and `wide.rs` draw them.

use std::fmt;

use tidings::{ClientLimits, Mode, StationLimits};

use super::limits::Limit;

/// The first nodes are invited to a private realm. Any further one is a stranger.
pub(super) const MEMBERS: usize = 3;
pub(super) const TOPICS: [&str; 3] = ["demo/acme/orders", "demo/acme/readings", "demo/public"];
pub(super) const FILTERS: [&str; 3] = ["demo/**", "demo/acme/*", "demo/acme/orders"];
/// What a reader may change to. The last one lies beside the two before it.
pub(super) const NEW_FILTERS: [&str; 4] = [FILTERS[0], FILTERS[1], FILTERS[2], TOPICS[2]];

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) realm: Realm,
    pub(super) stations: Stations,
    pub(super) roles: Vec<Role>,
    pub(super) steps: Vec<Step>,
}

/// Each number is the length of the history in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Realm {
    /// Private and sealed.
    Private(u64),
    /// Open to all.
    Open(Option<u64>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Stations {
    pub(super) count: usize,
    /// Whether they admit everybody to a private realm, so that the readers must refuse strangers.
    pub(super) admit_strangers: bool,
    /// The most entries in one page from a store.
    pub(super) page_entries: Option<u64>,
    pub(super) limits: Vec<Limit<StationLimits>>,
}

/// A node's settings, and what its application does at each of its starts.
#[derive(Clone, Debug, Default)]
pub(super) struct Role {
    pub(super) reads: Option<&'static str>,
    /// Whether its reader takes no jobs. Otherwise that is a worker.
    pub(super) is_watcher: bool,
    pub(super) views: Option<&'static str>,
    pub(super) wants: Wants,
    pub(super) commits: Commits,
    pub(super) mode: Mode,
    /// Whether a reader without a position asks for the whole history.
    pub(super) replays: bool,
    pub(super) serves: bool,
    pub(super) only_station: Option<usize>,
    pub(super) limits: Vec<Limit<ClientLimits>>,
}

/// The sources of a reader and a view. In an open realm, the first two stand for `Anybody`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Wants {
    #[default]
    Invited,
    Members,
    /// The first two nodes.
    Listed,
    Anybody,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Commits {
    EachFact,
    /// Only in a step `Commit`.
    Sometimes,
    /// The reader keeps no position.
    #[default]
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Who {
    Node(usize),
    Station(usize),
    Distributor,
}

/// A step that does not apply, such as a call of a stopped node, does nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A node, a topic and a time to live in seconds.
    Publish(usize, &'static str, Option<u64>),
    /// A node submits this many facts between two polls, on these topics in turn.
    Burst(usize, usize, &'static [&'static str]),
    Anycast(usize, &'static str),
    Clear(usize, &'static str),
    /// A caller, its target and a timeout in seconds.
    Call(usize, usize, u64),
    Commit(usize),
    /// The node's reader takes no items, and its service answers no request, until `Recover`.
    Hold(usize),
    /// The node serves no calls until `Recover`.
    StopServing(usize),
    /// The node ends in order, and starts again after `Recover`.
    Finish(usize),
    /// In seconds.
    Wait(u64),
    Cut(Who),
    /// Ends the present connections of a host, and any cut or delay of its links.
    Reset(Who),
    /// Cuts the link with one station.
    CutFrom(Who, usize),
    /// In milliseconds.
    Delay(Who, u64),
    /// The disk answers after this many milliseconds.
    SlowDisk(Who, u64),
    /// The disk fails each request after this many milliseconds.
    FailDisk(Who, u64),
    Stop(Who),
    /// A station ends in order, and starts again after `Recover`.
    #[allow(dead_code, reason = "the runs of the tokio driver draw no such step")]
    Drain(usize),
    Suspend(Who),
    /// Sets the error of a clock, in seconds.
    SetClock(Who, i64),
    /// Ends all faults of a host, and corrects its clock.
    Recover(Who),
    Restart(Who),
    /// Restarts a node, whose reader passes its stored position to a request with this filter.
    ChangeFilter(usize, &'static str),
    BackUp(usize),
    /// Restarts a station from its last backup. The first is made at the start of the run.
    Restore(usize),
    Revoke(usize),
    /// Starts the bed's own faults with this seed, or stops them.
    RandomFaults(Option<u64>),
    /// Ends all faults, waits until the bed has settled, and checks. Every run also ends so.
    Check,
}

impl Plan {
    pub(super) fn new(realm: Realm, stations: usize, roles: Vec<Role>) -> Self {
        Self {
            realm,
            stations: Stations {
                count: stations,
                ..Stations::default()
            },
            roles,
            steps: Vec::new(),
        }
    }

    /// The nodes come first.
    pub(super) fn hosts(&self) -> Vec<Who> {
        let mut hosts = Vec::from_iter((0..self.roles.len()).map(Who::Node));
        hosts.extend((0..self.stations.count).map(Who::Station));
        hosts.extend(self.realm.is_private().then_some(Who::Distributor));
        hosts
    }
}

impl Realm {
    pub(super) fn is_private(self) -> bool {
        matches!(self, Self::Private(_))
    }

    pub(super) fn is_kept(self) -> bool {
        self != Self::Open(None)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}, {:?}", self.realm, self.stations)?;
        for (node, role) in self.roles.iter().enumerate() {
            writeln!(f, "node {node}: {role:?}")?;
        }
        self.steps
            .iter()
            .try_for_each(|step| writeln!(f, "  {step:?}"))
    }
}
