//! Failures of publisher admission known from other systems.

use tidings::SourceAnswer;
use tidings::code::ObjectFault;

use super::lookup_node::{LookupNode, admitted, refused, until};
use crate::common::{Fact, at, id_of, signer};

/// A valid message arrived after a rotation and was lost. Like a key, a verdict expires and is
/// requested again. The old verdict then has no effect.
#[test]
fn a_fact_from_before_its_publishers_record_was_renewed_is_asked_about_and_not_lost() {
    for (answer, words) in [
        (admitted(), ["1", "2"]),
        (refused(), ["1", "source_refused"]),
    ] {
        let mut reader = LookupNode::new();
        reader.fact(0, 1);
        let ask = reader.one();
        reader.told(0, ask, until(1000));
        let before = Fact {
            published_at: at(999).wall,
            ..Fact::numbered(2)
        };
        reader.node.fact(at(1001), 0, before);
        let ask = reader.one();
        reader.told(1002, ask, answer);
        assert_eq!(reader.later(3000), words);
    }
}

/// A second copy is a duplicate.
#[test]
fn a_copy_of_a_deferred_fact_is_a_duplicate() {
    let mut reader = LookupNode::with(2, |_| {});
    reader.node.seq(at(0), 0, 1);
    reader.node.seq(at(0), 1, 1);
    let ask = reader.one();
    assert_eq!(reader.counts().0, 1);
    reader.told(1, ask, admitted());
    assert_eq!(reader.words(), ["1"]);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 1);
}

/// Lookups are retried, and their number per publisher is bounded.
#[test]
fn a_lookup_that_failed_is_tried_again_by_the_next_fact() {
    let mut reader = LookupNode::new();
    for seq in 1..=5 {
        reader.fact(seq * 6000, seq);
        assert_eq!(reader.asked().len(), 1);
        reader.node.time(at(seq * 6000 + 5000));
        assert_eq!(reader.counts(), (0, 0, 0));
    }
    reader.fact(36_000, 6);
    let ask = reader.one();
    reader.told(36_001, ask, admitted());
    let told = reader.later(36_300);
    assert_eq!(told.last().map(String::as_str), Some("6"));
}

/// A verdict is not kept alive by use.
#[test]
fn a_publisher_that_is_revoked_is_out_no_later_than_its_verdict() {
    let mut reader = LookupNode::new();
    let mut delivered = 0;
    for tick in 0..60 {
        let millis = tick * 10_000;
        reader.fact(millis, tick + 1);
        for one in reader.asked() {
            let revoked = millis >= 100_000;
            reader.told(
                millis,
                one.ask,
                if revoked { refused() } else { until(1 << 40) },
            );
        }
        let words = reader.words();
        assert!(
            millis < 300_000 || words.is_empty(),
            "at {millis}: {words:?}"
        );
        delivered += words
            .iter()
            .filter(|word| *word != "source_refused")
            .count();
    }
    assert_eq!(delivered, 28, "refreshed at 270 s, with the fact of then");
    // If every refresh fails, the verdict still expires at 300 seconds.
    let mut reader = LookupNode::new();
    let mut last = 0;
    for tick in 0..60 {
        let millis = tick * 10_000;
        reader.fact(millis, tick + 1);
        for one in reader.asked() {
            let answer = if tick == 0 {
                admitted()
            } else {
                SourceAnswer::Unknown
            };
            reader.told(millis, one.ask, answer);
        }
        let facts = reader.words();
        if facts.iter().any(|word| word.parse::<u64>().is_ok()) {
            last = millis;
        }
    }
    assert_eq!(last, 290_000);
}

/// The signature determines the publisher.
#[test]
fn a_claimed_publisher_is_asked_for_only_when_the_signature_is_its_own() {
    let mut reader = LookupNode::new();
    reader.admit(0, 1);
    // In the name of 7, signed by 8.
    let honest = Fact::numbered(2).sign(&signer(8));
    let (own, claimed) = (id_of(&signer(8)), id_of(&signer(7)));
    let at_id = honest.windows(32).position(|bytes| bytes == own.as_bytes());
    let mut forged = honest.clone();
    let from = at_id.expect("the publisher is in it");
    forged[from..from + 32].copy_from_slice(claimed.as_bytes());
    reader.node.object(at(1), 0, &forged);
    assert_eq!(reader.asked(), []);
    assert_eq!(reader.words(), ["1"]);
    reader.node.object(at(2), 0, &honest);
    let asked = reader.asked();
    assert_eq!(asked[0].publisher, own);
}

/// Transient unknown publishers leak no memory.
#[test]
fn ten_thousand_publishers_leave_nothing_behind() {
    let mut reader = LookupNode::with(1, |limits| limits.sources.lookups_per_window = 1 << 20);
    reader.admit(0, 1);
    reader.words();
    let before = reader.node.client.memory();
    for stranger in 0..10_000 {
        let millis = 10 + stranger * 5;
        reader.publisher(1000 + stranger);
        reader.fact(millis, 1);
        let asked = reader.asked();
        let answer = match stranger % 4 {
            0 => refused(),
            1 => SourceAnswer::Unknown,
            2 => until(millis + 50),
            _ => continue,
        };
        for one in asked {
            reader.told(millis, one.ask, answer);
        }
        reader.words();
    }
    reader.later(5_000_000);
    reader.later(10_000_000);
    let after = reader.node.client.memory();
    for name in ["sources", "source_holds", "held_bytes", "lanes", "dedup"] {
        let used = |memory: &tidings::MemoryReport| memory.line(name).map(|line| line.used);
        assert!(used(&after) <= used(&before), "{name}");
    }
    let bytes =
        |memory: &tidings::MemoryReport| memory.line("sources").map_or(0, |line| line.bytes);
    assert!(
        bytes(&after) <= bytes(&before) + 4096,
        "{} {}",
        bytes(&after),
        bytes(&before)
    );
}
