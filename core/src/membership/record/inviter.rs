//! The permission that lets a member give non-members, such as web pages, read access for a short
//! time (WIRE.md section 16.1). Such a member is an *inviter*, and what it signs for each of them
//! is a *pass*.
//!
//! The permission sets two limits. It lists the topic filters within which the holder of a pass may
//! subscribe, and it names the one *group* of encrypted topics whose keys the holder may get. It is
//! stored in the inviter's *term*, the signed record of its membership.

use alloc::string::String;
use alloc::vec::Vec;

use crate::topic;
use crate::wire::cbor::Strict;

const MAX_FILTERS: usize = 16;
/// The group and the filters together. A term with all its spans then still fits into a record.
const MAX_BYTES: usize = 1024;

/// What a member may pass on in a [pass](crate::pass).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inviter {
    group: String,
    filters: Vec<String>,
}

impl Inviter {
    /// Returns `None` unless `group` is the prefix of a group, there are 1 to 16 valid filters,
    /// nothing begins with `_`, and all together have at most 1024 bytes.
    pub fn new(group: String, filters: Vec<String>) -> Option<Self> {
        let is_group =
            topic::check_topic(&group).is_ok() && group.contains('/') && !topic::is_system(&group);
        let inviter = Self { group, filters };
        (is_group && are_filters(&inviter.filters) && inviter.text_len() <= MAX_BYTES)
            .then_some(inviter)
    }

    /// The prefix of the only group whose keys a holder gets.
    pub fn group(&self) -> &str {
        &self.group
    }

    /// The filters within which a holder may subscribe.
    pub fn filters(&self) -> &[String] {
        &self.filters
    }

    /// Whether `filter` is valid, and lies within one of the inviter's filters.
    pub fn covers(&self, filter: &str) -> bool {
        topic::check_filter(filter).is_ok()
            && self.filters.iter().any(|own| topic::covers(own, filter))
    }

    fn text_len(&self) -> usize {
        self.group.len() + self.filters.iter().map(String::len).sum::<usize>()
    }

    /// The bytes on the heap.
    pub(crate) fn memory(&self) -> usize {
        self.text_len() + size_of_val(&self.filters[..])
    }
}

/// Whether an inviter or a pass may have these filters.
pub(crate) fn are_filters(filters: &[String]) -> bool {
    let is_valid =
        |filter: &String| topic::check_filter(filter).is_ok() && !topic::is_system(filter);
    (1..=MAX_FILTERS).contains(&filters.len()) && filters.iter().all(is_valid)
}

pub(crate) fn parse_filters(value: &mut Strict<'_>) -> Option<Vec<String>> {
    // The object's length bounds this loop, because it stops at the first missing text.
    (0..value.items()?)
        .map(|_| value.text().map(String::from))
        .collect()
}
