//! Validates a hub's configuration before anything is created, and collects all problems so that
//! the user can fix them at once.

use tidings::RealmId;
use tidings::topic::{check_filter, check_topic};

use super::cycles;
use super::error::ConfigError;
use super::schema::{
    Acks, Destination, File, Lag, OnFailure, Policies, Propagation, Receiver, Route, Source,
    SubscriptionMode,
};
use super::scope::Scope;
use crate::{Mode, OnFull};

/// Whether a rule is broken, the key relative to the entry, and the problem.
type Rule = (bool, &'static str, &'static str);

const ZERO: &str = "must be at least 1";

pub(super) fn check(file: &File) -> Result<(), ConfigError> {
    let mut problems = Vec::new();
    for scope in Scope::all(file) {
        let mut apply = |section, name: &str, rules: &[Rule]| {
            let blank = (name.trim().is_empty(), "", "the name must not be blank");
            for (_, key, problem) in [blank].iter().chain(rules).filter(|rule| rule.0) {
                problems.push((scope.path(section, name) + key, (*problem).to_owned()));
            }
        };
        for (name, topic) in scope.topics {
            apply(
                "topics",
                name,
                &policies(&topic.policies, scope.mode(name, topic)),
            );
        }
        for (name, node) in scope.exporters {
            apply("exporters", name, &[declared(scope, &node.config.topic)]);
        }
        for (name, node) in scope.receivers {
            apply("receivers", name, &receiver(scope, name, &node.config));
        }
        for (name, entry) in scope.routes {
            apply("routes", name, &route(scope, entry));
        }
    }
    if let Some(cycle) = cycles::find(file) {
        let problem = format!("remove a route from the cycle {}", cycle.join(" -> "));
        problems.push(("routes".into(), problem));
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(ConfigError { problems })
    }
}

fn policies(policies: &Policies, mode: Mode) -> Vec<Rule> {
    const ACK_MODE: &str = ".policies.broadcast.ack_mode";
    let Policies {
        balanced,
        broadcast,
        ack_propagation: acks,
        redelivery,
    } = policies;
    let zero = |value, key| (value == Some(0), key, ZERO);
    let quorum = broadcast.ack_mode != Acks::First;
    let needs = |holds: bool, problem| (quorum && !holds, ACK_MODE, problem);
    vec![
        zero(balanced.queue_capacity, ".policies.balanced.queue_capacity"),
        zero(
            broadcast.queue_capacity,
            ".policies.broadcast.queue_capacity",
        ),
        (broadcast.ack_mode == Acks::AtLeast(0), ACK_MODE, ZERO),
        needs(
            broadcast.on_lag == Lag::Disconnect,
            "needs on_lag: disconnect",
        ),
        needs(
            acks.mode == Propagation::Auto,
            "needs ack_propagation.mode: auto",
        ),
        needs(
            mode == Mode::Broadcast,
            "needs a broadcast receiver, no balanced receiver and impl_selection: auto",
        ),
        zero(
            acks.max_in_flight,
            ".policies.ack_propagation.max_in_flight",
        ),
        zero(balanced.max_unacked, ".policies.balanced.max_unacked"),
        (
            redelivery.max_attempts == Some(0),
            ".policies.redelivery.max_attempts",
            ZERO,
        ),
        zero(
            redelivery.dead_letter_capacity,
            ".policies.redelivery.dead_letter_capacity",
        ),
    ]
}

fn declared(scope: Scope<'_>, topic: &str) -> Rule {
    let problem = "the topic is unknown; declare it under topics";
    (scope.resolve(topic).is_none(), ".config.topic", problem)
}

fn receiver(scope: Scope<'_>, name: &str, receiver: &Receiver) -> [Rule; 4] {
    const GROUP: &str = ".config.subscription.group";
    let balanced = receiver.subscription.mode == SubscriptionMode::Balanced;
    let group = receiver.subscription.group.as_deref();
    let blank = group.is_none_or(|group| group.trim().is_empty());
    let taken = scope.exporters.contains_key(name);
    [
        (taken, "", "an exporter has this name; rename one of them"),
        declared(scope, &receiver.topic),
        (balanced && blank, GROUP, "mode: balanced needs a group"),
        (!balanced && group.is_some(), GROUP, "needs mode: balanced"),
    ]
}

fn route(scope: Scope<'_>, route: &Route) -> [Rule; 3] {
    let (from, combination) = match &route.from {
        Source::Receiver(name) => (
            (
                !scope.receivers.contains_key(name),
                ".from.receiver",
                "the receiver is unknown; declare it beside the route",
            ),
            (
                route.on_failure == OnFailure::Skip,
                ".on_failure",
                "applies only to a route from a subscription",
            ),
        ),
        Source::Subscription(filter) => (
            subscription(filter),
            (
                is_lossless(scope, &route.to) == Some(false),
                ".to",
                "a subscription needs an exporter with on_full: block and ack propagation: auto",
            ),
        ),
    };
    let to = match &route.to {
        Destination::Exporter(name) => (
            !scope.exporters.contains_key(name),
            ".to.exporter",
            "the exporter is unknown; declare it beside the route",
        ),
        Destination::Publisher(topic) => (
            check_topic(topic).is_err() || RealmId::of_topic(topic).is_none(),
            ".to.publisher",
            "must be a topic that starts with a realm, such as shop/invoices",
        ),
    };
    [from, to, combination]
}

fn subscription(filter: &str) -> Rule {
    (
        check_filter(filter).is_err() || RealmId::of_topic(filter).is_none(),
        ".from.subscription",
        tidings::topic::wildcard_hint(filter)
            .unwrap_or("must be a filter that starts with a realm, such as shop/orders/*"),
    )
}

/// Returns `None` for an unknown name, which another rule reports.
fn is_lossless(scope: Scope<'_>, to: &Destination) -> Option<bool> {
    let Destination::Exporter(name) = to else {
        return Some(false);
    };
    let exporter = &scope.exporters.get(name)?.config;
    let (on_full, tracking) = scope.resolve(&exporter.topic)?.1.publishing(Some(exporter));
    Some(on_full == OnFull::Block && tracking.is_some())
}
