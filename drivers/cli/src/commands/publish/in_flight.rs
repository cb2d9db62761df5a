//! Sends the publications of `tidings pub` and `tidings bench` with back-pressure, and counts the
//! stations' answers in the *ledger*, the totals that a run reports at its end.
//!
//! The node resends what it has taken. This file gives it no new input during an outage, because
//! that input would start to expire, and its fate would become unknown.

use std::collections::VecDeque;
use std::time::Duration;

use tidings::outbox::Cause;
use tidings::{Outcome, Publish, Refused};
use tidings_common::node::line::{Mode, Place};
use tidings_common::node::{line_error, line_up};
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
    /// The first and the last line of the current run of unknown outcomes.
    unknown: Option<(u64, u64)>,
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
            unknown: None,
        }
    }

    /// Publishes `request`, waiting for room, for keys and through an outage. After a cancellation
    /// or a failure, call [`settle_all`](Self::settle_all).
    pub(crate) async fn send(&mut self, request: Publish, line: Option<u64>) -> Result<(), Unsent> {
        // A lapse while the input was idle does not end the run. The outage may be long over.
        self.has_lapsed = false;
        self.catch_up().await?;
        let mut place = line_up(self.node, request, Mode::Enqueue).map_err(Unsent::Refused)?;
        let taken = match place.is_waiting() {
            true => {
                self.offered = Some((place, line));
                self.wait_in_line().await?
            }
            false => (&mut place).await,
        };
        let refused = |it: Refused<_>| line_error(self.node, Mode::Enqueue, it.reason);
        self.add_pending(taken.map_err(refused).map_err(Unsent::Refused)?, line);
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
            outcome: outcome.expect("this mode has a ticket"),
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
        for unsettled in &self.pending {
            unsettled.outcome.cancel().ok();
        }
        let exit = match node::is_connected(self.node) {
            true => self.ledger.exit(),
            false => Exit::NoStation,
        };
        let waited = format::duration(node::outage_timeout(self.args));
        let next = refusal.map_or_else(
            || "check the stations".into(),
            |it| Cause::Refused(it).to_string(),
        );
        let line = format!(
            "gave up: no station accepted a publication within {waited}. {next}, or resend for \
             longer with --wait"
        );
        Failure::new(exit, line)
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
        while let Some(unanswered) = self.pending.pop_front() {
            self.add_unknown(unanswered.line);
        }
        self.log_unknown();
    }

    async fn settle_unless_stopped(&mut self) {
        let mut all = std::pin::pin!(async { while self.settle_next().await {} });
        if Shutdown::cancels(&mut all).await.is_none() {
            Shutdown::last_answers(all).await;
        }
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
        let is_accepted = outcome.accepted().is_ok();
        self.has_lapsed |= !is_accepted && since.elapsed() >= node::outage_timeout(self.args);
        match is_accepted || matches!(outcome, Outcome::Refused(_)) {
            true => self.log_unknown(),
            false => self.add_unknown(line),
        }
    }

    fn add_unknown(&mut self, line: Option<u64>) {
        if let Some(line) = line {
            self.unknown.get_or_insert((line, line)).1 = line;
        }
    }

    fn log_unknown(&mut self) {
        let lines = match self.unknown.take() {
            Some((first, last)) if first < last => format!("lines {first} to {last}"),
            Some((only, _)) => format!("line {only}"),
            None => return,
        };
        log(format_args!("{lines} may or may not have arrived"));
    }
}
