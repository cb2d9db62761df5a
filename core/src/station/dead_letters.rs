//! A bounded record of the input that a station could pass to nobody.
//!
//! Dead letters help an operator to find a wrong topic or a missing subscriber. The driver polls
//! them, and the station never delivers them again. A full queue discards its oldest letter, and
//! the sweep discards those older than `RETENTION`. Counters record every letter and every discard.
//! With a capacity of 0, letters are only counted.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::api::limits::MemoryReport;
use crate::base::time::{Duration, Instant, Now, WallMs};
use crate::wire::Publication;
use crate::{NodeId, RealmId};

/// The longest publication that a dead letter includes, in bytes.
const MAX_OBJECT: usize = 4096;
/// The most characters of a frame type that a dead letter includes.
const MAX_FRAME_TYPE: usize = 64;
/// How long an unread dead letter is kept.
const RETENTION: Duration = Duration::from_secs(600);

/// The cause of a [`DeadLetter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum DeadLetterReason {
    /// Neither this station nor a peer had a subscriber for a publication, or a peer sent one whose
    /// subscribers here had left.
    NoSubscriber,
    /// A peer sent an anycast publication that no subscriber here could take.
    MisroutedAnycast,
    /// A frame had an unknown type.
    UnknownFrame,
}

impl DeadLetterReason {
    /// Returns the name for logs and JSON output.
    pub const fn text(self) -> &'static str {
        match self {
            Self::NoSubscriber => "no_subscriber",
            Self::MisroutedAnycast => "misrouted_anycast",
            Self::UnknownFrame => "unknown_frame",
        }
    }
}

impl fmt::Display for DeadLetterReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// A verified publication that reached no subscriber, or a frame of an unknown type.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter {
    /// When the input arrived.
    pub at: WallMs,
    /// The cause.
    pub reason: DeadLetterReason,
    /// The authenticated node or peer that sent the input.
    pub origin: NodeId,
    /// The realm of a publication.
    pub realm: Option<RealmId>,
    /// The topic, or the first 64 characters of the frame type. Escape it before printing.
    pub subject: String,
    /// The signed object of a publication, unless it is longer than 4 KiB.
    pub publication: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(super) struct DeadLetters {
    capacity: usize,
    queue: VecDeque<(Instant, DeadLetter)>,
    by_reason: [u64; 3],
    discarded: u64,
}

impl DeadLetters {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            ..Self::default()
        }
    }

    pub(super) fn add_publication(
        &mut self,
        now: Now,
        reason: DeadLetterReason,
        origin: NodeId,
        publication: &Publication<'_>,
    ) {
        if let Some(letter) = self.add(now, reason, origin) {
            let object = publication.bytes;
            letter.realm = Some(publication.realm);
            letter.subject = publication.topic.into();
            letter.publication = (object.len() <= MAX_OBJECT).then(|| object.into());
        }
    }

    pub(super) fn add_frame(&mut self, now: Now, origin: NodeId, frame_type: &str) {
        if let Some(letter) = self.add(now, DeadLetterReason::UnknownFrame, origin) {
            letter.subject = frame_type.chars().take(MAX_FRAME_TYPE).collect();
        }
    }

    /// Counts a letter. Unless the capacity is 0, queues it for the caller to complete.
    fn add(
        &mut self,
        now: Now,
        reason: DeadLetterReason,
        origin: NodeId,
    ) -> Option<&mut DeadLetter> {
        self.by_reason[reason as usize] += 1;
        if self.queue.len() == self.capacity {
            self.queue.pop_front()?;
            self.discarded += 1;
        }
        let letter = DeadLetter {
            at: now.wall,
            reason,
            origin,
            realm: None,
            subject: String::new(),
            publication: None,
        };
        self.queue.push_back((now.mono, letter));
        self.queue.back_mut().map(|(_, letter)| letter)
    }

    pub(super) fn pop(&mut self) -> Option<DeadLetter> {
        self.queue.pop_front().map(|(_, letter)| letter)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn sweep(&mut self, now: Instant) {
        let old = self
            .queue
            .partition_point(|(at, _)| now.saturating_since(*at) >= RETENTION);
        self.discarded += self.queue.drain(..old).len() as u64;
        self.queue.shrink_to_fit();
    }

    pub(super) fn counters(&self) -> [(&'static str, u64); 4] {
        let [no_subscriber, misrouted, unknown] = self.by_reason;
        [
            ("dead_letters_discarded", self.discarded),
            ("dead_letters_misrouted_anycast", misrouted),
            ("dead_letters_no_subscriber", no_subscriber),
            ("dead_letters_unknown_frame", unknown),
        ]
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        let contents = self.queue.iter().map(|(_, letter)| {
            letter.subject.len() + letter.publication.as_ref().map_or(0, Vec::len)
        });
        let slots = self.queue.capacity() * size_of::<(Instant, DeadLetter)>();
        let bytes = slots + contents.sum::<usize>();
        report.add("dead_letters", self.queue.len(), self.capacity, bytes);
    }
}
