//! Finds the users with the most subscriptions and open calls, so that an operator can see who
//! loads a station.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings::{LinkId, NodeId, StationLink};

use crate::values::names::Names;

const MAX_USERS: usize = 10;

/// A node, or all holders of passes with one name.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct User {
    /// For the holders of passes, the id of one of them.
    id: String,
    name: Option<String>,
    pass_name: Option<String>,
    links: usize,
    subscriptions: usize,
    open_calls: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity<'a> {
    Node(NodeId),
    Pass(&'a str),
}

/// Returns the heaviest users, the heaviest first.
pub(super) fn heaviest(
    links: &[StationLink],
    pass_names: &BTreeMap<LinkId, String>,
    names: &Names,
) -> Vec<User> {
    let weight = |link: &StationLink| link.subscriptions + link.open_calls;
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for link in links.iter().filter(|link| weight(link) > 0) {
        let of_pass = pass_names.get(&link.link).map(|name| Identity::Pass(name));
        if let Some(identity) = of_pass.or_else(|| link.peer.map(Identity::Node)) {
            users.entry(identity).or_default().push(link);
        }
    }
    let mut users = Vec::from_iter(users.into_values());
    users.sort_by_cached_key(|links| Reverse(links.iter().copied().map(weight).sum::<usize>()));
    let describe = |links: &Vec<&StationLink>| {
        let first = links.first()?;
        Some(User {
            id: first.peer?.to_string(),
            name: names.get(first.peer?),
            pass_name: pass_names.get(&first.link).cloned(),
            links: links.len(),
            subscriptions: links.iter().map(|link| link.subscriptions).sum(),
            open_calls: links.iter().map(|link| link.open_calls).sum(),
        })
    };
    users.iter().take(MAX_USERS).filter_map(describe).collect()
}
