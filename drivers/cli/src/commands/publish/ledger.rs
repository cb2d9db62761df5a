//! Counts the outcomes of what `tidings pub` sends, so that the user learns whether the stations
//! accepted everything, and shows the progress.
//!
//! The *ledger* is the line of counts with which `tidings pub` ends. It accounts for each *record*,
//! which is one unit of the input, and chooses the exit code. The counts are in cells, because the
//! sender and the progress display share them within one task.

use std::cell::Cell;

use tidings::Outcome;
use tidings::code::PublishRefusal;
use tidings::outbox::Cause;
use tidings_tokio::Node;
use tokio::time::Instant;

use crate::terminal::exit::Exit;
use crate::terminal::format::{self, count};
use crate::terminal::progress::Throttle;

/// Counts of this run's records and publications, by outcome.
#[derive(Debug)]
pub(crate) struct Ledger {
    began: Instant,
    /// Whether an outbox takes the publications, so that they have no outcomes.
    is_stored: bool,
    pub(crate) published: Cell<u64>,
    routed: Cell<u64>,
    pub(super) no_subscriber: Cell<u64>,
    refused: Cell<u64>,
    unknown: Cell<u64>,
    last_refusal: Cell<Option<PublishRefusal>>,
    /// Records whose time to live has passed before they could be sent.
    expired: Cell<u64>,
    pub(super) skipped: Cell<u64>,
    pub(super) sent_as_bytes: Cell<u64>,
    /// Set when the run ends. Records that no other count has are "not sent".
    pub(super) records_read: Cell<u64>,
}

pub(super) fn add_one(counter: &Cell<u64>) {
    counter.set(counter.get() + 1);
}

impl Ledger {
    pub(crate) fn new() -> Self {
        Self {
            began: Instant::now(),
            is_stored: false,
            published: Cell::new(0),
            routed: Cell::new(0),
            no_subscriber: Cell::new(0),
            refused: Cell::new(0),
            unknown: Cell::new(0),
            last_refusal: Cell::new(None),
            expired: Cell::new(0),
            skipped: Cell::new(0),
            sent_as_bytes: Cell::new(0),
            records_read: Cell::new(0),
        }
    }

    pub(super) fn of_outbox() -> Self {
        Self {
            is_stored: true,
            ..Self::new()
        }
    }

    pub(super) fn settle(&self, outcome: Outcome) {
        match outcome {
            Outcome::Routed { .. } => add_one(&self.routed),
            Outcome::NoSubscriber => add_one(&self.no_subscriber),
            Outcome::Refused(reason) => {
                add_one(&self.refused);
                self.last_refusal.set(Some(reason));
            }
            _ => add_one(&self.unknown),
        }
    }

    /// Returns how many records have expired so far.
    pub(super) fn add_expired(&self) -> u64 {
        add_one(&self.expired);
        self.expired.get()
    }

    fn answered(&self) -> u64 {
        self.routed.get() + self.no_subscriber.get() + self.refused.get() + self.unknown.get()
    }

    fn unanswered(&self) -> u64 {
        match self.is_stored {
            true => 0,
            false => self.published.get() - self.answered(),
        }
    }

    pub(crate) fn line(&self) -> String {
        let spent = self.began.elapsed();
        let mut line = match self.is_stored {
            true => format!("stored {}", count(self.published.get())),
            false => format!(
                "published {}: routed {}, no subscriber {}, refused {}, unknown {}",
                count(self.published.get()),
                count(self.routed.get()),
                count(self.no_subscriber.get()),
                count(self.refused.get()),
                count(self.unknown.get()),
            ),
        };
        let handled = self.published.get() + self.skipped.get() + self.expired.get();
        for (name, number) in [
            ("unanswered", self.unanswered()),
            ("sent as bytes", self.sent_as_bytes.get()),
            ("skipped", self.skipped.get()),
            ("expired", self.expired.get()),
            ("not sent", self.records_read.get().saturating_sub(handled)),
        ] {
            if number > 0 {
                line += &format!(", {name} {}", count(number));
            }
        }
        if let Some(reason) = self.last_refusal.get() {
            line += &format!(" (last refusal: {})", reason.text());
        }
        line + &format!("; {}{}", format::duration(spent), self.rate())
    }

    /// Publications per second. Empty for a run that is too short to measure.
    fn rate(&self) -> String {
        let spent = self.began.elapsed().as_secs_f64();
        if spent < 0.1 {
            return String::new();
        }
        format!(
            ", {}/s",
            count((self.published.get() as f64 / spent) as u64)
        )
    }

    pub(crate) fn exit(&self) -> Exit {
        if self.refused.get() + self.expired.get() > 0 {
            Exit::Refused
        } else if self.unknown.get() + self.unanswered() > 0 {
            Exit::Lost
        } else {
            Exit::Done
        }
    }

    /// The last refusal that has settled a publication.
    pub(super) fn last_refusal(&self) -> Option<PublishRefusal> {
        self.last_refusal.get()
    }

    /// The next step, if the last refusal is that of a job.
    pub(super) fn advice_for_jobs(&self) -> Option<&'static str> {
        Some(match self.last_refusal.get()? {
            PublishRefusal::NoWorker => {
                "some anycasts found no worker, and reached nobody. start tidings sub --worker first"
            }
            PublishRefusal::QueueFull => {
                "all workers were busy, so the refused jobs have not run. add workers, or wait for longer with --wait"
            }
            PublishRefusal::WorkerRefused => {
                "a worker dropped some jobs, so they have not run. read that worker's notices"
            }
            _ => return None,
        })
    }

    /// Whether the last refusal points to a wrong clock.
    pub(super) fn was_refused_for_time(&self) -> bool {
        matches!(
            self.last_refusal.get(),
            Some(PublishRefusal::NotYetValid | PublishRefusal::Expired)
        )
    }

    /// Whether the last refusal was for a missing seal.
    pub(super) fn was_refused_unsealed(&self) -> bool {
        self.last_refusal.get() == Some(PublishRefusal::NotSealed)
    }

    /// Shows progress until cancelled: every second on a terminal, and otherwise every 5 s in
    /// which a count has changed or an answer is outstanding. It quotes a refusal after which
    /// `node` still resends.
    pub(super) async fn show_progress(&self, node: &Node) {
        let mut throttle = Throttle::new();
        let terminal = throttle.is_terminal();
        let mut before = [0; 3];
        loop {
            throttle.due().await;
            let counts = [self.published.get(), self.answered(), self.skipped.get()];
            let has_changed = std::mem::replace(&mut before, counts) != counts;
            let refusal = node.status().last_refusal;
            if terminal && self.is_stored {
                throttle.show(format_args!(
                    "stored {}{}",
                    count(self.published.get()),
                    self.rate()
                ));
            } else if terminal {
                let (published, answered) = (count(self.published.get()), count(self.answered()));
                // A terminal redraws one short line, below the warning that has the next step.
                let why = refusal
                    .map(|it| format!(", resending after {it}"))
                    .unwrap_or_default();
                throttle.show(format_args!(
                    "published {published}, answered {answered}{}{why}",
                    self.rate()
                ));
            } else if has_changed || self.unanswered() > 0 {
                let why = refusal.map(|it| format!(". resending: {}", Cause::Refused(it)));
                throttle.show(self.line() + &why.unwrap_or_default());
            }
        }
    }
}
