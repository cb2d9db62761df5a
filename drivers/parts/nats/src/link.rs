//! Watches the open connection to NATS, so that a request fails with its cause instead of hanging.
//!
//! It tracks whether the connection is up, reports the errors that NATS sends for the connection as
//! a whole, and applies timeouts to requests.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_nats::{Client, ClientError, ConnectErrorKind, Event, ServerError};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::connection::Connection;
use crate::fault::{Attempt, Fault};
use crate::health::Source;
use crate::payload::PayloadLimit;
use crate::session::{Opener, Session, Sessions};
use crate::{BackboneError, Health, outage};

/// A refused request is repeated well within this time.
const REFUSAL_LIFE: Duration = Duration::from_secs(10);
/// Ends the wait for an echo that NATS has dropped.
const ECHO_TIMEOUT: Duration = Duration::from_secs(30);
/// The log suggests causes only after this many losses of the connection.
const USUAL_LOSSES: u32 = 2;
const TRANSFER_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) health: Health,
    pub(crate) payload: PayloadLimit,
    /// The JetStream domain that the settings name.
    pub(crate) domain: Option<Arc<str>>,
    sessions: Sessions,
    is_connected: watch::Receiver<bool>,
    /// How often the connection was lost since a loss last had a known cause.
    losses: Arc<AtomicU32>,
}

impl Link {
    /// Tries each server once. The link then reconnects for as long as it lives.
    pub(crate) async fn connect(
        connection: &Connection,
        domain: Option<&str>,
        health: &Health,
    ) -> Result<Arc<Self>, BackboneError> {
        let (state, is_connected) = watch::channel(false);
        let (problems, domain) = (health.clone(), domain.map(Arc::from));
        let losses = Arc::<AtomicU32>::default();
        let counted = Arc::clone(&losses);
        let opener = Opener {
            connection: connection.clone(),
            domain: domain.clone(),
            health: health.clone(),
            on_event: Arc::new(move |event| handle_event(&event, &state, &problems, &counted)),
        };
        let sessions = opener.start().await?;
        let settings = sessions.borrow().settings.clone();
        let outages = outage::explain(settings, is_connected.clone(), health.clone());
        tokio::spawn(outages);
        Ok(Arc::new(Self {
            health: health.clone(),
            payload: PayloadLimit(sessions.clone()),
            domain,
            sessions,
            is_connected,
            losses,
        }))
    }

    pub(crate) fn session(&self) -> Arc<Session> {
        Arc::clone(&self.sessions.borrow())
    }

    /// The client of the current session. Do not keep it beyond one operation.
    pub(crate) fn client(&self) -> Client {
        self.session().client.clone()
    }

    /// Waits until another session has replaced the `old` one.
    pub(crate) async fn until_replaced(&self, old: &Arc<Session>) {
        let mut sessions = self.sessions.clone();
        let is_new = |session: &Arc<Session>| !Arc::ptr_eq(session, old);
        // The sender is gone only while the runtime shuts down.
        if sessions.wait_for(is_new).await.is_err() {
            std::future::pending::<()>().await;
        }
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
                    && timeout(ECHO_TIMEOUT, self.session().echo()).await.is_ok()
                {
                    cause = "NATS runs, but JetStream does not answer, as during an election or with a full disk";
                }
            }
            cause
        };
        tokio::select! {
            biased;
            result = request => result,
            _ = state.changed() => Err(Fault::broken_connection()),
            cause = deadline => Err(self.unanswered(cause)),
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.session().is_connected()
    }

    fn unanswered(&self, cause: &str) -> Fault {
        match self.health.connection_problem() {
            None => Fault::transient(cause),
            // Replays wait for a new certificate as for the end of any outage, and get no gap.
            Some(problem) if self.health.has(&Source::Tls) => Fault::transient(problem),
            Some(problem) => Fault::permanent(problem),
        }
    }

    /// Notes that the losses of the connection so far have a known cause.
    pub(crate) fn explain_losses(&self) {
        self.losses.store(0, Relaxed);
    }

    /// Waits for a second in which bytes arrive while a request is held up behind them.
    pub(crate) async fn next_transfer(&self) {
        loop {
            let session = self.session();
            let received = || session.client.statistics().in_bytes.load(Relaxed);
            let before = received();
            sleep(TRANSFER_INTERVAL).await;
            if received() > before && session.awaits_echo() && *self.is_connected.borrow() {
                return;
            }
        }
    }
}

fn handle_event(
    event: &Event,
    is_connected: &watch::Sender<bool>,
    health: &Health,
    losses: &AtomicU32,
) {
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
            match losses.fetch_add(1, Relaxed) {
                ..USUAL_LOSSES => tracing::warn!("lost the connection to NATS"),
                _ => tracing::warn!(
                    "lost the connection to NATS again; unless it was restarted, check the network and whether its disk is full"
                ),
            }
            is_connected.send_replace(false);
        }
        Event::Closed => {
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
            return Some((Source::Login, login_error(text)?.to_string(), None));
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

/// Reads the text with which the client reports a refused reconnection.
fn login_error(text: &str) -> Option<BackboneError> {
    use ConnectErrorKind::{Authentication, AuthorizationViolation};
    let refusals = [Authentication, AuthorizationViolation].map(|kind| kind.to_string());
    (refusals.iter().any(|refusal| refusal == text)).then_some(BackboneError::NotAuthorized)
}
