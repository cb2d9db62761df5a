//! Starts one task for each route of a configuration.
//!
//! A *route* forwards messages into, out of or within the *hub*, the bus of this process. An
//! inbound route runs a `Feed` on a network subscription, and the others run a relay. If one route
//! cannot be set up, none starts. Later failures appear in the route's status. An inbound route
//! waits while its workers are busy or absent. It ends if its subscription lags, or if a fact fails
//! or times out. With `skip_failed`, it passes a fact that the workers have rejected or failed.
//! `restart` resumes from its last checkpoint.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;

use tidings::{Delivery, Notice, RealmId, Subscribe};
use tidings_common::timeouts;
use tidings_hub::config::{Route, Wiring};
use tidings_hub::{NackReason, Outcome, Payload};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::feed::{Feed, LAG_ADVICE, Output};
use super::relay::{self, Local, Network};
use super::status::{Progress, RouteStatus, Statuses};
use crate::Node;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The running routes. Dropping the value stops them, and their unacknowledged messages go back to
/// their groups.
///
/// Routes log their failures, losses and ends with `tracing`, under the target `tidings`.
///
/// # Kinds of route
///
/// - From a subscription to an exporter, a route runs a feed. The exporter needs `block` and ack
///   propagation. A lag ends the route, and so does a fact that fails or times out. With
///   `on_failure: skip`, it continues past a fact that a worker has rejected or whose attempts are
///   used up. It counts other losses, such as a gap, in `failed` and continues.
/// - From a receiver to an exporter, a route with ack propagation passes the destination's outcome
///   upstream, and otherwise acks on acceptance. The wait for that outcome counts towards the
///   source topic's timeout, so make that one the longer. The route forwards notices.
/// - From a receiver to a publisher, a route signs each payload with the node's own key, and only
///   the outcome `Routed` is an ack. It rejects sealed facts, and shows notices only in its status.
///
/// A route releases a message when its destination is closed, full, unreachable, too slow or
/// without subscribers. A fact from a subscription is then retried until the destination takes it,
/// so an outage does not move the position.
///
/// A worker that panics uses one attempt of every message that it holds, and the application must
/// replace that worker.
#[derive(Debug)]
#[must_use = "dropping the value stops the routes"]
pub struct Routes {
    tasks: JoinSet<()>,
    updates: watch::Sender<Statuses>,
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
        Self::launch(tasks.collect::<Result<_, _>>()?, &statuses)
    }

    /// Starts all routes, and waits up to 10 s for a station to accept each subscription.
    ///
    /// `subscribe` gets the name, realm and filter of each route from the network. It chooses the
    /// accepted publishers, and resumes from the route's stored checkpoint, for example with
    /// [`CheckpointFile::resume`](crate::CheckpointFile::resume). A route gets anycasts only if it
    /// adds [`Subscribe::worker`].
    ///
    /// A busy route withholds credit, so its backlog waits at the station. It ends if its
    /// subscription lags all the same. That takes a flood of notices, or another choice of
    /// [`Subscribe::on_full`].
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
        Self::launch(tasks, &statuses)
    }

    /// Starts one route again after it has ended. The other arguments are those of
    /// [`start`](Self::start). Cancel safe.
    ///
    /// A route from a subscription resumes from its latest checkpoint, whatever position
    /// `subscribe` chooses.
    ///
    /// # Errors
    /// The route is unknown or still runs. Also the errors of `start`.
    pub async fn restart(
        &mut self,
        name: &str,
        wiring: &Wiring<Delivery>,
        node: &Node,
        mut subscribe: impl FnMut(&str, RealmId, &str) -> Result<Subscribe, Cause>,
    ) -> Result<(), RouteError> {
        let refuse = |problem: &str| Err(RouteError::of(name)(problem.into()));
        let (Some(route), Some(status)) = (wiring.routes.get(name), self.status().remove(name))
        else {
            return refuse("the route is unknown; use a name from Routes::status");
        };
        if !status.ended {
            return refuse("the route still runs; restart it after it has ended");
        }
        let progress = Progress::new(name, &self.updates);
        let task = task(route, node, progress, |realm, filter| {
            let request = subscribe(name, realm, filter)?;
            Ok(match &status.checkpoint {
                Some(checkpoint) => request.resume_from(checkpoint)?,
                None => request,
            })
        });
        let task = task.await.map_err(RouteError::of(name))?;
        self.spawn(vec![task])
    }

    /// Returns each route's status by name.
    pub fn status(&self) -> BTreeMap<String, RouteStatus> {
        self.statuses.borrow().clone()
    }

    /// Waits until a route ends or has a new checkpoint, failure or notice. Returns `false` while
    /// every route has ended and that was reported. Cancel safe.
    pub async fn changed(&mut self) -> bool {
        let ended = self.statuses.borrow().values().all(|status| status.ended);
        if ended && !self.statuses.has_changed().unwrap_or(false) {
            return false;
        }
        self.statuses.changed().await.is_ok()
    }

    /// Every route has subscribed before this call, so none misses the first messages of another.
    fn launch(tasks: Vec<Task>, statuses: &watch::Sender<Statuses>) -> Result<Self, RouteError> {
        let mut routes = Self {
            tasks: JoinSet::new(),
            updates: statuses.clone(),
            statuses: statuses.subscribe(),
        };
        routes.spawn(tasks)?;
        Ok(routes)
    }

    fn spawn(&mut self, tasks: Vec<Task>) -> Result<(), RouteError> {
        let runtime = tokio::runtime::Handle::try_current().map_err(Cause::from);
        let runtime = runtime.map_err(RouteError::of("routes"))?;
        while self.tasks.try_join_next().is_some() {}
        for task in tasks {
            self.tasks.spawn_on(task, &runtime);
        }
        Ok(())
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

async fn run_feed(mut feed: Feed, skip_failed: bool, mut progress: Progress) {
    // Facts that pass between two checkpoints are counted with the later one.
    let mut counted = 0;
    loop {
        let next = feed.advance().await;
        if !matches!(next, Ok(Some(Output::Notice(_)))) {
            progress.forwarded(feed.passed() - counted);
            counted = feed.passed();
        }
        match next {
            Ok(Some(Output::Checkpoint(checkpoint))) => progress.checkpoint(checkpoint),
            Ok(Some(Output::Notice(notice))) => {
                match (&*notice, missed(&notice)) {
                    (Notice::Lagged { missed, .. }, _) => {
                        feed.unsubscribe();
                        progress.fatal((*missed).max(1), format!("{notice}; {LAG_ADVICE}"));
                    }
                    (_, Some(count)) => progress.missed(count.max(1), notice.to_string()),
                    (_, None) => {}
                }
                progress.notice(notice);
            }
            Ok(None) => return,
            Err(error) => {
                // Other outcomes mean that the workers are absent, and not that the fact is bad.
                let is_bad = matches!(
                    relay::blame(error.outcome.clone(), feed.topic()),
                    Outcome::Nack(NackReason::Failed(_) | NackReason::Rejected(_))
                );
                if !(skip_failed && is_bad) {
                    return progress.fatal(1, error.to_string());
                }
                progress.missed(1, error.to_string());
                feed.skip();
                counted += 1;
            }
        }
    }
}

/// The number of facts that a notice reports as lost, or 0 if that is unknown. `None` if it reports
/// no loss.
fn missed(notice: &Notice) -> Option<u64> {
    match *notice {
        Notice::Conflict { count, .. } | Notice::Dropped { count, .. } => Some(count),
        Notice::Gap { count, .. } => Some(count.unwrap_or(0)),
        Notice::Skipped { first, last, .. } => Some(last.saturating_sub(first).saturating_add(1)),
        Notice::Unopened { .. } => Some(1),
        _ => None,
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
