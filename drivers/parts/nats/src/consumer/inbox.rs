//! Sends a consumer's pulls and receives their messages, on the shared connection or on a side
//! connection. The consumer may change between the two whenever no pull is under way.

use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::consumer::PullConsumer;
use async_nats::jetstream::consumer::pull::BatchConfig;
use async_nats::{Message, Subject, Subscriber};
use futures_util::{FutureExt, StreamExt};
use tokio::task::coop;

use crate::api::REQUEST_TIMEOUT;
use crate::fault::{Attempt, Fault};
use crate::link::Link;
use crate::session::Session;
use crate::side::SideConnection;

/// A pull that is silent for this long has failed.
const SILENCE: Duration = Duration::from_millis(2500);

pub(super) struct Inbox {
    session: Arc<Session>,
    subject: Subject,
    messages: Subscriber,
    /// The session's connection on which the current pull was sent.
    pulled_on: Option<u64>,
    route: Route,
}

enum Route {
    Shared,
    Side(Box<SideConnection>),
    /// The shared connection, because no side connection could be opened.
    Fallback,
}

impl Inbox {
    pub(super) async fn subscribe(session: &Arc<Session>, subject: Subject) -> Attempt<Self> {
        let messages = session.client.subscribe(subject.clone()).await;
        Ok(Self {
            session: Arc::clone(session),
            subject,
            messages: messages.map_err(Fault::transient)?,
            pulled_on: None,
            route: Route::Shared,
        })
    }

    /// Moves to a side connection. After a failure, this does nothing until the next
    /// [`leave_side`](Self::leave_side).
    pub(super) async fn enter_side(&mut self) -> Attempt<()> {
        if matches!(self.route, Route::Shared) {
            self.route = Route::Fallback;
            self.route = Route::Side(Box::new(SideConnection::open(&self.session).await?));
        }
        Ok(())
    }

    pub(super) fn leave_side(&mut self) {
        self.route = Route::Shared;
    }

    pub(super) fn is_on_side(&self) -> bool {
        matches!(self.route, Route::Side(_))
    }

    /// The number of the shared connection, if that has broken since it carried the current pull.
    pub(super) fn broken_connection(&self) -> Option<u64> {
        self.pulled_on
            .filter(|_| self.session.connection() != self.pulled_on)
    }

    pub(super) async fn pull(
        &mut self,
        link: &Link,
        consumer: &PullConsumer,
        pull: BatchConfig,
    ) -> Attempt<()> {
        let send = async {
            if let Route::Side(side) = &mut self.route {
                self.pulled_on = None;
                let (domain, info) = (link.domain.as_deref(), consumer.cached_info());
                let api =
                    domain.map_or_else(|| "$JS.API".into(), |domain| format!("$JS.{domain}.API"));
                let subject = format!("{api}.CONSUMER.MSG.NEXT.{}.{}", info.stream_name, info.name);
                let body = serde_json::to_string(&pull).map_err(Fault::transient)?;
                return side.request(&subject, &body).await;
            }
            self.pulled_on = self.session.connection();
            let sent = consumer.request_batch(pull, self.subject.clone());
            sent.await.map_err(Fault::transient)
        };
        link.within(REQUEST_TIMEOUT, send).await
    }

    /// The next message or status of the current pull.
    pub(super) async fn receive(&mut self, link: &Link) -> Attempt<Message> {
        if let Route::Side(side) = &mut self.route {
            // Each part of a long message has its own deadline, because the link may be slow.
            loop {
                if let Some(message) = link.within(SILENCE, side.advance()).await? {
                    return Ok(message);
                }
            }
        }
        let receive = async {
            if self.session.connection() != self.pulled_on {
                // The rest of the pull went to a connection that has ended.
                let queued = coop::unconstrained(self.messages.next()).now_or_never();
                return queued.flatten().ok_or_else(Fault::broken_connection);
            }
            let message = self.messages.next().await;
            message.ok_or_else(|| Fault::transient("the connection has closed"))
        };
        link.within(SILENCE, receive).await
    }
}
