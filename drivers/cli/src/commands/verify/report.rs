//! The text that `verify` prints for a file whose lines are valid.

use std::collections::BTreeMap;

use tidings::record::{Record, Term};
use tidings::tally::Proof;
use tidings::{NodeId, Notice, RealmId};
use tidings_common::json::{Report, SequenceRange};

use crate::terminal::format::{count, printable, utc};
use crate::terminal::proofs;

type Terms<'a> = BTreeMap<(RealmId, NodeId), &'a Term>;

pub(super) fn describe(report: &Report, filter: &str) -> String {
    let terms = report.terms.iter().filter_map(|record| {
        let term = record.term()?;
        Some(((record.realm(), term.node), term))
    });
    let terms: Terms<'_> = terms.collect();
    let ranges = report.ranges.iter();
    let mut text: String = ranges.map(|range| describe_range(range, &terms)).collect();
    text.extend(report.terms.iter().filter_map(describe_term));
    text += &format!(
        "verified {}, late {}, repeated {}, unsigned notices {}\n",
        count(report.facts),
        count(report.late),
        count(report.repeated),
        count(report.notices),
    );
    if report.unsequenced > 0 {
        text += &format!(
            "facts in no range, because they are anycast or have no epoch: {}\n",
            count(report.unsequenced)
        );
    }
    let lacking = report.ranges.iter().filter(|range| range.lacks_start);
    text.extend(lacking.map(|range| describe_lacking_start(range, &terms)));
    if report.proofs.is_empty() {
        return text
            + "each range above is complete. the file proves nothing about earlier or later numbers, or about other epochs, topics and publishers\n";
    }
    let names = BTreeMap::from_iter(terms.values().map(|term| (term.node, publisher(term))));
    for proof in &report.proofs {
        let id = proof.publisher;
        let name = names.get(&id).cloned().unwrap_or_else(|| id.to_string());
        text += &format!("{name}: {}\n", proofs::describe(proof, filter));
    }
    text + "the file proves nothing outside those times, or about other publishers\n"
}

/// One line for each loss, and then for each proof that remains.
pub(super) fn describe_losses(
    losses: &[Notice],
    remaining: &[Proof],
    filter: &str,
) -> impl Iterator<Item = String> {
    let losses = losses.iter().map(move |loss| match loss {
        Notice::Skipped { of, first, last } => format!(
            "skipped: a tally of {} lists numbers {first} to {last} of {}, epoch {}, which the file lacks",
            of.publisher, printable(&of.topic), of.epoch
        ),
        Notice::Unproven { publisher, reason, proof } => {
            format!("unproven: {publisher}: {}", proofs::unproven(*reason, proof.as_ref(), filter))
        }
        other => other.to_string(),
    });
    let describe = move |it: &Proof| format!("{}: {}", it.publisher, proofs::describe(it, filter));
    losses.chain(remaining.iter().map(describe))
}

fn describe_range(range: &SequenceRange, terms: &Terms<'_>) -> String {
    let (sequence, first, last) = (sequence(range, terms), range.first, range.last);
    format!("{sequence}: numbers {first} to {last}\n")
}

fn describe_lacking_start(range: &SequenceRange, terms: &Terms<'_>) -> String {
    let numbers = match range.first - 1 {
        1 => "number 1".to_owned(),
        last => format!("numbers 1 to {last}"),
    };
    format!(
        "warning: the file lacks {numbers} of {}, although that run began after the file's first fact. that is a loss, unless the export began with --last\n",
        sequence(range, terms)
    )
}

fn sequence(range: &SequenceRange, terms: &Terms<'_>) -> String {
    let (term, epoch) = (terms.get(&(range.realm, range.publisher)), range.epoch);
    let publisher = term.map_or_else(|| range.publisher.to_string(), |term| publisher(term));
    let realm = match RealmId::of_topic(&range.topic) == Some(range.realm) {
        true => String::new(),
        false => format!(" in realm {}", range.realm),
    };
    let topic = printable(&range.topic);
    format!("{topic}{realm} from {publisher}, epoch {epoch}")
}

fn describe_term(record: &Record) -> Option<String> {
    let (term, date) = (record.term()?, utc(record.issued_at().as_millis()));
    let theft = match term.stolen_at.map(|at| at.as_millis()) {
        Some(0) => ", key stolen".to_owned(),
        Some(at) => format!(", key stolen from {}", utc(at)),
        None => String::new(),
    };
    Some(format!("{}: term of {date}{theft}\n", publisher(term)))
}

/// Names can be reused, so the id stays.
fn publisher(term: &Term) -> String {
    match &term.name {
        Some(name) => format!("{name} ({})", term.node),
        None => term.node.to_string(),
    }
}
