//! Tells the size of the longest message that NATS accepts from this station.
//!
//! NATS announces that limit after each login, and closes a connection that exceeds it. It does not
//! announce that an account's `max_payload` was lowered, so the station learns such a limit only
//! once a long message has cost it the connection.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::timeout;

use crate::session::Sessions;

/// A station cannot work with a lower limit.
const MIN_PAYLOAD: usize = 1024;
/// NATS accepts a new connection at once after it has closed one for a long message.
const RECONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct PayloadLimit(pub(crate) Sessions);

impl PayloadLimit {
    /// The limit as far as it is known, in bytes.
    pub(crate) fn get(&self) -> usize {
        self.0.borrow().client.max_payload()
    }

    /// Runs a `request` with a payload of `len` bytes. If that fails with its connection, this
    /// waits for the limit of the next one, which shows whether the length was the cause.
    pub(crate) async fn learn_from<T, E>(
        &self,
        len: usize,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let session = Arc::clone(&self.0.borrow());
        let connects = || session.client.statistics().connects.load(Relaxed);
        let before = connects();
        let result = request.await;
        if result.is_err() && len > MIN_PAYLOAD {
            timeout(RECONNECT_TIMEOUT, session.client.flush())
                .await
                .ok();
            if connects() > before {
                // The announcement precedes the echo.
                timeout(ANNOUNCEMENT_TIMEOUT, session.echo()).await.ok();
            }
        }
        result
    }
}
