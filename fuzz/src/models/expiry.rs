//! Models which expired publications a client may deliver (WIRE.md section 9.11).

use std::collections::{BTreeMap, BTreeSet};

use tidings::{Delivery, Now, PublicationHash};

use crate::input::draft::Sent;
use crate::models::reader::Reader;

#[derive(Debug, Default)]
pub struct Expiry {
    /// For each publication, the number of readers that existed when a live copy was read.
    live: BTreeMap<PublicationHash, usize>,
    /// The publications that the client may have read some time after their arrival.
    delayed: BTreeSet<PublicationHash>,
    /// Whether the wall clock was ever set back.
    pub was_set_back: bool,
}

impl Expiry {
    /// Records an event. `readers` is their number, or `None` if the client may read it later.
    pub fn arrives(&mut self, sent: &Sent, now: Now, readers: Option<usize>) {
        if readers.is_none() {
            self.delayed.insert(sent.hash);
        }
        if now.wall <= sent.until {
            let served = self.live.entry(sent.hash).or_default();
            *served = readers.unwrap_or(usize::MAX).max(*served);
        }
    }

    /// Checks a fact that the reader with this index got.
    pub fn handed(&self, index: usize, reader: &Reader, sent: &Sent, fact: &Delivery) {
        if !fact.historic() {
            let was_live = self
                .live
                .get(&sent.hash)
                .is_some_and(|count| index < *count);
            let was_revived = self.was_set_back && self.delayed.contains(&sent.hash);
            assert!(was_live || was_revived, "an expired fact passes as live");
            return;
        }
        let floor = reader.floor.expect("only history has expired facts");
        assert!(
            sent.ttl_ms.is_none() && !sent.one,
            "it must never outlive its time"
        );
        assert!(
            sent.until >= floor || self.was_set_back,
            "it had expired before the start of the history"
        );
    }
}
