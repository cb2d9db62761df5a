//! Finds out the size of the longest message that NATS accepts from this station.
//!
//! An account's `max_payload` may be below the server's. NATS announces it in a second `INFO`,
//! which async-nats ignores, and closes a connection that exceeds it. So the station measures the
//! limit once a long message has failed.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_nats::{Client, Event, ServerError};
use futures_util::StreamExt;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

use crate::connection::Connection;

/// A station cannot work with a lower limit.
const MIN_PAYLOAD: usize = 1024;
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct PayloadLimit {
    client: Client,
    measured: AtomicUsize,
    /// The lock allows one measurement at a time.
    connection: Mutex<Connection>,
}

impl PayloadLimit {
    pub(crate) fn new(connection: Connection, client: Client) -> Self {
        Self {
            client,
            measured: AtomicUsize::new(usize::MAX),
            connection: Mutex::new(connection),
        }
    }

    /// The limit as far as it is known, in bytes.
    pub(crate) fn get(&self) -> usize {
        self.client.max_payload().min(self.measured.load(Relaxed))
    }

    /// Runs a `request` with a payload of `len` bytes. If that fails with its connection, this
    /// finds out whether the length was the cause.
    pub(crate) async fn learn_from<T, E>(
        &self,
        len: usize,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let connects = || self.client.statistics().connects.load(Relaxed);
        let before = connects();
        let result = request.await;
        if result.is_err() && len > MIN_PAYLOAD {
            // NATS accepts a new connection at once after it has closed one for this reason.
            timeout(Duration::from_millis(500), self.client.flush())
                .await
                .ok();
            if connects() > before {
                self.measure(len).await;
            }
        }
        result
    }

    /// Bisects on connections of its own. Gives up if NATS is unavailable.
    async fn measure(&self, len: usize) -> Option<()> {
        let connection = self.connection.lock().await;
        if len > self.get() || probe(&connection, len).await? {
            return None;
        }
        let (mut fits, mut too_long) = (MIN_PAYLOAD, len);
        while too_long - fits > 1 {
            let middle = fits.midpoint(too_long);
            match probe(&connection, middle).await? {
                true => fits = middle,
                false => too_long = middle,
            }
        }
        // A connection may also have broken for another reason.
        if !probe(&connection, too_long).await? {
            self.measured.store(fits, Relaxed);
        }
        Some(())
    }
}

/// Whether a connection survives a message of `len` bytes.
async fn probe(connection: &Connection, len: usize) -> Option<bool> {
    let (closed, mut closures) = mpsc::channel(1);
    let on_event = move |event| {
        if let Event::Disconnected | Event::ServerError(ServerError::Other(_)) = event {
            closed.try_send(event).ok();
        }
    };
    let client = connection.connect(on_event).await.ok()?;
    let [void, inbox] = [(); 2].map(|()| client.new_inbox());
    let mut echo = client.subscribe(inbox.clone()).await.ok()?;
    client.publish(void, vec![0; len].into()).await.ok()?;
    client.publish(inbox, "".into()).await.ok()?;
    let outcome = async {
        tokio::select! {
            biased;
            event = closures.recv() => match event? {
                Event::Disconnected => Some(false),
                error => error.to_string().to_lowercase().contains("payload").then_some(false),
            },
            message = echo.next() => message.map(|_| true),
        }
    };
    timeout(PROBE_TIMEOUT, outcome).await.ok()?
}
