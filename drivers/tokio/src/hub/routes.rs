//! Starts one task for each route of a configuration.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;

use tidings::{Delivery, RealmId, Subscribe};
use tidings_common::timeouts;
use tidings_hub::config::{Route, Wiring};
use tidings_hub::{NackReason, Outcome, Payload};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Feed;
use super::relay::{self, Local, Network};
use super::status::{Progress, RouteStatus, Statuses};
use crate::Node;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The running routes. Dropping the value stops them, and their unacknowledged messages go back to
/// their groups.
#[derive(Debug)]
#[must_use = "dropping the value stops the routes"]
pub struct Routes {
    _tasks: JoinSet<()>,
    statuses: watch::Receiver<Statuses>,
}

impl Routes {
    /// Starts routes that only connect topics.
    ///
    /// # Errors
    /// A route uses the network, a source topic is closed, or no tokio runtime is current.
    pub fn local<T: Payload>(wiring: &Wiring<T>) -> Result<Self, RouteError> {
        let statuses = watch::Sender::default();
        let tasks = wiring.routes.iter().map(|(name, route)| {
            local_task(route, Progress::new(name, &statuses)).map_err(RouteError::of(name))
        });
        Self::spawn(tasks.collect::<Result<_, _>>()?, &statuses)
    }

    /// Starts all routes, and waits up to 10 s for a station to accept each subscription.
    ///
    /// `subscribe` gets the name, realm and filter of each route from the network. It chooses the
    /// accepted publishers, and passes the route's stored checkpoint to `Subscribe::resume_from`.
    ///
    /// # Errors
    /// `subscribe` failed, no station accepted a subscription, or a source topic is closed. No
    /// route runs then.
    pub async fn start(
        wiring: &Wiring<Delivery>,
        node: &Node,
        mut subscribe: impl FnMut(&str, RealmId, &str) -> Result<Subscribe, Cause>,
    ) -> Result<Self, RouteError> {
        let statuses = watch::Sender::default();
        let mut tasks = Vec::new();
        for (name, route) in &wiring.routes {
            let progress = Progress::new(name, &statuses);
            let task = task(route, node, progress, |realm, filter| {
                subscribe(name, realm, filter)
            });
            tasks.push(task.await.map_err(RouteError::of(name))?);
        }
        Self::spawn(tasks, &statuses)
    }

    /// Returns each route's status by name.
    pub fn status(&self) -> BTreeMap<String, RouteStatus> {
        self.statuses.borrow().clone()
    }

    /// Waits until a route ends or has a new checkpoint, failure or notice. Returns `false` once
    /// every route has ended and that was reported. Cancel safe.
    pub async fn changed(&mut self) -> bool {
        self.statuses.changed().await.is_ok()
    }

    /// Every route has subscribed before this call, so none misses the first messages of another.
    fn spawn(all: Vec<Task>, statuses: &watch::Sender<Statuses>) -> Result<Self, RouteError> {
        let runtime = tokio::runtime::Handle::try_current().map_err(Cause::from);
        let runtime = runtime.map_err(RouteError::of("routes"))?;
        let statuses = statuses.subscribe();
        let mut tasks = JoinSet::new();
        for task in all {
            tasks.spawn_on(task, &runtime);
        }
        Ok(Self {
            _tasks: tasks,
            statuses,
        })
    }
}

async fn task(
    route: &Route<Delivery>,
    node: &Node,
    progress: Progress,
    subscribe: impl FnOnce(RealmId, &str) -> Result<Subscribe, Cause>,
) -> Result<Task, Cause> {
    let realm = |topic| RealmId::of_topic(topic).ok_or("the first segment must name a realm");
    match route {
        Route::Inbound {
            filter,
            to,
            skip_failed,
        } => {
            let request = subscribe(realm(filter)?, filter)?.committing();
            let subscription = node.subscribe_and_wait(request, timeouts::STATION).await?;
            let feed = Feed::new(subscription, to.topic(), to.tracking().unwrap_or_default());
            Ok(Box::pin(run_feed(feed, *skip_failed, progress)))
        }
        Route::Outbound { from, topic } => {
            let network = Network {
                node: node.clone(),
                realm: realm(topic)?,
                topic: topic.clone(),
            };
            Ok(Box::pin(relay::run(from.subscribe()?, network, progress)))
        }
        _ => local_task(route, progress),
    }
}

fn local_task<T: Payload>(route: &Route<T>, progress: Progress) -> Result<Task, Cause> {
    let Route::Local { from, to } = route else {
        return Err("the route uses the network; call Routes::start with a node".into());
    };
    Ok(Box::pin(relay::run(
        from.subscribe()?,
        Local::new(to),
        progress,
    )))
}

async fn run_feed(mut feed: Feed, skip_failed: bool, progress: Progress) {
    loop {
        let before = feed.passed();
        let next = feed.next().await;
        progress.forwarded(feed.passed() - before);
        match next {
            Ok(Some(checkpoint)) => progress.checkpoint(checkpoint),
            Ok(None) => return,
            Err(error) => {
                progress.failed(1, error.to_string());
                // Other outcomes mean that the workers are absent, and not that the fact is bad.
                let refused = matches!(
                    error.outcome,
                    Outcome::Nack(NackReason::Failed(_) | NackReason::Rejected(_))
                );
                if !(skip_failed && refused) {
                    return;
                }
                feed.skip();
            }
        }
    }
}

/// A route could not start.
#[derive(Debug)]
pub struct RouteError {
    route: String,
    cause: Cause,
}

impl RouteError {
    fn of(route: &str) -> impl FnOnce(Cause) -> Self {
        move |cause| Self {
            route: route.into(),
            cause,
        }
    }
}

impl fmt::Display for RouteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.route.escape_debug(), self.cause)
    }
}

impl std::error::Error for RouteError {}
