//! One publication that waits for its outcome.

use alloc::vec::Vec;

use super::signing::Outgoing;
use crate::action::Outcome;
use crate::client::types::PublishSink;
use crate::code::PublishRefusal;
use crate::time::{Duration, Instant};
use crate::{LinkId, PublisherId};

/// How long a publication waits for the stations' answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a backlog waits after the station has answered its oldest publication. A station can
/// defer a link for 4 s, and must then also work through the windows of the other deferred links.
const BACKLOG_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest total wait in a backlog.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(60);

/// A link that was given the publication.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    link: LinkId,
    is_written: bool,
    owes_answer: bool,
}

#[derive(Debug)]
pub(super) struct Unsettled {
    pub(super) outgoing: Outgoing,
    pub(super) publisher: Option<PublisherId>,
    /// The application has no ticket for an announcement, so its outcome is not reported.
    pub(super) is_announcement: bool,
    /// The default replication factor needs no allocation.
    first_attempts: heapless::Vec<Attempt, 2>,
    more_attempts: Vec<Attempt>,
    /// The number of lost links that have not been replaced.
    pub(super) links_needed: usize,
    /// The number of transports that have accepted all its bytes.
    written: u8,
    /// The most informative answer so far.
    pub(super) outcome: Outcome,
    created: Instant,
    pub(super) deadline: Instant,
}

impl Unsettled {
    pub(super) fn new(now: Instant, outgoing: Outgoing, publisher: Option<PublisherId>) -> Self {
        Self {
            outgoing,
            publisher,
            is_announcement: false,
            first_attempts: heapless::Vec::new(),
            more_attempts: Vec::new(),
            links_needed: 0,
            written: 0,
            outcome: Outcome::Unknown,
            created: now,
            deadline: now.saturating_add(ANSWER_TIMEOUT),
        }
    }

    fn attempts(&self) -> impl Iterator<Item = &Attempt> {
        self.first_attempts.iter().chain(&self.more_attempts)
    }

    fn attempt(&mut self, link: LinkId) -> Option<&mut Attempt> {
        let mut attempts = self
            .first_attempts
            .iter_mut()
            .chain(&mut self.more_attempts);
        attempts.find(|attempt| attempt.link == link)
    }

    pub(super) fn add_link(&mut self, link: LinkId) {
        let attempt = Attempt {
            link,
            is_written: false,
            owes_answer: true,
        };
        if let Err(attempt) = self.first_attempts.push(attempt) {
            self.more_attempts.push(attempt);
        }
    }

    pub(super) fn has_tried(&self, link: LinkId) -> bool {
        self.attempts().any(|attempt| attempt.link == link)
    }

    /// The links that owe an answer.
    pub(super) fn awaiting(&self) -> impl Iterator<Item = LinkId> {
        self.attempts()
            .filter(|attempt| attempt.owes_answer)
            .map(|attempt| attempt.link)
    }

    /// Returns the number of transports that have accepted the publication, if `link` adds one.
    pub(super) fn handle_written(&mut self, link: LinkId) -> Option<u8> {
        self.attempt(link)
            .filter(|attempt| !attempt.is_written)?
            .is_written = true;
        self.written = self.written.saturating_add(1);
        Some(self.written)
    }

    /// Stops waiting for a link. `outcome` is `Unknown` if its station gave no answer.
    pub(super) fn finish_attempt(&mut self, link: LinkId, outcome: Outcome) {
        if let Some(attempt) = self.attempt(link) {
            attempt.owes_answer = false;
        }
        self.outcome = core::cmp::max_by_key(outcome, self.outcome, rank);
    }

    /// The deadline that the backlogs of its links allow.
    pub(super) fn extended_deadline(&self, links: &dyn PublishSink) -> Option<Instant> {
        let advances = self
            .awaiting()
            .filter_map(|link| links.backlog_advanced_at(link));
        let deadline = advances.max()?.saturating_add(BACKLOG_ANSWER_TIMEOUT);
        Some(deadline.min(self.created.saturating_add(BACKLOG_TIMEOUT)))
    }

    /// After a lost link, a publication that no station has accepted waits for another link.
    pub(super) fn is_answered(&self) -> bool {
        let accepted = matches!(self.outcome, Outcome::Routed { .. } | Outcome::NoSubscriber);
        self.awaiting().next().is_none() && (accepted || self.links_needed == 0)
    }
}

/// Orders the answers of several stations. The greatest becomes the outcome.
fn rank(outcome: &Outcome) -> (u8, u64) {
    match *outcome {
        Outcome::Routed { subscribers } => (4, subscribers),
        // These refusals mean that there is a subscriber, so `NoSubscriber` would be untrue.
        Outcome::Refused(PublishRefusal::TopicsFull | PublishRefusal::QueueFull) => (3, 0),
        Outcome::NoSubscriber => (2, 0),
        Outcome::Refused(_) => (1, 0),
        Outcome::Cancelled | Outcome::Unknown => (0, 0),
    }
}
