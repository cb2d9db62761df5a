//! Subscribers under attack, and the publications that attack them.

use tidings::crypto::Signer;
use tidings::{Sources, Verification};

use crate::fixtures::{Facts, PUBLISHERS, after, key, signed_as, view};
use crate::reader::{Reader, Setup};

/// A subscriber that has received one publication from each of its usual publishers.
#[derive(Debug)]
pub struct Victim {
    /// The subscriber.
    pub reader: Reader,
    facts: Facts,
}

impl Victim {
    /// Accepts every publisher.
    pub fn open(verification: Verification) -> Self {
        Self::new(verification, Sources::Open)
    }

    /// Accepts only its usual publishers.
    pub fn with_list(verification: Verification) -> Self {
        let listed = PUBLISHERS.map(|number| key(number).node_id());
        Self::new(verification, Sources::Nodes(listed.collect()))
    }

    /// Accepts members. Its usual publishers have used up its lookups.
    pub fn without_lookups(verification: Verification) -> Self {
        Self::new(verification, Sources::Members)
    }

    fn new(verification: Verification, sources: Sources) -> Self {
        let mut reader = Reader::new(Setup {
            verification,
            sources,
            ..Setup::default()
        });
        let mut facts = Facts::default();
        reader.receive(after(0), &facts.many(after(0), PUBLISHERS.count()));
        Self { reader, facts }
    }

    /// Returns new publications of the usual publishers. Each has the signature of its
    /// publisher's next one, which only a whole verification rejects.
    pub fn forgeries(&mut self, count: usize) -> Vec<Vec<u8>> {
        let facts = self.facts.many(after(0), count + PUBLISHERS.count());
        let pairs = facts.iter().zip(&facts[PUBLISHERS.count()..]);
        pairs
            .map(|(fact, next)| signed_as(fact, view(next).raw_signature()))
            .collect()
    }
}

/// Returns one valid publication from each of `count` unknown publishers.
pub fn strangers(topic: &'static str, count: usize) -> Vec<Vec<u8>> {
    let keys = (5000..5000 + count as u64).map(key).collect();
    Facts::from(keys).on(topic).many(after(0), count)
}
