//! Values that the parts of a backbone exchange.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::code::DiagnosticCode;
use crate::station::logs::OutputCounts;
use crate::station::types::CursorId;
use crate::wire::Subscribed;
use crate::{LinkId, RealmId, WallMs};

/// One call stops writing once it has appended this many bytes.
const OUTPUT_BYTES: usize = 16 * 1024;

/// The receiver of one subscription.
#[derive(Debug)]
pub(in crate::station) struct Subscriber {
    pub(in crate::station) link: LinkId,
    /// The id of the `subscribe`.
    pub(in crate::station) id: u64,
    pub(in crate::station) filter: Arc<str>,
    /// Whether the link uses checked positions.
    pub(in crate::station) checked: bool,
}

/// Something that the station must do on behalf of the backbone.
#[derive(Debug)]
pub(in crate::station) enum Effect {
    /// Answer a `publish` whose publication was read back.
    Stored {
        link: LinkId,
        id: u64,
        subscribers: u64,
    },
    /// Close a link whose publication may or may not be stored.
    Undecided(LinkId),
    Accept(LinkId, Subscribed),
    /// End all subscriptions of a realm.
    Withdraw(RealmId),
    /// Give a subscription a turn on its link.
    Wake(CursorId),
    Report(DiagnosticCode, &'static str),
}

/// The state that one `poll_transmit` call works on.
pub(in crate::station) struct Output<'a> {
    pub(super) wall: WallMs,
    /// The longest object that the link accepts, in bytes.
    pub(super) max_object: usize,
    pub(super) bytes: &'a mut Vec<u8>,
    pub(super) counts: &'a mut OutputCounts,
    end: usize,
}

impl<'a> Output<'a> {
    pub(in crate::station) fn new(
        wall: WallMs,
        max_object: usize,
        bytes: &'a mut Vec<u8>,
        counts: &'a mut OutputCounts,
    ) -> Self {
        Self {
            wall,
            max_object,
            end: bytes.len() + OUTPUT_BYTES,
            bytes,
            counts,
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() >= self.end
    }
}
