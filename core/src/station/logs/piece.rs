//! The common form in which a realm's history moves between a kept log, on a station's disk, and an
//! external one, in NATS JetStream.
//!
//! The two kinds of log have different layouts. For a backup or an upload, the reader in one kind's
//! `transfer.rs` turns entries into pieces, and the writer of the other kind stores them. Losses
//! are pieces too, so that the readers of the new log still learn of them.

use bytes::Bytes;

use crate::WallMs;

/// One step of a realm's history.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(
    clippy::exhaustive_enums,
    reason = "internal, and a transfer must handle every variant"
)]
pub enum Piece {
    /// The retention has removed the entries up to this time. Only the first piece can say so.
    Removed(WallMs),
    /// A signed publication, and when it was stored.
    Publication(WallMs, Bytes),
    /// Publications that were stored up to this time may be missing.
    Hole(WallMs),
}

impl Piece {
    pub(super) fn time(&self) -> WallMs {
        let (Self::Removed(time) | Self::Publication(time, _) | Self::Hole(time)) = self;
        *time
    }
}
