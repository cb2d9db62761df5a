//! Writes a notice, such as a gap or an interruption, as one line of JSON, as `tidings sub --json`
//! prints it.

use tidings::tally::Proof;
use tidings::{Notice, SequenceId, StationRef, WallMs};

use crate::object::Object;

/// Appends a notice as one line. Its field `notice` holds a code that `tidings explain` accepts.
///
/// `stations` names the node's stations in the order in which they were added. It may be empty.
pub fn write_notice(out: &mut Vec<u8>, notice: &Notice, stations: &[String]) {
    let mut object = Object::new(out);
    put_notice(&mut object, notice, stations);
    object.end();
}

pub(crate) fn put_notice(object: &mut Object<'_>, notice: &Notice, stations: &[String]) {
    object.put("notice", notice.code().text());
    match notice {
        Notice::Conflict {
            of,
            first,
            last,
            count,
        } => {
            put_sequence(object, of);
            object.put("first", first);
            object.put("last", last);
            object.put("count", count);
        }
        Notice::Delayed { reason, waited } => {
            object.put("reason", reason);
            object.put("waited_ms", waited.as_millis() as u64);
        }
        Notice::Dropped {
            reason,
            count,
            publishers,
            from,
            to,
        } => {
            object.put("reason", reason.text());
            object.put("count", count);
            object.put("publishers", publishers);
            put_window(object, *from, *to);
        }
        Notice::Ended { reason } => object.put("reason", reason.text()),
        Notice::Gap {
            from,
            to,
            reason,
            count,
        } => {
            object.put("reason", reason.text());
            put_window(object, *from, *to);
            if let Some(count) = count {
                object.put("count", count);
            }
        }
        Notice::Interrupted { from, reason } => {
            object.put("reason", reason.text());
            object.put("from", from.as_millis());
        }
        Notice::Lagged {
            missed,
            notices,
            first,
            from,
            to,
        } => {
            object.put("missed", missed);
            object.put("notices", notices);
            if let Some(first) = first {
                put_sequence(object, &first.0);
                object.put("first", first.1);
            }
            put_window(object, *from, *to);
        }
        Notice::LastRefused { topic } => object.put("topic", topic),
        Notice::Outstanding { peer, waited } => {
            object.put_hex("peer", peer.as_bytes());
            object.put("waited_ms", waited.as_millis() as u64);
        }
        Notice::Overdue { proof } | Notice::Tally { proof } => {
            object.put_hex("publisher", proof.publisher.as_bytes());
            put_proof(object, proof);
        }
        Notice::Restarted { of, greater } => {
            put_sequence(object, of);
            object.put("greater", greater);
        }
        Notice::Resumed { recovered } => object.put("recovered", recovered),
        Notice::Resynced { of } | Notice::TwoCounters { of } => put_sequence(object, of),
        Notice::Skipped { of, first, last } => {
            put_sequence(object, of);
            object.put("first", first);
            object.put("last", last);
        }
        Notice::SourceRefused {
            publisher,
            reason,
            name,
        } => {
            object.put_hex("publisher", publisher.as_bytes());
            object.put("reason", reason.text());
            if let Some(name) = name {
                object.put("name", name);
            }
        }
        Notice::SubscriptionRefused {
            station,
            reason,
            limit,
        } => {
            object.put("station", station_name(*station, stations));
            object.put("reason", reason.text());
            if let Some(limit) = limit {
                object.put("limit", limit);
            }
        }
        Notice::Unopened {
            of,
            seq,
            seal_key_id,
            reason,
        } => {
            put_sequence(object, of);
            object.put("seq", seq);
            object.put_hex("seal_key_id", seal_key_id);
            object.put("reason", reason.text());
        }
        Notice::Unproven {
            publisher,
            reason,
            proof,
        } => {
            object.put_hex("publisher", publisher.as_bytes());
            object.put("reason", reason.text());
            proof.iter().for_each(|proof| put_proof(object, proof));
        }
        Notice::Warning { table, fill } => {
            object.put("table", table);
            object.put("fill", fill);
        }
        _ => {}
    }
}

/// The name of a station, or its number if it has none.
#[doc(hidden)]
pub fn station_name(station: StationRef, names: &[String]) -> String {
    let name = names.get(usize::from(station.0)).cloned();
    name.unwrap_or_else(|| format!("station {}", station.0))
}

fn put_sequence(object: &mut Object<'_>, of: &SequenceId) {
    object.put_hex("publisher", of.publisher.as_bytes());
    object.put("topic", of.topic.as_str());
    object.put("epoch", of.epoch);
}

/// A proof from the beginning starts at 0.
fn put_proof(object: &mut Object<'_>, proof: &Proof) {
    object.put("from", proof.from.map_or(0, WallMs::as_millis));
    object.put("until", proof.until.as_millis());
    object.put("closed", proof.is_closed);
}

fn put_window(object: &mut Object<'_>, from: WallMs, to: WallMs) {
    object.put("from", from.as_millis());
    object.put("to", to.as_millis());
}

#[cfg(test)]
mod tests {
    use tidings::code::GapReason;

    use super::*;

    #[test]
    fn a_gap_has_codes_and_milliseconds() {
        let gap = Notice::Gap {
            from: WallMs::new(1_796_040_000_000),
            to: WallMs::new(1_796_040_041_200),
            reason: GapReason::StationSkipped,
            count: Some(3),
        };
        let mut out = Vec::new();
        write_notice(&mut out, &gap, &[]);
        let expected = concat!(
            r#"{"notice":"gap","reason":"station_skipped","#,
            r#""from":1796040000000,"to":1796040041200,"count":3}"#,
            "\n"
        );
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
