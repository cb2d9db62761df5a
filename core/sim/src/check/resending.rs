//! Checks that a client resends a publication until it has a final answer or its time is over
//! (WIRE.md section 9.9).

use alloc::format;

use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::internal::endpoint::RESEND_FOR;
use tidings::{Instant, Outcome};

use crate::findings::Findings;
use crate::oracle::{PublicationRecord, StationAnswer};
use crate::run::Run;

impl Run {
    /// Checks the outcome of a resending client's publication, and returns when resending ended.
    pub(super) fn check_resending(
        &self,
        number: usize,
        (at, outcome): (Instant, Outcome),
        found: &mut Findings,
    ) -> Instant {
        let made = &self.oracle.publications[number];
        let own = |answer: &&StationAnswer| answer.number as usize == number && answer.at <= at;
        let mut answers = self.oracle.answers.iter().filter(own);
        let until = self.resends_until(made, at);
        if let Some(answer) = answers.clone().find(|it| is_final(made, it)) {
            return answer.at.min(until);
        }
        // A job that may have arrived is never sent again. The client itself refuses what is too
        // long for every link, and `dedup_full` is final after an attempt without an answer.
        let may_end_early = made.one
            || made.cancelled
            || outcome == Outcome::Refused(PublishRefusal::TooLarge)
            || outcome == Outcome::Unknown
                && answers.any(|it| it.reason == Some(PublishRefusal::DedupFull));
        if at < until && !may_end_early {
            found.add("resending", || {
                format!("#{number} was settled {outcome:?} while it had to be resent")
            });
        }
        until
    }

    /// When the time for resending ends. Each job that a worker takes by `at` restarts it for the
    /// other jobs of its topic.
    fn resends_until(&self, made: &PublicationRecord, at: Instant) -> Instant {
        let taken = self.oracle.answers.iter().filter(|answer| {
            let other = &self.oracle.publications[answer.number as usize];
            made.one
                && (other.client_run, other.topic, other.one) == (made.client_run, made.topic, true)
                && answer.outcome == OutcomeCode::Routed
                && answer.at <= at
        });
        let start = taken.map(|it| it.at).fold(made.at, Instant::max);
        let until = start.saturating_add(RESEND_FOR);
        (made.ttl).map_or(until, |ttl| until.min(made.at.saturating_add(ttl)))
    }
}

/// Whether an answer ends resending in any case.
fn is_final(made: &PublicationRecord, answer: &StationAnswer) -> bool {
    use PublishRefusal::{DedupFull, Draining, NotStored, QueueFull, TopicsFull, WindowFull};
    match (made.one, answer.reason) {
        // A sender waits for a worker to return.
        (true, None) => answer.outcome == OutcomeCode::Routed,
        (true, Some(reason)) => !matches!(reason, Draining | QueueFull),
        (false, reason) => !matches!(
            reason,
            Some(DedupFull | Draining | NotStored | TopicsFull | WindowFull)
        ),
    }
}
