//! Records the NATS problems that need an operator, so that a program can show them in its health
//! check.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Tells whether NATS has a problem that needs an operator.
///
/// Pass a clone to [`Backbone::report_to`](crate::Backbone::report_to). An outage is no such
/// problem. The station's status shows it.
#[derive(Clone, Debug, Default)]
pub struct Health(Arc<Mutex<BTreeMap<Source, Problem>>>);

/// What has a problem. The connection comes first, because its problems cause others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Login,
    Tls,
    Subscribing,
    Publishing,
    /// The name of a stream, and an operation on it.
    Stream(Arc<str>, &'static str),
}

#[derive(Debug)]
struct Problem {
    text: String,
    until: Option<Instant>,
}

impl Health {
    /// A current problem, as one line with the cause and the next step.
    pub fn problem(&self) -> Option<String> {
        let problems = self.current();
        Some(problems.values().next()?.text.clone())
    }

    /// A problem for which NATS leaves requests unanswered.
    pub(crate) fn connection_problem(&self) -> Option<String> {
        let problems = self.current();
        let (source, problem) = problems.first_key_value()?;
        (!matches!(source, Source::Stream(..))).then(|| problem.text.clone())
    }

    pub(crate) fn has(&self, source: &Source) -> bool {
        self.current().contains_key(source)
    }

    /// Records a problem, and returns whether it is new. With a `life`, it ends unless it recurs.
    pub(crate) fn raise(&self, source: Source, text: String, life: Option<Duration>) -> bool {
        let until = life.map(|life| Instant::now() + life);
        let earlier = self.current().insert(source, Problem { text, until });
        earlier.is_none()
    }

    pub(crate) fn clear(&self, source: &Source) {
        self.current().remove(source);
    }

    fn current(&self) -> MutexGuard<'_, BTreeMap<Source, Problem>> {
        let mut problems = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        problems.retain(|_, problem| problem.until.is_none_or(|until| Instant::now() < until));
        problems
    }
}
