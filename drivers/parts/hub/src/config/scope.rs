//! Resolves the topic names in a hub's configuration. Within a group, its own topic hides a global
//! one with the same name.

use std::collections::BTreeSet;

use super::schema::{Exporter, File, Named, Node, Receiver, Route, Selection, Topic};
use crate::Mode;

/// The top level of a file, or one of its groups.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    file: &'a File,
    pub(super) group: Option<&'a str>,
    pub(super) topics: &'a Named<Topic>,
    pub(super) exporters: &'a Named<Node<Exporter>>,
    pub(super) receivers: &'a Named<Node<Receiver>>,
    pub(super) routes: &'a Named<Route>,
}

impl<'a> Scope<'a> {
    fn global(file: &'a File) -> Self {
        Self {
            file,
            group: None,
            topics: &file.topics,
            exporters: &file.exporters,
            receivers: &file.receivers,
            routes: &file.routes,
        }
    }

    pub(super) fn all(file: &'a File) -> impl Iterator<Item = Self> {
        let groups = file.groups.iter().map(move |(name, group)| Self {
            file,
            group: Some(name),
            topics: &group.topics,
            exporters: &group.exporters,
            receivers: &group.receivers,
            routes: &group.routes,
        });
        [Self::global(file)].into_iter().chain(groups)
    }

    /// The path of an entry in the file.
    pub(super) fn path(self, section: &str, name: &str) -> String {
        match self.group {
            Some(group) => format!("groups.{group}.{section}.{name}"),
            None => format!("{section}.{name}"),
        }
    }

    /// The hub's name for a topic that this scope declares.
    pub(super) fn qualify(self, name: &str) -> String {
        match self.group {
            Some(group) => format!("group::{group}::{name}"),
            None => format!("global::{name}"),
        }
    }

    /// Returns the qualified name and the declaration of a visible topic.
    pub(super) fn resolve(self, name: &str) -> Option<(String, &'a Topic)> {
        let find = |scope: Self| Some((scope.qualify(name), scope.topics.get(name)?));
        find(self).or_else(|| find(Self::global(self.file)))
    }

    /// Infers the mode of a topic of this scope from its receivers in all scopes.
    pub(super) fn mode(self, name: &str, topic: &Topic) -> Mode {
        let qualified = self.qualify(name);
        let groups: BTreeSet<_> = Self::all(self.file)
            .filter(|scope| {
                scope
                    .resolve(name)
                    .is_some_and(|found| found.0 == qualified)
            })
            .flat_map(|scope| scope.receivers.values())
            .filter(|receiver| receiver.config.topic == name)
            .map(|receiver| receiver.config.subscription.group.as_deref())
            .collect();
        let default = self.file.engine.topics.impl_selection;
        match (
            topic.impl_selection.unwrap_or(default),
            &Vec::from_iter(groups)[..],
        ) {
            (Selection::Auto, [None]) => Mode::Broadcast,
            (Selection::Auto, [Some(_)]) => Mode::Balanced,
            _ => Mode::Mixed,
        }
    }
}
