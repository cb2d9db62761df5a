//! The faults and remarks that the verification of an export collects. They have more detail than
//! the public types, so that the command can explain them.

use tidings::code::UnprovenReason;
use tidings::record::Record;
use tidings::tally::Proof;
use tidings::{NodeId, Notice, WallMs};

/// The details of a file that is not proved complete.
#[derive(Debug)]
pub struct Findings {
    /// One entry for each of the error's `losses`.
    pub faults: Vec<Fault>,
    /// The number of further faults.
    pub omitted: u64,
    pub remarks: Vec<Remark>,
    /// The terms that name the publishers.
    pub terms: Vec<Record>,
}

/// A reason why a file is not proved complete.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a caller must describe every case")]
pub enum Fault {
    /// What a live reader would report too.
    Loss(Notice),
    /// The publisher has several chains. Only the one with this proof goes on after `at`.
    NewOutbox { proof: Proof, at: WallMs },
    /// The publisher's membership ended `at` this time, without a closing tally shortly before.
    LeftUnproved { proof: Proof, at: WallMs },
    /// The proof ends early, although the publisher has signed a later tally `at` this time.
    /// Something still waited in its outbox, so further tallies alone do not help.
    HeldBack { proof: Proof, at: WallMs },
    /// The tally of these facts is overdue. `last` is the date of the newest one.
    Overdue {
        publisher: NodeId,
        facts: u64,
        last: WallMs,
    },
}

/// Something that an auditor should know, and that fails no check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a caller must describe every case")]
pub enum Remark {
    /// This term reports the theft of an accepted publisher's key.
    Stolen(Record),
    /// No station has answered the lookup of the terms, which this check does not require.
    TermsUnknown,
    /// No numbered fact matches the filter.
    NoTopic,
    /// Facts or tallies of this publisher are missing before the demanded time.
    EarlierLoss(NodeId),
    /// This proof belongs to an outbox that another one has replaced or outlasted.
    EarlierOutbox(Proof),
    /// The publisher needs no proof after its membership ended `at` this time.
    Left { publisher: NodeId, at: WallMs },
    /// No tally lists these numbered facts.
    Unlisted { publisher: NodeId, facts: u64 },
}

impl Fault {
    pub(super) fn unproven(
        publisher: NodeId,
        reason: UnprovenReason,
        proof: Option<Proof>,
    ) -> Self {
        Self::Loss(Notice::Unproven {
            publisher,
            reason,
            proof,
        })
    }

    /// The publisher that it is about.
    pub fn publisher(&self) -> Option<NodeId> {
        match self.to_notice() {
            Notice::Unproven { publisher, .. } => Some(publisher),
            Notice::Skipped { of, .. } => Some(of.publisher),
            _ => None,
        }
    }

    /// The notice that comes closest.
    pub fn to_notice(&self) -> Notice {
        let (publisher, reason, proof) = match *self {
            Self::Loss(ref notice) => return notice.clone(),
            Self::NewOutbox { proof, .. } => {
                (proof.publisher, UnprovenReason::BrokenChain, Some(proof))
            }
            Self::HeldBack { proof, .. } | Self::LeftUnproved { proof, .. } => {
                (proof.publisher, UnprovenReason::EndsEarly, Some(proof))
            }
            Self::Overdue { publisher, .. } => (publisher, UnprovenReason::NoTally, None),
        };
        Notice::Unproven {
            publisher,
            reason,
            proof,
        }
    }
}

/// The first faults of a file, and the number of the others.
#[derive(Default)]
pub(super) struct Faults {
    pub(super) first: Vec<Fault>,
    pub(super) omitted: u64,
}

impl Faults {
    /// The most faults that an error lists.
    const LIMIT: usize = 100;

    pub(super) fn push(&mut self, fault: Fault) {
        match self.first.len() < Self::LIMIT {
            true => self.first.push(fault),
            false => self.omitted += 1,
        }
    }
}
