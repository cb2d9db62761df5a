//! Warns about configuration values that are valid, but mean something else in other systems, such
//! as `>` in a filter.

use tidings::topic::wildcard_hint;

use super::schema::{File, Policies, Source};
use super::scope::Scope;

const MONTHS: &str = "M means months; write m for minutes, or months to confirm it";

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
                && let Some(hint) = wildcard_hint(text)
            {
                warn("routes", name, "from.subscription", hint);
            }
        }
    }
}
