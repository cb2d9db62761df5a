//! Counts how often a long fact is hashed on its way. Only a unit test can read that count.

use alloc::string::String;

use super::testbed::Testbed;
use crate::base::hashed;
use crate::{Duration, Sources, Verification};

const LENGTH: usize = 900 * 1024;

/// Sends one long fact to one reader, and returns the number of passes over it.
fn passes(verification: Verification) -> usize {
    let mut bed = Testbed::private("a/b");
    let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
    bed.restart_with(desk, |it| it.configure(|it| it.verification(verification)));
    let read = bed.with(desk, |node, now| node.read(now, "a/b/**", Sources::Invited));
    read.unwrap();
    bed.run_for(Duration::from_secs(5));

    hashed::take();
    let text = "x".repeat(LENGTH);
    let sent = bed.with(pump, |node, now| node.submit(now, "a/b/c", &text));
    sent.unwrap();
    bed.run_for(Duration::from_secs(5));
    let bytes = hashed::take();

    let facts = bed.facts(desk);
    assert!(facts.len() == 1 && facts[0].decode::<String>() == Ok(text));
    bytes / LENGTH
}

/// The publisher, the station and the reader each need one pass, so none can make two.
#[test]
fn each_party_hashes_a_long_fact_once() {
    let ways = [Verification::Here, Verification::Asked];
    assert_eq!(ways.map(passes), [3, 3]);
}
