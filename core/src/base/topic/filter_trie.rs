//! A trie that finds all filters matching a topic, by the rules of [`topic::matches`].
//!
//! A lookup visits only filter prefixes that match the topic, so unrelated filters cost nothing.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use core::str::Split;

use crate::collections::btree::LargeMap;
use crate::topic;

/// A filter prefix that ends at a segment boundary.
#[derive(Debug)]
struct Node<T> {
    /// Children by segment. `*` and `**` are ordinary keys, because topics never contain them.
    next: LargeMap<String, Self>,
    /// The value of the filter that ends here.
    value: Option<T>,
}

impl<T> Default for Node<T> {
    fn default() -> Self {
        Self {
            next: LargeMap::new(),
            value: None,
        }
    }
}

/// A map from filters to values.
#[derive(Debug)]
pub(crate) struct FilterTrie<T> {
    root: Node<T>,
    len: usize,
    nodes: usize,
}

impl<T> Default for FilterTrie<T> {
    fn default() -> Self {
        Self {
            root: Node::default(),
            len: 0,
            nodes: 0,
        }
    }
}

impl<T> FilterTrie<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Estimates the nodes' size in bytes. Assumes short segments and excludes heap memory owned by
    /// values.
    pub(crate) fn memory(&self) -> usize {
        self.nodes * (2 * size_of::<(String, Node<T>)>() + 32)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn get(&self, filter: &str) -> Option<&T> {
        filter
            .split('/')
            .try_fold(&self.root, |node, segment| node.next.get(segment))?
            .value
            .as_ref()
    }

    pub(crate) fn get_mut(&mut self, filter: &str) -> Option<&mut T> {
        let root = &mut self.root;
        let node = filter
            .split('/')
            .try_fold(root, |node, segment| node.next.get_mut(segment))?;
        node.value.as_mut()
    }

    /// Returns the filter's value, inserting the default if there is none.
    pub(crate) fn entry(&mut self, filter: &str) -> &mut T
    where
        T: Default,
    {
        let nodes = &mut self.nodes;
        let node = filter.split('/').fold(&mut self.root, |node, segment| {
            node.next.entry(segment.to_owned()).or_insert_with(|| {
                *nodes += 1;
                Node::default()
            })
        });
        self.len += usize::from(node.value.is_none());
        node.value.get_or_insert_default()
    }

    /// Removes a filter and prunes empty nodes.
    pub(crate) fn remove(&mut self, filter: &str) -> Option<T> {
        let segments: Vec<&str> = filter.split('/').collect();
        let value = remove_below(&mut self.root, &segments, &mut self.nodes)?;
        self.len -= 1;
        Some(value)
    }

    /// The values of all filters that match `topic`, in the order of their segments, wildcards
    /// first.
    pub(crate) fn matching<'a>(&'a self, topic: &str) -> Vec<&'a T> {
        let mut found = Vec::new();
        self.for_each_matching(topic, |value| found.push(value));
        found
    }

    /// Like [`matching`](Self::matching), without allocating.
    pub(crate) fn for_each_matching<'a>(&'a self, topic: &str, mut found: impl FnMut(&'a T)) {
        if !self.is_empty() {
            collect(
                &self.root,
                topic.split('/'),
                !topic::is_system(topic),
                &mut found,
            );
        }
    }

    /// Calls `change` with the values of all filters that match `topic`.
    pub(crate) fn change_matching(&mut self, topic: &str, mut change: impl FnMut(&mut T)) {
        visit(
            &mut self.root,
            topic.split('/'),
            !topic::is_system(topic),
            &mut change,
        );
    }

    /// Lists every filter with the result of `map` for its value.
    pub(crate) fn entries<U>(&self, map: impl Fn(&T) -> U) -> Vec<(String, U)> {
        let mut found = Vec::new();
        let roots = self.root.next.iter();
        let mut stack: Vec<_> = roots.map(|(first, node)| (first.clone(), node)).collect();
        while let Some((filter, node)) = stack.pop() {
            for (segment, child) in &node.next {
                stack.push((alloc::format!("{filter}/{segment}"), child));
            }
            found.extend(node.value.as_ref().map(|value| (filter, map(value))));
        }
        found
    }

    /// Whether any filter matches `topic`.
    pub(crate) fn matches(&self, topic: &str) -> bool {
        let mut any = false;
        self.for_each_matching(topic, |_| any = true);
        any
    }

    /// Whether any filter [overlaps](topic::overlaps) this valid one.
    pub(crate) fn overlaps(&self, filter: &str) -> bool {
        let is_alike = |first: &str| topic::is_system(first) == topic::is_system(filter);
        overlaps_below(&self.root, filter.split('/'), &is_alike)
    }
}

/// `accepts` limits the children of `node`, but not theirs.
fn overlaps_below<T>(
    node: &Node<T>,
    mut segments: Split<'_, char>,
    accepts: &dyn Fn(&str) -> bool,
) -> bool {
    let Some(first) = segments.next() else {
        return node.value.is_some();
    };
    // Every node has a filter at or below it, because `remove` prunes the others.
    let overlaps = |segment: &str, child: &Node<T>| {
        accepts(segment)
            && (first == "**"
                || segment == "**"
                || overlaps_below(child, segments.clone(), &|_| true))
    };
    match first {
        "*" | "**" => (node.next.iter()).any(|(segment, child)| overlaps(segment, child)),
        _ => [first, "*", "**"]
            .into_iter()
            .any(|segment| (node.next.get(segment)).is_some_and(|child| overlaps(segment, child))),
    }
}

/// Depth is bounded by the 16 segments of a filter.
fn remove_below<T>(node: &mut Node<T>, segments: &[&str], nodes: &mut usize) -> Option<T> {
    let Some((first, rest)) = segments.split_first() else {
        return node.value.take();
    };
    let next = node.next.get_mut(*first)?;
    let value = remove_below(next, rest, nodes)?;
    if next.value.is_none() && next.next.is_empty() {
        node.next.remove(*first);
        *nodes -= 1;
    }
    Some(value)
}

fn collect<'a, T>(
    node: &'a Node<T>,
    mut segments: Split<'_, char>,
    wild: bool,
    found: &mut impl FnMut(&'a T),
) {
    let Some(first) = segments.next() else {
        return node.value.iter().for_each(found);
    };
    if wild {
        if let Some(all) = node.next.get("**") {
            all.value.iter().for_each(&mut *found);
        }
        if let Some(any) = node.next.get("*") {
            collect(any, segments.clone(), true, found);
        }
    }
    if let Some(next) = node.next.get(first) {
        collect(next, segments, true, found);
    }
}

/// The mutable counterpart of [`collect`].
fn visit<T>(
    node: &mut Node<T>,
    mut segments: Split<'_, char>,
    wild: bool,
    change: &mut impl FnMut(&mut T),
) {
    let Some(first) = segments.next() else {
        return node.value.iter_mut().for_each(change);
    };
    if wild {
        if let Some(all) = node.next.get_mut("**") {
            all.value.iter_mut().for_each(&mut *change);
        }
        if let Some(any) = node.next.get_mut("*") {
            visit(any, segments.clone(), true, change);
        }
    }
    if let Some(next) = node.next.get_mut(first) {
        visit(next, segments, true, change);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;

    fn segment() -> impl Strategy<Value = &'static str> {
        prop::sample::select(vec!["a", "b", "_s", "*"])
    }

    fn filter() -> impl Strategy<Value = String> {
        (prop::collection::vec(segment(), 1..4), any::<bool>()).prop_map(|(mut segments, rest)| {
            segments.extend(rest.then_some("**"));
            segments.join("/")
        })
    }

    fn topic() -> impl Strategy<Value = String> {
        prop::collection::vec(prop::sample::select(vec!["a", "b", "_s"]), 1..5)
            .prop_map(|segments| segments.join("/"))
    }

    proptest! {
        #[test]
        fn overlaps_agree_with_a_linear_scan(
            filters in prop::collection::vec(filter(), 0..4),
            other in filter(),
        ) {
            let mut tree = FilterTrie::<()>::default();
            for filter in &filters {
                tree.entry(filter);
            }
            let expected = filters.iter().any(|filter| topic::overlaps(filter, &other));
            prop_assert_eq!(tree.overlaps(&other), expected);
        }

        #[test]
        fn the_trie_matches_a_linear_scan(
            script in prop::collection::vec((filter(), any::<bool>()), 0..40),
            topics in prop::collection::vec(topic(), 1..10),
        ) {
            let mut tree = FilterTrie::<String>::default();
            let mut list: Vec<String> = Vec::new();
            for (filter, insert) in script {
                if insert {
                    *tree.entry(&filter) = filter.clone();
                    if !list.contains(&filter) {
                        list.push(filter);
                    }
                } else {
                    let known = list.iter().position(|other| *other == filter);
                    prop_assert_eq!(tree.remove(&filter).is_some(), known.is_some());
                    if let Some(at) = known {
                        list.remove(at);
                    }
                }
                prop_assert_eq!(tree.len(), list.len());
            }
            for topic in &topics {
                let mut got: Vec<&String> = tree.matching(topic);
                let mut want: Vec<&String> =
                    list.iter().filter(|filter| topic::matches(filter, topic)).collect();
                got.sort();
                want.sort();
                prop_assert_eq!(&got, &want);
                let want: Vec<String> = want.into_iter().cloned().collect();
                let mut got = Vec::new();
                tree.change_matching(topic, |filter| got.push(filter.clone()));
                got.sort();
                prop_assert_eq!(got, want);
            }
            for filter in &list {
                prop_assert_eq!(tree.get(filter), Some(filter));
            }
            for filter in list {
                tree.remove(&filter);
            }
            prop_assert!(tree.is_empty() && tree.root.next.is_empty() && tree.nodes == 0, "nothing is left behind");
        }
    }
}
