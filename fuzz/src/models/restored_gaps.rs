//! Checks the gaps with the reason `restored` (WIRE.md section 9.11).
//!
//! A reader gets such a gap if its station reports lost entries, and never unless a station has
//! reported those or has lost a position.

use std::collections::{BTreeMap, BTreeSet};

use tidings::code::GapReason;
use tidings::wire::{Frame, ResumeOutcome, SubscribePaced};
use tidings::{Item, NodeId, Notice};

use crate::models::reader::Reader;

/// The `peer` with which a station reports that its own log lacks entries.
pub const LOST_ENTRIES: NodeId = NodeId::new([0xff; 32]);

#[derive(Debug, Default)]
pub struct Restores {
    /// The offset from which each request for history resumes, by link and id.
    resumes: BTreeMap<(usize, u64), u64>,
    has_cause: bool,
    /// The readers that have yet to get their gap.
    pub owed: BTreeSet<usize>,
}

impl Restores {
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        if let Frame::SubscribePaced(SubscribePaced {
            subscribe,
            history: Some(_),
            ..
        }) = frame
            && let Some(position) = subscribe.resume
        {
            self.resumes.insert((at, subscribe.id), position.offset);
        }
    }

    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        self.has_cause |= match frame {
            Frame::Skipped(skipped) => skipped.peer == Some(LOST_ENTRIES),
            Frame::Subscribed(answer) => {
                match (answer.resume, self.resumes.get(&(at, answer.id))) {
                    (ResumeOutcome::Expired { oldest }, Some(offset)) => oldest <= offset + 1,
                    _ => false,
                }
            }
            _ => false,
        };
    }

    pub fn ended(&mut self, at: usize) {
        self.resumes.retain(|(link, _), _| *link != at);
    }

    pub fn item(&mut self, index: usize, item: &Item) {
        let Item::Notice(notice) = item else {
            return;
        };
        match **notice {
            Notice::Gap {
                reason: GapReason::Restored,
                ..
            } => assert!(self.has_cause, "no station has shown a restore"),
            // A full queue counts the notices that it drops.
            Notice::Lagged { notices: 1.., .. } => {}
            _ => return,
        }
        self.owed.remove(&index);
    }

    /// Checks the readers, once they have taken all their items.
    pub fn balance(&self, readers: &[Reader]) {
        let silent = self.owed.iter().find(|index| readers[**index].is_there());
        assert_eq!(silent, None, "a reader does not learn of a restore");
    }
}
