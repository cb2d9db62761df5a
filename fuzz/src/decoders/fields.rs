//! Naive checks of the values that terms and passes share.

use tidings::topic;

use crate::decoders::cbor::{self, Tree};

/// The entries of a map with text keys that nobody has taken yet.
pub struct Fields(Vec<(Tree, Tree)>);

impl Fields {
    /// Returns `None` unless the bytes are one map.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        match cbor::parse(bytes, false).ok()? {
            Tree::Map(entries) => Some(Self(entries)),
            _ => None,
        }
    }

    /// Removes an entry, and returns its value.
    pub fn take(&mut self, key: &str) -> Option<Tree> {
        let at = self.0.iter().position(|(found, _)| *found == text(key))?;
        Some(self.0.remove(at).1)
    }

    /// Whether every entry was taken.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A text value.
pub fn text(text: &str) -> Tree {
    Tree::Text(text.into())
}

/// Whether a value is the id of a node or a realm.
pub fn is_id(value: Tree) -> bool {
    matches!(value, Tree::Bytes(id) if id.len() == 32)
}

/// An unsigned integer below 2^53.
pub fn number(value: Tree) -> Option<i64> {
    match value {
        Tree::Integer(number) if (0..1 << 53).contains(&number) => Some(number),
        _ => None,
    }
}

/// The rule of WIRE.md section 16.1, for filters that may have `room` bytes together.
pub fn are_filters(value: &Tree, room: usize) -> bool {
    let Tree::Array(filters) = value else {
        return false;
    };
    let length = |filter: &Tree| match filter {
        Tree::Text(text) if topic::check_filter(text).is_ok() && !text.starts_with('_') => {
            Some(text.len())
        }
        _ => None,
    };
    let bytes: Option<usize> = filters.iter().map(length).sum();
    (1..=16).contains(&filters.len()) && bytes.is_some_and(|bytes| bytes <= room)
}
