//! The main loop of `tidings sub`: moves *facts* (verified messages) and notices from the
//! subscription to the output, and ends the run.
//!
//! A slow output fills the reader's queue. The node then withholds credit, so the station stops
//! sending. A worker reads nothing until the output has taken its last job, because reading is
//! what asks for the next one.
//!
//! Each item goes to the `Printer`, and to the `Audit`, which counts for the *ledger*, the closing
//! line of totals. With `--resume`, `Position` saves a position once the output before it has been
//! consumed.
//!
//! After a signal, an error or the last wanted fact, the run ends in the same order: it takes a
//! last checkpoint, closes the node, waits for the output, saves the position and logs the ledger.
//! Unless an error has its own exit code, a possible loss gives `Exit::Lost`. Facts that could not
//! be written count as lost too, unless a later run will repeat them or the output's reader has
//! exited. `--complete` also gives that code if a signal cuts the history short.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::time::Duration;

use tidings::code::{DiagnosticCode, SubscribeRefusal};
use tidings::reader::PATIENCE;
use tidings::{Delivery, Item, Notice, StationRef, SubscriptionStatus};
use tidings_common::CheckpointFile;
use tidings_common::node::Driver;
use tidings_tokio::Node;
use tokio::time::{Instant, sleep, sleep_until};

use super::advice::Advice;
use super::anycasts::Anycasts;
use super::args::SubArgs;
use super::audit::Audit;
use super::history::Progress;
use super::output::Output;
use super::position::Position;
use super::print::Printer;
use super::station_timeout::{StationTimeout, is_locked_out};
use crate::startup::node::{self, ready};
use crate::terminal::exit::{Exit, Failure, output_failed};
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::realm;

/// How often the status of the subscription and of the output is checked.
const TICK: Duration = Duration::from_millis(100);
/// How often the output is checked while the run ends.
const DRAIN_TICK: Duration = Duration::from_millis(5);
/// After a signal, how long to wait for a reader that takes nothing.
const STALL_AFTER_SIGNAL: Duration = Duration::from_millis(400);
/// With `--resume`, how long to wait for a reader to empty the pipe.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The most items that are read at the end to reach a point where a checkpoint is possible.
const MAX_FINAL_ITEMS: usize = 1 << 16;

pub(super) struct Reader<'a> {
    args: &'a SubArgs,
    node: Node,
    subscription: tidings_tokio::Reader,
    printer: Printer,
    output: Output,
    audit: Audit,
    anycasts: Anycasts,
    position: Position,
    /// Without `--resume`, the output offset after the last fact.
    unrepeatable_until: u64,
    refused_by_station: bool,
    /// The stations that have refused the history or the tallies.
    not_kept: BTreeSet<StationRef>,
    is_caught_up: bool,
    /// How long facts had waited for a key or a lookup at the last notice, while they still wait.
    delayed_for: Option<(Duration, &'static str)>,
    station_timeout: StationTimeout,
    progress: Progress,
    advice: Advice,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        args: &'a SubArgs,
        node: Node,
        subscription: tidings_tokio::Reader,
        position_file: Option<CheckpointFile>,
        output: Output,
    ) -> Self {
        let mut audit = Audit::new(args.complete.demand());
        audit.filters_by_date = args.history.until.is_some();
        Self {
            args,
            node,
            subscription,
            printer: Printer::new(args, std::io::stdout().is_terminal()),
            output,
            audit,
            anycasts: Anycasts::default(),
            position: Position::new(position_file),
            unrepeatable_until: 0,
            refused_by_station: false,
            not_kept: BTreeSet::new(),
            is_caught_up: false,
            delayed_for: None,
            station_timeout: StationTimeout::default(),
            progress: Progress::new(args.history.is_given() || args.resume.is_some()),
            advice: Advice::default(),
        }
    }

    /// Reads until the run ends, then saves the positions and logs the ledger.
    pub(super) async fn run(mut self) -> Result<Exit, Failure> {
        let read = Shutdown::cancels(self.read()).await;
        let (is_stopped, read) = (read.is_none(), read.unwrap_or(Ok(())));
        self.final_checkpoint();
        let status = self.subscription.status();
        self.delayed_for
            .take_if(|_| status.as_ref().is_some_and(|status| status.waiting == 0));
        let node = self.node.clone();
        self.advice.handle_closing(&node, self.args);
        // Closing makes the core report the losses that it was still counting. The wait for the
        // node's links and threads comes after the position is saved.
        ready(node.abort());
        if is_stopped || self.delayed_for.is_some() {
            self.audit_waiting(status.as_ref());
        }
        let unread_jobs = self.take_remaining();
        let saved = self.drain_output().await;
        node::close(&node).await;
        self.audit_unsealed();
        // A reader that has exited wants no more output.
        let discarded = self.completed() < self.unrepeatable_until && !self.output.is_closed();
        // Only a resuming run gets the delayed facts later.
        let discarded = discarded || self.delayed_for.is_some() && self.args.resume.is_none();
        self.log_unread();
        // A job in a pipe is safe for as long as the pipe has a reader.
        self.anycasts.handle_taken(match self.output.is_closed() {
            true => self.output.taken(),
            false => self.output.written(),
        });
        let lost_jobs = self.anycasts.report(unread_jobs);
        let discarded = discarded || lost_jobs.is_some();
        lost_jobs.into_iter().for_each(log);
        let is_cut_short = is_stopped && self.args.history.ends() && !self.is_complete();
        if is_cut_short {
            log("cut short: a signal came before the end of the history. run the command again");
        }
        let is_unproven = is_cut_short && self.args.complete.demand().is_some();
        let unsealed = node::counter(&node.status().counters, "clear_refused");
        let (ledger, lost) = self
            .audit
            .close(self.args.mode.into(), status.as_ref(), unsealed);
        if let Err(error) = self.output.close() {
            output_failed(&error)?;
        }
        self.audit.explanation().into_iter().for_each(log);
        log(ledger);
        read.and(saved)?;
        let locked_out = status.as_ref().is_some_and(is_locked_out);
        let refused = locked_out || self.refused_by_station && self.audit.delivered == 0;
        Ok(match (lost || discarded || is_unproven, refused) {
            (true, _) => Exit::Lost,
            (false, true) => Exit::Refused,
            (false, false) => Exit::Done,
        })
    }

    /// Reads until the stream ends, the run is complete or the output closes. Cancel safe.
    async fn read(&mut self) -> Result<(), Failure> {
        let mut tick = std::pin::pin!(sleep_until(Instant::now()));
        while !self.is_complete() {
            self.check_kept()?;
            let job_end = self.anycasts.awaited();
            let may_read = self.position.save_start(&self.subscription, &self.output)?
                && job_end.is_none()
                && !self.output.is_full();
            tokio::select! {
                biased;
                () = &mut tick => {
                    if self.output.is_closed() {
                        break;
                    }
                    self.audit_unsealed();
                    self.log_status();
                    self.progress.show_if_due(self.audit.delivered);
                    self.position.save_at_pace(&self.subscription, &self.output)?;
                    self.check_served()?;
                    tick.as_mut().reset(Instant::now() + TICK);
                }
                item = self.subscription.next(), if may_read => {
                    let Ok(Some(item)) = item else { break };
                    self.handle_queued(item);
                }
                open = self.output.flush_until(job_end),
                    if !self.output.is_empty() || job_end.is_some() =>
                {
                    if !open {
                        break;
                    }
                    job_end.into_iter().for_each(|end| self.anycasts.handle_taken(end));
                    self.log_status();
                }
            }
        }
        Ok(())
    }

    /// Handles `first` and the items that follow it without a wait, while the output has room.
    fn handle_queued(&mut self, first: Item) {
        let mut next = Some(first);
        while let Some(item) = next.take() {
            // A fleet can bring a notice for each sequence, and those change no status.
            if matches!(&item, Item::Notice(notice) if notice.numbering().is_none()) {
                self.log_status();
            }
            self.handle(item);
            self.position.handle_item(&self.subscription, &self.output);
            let is_busy = self.output.is_full() || self.anycasts.awaited().is_some();
            if !(self.position.needs_start() || self.is_complete() || is_busy) {
                next = self.queued_item();
            }
        }
    }

    /// The next item, if it is there without a wait.
    fn queued_item(&mut self) -> Option<Item> {
        ready(self.subscription.next())?.ok()?
    }

    /// Whether `--count`, `--until` or `--until-now` ends the run.
    fn is_complete(&self) -> bool {
        let count = self.args.count;
        count.is_some_and(|count| self.audit.delivered >= count)
            || self.args.history.ends() && self.is_caught_up
    }

    /// Fails once every station has refused the history.
    fn check_kept(&self) -> Result<(), Failure> {
        if self.not_kept.len() < self.args.node.stations.len() {
            return Ok(());
        }
        let realm = realm::name(self.args.node.realm.as_deref(), &self.args.filter);
        let line = match self.args.complete.demand() {
            Some(_) => format!(
                "cannot read the tallies: no station keeps realm {realm:?}. start one with --data DIR --keep REALM=AGE, or omit --complete"
            ),
            None => format!(
                "cannot read the history: no station keeps realm {realm:?}. start one with --data DIR --keep REALM=AGE, or omit --until, --since and --last"
            ),
        };
        Err(Failure::new(Exit::Refused, line))
    }

    fn check_served(&mut self) -> Result<(), Failure> {
        let Some(status) = self.subscription.status() else {
            return Ok(());
        };
        self.delayed_for.take_if(|_| status.waiting == 0);
        if !self.args.history.ends() {
            return Ok(());
        }
        if let Some((_, reason)) = self.delayed_for.filter(|(waited, _)| *waited >= PATIENCE) {
            let next = match reason {
                "no_station" => "check the network and the stations",
                "wrong_clock" => "correct the clocks",
                _ => "check the distributor and the stations",
            };
            let line = format!(
                "cannot read the history: facts still wait for a key or a lookup ({reason}). {next}"
            );
            return Err(Failure::new(Exit::Lost, line));
        }
        self.station_timeout
            .check(&status, &self.node, &self.args.node)
    }

    fn handle(&mut self, item: Item) {
        match item {
            // Both are only evidence. A `Conflict` notice counts the first.
            Item::Fact(fact) if fact.is_conflicting() || fact.is_tally() => {
                self.audit.evidence(&fact);
                if self.args.signed {
                    self.printer.fact(self.output.buffer(), &fact);
                }
            }
            Item::Fact(fact) => {
                self.audit.fact(&fact);
                self.progress.reached = Some(fact.published_at());
                self.printer.fact(self.output.buffer(), &fact);
                self.anycasts.handle_printed(&fact, self.output.produced());
                if self.args.resume.is_none() {
                    self.unrepeatable_until = self.output.produced();
                }
            }
            Item::Notice(notice) if matches!(*notice, Notice::CaughtUp) => {
                // No fact of the history waits any more.
                self.delayed_for.take_if(|_| self.args.history.ends());
                self.is_caught_up = true;
                self.audit.notice(&notice);
                self.progress.finish(self.audit.delivered);
                self.printer.log_proofs();
                if self.args.history.is_given() {
                    self.printer.notice(self.output.buffer(), &notice);
                }
            }
            Item::Notice(notice) if let Notice::Delayed { waited, reason } = *notice => {
                self.delayed_for = Some((waited, reason));
                log(notice);
            }
            Item::Notice(notice) => {
                if let Notice::SubscriptionRefused {
                    station, reason, ..
                } = *notice
                {
                    self.refused_by_station = true;
                    self.handle_refusal(station, reason);
                }
                self.audit.notice(&notice);
                self.printer.notice(self.output.buffer(), &notice);
                self.advice.handle_notice(&notice, &self.node, self.args);
            }
            _ => {}
        }
    }

    fn handle_refusal(&mut self, station: StationRef, reason: SubscribeRefusal) {
        match reason {
            SubscribeRefusal::NoTallies | SubscribeRefusal::NotKept => {
                self.not_kept.insert(station);
            }
            SubscribeRefusal::NotPermitted if self.args.complete.demand().is_some() => {
                let realm = realm::name(self.args.node.realm.as_deref(), &self.args.filter);
                log(format_args!(
                    "hint: tallies reveal every topic, so --complete also needs a permission that covers {realm}/_tally"
                ));
            }
            _ => {}
        }
    }

    /// Whether the next run gets a fact that this run does not complete.
    fn is_repeatable(&self, fact: &Delivery) -> bool {
        self.args.resume.is_some() && !fact.anycast()
    }

    fn final_checkpoint(&mut self) {
        for _ in 0..MAX_FINAL_ITEMS {
            // A worker that has its count must not take a job that it would discard.
            if self.position.checkpoint(&self.subscription, &self.output)
                || self.args.worker && self.is_complete()
            {
                return;
            }
            match self.queued_item() {
                // The previous checkpoint stands, so the next run repeats some facts.
                Some(Item::Fact(fact)) if self.is_complete() && !fact.is_conflicting() => return,
                Some(item) => self.handle(item),
                None => return,
            }
        }
    }

    /// Handles the items that were queued when the node closed. Returns the number of jobs that a
    /// station has pushed to this run, and that it has not printed.
    fn take_remaining(&mut self) -> u64 {
        let mut unread_jobs = self.node.lock_client(|client| client.unread_jobs());
        // With `--resume`, facts after the last checkpoint belong to the next run.
        let is_open = !self.output.is_closed();
        let wants_facts = self.args.resume.is_none() && is_open;
        while let Some(item) = self.queued_item() {
            let printing = wants_facts && !self.is_complete();
            let wanted = match &item {
                Item::Notice(notice) => match **notice {
                    // These are reported with a delay, so they can concern facts before the end.
                    Notice::Dropped { .. } | Notice::Conflict { .. } | Notice::Lagged { .. } => {
                        true
                    }
                    _ => printing,
                },
                Item::Fact(fact) if fact.is_conflicting() => is_open,
                Item::Fact(fact) => is_open && !self.is_repeatable(fact) && !self.is_complete(),
                _ => printing,
            };
            if wanted {
                let is_job = matches!(&item, Item::Fact(fact) if fact.anycast());
                unread_jobs = unread_jobs.saturating_sub(is_job.into());
                self.handle(item);
            }
        }
        unread_jobs
    }

    /// The output offset that counts as done: consumed with `--resume` if that can be seen, and
    /// otherwise written.
    fn completed(&self) -> u64 {
        match self.args.resume {
            Some(_) => self.output.taken(),
            None => self.output.written(),
        }
    }

    /// Waits for the output to complete, and saves the positions that it reached.
    async fn drain_output(&mut self) -> Result<(), Failure> {
        let (mut completed, mut progressed) = (self.completed(), Instant::now());
        let mut signalled = None;
        while self.completed() < self.output.produced() && !self.output.is_closed() {
            if !self.output.is_empty() {
                ready(self.output.flush());
            }
            // A file is complete in a moment, and each save waits for the disk three times.
            if !self.output.is_file() {
                self.position.save_if_due(&self.output)?;
            }
            sleep(DRAIN_TICK).await;
            if self.completed() > completed {
                (completed, progressed) = (self.completed(), Instant::now());
            }
            let all_written = self.output.written() == self.output.produced();
            let timed_out = if Shutdown::is_requested() {
                let limit = self
                    .args
                    .resume
                    .as_ref()
                    .map_or(STALL_AFTER_SIGNAL, |_| DRAIN_TIMEOUT);
                signalled.get_or_insert_with(Instant::now).elapsed() >= limit
                    || progressed.elapsed() >= STALL_AFTER_SIGNAL
                    || Shutdown::is_urgent()
            } else {
                // A parent process may wait for the exit before it reads.
                all_written && progressed.elapsed() >= DRAIN_TIMEOUT
            };
            if timed_out && !self.output.is_file() {
                break;
            }
        }
        self.position.save(&self.output)
    }

    fn log_unread(&self) {
        let unread = self.output.produced() - self.completed();
        if unread > 0 {
            let fate = match self.args.resume {
                Some(_) if self.anycasts.awaited() > Some(self.completed()) => {
                    "the next run repeats them, except for the anycast facts"
                }
                Some(_) => "the next run repeats them",
                None => "they are discarded; --resume FILE would repeat them",
            };
            log(format_args!(
                "standard output did not take the last {} bytes. {fate}",
                count(unread)
            ));
        }
    }

    /// Records the facts that waited `before` the node closed, unless closing has released them.
    fn audit_waiting(&mut self, before: Option<&SubscriptionStatus>) {
        if let Some((before, after)) = before.zip(self.subscription.status()) {
            let released = after.delivered.saturating_sub(before.delivered);
            let waited = (before.waiting + before.held) as u64;
            self.audit.still_waiting = waited.saturating_sub(released);
        }
    }

    /// Records the numbers that were refused for being unsealed, which the stream does not show.
    fn audit_unsealed(&mut self) {
        // The node's status visits every cached verdict.
        if self
            .node
            .lock_client(|client| client.reported(DiagnosticCode::ClearRefused))
            == 0
        {
            return;
        }
        for run in self.node.status().refused_in_clear {
            self.advice
                .handle_unsealed(run.publisher, &run.topic, run.first);
            if let Some(epoch) = run.epoch {
                self.audit
                    .refused(run.publisher, epoch, &run.topic, (run.first, run.last));
            }
        }
    }

    fn log_status(&mut self) {
        if let Some(status) = self.subscription.status() {
            self.advice.handle_status(&status, &self.node, self.args);
        }
    }
}
