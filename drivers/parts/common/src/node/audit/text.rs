//! Turns the findings from the check of exported, signed messages (`tidings verify`) into text, so
//! that the command and the language packages use the same words.

use std::collections::BTreeMap;

use tidings::record::{Record, Term};
use tidings::{NodeId, WallMs};
use tidings_json::internal::{Fault, Remark};

use crate::formats::names::shown;
use crate::formats::parse::counted;
use crate::formats::times;

/// The names that the terms of a file give to its publishers.
#[derive(Debug, Default)]
pub struct Names(BTreeMap<NodeId, String>);

impl Names {
    pub fn new(terms: &[Record]) -> Self {
        let terms = terms.iter().filter_map(Record::term);
        Self(terms.map(|term| (term.node, named(term))).collect())
    }

    /// The publisher's name and id, or only its id.
    pub fn of(&self, publisher: NodeId) -> String {
        let name = self.0.get(&publisher).cloned();
        name.unwrap_or_else(|| publisher.to_string())
    }

    pub fn describe_fault(&self, fault: &Fault) -> String {
        match fault {
            Fault::Loss(notice) => {
                let name = fault.publisher().and_then(|it| self.0.get(&it));
                name.map_or_else(|| notice.to_string(), |name| format!("{name}: {notice}"))
            }
            Fault::NewOutbox { proof, at } => format!(
                "unproven: {}: it has used a new outbox, so the last facts of the earlier one may be hidden (broken_chain). if its operator confirms a redeploy or a replica, pass --new-outbox {}, or check only the later time with --complete-from {}",
                self.of(proof.publisher),
                proof.publisher,
                utc(*at)
            ),
            Fault::LeftUnproved { proof, at } => format!(
                "unproven: {}: its membership ended without a closing tally shortly before, so facts after {} may be hidden (ends_early). if its operator confirms that end, pass --new-outbox {}, or check only the later time with --complete-from {}",
                self.of(proof.publisher),
                utc(proof.until),
                proof.publisher,
                utc(*at)
            ),
            Fault::HeldBack { proof, at } => format!(
                "unproven: {}: its tally of {} proves nothing after {until}, because facts still waited in its outbox (ends_early). tidings outbox status on its host says why. export again once they are sent, or check only the earlier time with --complete={until}",
                self.of(proof.publisher),
                utc(*at),
                until = utc(proof.until)
            ),
            Fault::Overdue {
                publisher,
                facts,
                last,
            } => format!(
                "unproven: {}: the tally of {} is overdue, so others may be hidden (no_tally). set outbox and tally in its node.toml, and check the later time with --complete-from {}",
                self.of(*publisher),
                counted(*facts, "fact"),
                utc(*last)
            ),
        }
    }

    pub fn describe_remark(&self, remark: &Remark) -> String {
        match remark {
            Remark::Stolen(record) => record.term().map(describe_theft).unwrap_or_default(),
            Remark::TermsUnknown => {
                "no station gave the publishers' current terms, so a revocation or a theft may be unknown".into()
            }
            Remark::NoTopic => {
                "no fact matches --topics. a filter covers the topics below a prefix only if it ends in /**".into()
            }
            Remark::EarlierLoss(publisher) => format!(
                "facts or tallies of {} are missing before the demanded time",
                self.of(*publisher)
            ),
            Remark::EarlierOutbox(proof) => format!(
                "the end of an earlier outbox of {} is unproved. it may have sent more after {}",
                self.of(proof.publisher), utc(proof.until)
            ),
            Remark::Left { publisher, at } => format!(
                "the membership of {} ended at {}. nothing is proved after its last tally",
                self.of(*publisher), utc(*at)
            ),
            Remark::Unlisted { publisher, facts } => format!(
                "no tally lists {} of {}",
                counted(*facts, "fact"), self.of(*publisher)
            ),
        }
    }
}

/// Names can be reused, so the id stays.
pub fn named(term: &Term) -> String {
    match &term.name {
        Some(name) => format!("{} ({})", shown(name), term.node),
        None => term.node.to_string(),
    }
}

fn describe_theft(term: &Term) -> String {
    let facts = match term.stolen_at.filter(|at| at.as_millis() > 0) {
        Some(at) => format!("its facts from {} on", utc(at)),
        None => "any of its facts".to_owned(),
    };
    format!(
        "the key of {} was stolen, so a thief may have signed {facts}. only --from open accepts those",
        named(term)
    )
}

fn utc(time: WallMs) -> String {
    times::utc(time.as_millis())
}
