//! Looks up and submits membership records at the stations for the commands that sign them, and
//! reports what the stations answer.
//!
//! An *issuer* signs membership records. Its rules are in the core, which has no network, so they
//! return a *job*: a series of steps that each ask to find or to submit records. `Stations::run`
//! makes those requests, `WINDOW` at a time, and resumes the job with the answers. A failed request
//! is an answer too, which `check` later turns into a message and an exit code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tidings::LinkState;
use tidings::internal::issuer::{Answers, Job, SentTerms, Step};
use tidings::record::{Query, Record, RecordError};
use tidings_tokio::Node;
use tokio::time::Instant;

use super::issuer::Issuer;
use super::list::List;
use super::meter::Meter;
use super::{inspect, now};
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// The number of requests in flight.
const WINDOW: usize = 64;
/// How long a command waits for further stations, which may be much slower than the first.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(10);
const DIAL_CHECK_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct Stations {
    pub(super) node: Node,
    args: NodeArgs,
    /// Which links were up after the last wait for them.
    awaited: Vec<bool>,
}

impl Stations {
    /// Makes a node use the issuer's key, for which a full station still has room. Stations give
    /// terms to their signer, so a realm's key even replaces a configured one.
    pub(super) fn for_issuer(issuer: &Issuer, mut args: NodeArgs) -> NodeArgs {
        if issuer.org().is_none() || args.key.is_none() {
            args.key = Some(issuer.key_file.clone());
        }
        args
    }

    pub(super) fn start(args: NodeArgs) -> Result<Self, Failure> {
        Ok(Self {
            node: node::start(&args)?,
            args,
            awaited: Vec::new(),
        })
    }

    pub(super) async fn connect(args: NodeArgs) -> Result<Self, Failure> {
        let stations = Self::start(args)?;
        let connected = node::connected_within(&stations.node, &stations.args, OTHERS_TIMEOUT);
        let connected = Shutdown::cancels(connected).await;
        let interrupted = || {
            Failure::new(
                Exit::NoStation,
                "stopped while connecting. nothing was sent",
            )
        };
        connected.ok_or_else(interrupted)??;
        Ok(stations)
    }

    /// Waits until each station has a link or a failed dial, and returns the number of links.
    pub(super) async fn dial_once(&self) -> usize {
        let deadline = Instant::now() + OTHERS_TIMEOUT;
        let is_dialling = || {
            let mut links = self.node.status().links.into_iter();
            links.any(|link| link.state != LinkState::Up && link.dial_failure.is_none())
        };
        while is_dialling() && Instant::now() < deadline {
            // A failed dial does not end this wait.
            let more = self.connected() + 1;
            self.node.connected(more, DIAL_CHECK_INTERVAL).await.ok();
        }
        self.connected()
    }

    /// Waits for the stations. While one is connected, it waits only once for those that are away.
    pub(super) async fn reconnect(&mut self) -> Result<(), Failure> {
        let are_up = |node: &Node| {
            Vec::from_iter(
                node.status()
                    .links
                    .iter()
                    .map(|it| it.state == LinkState::Up),
            )
        };
        let up = are_up(&self.node);
        if !up.contains(&true) || up.contains(&false) && up != self.awaited {
            node::connected(&self.node, &self.args).await?;
        }
        self.awaited = are_up(&self.node);
        Ok(())
    }

    /// The number of stations that are connected.
    pub(super) fn connected(&self) -> usize {
        let links = self.node.status().links;
        links.iter().filter(|it| it.state == LinkState::Up).count()
    }

    /// The number of links so far with each station.
    pub(super) fn links(&self) -> Vec<u64> {
        self.node.status().links.iter().map(|it| it.links).collect()
    }

    /// Runs a job of the issuer to its end.
    pub(super) async fn run<T>(&self, mut job: Job<'_, T, List>) -> Result<T, Failure> {
        loop {
            job = match job? {
                Step::Find(keys, resume) => {
                    let find = |key| self.node.find_records(Query::Key(key));
                    let found = in_order("looked up", keys.into_iter().map(find)).await;
                    resume(now(), found)
                }
                Step::Submit(records, resume) => {
                    let answers = self.put_all(&records).await;
                    resume(now(), answers)
                }
                Step::Done(result) => return Ok(result),
            };
        }
    }

    pub(super) async fn put_all(&self, records: &[Record]) -> Vec<Answers> {
        in_order("sent", records.iter().map(|record| self.put(record))).await
    }

    async fn put(&self, record: &Record) -> Answers {
        let mut answers = vec![Err(RecordError::NoStation); self.args.stations.len()];
        match self.node.put_record(record).await {
            Ok(stored) => {
                for (station, answer) in stored {
                    answers[usize::from(station.0)] = answer;
                }
            }
            Err(error) => answers.fill(Err(error)),
        }
        Answers(answers)
    }

    /// Logs why records were not stored, and returns the exit code.
    pub(super) fn check<'a>(&self, sent: impl Iterator<Item = (&'a Record, &'a Answers)>) -> Exit {
        let mut exit = Exit::Done;
        for (record, answers) in sent {
            if answers.stored() == 0 {
                exit = exit.max(Exit::NoStation);
            }
            for (station, error) in answers.failures() {
                let what = inspect::name(&record.statement().subject());
                let address = &self.args.stations[station];
                log(format_args!("cannot store {what} at {address}: {error}"));
                if let RecordError::Refused(_) = error {
                    exit = Exit::Refused;
                }
            }
        }
        exit
    }

    /// Names the stations that were out of reach for a record which another has stored.
    pub(super) fn warn_of_absent<'a>(&self, sent: impl Iterator<Item = &'a Answers>) {
        let mut absent = BTreeSet::new();
        for answers in sent.filter(|answers| answers.stored() > 0) {
            let all = self.args.stations.iter().zip(&answers.0);
            let unreached = all.filter(|(_, answer)| **answer == Err(RecordError::NoStation));
            absent.extend(unreached.map(|(address, _)| address));
        }
        for address in absent {
            log(format_args!(
                "warning: {address} is out of reach, and lacks this change until the renewal or a peer sends it"
            ));
        }
    }

    /// Logs one line for each cause for which terms were not stored, and returns the exit code.
    pub(super) fn check_terms(&self, sent: &SentTerms<Failure>) -> Exit {
        let unread = (sent.unread.iter()).map(|it| format!("no station said what it holds: {it}"));
        let refused = (sent.refused.iter())
            .map(|(station, error)| format!("{} answers: {error}", self.args.stations[*station]));
        let mut failed = BTreeMap::<String, u64>::new();
        for cause in unread.chain(refused) {
            *failed.entry(cause).or_default() += 1;
        }
        for (cause, terms) in &failed {
            match terms {
                1 => log(format_args!("cannot store a term, because {cause}")),
                _ => log(format_args!(
                    "cannot store {} terms, because {cause}",
                    count(*terms)
                )),
            }
        }
        if sent.is_unsupported {
            log(
                "warning: no connected station supports terms, so --from invited works like --from members. upgrade the stations",
            );
        }
        match failed.is_empty() {
            true => Exit::Done,
            false => Exit::Refused,
        }
    }
}

/// Makes the requests in order. After a signal, the remaining ones get no answers.
async fn in_order<F: Future>(
    verb: &'static str,
    requests: impl ExactSizeIterator<Item = F>,
) -> Vec<F::Output> {
    let mut meter = Meter::new(verb, requests.len(), "records");
    let requests = requests.take_while(|_| !Shutdown::is_requested());
    let answers = stream::iter(requests).buffered(WINDOW);
    answers.inspect(|_| meter.advance(1)).collect().await
}
