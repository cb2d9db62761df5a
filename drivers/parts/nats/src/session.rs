//! Keeps a working NATS client, by making a new one if the task behind the current one ends.
//!
//! A client reconnects by itself, but only for as long as its task runs. If that panics, every
//! later request fails at once. A *session* is one client, with what must be replaced together with
//! it. Subscriptions end with their session, so their owners wait for the next and subscribe again.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_nats::connection::State;
use async_nats::jetstream::{self, Context};
use async_nats::{Client, Event, Subject, Subscriber};
use futures_util::{FutureExt, StreamExt};
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use crate::connection::Connection;
use crate::health::Source;
use crate::{BackboneError, Health};

/// The pause before each attempt to make a new client, whose predecessor's fault may recur.
const RENEWAL_PAUSE: Duration = Duration::from_millis(500);

/// Shows the current session. It is replaced for as long as one of these exists.
pub(crate) type Sessions = watch::Receiver<Arc<Session>>;

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) jetstream: Context,
    /// The settings of the client, with the order of the handshake that has worked.
    pub(crate) settings: Connection,
    echo: Mutex<Echo>,
    /// The client's event handler owns the sender, and is dropped when the client's task ends.
    life: watch::Receiver<()>,
}

/// A subscription to which only this station publishes.
#[derive(Debug)]
struct Echo {
    subject: Subject,
    messages: Subscriber,
    sent: u64,
}

impl Session {
    pub(crate) fn is_connected(&self) -> bool {
        // A client whose task has ended keeps its last state.
        self.life.has_changed().is_ok() && self.client.connection_state() == State::Connected
    }

    /// The number of the client's current connection, if it has one.
    pub(crate) fn connection(&self) -> Option<u64> {
        let connects = self.client.statistics().connects.load(Relaxed);
        self.is_connected().then_some(connects)
    }

    /// Returns when all that was queued in either direction has arrived.
    pub(crate) async fn echo(&self) {
        let mut echo = self.echo.lock().await;
        echo.sent += 1;
        let token = echo.sent.to_string();
        let sent = self
            .client
            .publish(echo.subject.clone(), token.clone().into());
        if sent.await.is_ok() {
            while (echo.messages.next().await).is_some_and(|message| message.payload != token) {}
        }
    }

    pub(crate) fn awaits_echo(&self) -> bool {
        self.echo.try_lock().is_err()
    }
}

/// Opens the sessions of one link.
pub(crate) struct Opener {
    pub(crate) connection: Connection,
    pub(crate) domain: Option<Arc<str>>,
    pub(crate) health: Health,
    /// Gets the events of every client, and `Event::Closed` when one has ended.
    pub(crate) on_event: Arc<dyn Fn(Event) + Send + Sync>,
}

impl Opener {
    /// Opens the first session, for which it tries each server once in each order of the handshake.
    pub(crate) async fn start(mut self) -> Result<Sessions, BackboneError> {
        let open = |settings| self.open(settings);
        let first = self.connection.in_either_order(open).await?;
        self.connection = first.settings.clone();
        let (current, sessions) = watch::channel(first);
        tokio::spawn(async move {
            tokio::select! {
                () = current.closed() => {}
                () = self.renew(&current) => {}
            }
        });
        Ok(sessions)
    }

    /// Replaces each session that ends. This never returns.
    async fn renew(&self, current: &watch::Sender<Arc<Session>>) {
        loop {
            let mut life = current.borrow().life.clone();
            life.changed().await.ok();
            tracing::warn!("the NATS client has stopped unexpectedly; starting a new one");
            (self.on_event)(Event::Closed);
            current.send_replace(self.reopen().await);
        }
    }

    async fn reopen(&self) -> Arc<Session> {
        loop {
            sleep(RENEWAL_PAUSE).await;
            // A client's first handshake runs in this task, which must survive a panic in it.
            match AssertUnwindSafe(self.open(self.connection.clone()))
                .catch_unwind()
                .await
            {
                Ok(Ok(session)) => return session,
                Ok(Err(BackboneError::Unreachable { .. })) | Err(_) => {}
                Ok(Err(error)) => {
                    if self.health.raise(Source::Login, error.to_string(), None) {
                        tracing::error!("{error}");
                    }
                }
            }
        }
    }

    async fn open(&self, settings: Connection) -> Result<Arc<Session>, BackboneError> {
        let (alive, life) = watch::channel(());
        let on_event = Arc::clone(&self.on_event);
        let handler = move |event| {
            let _owned = &alive;
            on_event(event);
        };
        let client = settings.connect(handler).await?;
        let subject = Subject::from(client.new_inbox());
        let messages = client.subscribe(subject.clone()).await;
        let echo = Echo {
            messages: messages.map_err(|error| settings.unreachable(error.to_string()))?,
            subject,
            sent: 0,
        };
        let mut jetstream = match self.domain.as_deref() {
            Some(domain) => jetstream::with_domain(client.clone(), domain),
            None => jetstream::new(client.clone()),
        };
        // The link sets the deadlines.
        jetstream.set_timeout(Duration::from_secs(120));
        Ok(Arc::new(Session {
            client,
            jetstream,
            settings,
            echo: Mutex::new(echo),
            life,
        }))
    }
}
