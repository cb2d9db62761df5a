//! `tidings record renew`: signs membership records again before they expire, so that members keep
//! their access, and restores any that a station has lost.
//!
//! `tidings up` runs the same `Renewal`. Each signing key has a node of its own. A *round* connects
//! those nodes, renews the membership records, and then the *terms*, which say when each node was a
//! member. The core decides what is due. Rounds repeat at an interval, and also after a new link,
//! because a restarted station may have lost its records.
//!
//! A failure of one key is logged, and stops neither the other keys nor later rounds. Without an
//! interval, there is one round, whose result is the exit code.

use futures_util::future::join_all;
use tidings::internal::issuer::{self as rules, Part, Schedule};
use tidings::record::Record;
use tidings::{NodeId, Now, WallMs};
use tidings_common::Clock;

use super::args::RenewArgs;
use super::issue::answered;
use super::issuer::Issuer;
use super::lapses::{Grants, Lapses};
use super::stations::Stations;
use super::{inspect, member, now};
use crate::commands::monitor::{Monitor, RenewalMetrics};
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::names::Names;

pub(super) async fn run(args: RenewArgs) -> Result<Exit, Failure> {
    let issuers = args.files.iter().map(|file| Issuer::open(file));
    let issuers = issuers.collect::<Result<Vec<_>, _>>()?;
    let grants = match args.extend_grants {
        true => Grants::Extended,
        false => Grants::Ending,
    };
    let metrics = RenewalMetrics::default();
    let lapses = Lapses::new(args.every, grants, Names::default(), metrics.clone());
    let node = args.stations.load()?;
    let mut renewal = Renewal::start(issuers.iter().collect(), node, lapses)?;
    if let Some(address) = args.metrics {
        Monitor::bind(address)?.start(metrics);
    }
    let rounds = Shutdown::cancels(async {
        let exit = renewal.round(Surroundings::unknown()).await;
        renewal.repeat(Surroundings::unknown).await;
        exit
    });
    let on_signal = if args.every.is_some() {
        Exit::Done
    } else {
        Exit::NoStation
    };
    let exit = rounds.await.unwrap_or(on_signal);
    renewal.close().await;
    Ok(exit)
}

/// What a round learns from a station in the same process.
pub(crate) struct Surroundings {
    /// No fact is left from before this time, so the terms that end earlier may lapse.
    pub(crate) horizon: WallMs,
    /// The station's records, which need not be sent if it is the only one.
    pub(crate) held: Vec<Record>,
}

impl Surroundings {
    fn unknown() -> Self {
        Self {
            horizon: WallMs::new(0),
            held: Vec::new(),
        }
    }
}

/// The renewal of some keys' records.
pub(crate) struct Renewal<'a> {
    keys: Vec<RenewedKey<'a>>,
    lapses: Lapses,
    clock: Clock,
    /// When the last round started.
    last_round: Now,
    /// Whether the next round also logs that nothing has changed.
    verbose: bool,
}

/// The renewal of one key, with its node.
struct RenewedKey<'a> {
    issuer: &'a Issuer,
    stations: Stations,
    state: rules::Renewal,
    /// How many records the present round has renewed, and how many it has left as they were.
    /// `None` after a failure.
    counts: Option<(usize, usize)>,
    has_warned_of_old_stations: bool,
}

impl<'a> Renewal<'a> {
    pub(crate) fn start(
        mut issuers: Vec<&'a Issuer>,
        node: NodeArgs,
        lapses: Lapses,
    ) -> Result<Self, Failure> {
        // A station needs an organisation's directory before its delegations.
        issuers.sort_by_key(|issuer| issuer.org().is_some());
        let keys = issuers.into_iter().map(|it| RenewedKey::start(it, &node));
        let clock = Clock::start();
        Ok(Self {
            keys: keys.collect::<Result<_, _>>()?,
            lapses,
            clock,
            last_round: clock.now(),
            verbose: true,
        })
    }

    /// Adapts the renewal to `tidings up`. It serves `distributor` before the other members, and
    /// its first round does not log that nothing has changed.
    pub(crate) fn beside(mut self, distributor: NodeId) -> Self {
        for key in &mut self.keys {
            key.state = rules::Renewal::new(Some(distributor));
        }
        self.verbose = false;
        self
    }

    /// Runs `prepare` and a round after each interval, and whenever a station has a new link.
    /// Without an interval, it returns at once.
    pub(crate) async fn repeat(&mut self, mut prepare: impl FnMut() -> Surroundings) {
        while let Some(every) = self.lapses.every {
            let schedule = Schedule::new(self.last_round, self.clock.now().mono, every);
            while let Some(deadline) = schedule.deadline(self.clock.now()) {
                tokio::time::sleep(self.clock.until(deadline)).await;
                if self.has_new_link() {
                    break;
                }
            }
            self.round(prepare()).await;
        }
    }

    /// Each key has its own links. A new station refuses delegations until the realm's key has
    /// reached it, so an organisation's link counts only then.
    fn has_new_link(&self) -> bool {
        let of_first_key = self.keys.first().map(|key| key.stations.connected());
        self.keys.iter().any(|key| {
            key.state.has_new_link(&key.stations.links())
                && Some(key.stations.connected()) <= of_first_key
        })
    }

    /// Serves each issuer once, and logs every failure.
    pub(crate) async fn round(&mut self, surroundings: Surroundings) -> Exit {
        self.last_round = self.clock.now();
        let issuers = Vec::from_iter(self.keys.iter().map(|key| key.issuer));
        let has_lapsed = self.lapses.check(&issuers) == Some(true);
        let (mut exit, mut failures) = (Exit::Done, Vec::new());
        let mut succeeds = |result: Result<Exit, Failure>| {
            exit = exit.max(result.as_ref().map_or_else(|it| it.exit, |exit| *exit));
            let line = result.as_ref().err().map(Failure::to_string);
            // The keys have the same stations, so they often fail alike.
            if let Some(line) = line.filter(|line| !failures.contains(line)) {
                log(&line);
                failures.push(line);
            }
            result.is_ok()
        };
        let begun = join_all(
            self.keys
                .iter_mut()
                .map(|key| key.begin(&surroundings.held)),
        )
        .await;
        let mut connected = Vec::new();
        for (key, begun) in self.keys.iter_mut().zip(begun) {
            connected.extend(succeeds(begun).then_some(key));
        }
        // A failure does not end the round, because records go out even if they cannot be listed.
        for part in Part::IN_ORDER {
            for key in &mut connected {
                if !succeeds(key.renew_records(part).await) {
                    key.counts = None;
                }
            }
        }
        for key in &connected {
            key.log_counts(self.verbose);
        }
        for key in connected {
            succeeds(
                key.renew_terms(surroundings.horizon, &self.lapses.names)
                    .await,
            );
        }
        let problem = failures
            .first()
            .map(|line| format!("the renewal fails: {line}"));
        self.lapses.metrics.renewal.set(problem);
        self.verbose = exit != Exit::Done;
        match has_lapsed {
            true => exit.max(Exit::Refused),
            false => exit,
        }
    }

    pub(crate) async fn close(self) {
        join_all(self.keys.iter().map(|key| node::close(&key.stations.node))).await;
    }
}

impl<'a> RenewedKey<'a> {
    fn start(issuer: &'a Issuer, node: &NodeArgs) -> Result<Self, Failure> {
        Ok(Self {
            issuer,
            stations: Stations::start(Stations::for_issuer(issuer, node.clone()))?,
            state: rules::Renewal::default(),
            counts: None,
            has_warned_of_old_stations: false,
        })
    }

    async fn begin(&mut self, held: &[Record]) -> Result<Exit, Failure> {
        let connected = self.stations.reconnect().await;
        let links = self.stations.links();
        let is_only_station = links.len() == 1;
        let held = held
            .iter()
            .filter(|it| is_only_station && self.issuer.has_signed(it));
        self.state.begin_round(links, held.cloned());
        self.counts = Some((0, 0));
        connected.map(|()| Exit::Done)
    }

    async fn renew_records(&mut self, part: Part) -> Result<Exit, Failure> {
        let job = self.state.records(now(), self.issuer.rules(), part);
        let done = self.stations.run(job).await?;
        if let Some((renewed, unchanged)) = &mut self.counts {
            *renewed += done.renewed;
            *unchanged += done.unchanged;
        }
        for successor in done.submitted.iter().flat_map(|it| &it.successor) {
            log(format_args!(
                "changed elsewhere: {}",
                inspect::describe(successor)
            ));
        }
        let current = done.submitted.iter().filter(|it| it.successor.is_none());
        Ok(self.stations.check(current.map(answered)))
    }

    fn log_counts(&self, verbose: bool) {
        if let Some((renewed, unchanged)) = self.counts
            && (verbose || renewed > 0)
        {
            let name = self.issuer.public_name();
            log(format_args!(
                "{name}: renewed {renewed}, unchanged {unchanged}"
            ));
        }
    }

    async fn renew_terms(&mut self, horizon: WallMs, names: &Names) -> Result<Exit, Failure> {
        let (rules, stations) = (self.issuer.rules(), &self.stations);
        let job = self
            .state
            .terms(now(), rules, horizon, &|node| names.get(node));
        let mut done = stations.run(job).await?;
        done.sent.is_unsupported &= !self.has_warned_of_old_stations;
        self.has_warned_of_old_stations |= done.sent.is_unsupported;
        let exit = stations.check_terms(&done.sent);
        for node in done
            .revoked
            .iter()
            .filter_map(|it| member(&it.issued.record))
        {
            log(format_args!(
                "revoking {node} again, because its key was stolen"
            ));
        }
        let exit = exit.max(stations.check(done.revoked.iter().map(answered)));
        done.sent.unsaved.map_or(Ok(exit), Err)
    }
}
