//! The epochs of a stored key. `src/key.ts` reads and writes them, under a lock.

use tidings::{Client, WallMs};
use tidings_common::EpochFileError;
use tidings_common::node::stored::{next_block, parse_epoch};

#[derive(Debug, Default)]
pub(crate) struct Epochs {
    /// The epoch that a publication waits for.
    wanted: Option<u64>,
    /// The last bound that went to the store.
    reserved: Option<u64>,
}

impl Epochs {
    pub(crate) fn want(&mut self, epoch: u64) {
        self.wanted = Some(epoch);
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.wanted.is_some()
    }

    /// Returns the text that must replace `stored`.
    pub(crate) fn reserve(&mut self, wall: WallMs, stored: &str) -> Result<String, EpochFileError> {
        let stored = parse_epoch(stored.as_bytes())?;
        let upto = next_block(stored, self.wanted.unwrap_or_default(), wall);
        self.reserved = Some(upto);
        Ok(format!("{upto}\n"))
    }

    /// The store has the last reservation.
    pub(crate) fn confirm(&mut self, client: &mut Client) {
        self.wanted = None;
        client.epochs_kept(self.reserved.unwrap_or_default());
    }
}
