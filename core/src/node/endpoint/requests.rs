//! Checks that tell an endpoint or a driver what a node needs before it subscribes or publishes, so
//! that it can refuse a request that would not work, or join the right groups.
//!
//! `needs_resolver` says whether a subscription needs outside help to tell which publishers are
//! members. `coverage` says how much of a filter lies in an encrypted group of topics, for which
//! the node needs that group's keys.

use alloc::format;

use crate::{Client, Subscribe, topic};

/// Whether only a resolver could tell which publishers `request` accepts, because the client lacks
/// the realm's key. A driver without a resolver refuses such a request: the members are unknown.
pub fn needs_resolver(client: &Client, request: &Subscribe) -> bool {
    request.sources.needs_lookups() && client.realm_key(request.realm).is_none()
}

/// How many of a filter's topics belong to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Coverage {
    /// None of them.
    Outside,
    /// Some of them.
    Partial,
    /// All of them.
    Whole,
}

/// How far the group with this `prefix` covers a filter or a topic.
pub fn coverage(prefix: &str, filter: &str) -> Coverage {
    if topic::is_under(filter, prefix) {
        Coverage::Whole
    } else if topic::overlaps(filter, prefix) || topic::overlaps(filter, &format!("{prefix}/**")) {
        Coverage::Partial
    } else {
        Coverage::Outside
    }
}
