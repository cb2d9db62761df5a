//! Sends the publications of `tidings pub` and `tidings bench` with back-pressure, and counts the
//! stations' answers in the *ledger*, the totals that a run reports at its end.
//!
//! The node resends what it has taken. This file gives it no new input during an outage, because
//! that input would start to expire, and its fate would become unknown.
//!
//! The jobs of `--one` are answered in any order, and wait for as long as workers take others. A
//! refused job has not run, so the log names its line.

use std::collections::VecDeque;
use std::time::Duration;

use tidings::code::PublishRefusal;
use tidings::outbox::Cause;
use tidings::{Outcome, Publish, Refusal, Refused};
use tidings_common::node::line::{CallKind, Place};
use tidings_common::node::{line_error, line_up};
use tidings_common::requests::NodeHandle;
use tidings_tokio::{Node, NodeError, Pending};
use tokio::time::{Instant, sleep};

use super::ledger::{Ledger, add_one};
use crate::settings::node_args::NodeArgs;
use crate::startup::node::{self, ready};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// The most publications whose outcomes are not in the ledger yet.
const MAX_PENDING: usize = 4096;
/// The shortest time between two checks for an outage. A check takes the node's lock.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(1);
/// The longest time between two such checks while a publication waits.
const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a run that stops waits for the answers to its jobs. A station holds one for 2 s.
const LAST_JOB_ANSWERS: Duration = Duration::from_secs(3);

const UNKNOWN: &str = "may or may not have arrived";
const NOT_TAKEN: &str = "reached no worker";

/// Why a publication was not sent.
#[derive(Debug)]
pub(crate) enum Unsent {
    /// No station was connected, or none accepted an earlier publication, for the time of `--wait`.
    GaveUp(Failure),
    Refused(NodeError),
}

/// A publication that awaits its outcome.
struct Unsettled {
    outcome: Pending,
    /// The line of the input on which it starts.
    line: Option<u64>,
    since: Instant,
}

/// Publications that await their outcomes.
pub(crate) struct InFlight<'a> {
    node: &'a Node,
    args: &'a NodeArgs,
    ledger: &'a Ledger,
    pending: VecDeque<Unsettled>,
    /// The publication that waits in the node's line, and its line of the input.
    offered: Option<(Place<'a, Node>, Option<u64>)>,
    /// Whether the node has taken a publication whose `send` has failed or was cancelled.
    pub(super) has_taken_last: bool,
    /// When a link was last seen to be up.
    checked_at: Instant,
    /// Whether the node has resent a publication in vain for the whole time of `--wait`.
    has_lapsed: bool,
    /// The current run of failed lines: its first line, its last one, and their fate.
    failed: Option<(u64, u64, &'static str)>,
    are_jobs: bool,
}

impl<'a> InFlight<'a> {
    pub(crate) fn new(node: &'a Node, args: &'a NodeArgs, ledger: &'a Ledger) -> Self {
        Self {
            node,
            args,
            ledger,
            pending: VecDeque::new(),
            offered: None,
            has_taken_last: false,
            checked_at: Instant::now(),
            has_lapsed: false,
            failed: None,
            are_jobs: false,
        }
    }

    /// Says whether the publications are jobs.
    pub(super) fn of_jobs(self, are_jobs: bool) -> Self {
        Self { are_jobs, ..self }
    }

    /// Publishes `request`, waiting for room, for keys and through an outage. After a cancellation
    /// or a failure, call [`settle_all`](Self::settle_all).
    pub(crate) async fn send(&mut self, request: Publish, line: Option<u64>) -> Result<(), Unsent> {
        // A lapse while the input was idle does not end the run. The outage may be long over.
        self.has_lapsed = false;
        self.catch_up().await?;
        let mut place = line_up(self.node, request, CallKind::Enqueue).map_err(Unsent::Refused)?;
        let taken = match place.is_waiting() {
            true => {
                self.offered = Some((place, line));
                self.wait_in_line().await?
            }
            false => (&mut place).await,
        };
        let taken = taken.map_err(|refused| match refused.reason {
            Refusal::WorkersBusy { .. } => Unsent::GaveUp(self.give_up()),
            reason => Unsent::Refused(line_error(self.node, CallKind::Enqueue, reason)),
        });
        self.add_pending(taken?, line);
        Ok(())
    }

    /// Records the outcomes so far, and waits until the node may have more input.
    async fn catch_up(&mut self) -> Result<(), Unsent> {
        while ready(self.settle_next()) == Some(true) {}
        if self.pending.len() >= MAX_PENDING {
            self.settle_next().await;
        }
        let linked = self.wait_for_link().await;
        if linked.is_err()
            && !self.are_jobs
            && let Some(taken) = self.withdraw()
        {
            // It would otherwise wait for the whole time once more.
            taken.outcome.cancel().ok();
        }
        linked.map_err(Unsent::GaveUp)
    }

    /// Watches the outcomes and the links until the offered publication has left the line.
    async fn wait_in_line(&mut self) -> Result<Result<Option<Pending>, Refused<Publish>>, Unsent> {
        loop {
            let (place, _) = self.offered.as_mut().expect("`send` has offered one");
            let oldest = self.pending.front_mut().map(|it| &mut it.outcome);
            let settled = async { Some(oldest?.await) };
            // An outcome that makes room may be a lapse, so it is looked at first.
            tokio::select! {
                biased;
                Some(outcome) = settled => self.settle_oldest(outcome),
                taken = place => {
                    self.offered = None;
                    return Ok(taken);
                }
                () = sleep(MAX_CHECK_INTERVAL) => {}
            }
            self.catch_up().await?;
        }
    }

    /// Takes the offered publication back. If that is too late, it is returned as a pending one.
    fn withdraw(&mut self) -> Option<&Unsettled> {
        let (mut place, line) = self.offered.take()?;
        if place.withdraw() {
            return None;
        }
        self.add_pending(place.wait().ok()?, line);
        self.has_taken_last = true;
        self.pending.back()
    }

    fn add_pending(&mut self, outcome: Option<Pending>, line: Option<u64>) {
        self.pending.push_back(Unsettled {
            outcome: outcome.expect("this call has a ticket"),
            line,
            since: Instant::now(),
        });
        add_one(&self.ledger.published);
    }

    /// Waits through an outage.
    async fn wait_for_link(&mut self) -> Result<(), Failure> {
        if self.has_lapsed {
            return Err(self.give_up());
        }
        if self.checked_at.elapsed() >= MIN_CHECK_INTERVAL {
            node::reconnected(self.node, self.args).await?;
            self.checked_at = Instant::now();
        }
        Ok(())
    }

    fn give_up(&self) -> Failure {
        let refusal = (self.node.status().last_refusal).or_else(|| self.ledger.last_refusal());
        let refusal = refusal.filter(|_| node::is_connected(self.node));
        // Each later publication would wait for the rest of its own time.
        match self.are_jobs {
            true => self.stop_resending_jobs(),
            false => (self.pending.iter()).for_each(|it| _ = it.outcome.cancel()),
        }
        let exit = match node::is_connected(self.node) {
            true if self.are_jobs => Exit::Refused,
            true => self.ledger.exit(),
            false => Exit::NoStation,
        };
        let waited = format::duration(node::outage_timeout(self.args));
        let next = refusal.map_or_else(
            || "check the stations".into(),
            |it| Cause::Refused(it).to_string(),
        );
        let what = match self.are_jobs {
            true => "no worker took a job",
            false => "no station accepted a publication",
        };
        let line =
            format!("gave up: {what} within {waited}. {next}, or resend for longer with --wait");
        Failure::new(exit, line)
    }

    /// Lets the node settle each job with its last answer. Cancelling would make that unknown.
    fn stop_resending_jobs(&self) {
        (self.node).with_client(|client, now| client.finish(now, Some(LAST_JOB_ANSWERS), false));
    }

    /// Waits for all outcomes, and names the lines that have none. A signal shortens the wait.
    pub(crate) async fn settle_all(&mut self) {
        self.withdraw();
        let (node, args) = (self.node, self.args);
        let log_outages = async {
            sleep(MAX_CHECK_INTERVAL).await;
            while node::reconnected(node, args).await.is_ok() {
                sleep(MAX_CHECK_INTERVAL).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = self.settle_unless_stopped() => {}
            () = log_outages => {}
        }
        while let Some(unanswered) = self.pending.front_mut() {
            // An answer can have overtaken an older one.
            if let Some(outcome) = ready(&mut unanswered.outcome) {
                self.settle_oldest(outcome);
            } else if let Some(unanswered) = self.pending.pop_front() {
                self.add_failed(unanswered.line, UNKNOWN);
            }
        }
        self.log_failed();
    }

    async fn settle_unless_stopped(&mut self) {
        if Shutdown::cancels(self.settle_rest()).await.is_some() {
            return;
        }
        if !self.are_jobs {
            Shutdown::last_answers(self.settle_rest()).await;
            return;
        }
        self.stop_resending_jobs();
        tokio::select! {
            () = self.settle_rest() => {}
            () = Shutdown::urgent() => {}
        }
    }

    async fn settle_rest(&mut self) {
        while self.settle_next().await {}
    }

    /// Waits for the oldest outcome and records it. Returns false if none is due. Cancel safe.
    pub(super) async fn settle_next(&mut self) -> bool {
        let Some(oldest) = self.pending.front_mut() else {
            return false;
        };
        let outcome = (&mut oldest.outcome).await;
        self.settle_oldest(outcome);
        true
    }

    fn settle_oldest(&mut self, outcome: Outcome) {
        let Some(Unsettled { line, since, .. }) = self.pending.pop_front() else {
            return;
        };
        self.ledger.settle(outcome);
        // A job that fails for another reason may merely have waited for its turn.
        let was_resent = match outcome {
            Outcome::Refused(PublishRefusal::Draining | PublishRefusal::QueueFull) => true,
            _ => outcome.accepted().is_err() && !self.are_jobs,
        };
        self.has_lapsed |= was_resent && since.elapsed() >= node::outage_timeout(self.args);
        match outcome {
            Outcome::Refused(_) if self.are_jobs => self.add_failed(line, NOT_TAKEN),
            Outcome::NoSubscriber | Outcome::Refused(_) | Outcome::Routed { .. } => {
                self.log_failed()
            }
            _ => self.add_failed(line, UNKNOWN),
        }
    }

    fn add_failed(&mut self, line: Option<u64>, fate: &'static str) {
        if self.failed.is_some_and(|(.., before)| before != fate) {
            self.log_failed();
        }
        if let Some(line) = line {
            self.failed.get_or_insert((line, line, fate)).1 = line;
        }
    }

    fn log_failed(&mut self) {
        match self.failed.take() {
            Some((first, last, fate)) if first < last => {
                log(format_args!("lines {first} to {last} {fate}"))
            }
            Some((only, _, fate)) => log(format_args!("line {only} {fate}")),
            None => {}
        }
    }
}
