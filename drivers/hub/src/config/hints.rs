//! Warns about values that are valid, but probably habits from other systems.

use super::schema::{File, Policies, Source};
use super::scope::Scope;

const MONTHS: &str = "M means months; write m for minutes, or months to confirm it";
const WILDCARDS: &str = "separate segments with /, and write * for one segment or ** for the rest, \
                         as in shop/**; #, + and > are not wildcards";

pub(super) fn log(file: &File) {
    for scope in Scope::all(file) {
        let warn = |section, name: &str, key: &str, hint: &str| {
            let path = scope.path(section, name);
            tracing::warn!(target: "tidings", "{}.{key}: {hint}", path.escape_debug());
        };
        for (name, topic) in scope.topics {
            let Policies {
                ack_propagation,
                redelivery,
                ..
            } = &topic.policies;
            for (key, duration) in [
                ("policies.ack_propagation.timeout", ack_propagation.timeout),
                ("policies.redelivery.delay", redelivery.delay),
            ] {
                if duration.is_some_and(|duration| duration.has_capital_m) {
                    warn("topics", name, key, MONTHS);
                }
            }
        }
        for (name, route) in scope.routes {
            if let Source::Subscription(text) = &route.from
                && let Some(hint) = filter(text)
            {
                warn("routes", name, "from.subscription", hint);
            }
        }
    }
}

/// The hint for a filter with the wildcards of MQTT or NATS, which are plain names here.
pub(super) fn filter(filter: &str) -> Option<&'static str> {
    let is_foreign = filter.split('/').any(|segment| {
        let mut parts = segment.split('.');
        segment != "*" && parts.any(|part| ["#", "+", ">", "*"].contains(&part))
    });
    is_foreign.then_some(WILDCARDS)
}
