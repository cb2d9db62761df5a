//! Sends records to the stations, and reports what they answer.

use futures_util::{StreamExt, stream};
use tidings::code::RecordRefusal;
use tidings::record::{Query, Record, RecordError};
use tidings_tokio::{Node, StaticResolver};

use super::issuer::Issuer;
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format::{count, stderr_is_terminal};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::{log, progress};

/// The number of records in flight.
pub(super) const WINDOW: usize = 64;

pub(super) struct Stations {
    pub(super) node: Node,
    pub(super) args: NodeArgs,
}

/// The answer of each configured station to one record.
pub(super) struct Answers(Vec<Result<(), RecordError>>);

impl Answers {
    pub(super) fn stored(&self) -> usize {
        self.0.iter().filter(|answer| answer.is_ok()).count()
    }

    /// Whether the record is in effect at a station.
    pub(super) fn is_applied(&self) -> bool {
        self.stored() > 0 || self.has(RecordRefusal::NotStored)
    }

    fn has(&self, reason: RecordRefusal) -> bool {
        self.0.contains(&Err(RecordError::Refused(reason)))
    }

    pub(super) fn summary(&self) -> String {
        format!("stored at {} of {} stations", self.stored(), self.0.len())
    }
}

impl Stations {
    /// Makes a node use the issuer's key if that has terms. Stations give a term to its signer.
    pub(super) fn for_issuer(issuer: &Issuer, mut args: NodeArgs) -> NodeArgs {
        if issuer.has_terms() {
            args.key = Some(issuer.key_file.clone());
        }
        args
    }

    pub(super) fn start(args: NodeArgs) -> Result<Self, Failure> {
        let node = node::start(&args, false, StaticResolver::new())?;
        Ok(Self { node, args })
    }

    pub(super) async fn connect(args: NodeArgs) -> Result<Self, Failure> {
        let stations = Self::start(args)?;
        let connected = Shutdown::cancels(node::connected(&stations.node, &stations.args)).await;
        let interrupted = || {
            Failure::new(
                Exit::NoStation,
                "stopped while connecting. nothing was sent",
            )
        };
        connected.ok_or_else(interrupted)??;
        Ok(stations)
    }

    /// Waits for the stations, unless all are connected.
    pub(super) async fn reconnect(&self) -> Result<(), Failure> {
        let links = self.node.status().links;
        if links
            .iter()
            .all(|link| link.state == tidings::LinkState::Up)
        {
            return Ok(());
        }
        node::connected(&self.node, &self.args).await
    }

    /// Submits the records in order. After a signal, the remaining ones get no answers.
    pub(super) async fn put_all(
        &self,
        records: impl ExactSizeIterator<Item = &Record>,
    ) -> Vec<Answers> {
        let total = count(records.len() as u64);
        let records = records.take_while(|_| !Shutdown::is_requested());
        let mut pending = stream::iter(records)
            .map(|record| self.put(record))
            .buffered(WINDOW);
        let mut all = Vec::new();
        while let Some(answers) = pending.next().await {
            all.push(answers);
            if all.len() % WINDOW == 0 && stderr_is_terminal() {
                progress(format_args!(
                    "sent {} of {total} records",
                    count(all.len() as u64)
                ));
            }
        }
        all
    }

    pub(super) async fn put(&self, record: &Record) -> Answers {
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

    /// Fetches the record for which a station refused this one as `superseded`.
    pub(super) async fn successor(&self, record: &Record, answers: &Answers) -> Option<Record> {
        if !answers.has(RecordRefusal::Superseded) {
            return None;
        }
        let held = self
            .node
            .find_records(Query::Key(record.key()))
            .await
            .ok()?;
        held.into_iter().find(|held| held.supersedes(record))
    }

    /// Logs the failures of the record named `what`, and returns the exit code.
    pub(super) fn check(&self, what: &str, answers: &Answers) -> Exit {
        let mut exit = if answers.stored() > 0 {
            Exit::Done
        } else {
            Exit::NoStation
        };
        for (address, error) in self.failures(answers) {
            log(format_args!("cannot store {what} at {address}: {error}"));
            if let RecordError::Refused(_) = error {
                exit = Exit::Refused;
            }
        }
        exit
    }

    /// The stations that have not stored a record. An unreachable one does not count if another
    /// has.
    pub(super) fn failures<'a>(
        &'a self,
        answers: &'a Answers,
    ) -> impl Iterator<Item = (&'a str, RecordError)> {
        let all = self.args.stations.iter().zip(&answers.0);
        let failed = all.filter_map(|(address, answer)| Some((address.as_str(), answer.err()?)));
        failed.filter(|(_, error)| *error != RecordError::NoStation || answers.stored() == 0)
    }
}
