//! The reasons for which a station refuses a WebSocket upgrade, with their HTTP responses.
//!
//! A web page cannot see such a response, so the station also logs a warning for the operator.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use tidings::Instant;

/// The shortest interval between two warnings for one reason.
const WINDOW: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    BadForwarding,
    Closed,
    /// The client behind a proxy has reached a connection limit.
    Limit,
    NoSubprotocol,
    NoUpgrade,
    /// Holds the start of the origin.
    Origin(String),
    Slow,
    TooLong,
}

impl Refusal {
    /// The HTTP status, and a text without the client's input.
    fn explain(&self) -> (&'static str, &'static str) {
        const BAD: &str = "400 Bad Request";
        match self {
            Self::BadForwarding => (
                BAD,
                "X-Forwarded-For is no list of IP addresses; check the proxy",
            ),
            Self::Closed => (BAD, "the request is incomplete; send it again"),
            Self::Limit => (
                "429 Too Many Requests",
                "a connection limit is reached; retry later",
            ),
            Self::NoSubprotocol => (BAD, "the subprotocol is missing; offer tidings.1"),
            Self::NoUpgrade => (
                BAD,
                "this port serves only WebSocket upgrades; dial it with ws://, and let a proxy pass on Upgrade and Connection over HTTP/1.1",
            ),
            Self::Origin(_) => (
                "403 Forbidden",
                "the page's origin is not listed; if it is yours, add it with --websocket-origin",
            ),
            Self::Slow => (
                "408 Request Timeout",
                "the request took more than 10 s; retry",
            ),
            Self::TooLong => (
                "431 Request Header Fields Too Large",
                "the request exceeds 16 KiB; send fewer cookies, or let the proxy remove them",
            ),
        }
    }

    pub(super) fn response(&self) -> String {
        let (status, text) = self.explain();
        format!(
            "HTTP/1.1 {status}\r\nConnection: close\r\nSec-WebSocket-Version: 13\r\n\
             Content-Type: text/plain\r\nContent-Length: {}\r\n\r\n{text}\n",
            text.len() + 1
        )
    }
}

/// Warns of refusals, because a page cannot see the answer to its upgrade.
#[derive(Debug, Default)]
pub(super) struct RefusalLog {
    /// For each reason, the time of the next warning, and the refusals since the last one.
    reasons: BTreeMap<&'static str, (Instant, u64)>,
}

impl RefusalLog {
    pub(super) fn warn(&mut self, now: Instant, from: IpAddr, refusal: &Refusal) {
        // Health checks connect and close. The limiter has its own reports.
        if matches!(refusal, Refusal::Closed | Refusal::Limit) {
            return;
        }
        let (_, reason) = refusal.explain();
        let Some(count) = self.count(now, reason) else {
            return;
        };
        let origin = match refusal {
            Refusal::Origin(origin) => Some(tracing::field::debug(origin)),
            _ => None,
        };
        tracing::warn!(target: "tidings", %from, origin, count, "WebSocket refused: {reason}");
    }

    /// Warns of an accepted request for which a trusted proxy has named no client.
    pub(super) fn warn_of_proxy(&mut self, now: Instant, from: IpAddr) {
        const TEXT: &str = "a trusted proxy sent no X-Forwarded-For, so its visitors have no limits of their own; let the proxy set that header";
        if let Some(count) = self.count(now, TEXT) {
            tracing::warn!(target: "tidings", %from, count, "{TEXT}");
        }
    }

    /// Counts a refusal. Returns the number since the last warning if the next one is due.
    fn count(&mut self, now: Instant, reason: &'static str) -> Option<u64> {
        let (next_at, count) = self.reasons.entry(reason).or_insert((now, 0));
        *count += 1;
        (*next_at <= now).then(|| {
            *next_at = now.saturating_add(WINDOW);
            std::mem::take(count)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_logged_at_once_and_then_with_a_count() {
        let mut log = RefusalLog::default();
        let refusals = [(0, "a"), (1, "a"), (2, "b"), (9_999, "a"), (10_000, "a")];
        let logged = refusals.map(|(at, reason)| log.count(Instant::from_millis(at), reason));
        assert_eq!(logged, [Some(1), None, Some(1), None, Some(3)]);
    }
}
