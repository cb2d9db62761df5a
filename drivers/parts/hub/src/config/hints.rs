//! Warns about configuration values that are valid, but mean something else in other systems, such
//! as `>` in a filter.

use tidings::topic::wildcard_hint;

use super::schema::{File, Source};
use super::scope::Scope;

pub(super) fn log(file: &File) {
    for scope in Scope::all(file) {
        for (name, route) in scope.routes {
            if let Source::Subscription(text) = &route.from
                && let Some(hint) = wildcard_hint(text)
            {
                let path = scope.path("routes", name);
                let path = path.escape_debug();
                tracing::warn!(target: "tidings", "{path}.from.subscription: {hint}");
            }
        }
    }
}
