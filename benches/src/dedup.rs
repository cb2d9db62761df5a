//! A deduplication table and a steady stream of entries for it.

use std::time::Duration;

use tidings::inbound::dedup::{HeapDedup, NewEntry, SHARES, SignatureKey};
use tidings::{Now, PublicationHash, Rng, Seed};

use crate::fixtures::after_millis;

/// How long the table remembers each publication.
const LIFE: Duration = Duration::from_secs(600);
/// The number of publishers, which take turns.
const PUBLISHERS: u64 = 1024;

/// A publication's identity and arrival time.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The publication's hash.
    pub id: PublicationHash,
    signature: SignatureKey,
    seq: u64,
    at: Now,
}

/// The table under test, and the source of its entries.
#[derive(Debug)]
pub struct Table {
    /// The table.
    pub dedup: HeapDedup,
    rng: Rng,
    live: u64,
    made: u64,
}

impl Table {
    /// Creates an empty table. Arrivals are paced so that about `live` entries are unexpired.
    pub fn new(live: usize, capacity: usize) -> Self {
        let mut rng = Seed::new([9; 32]).fork("dedup");
        Self {
            dedup: HeapDedup::with_capacity(capacity, SHARES, &mut rng),
            rng,
            live: live as u64,
            made: 0,
        }
    }

    /// Generates the next arrivals.
    pub fn arrivals(&mut self, count: usize) -> Vec<Arrival> {
        let next = |_| {
            self.made += 1;
            let mut key = [7; 32];
            key[..8].copy_from_slice(&(self.made % PUBLISHERS).to_le_bytes());
            Arrival {
                id: PublicationHash::new(random(&mut self.rng)),
                signature: self.dedup.signature_key(&key, &random(&mut self.rng)),
                seq: self.made,
                at: after_millis(self.made * LIFE.as_millis() as u64 / self.live),
            }
        };
        (0..count).map(next).collect()
    }

    /// Inserts each publication at its arrival time, and checks that it found room.
    pub fn commit(&mut self, arrivals: &[Arrival]) {
        for arrival in arrivals {
            let entry = NewEntry {
                id: &arrival.id,
                signature: arrival.signature,
                until: arrival.at.wall.saturating_add(LIFE.as_millis() as u64),
                tag: 0,
                seq: arrival.seq,
            };
            assert!(self.dedup.commit(arrival.at, entry).is_ok());
        }
    }
}

fn random<const N: usize>(rng: &mut Rng) -> [u8; N] {
    let mut bytes = [0; N];
    for word in bytes.as_chunks_mut().0 {
        *word = rng.next_u64().to_le_bytes();
    }
    bytes
}
