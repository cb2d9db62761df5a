//! Naive checks of the values that terms and passes share.

use tidings::topic;

use crate::cbor::Tree;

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
