//! Finds a cycle among the configured routes, which would forward a message for ever. That includes
//! a cycle through the network.

use std::collections::{BTreeMap, BTreeSet};

use super::schema::{Destination, File, Source};
use super::scope::Scope;

type Graph = BTreeMap<String, BTreeSet<String>>;

/// Returns the first cycle in name order, with its first name repeated at the end.
pub(super) fn find(file: &File) -> Option<Vec<String>> {
    // The depth-first search removes each edge as it follows it.
    let mut graph = graph(file);
    while let Some(start) = graph.keys().next() {
        let mut path = vec![start.clone()];
        while let Some(last) = path.last() {
            let Some(next) = graph.get_mut(last).and_then(BTreeSet::pop_first) else {
                graph.remove(last);
                path.pop();
                continue;
            };
            let repeated = path.iter().position(|name| *name == next);
            path.push(next);
            if let Some(index) = repeated {
                return Some(path.split_off(index));
            }
        }
    }
    None
}

fn graph(file: &File) -> Graph {
    let mut graph = Graph::new();
    let mut add = |from: &str, to: &str| graph.entry(from.into()).or_default().insert(to.into());
    let (mut subscriptions, mut publishers) = (Vec::new(), Vec::new());
    for scope in Scope::all(file) {
        for (name, route) in scope.routes {
            let name = scope.path("routes", name);
            match &route.from {
                Source::Subscription(filter) => subscriptions.push((name.clone(), filter)),
                Source::Receiver(alias) => {
                    if let Some(node) = scope.receivers.get(alias)
                        && let Some((topic, _)) = scope.resolve(&node.config.topic)
                    {
                        add(&topic, &name);
                    }
                }
            }
            match &route.to {
                Destination::Publisher(topic) => publishers.push((name, topic)),
                Destination::Exporter(alias) => {
                    if let Some(node) = scope.exporters.get(alias)
                        && let Some((topic, _)) = scope.resolve(&node.config.topic)
                    {
                        add(&name, &topic);
                    }
                }
            }
        }
    }
    for (from, topic) in &publishers {
        for (to, filter) in &subscriptions {
            if tidings::topic::matches(filter, topic) {
                add(from, to);
            }
        }
    }
    graph
}
