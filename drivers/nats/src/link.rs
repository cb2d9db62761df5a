//! Watches the open connection to NATS, so that a request fails with its cause instead of hanging.
//!
//! It tracks whether the connection is up, reports the errors that NATS sends for the connection as
//! a whole, and applies timeouts to requests.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_nats::connection::State;
use async_nats::{Client, ClientError, ConnectErrorKind, Event, ServerError, Subject, Subscriber};
use futures_util::StreamExt;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};

use crate::connection::Connection;
use crate::fault::{Attempt, Fault};
use crate::health::Source;
use crate::payload::PayloadLimit;
use crate::{BackboneError, Health};

/// A refused request is repeated well within this time.
const REFUSAL_LIFE: Duration = Duration::from_secs(10);
/// Ends the wait for an echo that NATS has dropped.
const ECHO_TIMEOUT: Duration = Duration::from_secs(30);
const TRANSFER_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) client: Client,
    pub(crate) health: Health,
    pub(crate) payload: PayloadLimit,
    is_connected: watch::Receiver<bool>,
    echo: Mutex<Echo>,
}

/// A subscription to which only this station publishes.
#[derive(Debug)]
struct Echo {
    subject: Subject,
    messages: Subscriber,
    sent: u64,
}

impl Link {
    /// Tries each server once. The link then reconnects for as long as it lives.
    pub(crate) async fn connect(
        connection: &Connection,
        health: &Health,
    ) -> Result<Arc<Self>, BackboneError> {
        let (state, is_connected) = watch::channel(false);
        let problems = health.clone();
        let on_event = move |event| handle_event(&event, &state, &problems);
        let client = connection.connect(on_event).await?;
        let subject = Subject::from(client.new_inbox());
        let messages = client.subscribe(subject.clone()).await;
        let echo = Echo {
            messages: messages.map_err(|error| connection.unreachable(error.to_string()))?,
            subject,
            sent: 0,
        };
        Ok(Arc::new(Self {
            payload: PayloadLimit::new(connection.clone(), client.clone()),
            client,
            health: health.clone(),
            is_connected,
            echo: Mutex::new(echo),
        }))
    }

    /// Runs `request` until it ends, the connection breaks, or NATS has had `limit` to answer.
    ///
    /// The time that bytes spend on a slow connection does not count. A request does not begin
    /// without a connection, because the client would send it long after it was given up.
    pub(crate) async fn within<T>(
        &self,
        limit: Duration,
        request: impl Future<Output = Attempt<T>>,
    ) -> Attempt<T> {
        let mut state = self.is_connected.clone();
        // The client drops events when it has too many, so its own state has the last word.
        if timeout(limit, state.wait_for(|up| *up)).await.is_err() && !self.is_connected() {
            return Err(self.unanswered("there is no connection to NATS"));
        }
        let deadline = async {
            let mut cause = "NATS does not answer, as when it has stopped or its disk is full";
            // The first echo follows the request to the server. The second follows the answer back.
            for _ in 0..2 {
                sleep(limit / 2).await;
                if self.health.connection_problem().is_none()
                    && timeout(ECHO_TIMEOUT, self.echo()).await.is_ok()
                {
                    cause = "NATS runs, but JetStream does not answer, as during an election or with a full disk";
                }
            }
            cause
        };
        tokio::select! {
            biased;
            result = request => result,
            _ = state.changed() => Err(Fault::transient("the connection to NATS broke")),
            cause = deadline => Err(self.unanswered(cause)),
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.client.connection_state() == State::Connected
    }

    fn unanswered(&self, cause: &str) -> Fault {
        let problem = self.health.connection_problem();
        problem.map_or_else(|| Fault::transient(cause), Fault::permanent)
    }

    /// Returns when all that was queued in either direction has arrived.
    async fn echo(&self) {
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

    /// Waits for a second in which bytes arrive while a request is held up behind them.
    pub(crate) async fn next_transfer(&self) {
        let received = || self.client.statistics().in_bytes.load(Relaxed);
        loop {
            let before = received();
            sleep(TRANSFER_INTERVAL).await;
            if received() > before && self.echo.try_lock().is_err() && *self.is_connected.borrow() {
                return;
            }
        }
    }
}

fn handle_event(event: &Event, is_connected: &watch::Sender<bool>, health: &Health) {
    if let Some((source, text, life)) = permanent_problem(event) {
        if health.raise(source, text.clone(), life) {
            tracing::error!("{text}");
        }
        return;
    }
    match event {
        Event::Connected => {
            tracing::info!("connected to NATS");
            // The client now repeats its subscriptions.
            health.clear(&Source::Subscribing);
            health.clear(&Source::Login);
            is_connected.send_replace(true);
        }
        Event::Disconnected => {
            tracing::warn!(
                "lost the connection to NATS; if that repeats, check whether its disk is full"
            );
            is_connected.send_replace(false);
        }
        Event::ServerError(_) | Event::SlowConsumer(_) => {
            tracing::warn!(cause = event.to_string(), "NATS reports a problem")
        }
        _ => tracing::debug!(event = event.to_string(), "NATS client event"),
    }
}

/// NATS reports these errors for the connection, and does not answer the request that caused them.
fn permanent_problem(event: &Event) -> Option<(Source, String, Option<Duration>)> {
    let refusal = match event {
        Event::ServerError(ServerError::Other(text)) => text.replace(char::is_control, " "),
        Event::ClientError(ClientError::Other(text)) => {
            use ConnectErrorKind::{Authentication, AuthorizationViolation, Tls};
            let problem = [Authentication, AuthorizationViolation, Tls]
                .into_iter()
                .find(|kind| kind.to_string() == *text)?;
            let error = match problem {
                Tls => BackboneError::Tls(text.clone()),
                _ => BackboneError::NotAuthorized,
            };
            return Some((Source::Login, error.to_string(), None));
        }
        _ => return None,
    };
    let says = |words| refusal.to_lowercase().contains(words);
    let (source, next_step, life) = if says("permissions violation for publish") {
        let next_step = "let the NATS user publish to that subject";
        (Source::Publishing, next_step, Some(REFUSAL_LIFE))
    } else if says("permissions violation for subscription") {
        let next_step = "let the NATS user subscribe to that subject, and restart the station";
        (Source::Subscribing, next_step, None)
    } else if says("maximum subscriptions exceeded") {
        let next_step = "raise max_subscriptions, and restart the station";
        (Source::Subscribing, next_step, None)
    } else {
        return None;
    };
    Some((source, format!("NATS reports {refusal}; {next_step}"), life))
}
