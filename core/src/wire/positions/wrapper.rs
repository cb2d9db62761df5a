//! Wraps a subscriber's saved read position with the realm and the filter that it is for, so that a
//! later run can tell which subscription it belongs to.
//!
//! A wrapped position is this CBOR map, whose `position` holds the bytes of version 1 or 2:
//!
//! ```text
//! { "realm": bytes 32, "filter": text, "version": 3, "position": bytes }
//! ```

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::wire::cbor::{Reader, Writer};
use crate::{RealmId, topic};

const VERSION: u64 = 3;

/// The realm and the filter of the reader that has made a position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wrapper {
    pub(crate) realm: RealmId,
    pub(crate) filter: Box<str>,
}

impl Wrapper {
    /// Reuses the buffer of `position`, because a fleet's position takes megabytes.
    pub(crate) fn wrap(&self, mut position: Vec<u8>) -> Vec<u8> {
        let mut head = Vec::new();
        let w = &mut Writer::new(&mut head);
        w.map(4).text("realm").bytes(self.realm.as_bytes());
        w.text("filter").text(&self.filter);
        w.text("version").unsigned(VERSION);
        w.text("position").bytes_head(position.len());
        position.reserve_exact(head.len());
        position.extend_from_slice(&head);
        position.rotate_right(head.len());
        position
    }

    /// Separates a wrapper from its position. Returns `None` unless `bytes` has a valid wrapper.
    pub(super) fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let reader = &mut Reader::new(bytes);
        reader.map().filter(|entries| *entries == 4)?;
        let realm = RealmId::new(after_key(reader, "realm")?.bytes()?.try_into().ok()?);
        let filter = after_key(reader, "filter")?.text()?;
        let version = after_key(reader, "version")?.unsigned()?;
        let position = after_key(reader, "position")?.bytes()?;
        if version != VERSION || !reader.is_done() || topic::check_filter(filter).is_err() {
            return None;
        }
        let filter = filter.into();
        Some((Self { realm, filter }, position))
    }
}

fn after_key<'r, 'a>(reader: &'r mut Reader<'a>, key: &str) -> Option<&'r mut Reader<'a>> {
    (reader.text()? == key).then_some(reader)
}

/// Removes the wrapper of a position, if it has one.
pub fn unwrap_position(bytes: &[u8]) -> &[u8] {
    Wrapper::split(bytes).map_or(bytes, |(_, position)| position)
}
