//! Applies a checked configuration to a hub, the message bus within one process.
//!
//! It creates the topics, the *bindings* through which components use a topic under an alias, and
//! the descriptions of the *routes*, which forward messages between topics or to and from the
//! network.

use std::collections::BTreeMap;

use super::error::ConfigError;
use super::schema::{self, Destination, Exporter, File, OnFailure, Source};
use super::scope::Scope;
use crate::{Binding, CreateErrorKind, Hub, Payload, Topic, TopicSet};

/// An applied configuration. `tidings_tokio::hub::Routes` runs its routes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Wiring<T: Payload> {
    /// The top-level topics, exporters and receivers.
    pub global: TopicSet<T>,
    /// For each group, the global topics and its own topics, exporters and receivers.
    pub groups: BTreeMap<String, TopicSet<T>>,
    /// The routes by their path in the file, such as `routes.orders`.
    pub routes: BTreeMap<String, Route<T>>,
}

/// The two ends of a route.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Route<T: Payload> {
    /// From a network subscription to a topic.
    Inbound {
        /// The network filter. Its first segment names the realm.
        filter: String,
        /// The exporter.
        to: Binding<T>,
        /// Whether the route continues past a failed fact.
        skip_failed: bool,
    },
    /// From one topic to another.
    Local {
        /// The receiver.
        from: Binding<T>,
        /// The exporter.
        to: Binding<T>,
    },
    /// From a topic to the network.
    Outbound {
        /// The receiver.
        from: Binding<T>,
        /// The network topic. Its first segment names the realm.
        topic: String,
    },
}

type Topics<T> = BTreeMap<String, Topic<T>>;

pub(super) fn build<T: Payload>(file: &File, hub: &Hub<T>) -> Result<Wiring<T>, ConfigError> {
    let topics = create_topics(file, hub)?;
    let mut wiring = Wiring {
        global: TopicSet::new(),
        groups: BTreeMap::new(),
        routes: BTreeMap::new(),
    };
    for scope in Scope::all(file) {
        let roll_back = |_: &_| topics.keys().for_each(|name| _ = hub.remove(name));
        let set = bind(file, scope, &topics).inspect_err(roll_back)?;
        for (name, entry) in scope.routes {
            wiring
                .routes
                .insert(scope.path("routes", name), route(entry, &set));
        }
        match scope.group {
            Some(group) => _ = wiring.groups.insert(group.into(), set),
            None => wiring.global = set,
        }
    }
    Ok(wiring)
}

fn create_topics<T: Payload>(file: &File, hub: &Hub<T>) -> Result<Topics<T>, ConfigError> {
    let (mut names, mut options, mut paths) = (Vec::new(), Vec::new(), BTreeMap::new());
    for scope in Scope::all(file) {
        for (name, topic) in scope.topics {
            names.push(scope.qualify(name));
            options.push(topic.options(scope.mode(name, topic)));
            paths.insert(scope.qualify(name), scope.path("topics", name));
        }
    }
    let batch: Vec<_> = names.iter().map(String::as_str).zip(options).collect();
    let topics = hub.create_all(&batch).map_err(|error| {
        let path = &paths[&error.topic];
        match error.kind {
            CreateErrorKind::AlreadyExists => ConfigError::at(path, error),
            _ => ConfigError::at(&format!("{path}.backend"), error),
        }
    })?;
    Ok(names.into_iter().zip(topics).collect())
}

fn bind<T: Payload>(
    file: &File,
    scope: Scope<'_>,
    topics: &Topics<T>,
) -> Result<TopicSet<T>, ConfigError> {
    let binding = |topic: &str, exporter: Option<&Exporter>| {
        let (name, declared) = scope.resolve(topic).expect("references were checked");
        let (on_full, tracking) = declared.publishing(exporter);
        Binding::new(topics[&name].clone())
            .with_on_full(on_full)
            .with_tracking(tracking)
    };
    let mut set = TopicSet::new();
    for name in file.topics.keys().chain(scope.topics.keys()) {
        set.insert(name.clone(), binding(name, None));
    }
    for (name, schema::Node { config }) in scope.exporters {
        set.insert(name.clone(), binding(&config.topic, Some(config)));
    }
    for (name, schema::Node { config }) in scope.receivers {
        let mut binding = binding(&config.topic, None);
        if let Some(group) = &config.subscription.group {
            binding = binding.with_group(group);
            // The group queues messages from now on, even before its first worker starts.
            binding
                .subscribe()
                .map_err(|error| ConfigError::at(&scope.path("receivers", name), error))?;
        }
        set.insert(name.clone(), binding);
    }
    Ok(set)
}

fn route<T: Payload>(route: &schema::Route, set: &TopicSet<T>) -> Route<T> {
    match (&route.from, &route.to) {
        (Source::Subscription(filter), Destination::Exporter(to)) => Route::Inbound {
            filter: filter.clone(),
            to: set[to].clone(),
            skip_failed: route.on_failure == OnFailure::Skip,
        },
        (Source::Receiver(from), Destination::Exporter(to)) => Route::Local {
            from: set[from].clone(),
            to: set[to].clone(),
        },
        (Source::Receiver(from), Destination::Publisher(topic)) => Route::Outbound {
            from: set[from].clone(),
            topic: topic.clone(),
        },
        (Source::Subscription(_), Destination::Publisher(_)) => unreachable!("routes were checked"),
    }
}
