//! Puts into words for which time a publisher's messages are proved complete, or why they are not,
//! so that `tidings sub` and `tidings verify` say the same. A proof comes from the publisher's
//! *tallies*, the signed lists of what it has sent.

use tidings::code::UnprovenReason;
use tidings::tally::Proof;

use super::format::{printable, utc};

/// Names both ends, as in `complete on demo/** from the beginning until TIME, closed`.
pub(crate) fn describe(proof: &Proof, filter: &str) -> String {
    let from = proof.from.map(|from| utc(from.as_millis()));
    let from = from.as_deref().unwrap_or("the beginning");
    let (filter, until) = (printable(filter), utc(proof.until.as_millis()));
    let closed = if proof.is_closed { ", closed" } else { "" };
    match proof.is_empty() {
        true => format!("nothing is proved on {filter} yet; a proof starts at {from}{closed}"),
        false => format!("complete on {filter} from {from} until {until}{closed}"),
    }
}

/// Explains the notice `unproven`, in terms of the command's flags.
pub(crate) fn unproven(reason: UnprovenReason, proof: Option<&Proof>, filter: &str) -> String {
    let code = reason.explain();
    let advice = match reason {
        UnprovenReason::NoTally => {
            "let it publish with --outbox and --tally, or leave it out of --from"
        }
        UnprovenReason::StartsLate => {
            "a proof starts again after each loss. if none is reported, export with --since start, or pass --complete-from"
        }
        UnprovenReason::EndsEarly => {
            "pass an earlier time to --complete, or read again after its next tally. facts that wait in its outbox hold the proof back, so check tidings outbox status on its host"
        }
        _ => code.advice,
    };
    let proof = proof.map(|proof| format!("{}. ", describe(proof, filter)));
    format!(
        "{} ({reason}). {}{advice}",
        code.means,
        proof.unwrap_or_default()
    )
}
