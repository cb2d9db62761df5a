//! Forwards a topic's messages to another topic or to the network, and passes the acks back.
//!
//! This is the task of a route that starts at a topic of the *hub*, the bus within this process. A
//! *tracked* message is one whose publisher awaits an answer. The relay passes the destination's
//! answer back, and does not retry a failure. If the destination gives no receipts, accepting the
//! message counts as its acknowledgement. If the destination itself is unavailable, the message is
//! *released*, which says that it is not at fault. While the destination is full, the relay reads
//! no further message. `Progress` counts every result for the route's status.

use std::pin::{Pin, pin};
use std::sync::Arc;

use tidings::code::PublishRefusal;
use tidings::{Delivery, Notice, Publish, RealmId, Refusal, WallMs};
use tidings_common::Clock;
use tidings_hub::{AckMode, Binding, Event, NackReason, Outcome, Payload, Subscription, Topic};
use tokio::task::JoinSet;

use super::status::Progress;
use crate::Node;

/// The destination's answer to one message.
pub(super) enum Answer {
    Now(Outcome),
    Later(Pin<Box<dyn Future<Output = Outcome> + Send>>),
}

pub(super) trait Destination<T> {
    /// Waits until the destination accepts or refuses the message. The destination limits the
    /// number of open answers.
    fn send(&self, payload: T, tracked: bool) -> impl Future<Output = Answer> + Send;

    fn notify(&self, at: WallMs, notice: Arc<Notice>);
}

/// Runs until the source has ended and every answer is in.
pub(super) async fn run<T: Payload>(
    mut source: Subscription<T>,
    destination: impl Destination<T>,
    progress: Progress,
) {
    let clock = Clock::start();
    let mut open = JoinSet::new();
    loop {
        tokio::task::consume_budget().await;
        let event = tokio::select! {
            biased;
            Some(Ok(done)) = open.join_next() => {
                settle(&source, &progress, done);
                continue;
            }
            event = source.recv() => event,
        };
        match event {
            Some(Event::Message(message)) => {
                let id = message.tracked.then_some(message.id);
                let mut send = pin!(destination.send(message.payload, message.tracked));
                // Acks keep flowing upstream while the destination is full.
                let answer = loop {
                    tokio::select! {
                        biased;
                        answer = &mut send => break answer,
                        Some(Ok(done)) = open.join_next() => settle(&source, &progress, done),
                    }
                };
                match answer {
                    Answer::Now(outcome) => settle(&source, &progress, (id, outcome)),
                    Answer::Later(outcome) => _ = open.spawn(async move { (id, outcome.await) }),
                }
            }
            Some(Event::Lagged { missed, .. }) => {
                progress.missed(missed, "the route lagged; use a balanced receiver".into());
                // Messages carry no time, so the window covers the route's whole run.
                let now = clock.now().wall;
                let notice = Notice::Lagged {
                    missed,
                    notices: 0,
                    first: None,
                    from: progress.started,
                    to: now,
                };
                destination.notify(now, notice.into());
            }
            Some(Event::Notice(notice)) => {
                progress.notice(notice.clone());
                destination.notify(clock.now().wall, notice);
            }
            Some(_) => {}
            None => break,
        }
    }
    while let Some(Ok(done)) = open.join_next().await {
        settle(&source, &progress, done);
    }
}

fn settle<T: Payload>(
    source: &Subscription<T>,
    progress: &Progress,
    (id, outcome): (Option<u64>, Outcome),
) {
    match &outcome {
        Outcome::Ack => progress.forwarded(1),
        failure => progress.failed(failure.to_string()),
    }
    let Some(id) = id else { return };
    let answered = match outcome {
        Outcome::Ack => source.ack(id),
        Outcome::Nack(NackReason::Rejected(reason)) => source.reject(id, &reason),
        Outcome::Nack(NackReason::Failed(reason)) => source.nack(id, &reason),
        Outcome::Nack(NackReason::Released(reason)) => source.release(id, &reason),
        other => source.release(id, &other.to_string()),
    };
    // The upstream receipt may have settled already. The topic counts such answers.
    answered.ok();
}

/// Reports a failure of the destination. An upstream route must not skip the message for it.
fn unavailable(reason: impl ToString) -> Outcome {
    Outcome::Nack(NackReason::Released(reason.to_string()))
}

/// Turns `Left` into a failure of the message if it comes from a group. A group reports it only
/// after the last attempt, whereas one departing broadcast subscriber says nothing about a message.
pub(super) fn blame<T: Payload>(outcome: Outcome, topic: &Topic<T>) -> Outcome {
    let groups_vote =
        || topic.options().ack_mode == AckMode::First && !topic.status().groups.is_empty();
    match outcome {
        Outcome::Nack(NackReason::Left) if groups_vote() => Outcome::Nack(NackReason::Failed(
            "its last worker left without answering".into(),
        )),
        other => other,
    }
}

/// An exporter. It tracks a message only if the message was tracked upstream.
pub(super) struct Local<T: Payload> {
    tracked: Binding<T>,
    untracked: Binding<T>,
}

impl<T: Payload> Local<T> {
    pub(super) fn new(exporter: &Binding<T>) -> Self {
        let mut tracking = exporter.tracking();
        if let Some(tracking) = &mut tracking {
            tracking.every_group = true;
            tracking.wait_for_workers = true;
        }
        Self {
            tracked: exporter.clone().with_tracking(tracking),
            untracked: exporter.clone().with_tracking(None),
        }
    }
}

impl<T: Payload> Destination<T> for Local<T> {
    async fn send(&self, payload: T, tracked: bool) -> Answer {
        let binding = if tracked {
            &self.tracked
        } else {
            &self.untracked
        };
        match binding.publish(payload).await {
            Ok(Some(receipt)) => {
                let topic = binding.topic().clone();
                Answer::Later(Box::pin(async move { blame(receipt.await, &topic) }))
            }
            Ok(None) => Answer::Now(Outcome::Ack),
            Err(refused) => Answer::Now(unavailable(refused)),
        }
    }

    fn notify(&self, at: WallMs, notice: Arc<Notice>) {
        // A closed topic refuses the notice. It also fails every later message.
        self.tracked.topic().notify(at, notice).ok();
    }
}

/// Publishes each fact's payload under the node's own key.
pub(super) struct Network {
    pub(super) node: Node,
    pub(super) realm: RealmId,
    pub(super) topic: String,
}

impl Destination<Delivery> for Network {
    async fn send(&self, fact: Delivery, _: bool) -> Answer {
        if fact.sealed() {
            let reason = "a route does not publish a sealed fact unencrypted".into();
            return Answer::Now(Outcome::Nack(NackReason::Rejected(reason)));
        }
        let convert = |outcome| match outcome {
            tidings::Outcome::Routed { .. } => Outcome::Ack,
            tidings::Outcome::Refused(PublishRefusal::TooLarge) => Outcome::Nack(
                NackReason::Failed("the fact is too large for the station".into()),
            ),
            other => unavailable(format!("the publication's outcome is {other:?}")),
        };
        let request = Publish::raw(self.realm, &self.topic, fact.payload().to_vec());
        match self.node.publish_in_turn(request).await {
            Ok(pending) => Answer::Later(Box::pin(async move { convert(pending.await) })),
            Err(refused) => Answer::Now(match refused.reason {
                Refusal::BadPayload(_) | Refusal::TooLarge { .. } => {
                    Outcome::Nack(NackReason::Failed(refused.to_string()))
                }
                _ => unavailable(refused),
            }),
        }
    }

    /// The wire has no frame for a publisher's notices.
    fn notify(&self, _: WallMs, _: Arc<Notice>) {}
}
