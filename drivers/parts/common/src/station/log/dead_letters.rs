//! Tells the operator about input that reached no subscriber.
//!
//! The station counts such input by reason, and queues a description of it, called a *dead letter*.
//! `update` reads that queue, and keeps only the newest letter as an example for the log.

use std::time::{Duration, Instant};

use serde_json::json;
use tidings::{DeadLetter, Station, StationStatus};
use tidings_text::grouped as count;
use tracing::Level;

use super::Output;

/// Publishing without a subscriber is often normal, so it must not fill the log.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The most dead letters read per update. A busy station may never run out of them.
const MAX_BATCH: usize = 4096;

/// Logs the first dead letter at once, and then the totals at most once a minute.
#[derive(Debug, Default)]
pub(super) struct DeadLetterLog {
    latest: Option<DeadLetter>,
    logged_at: Option<Instant>,
}

impl DeadLetterLog {
    pub(super) fn update(&mut self, station: &mut Station, out: &Output) {
        for _ in 0..MAX_BATCH {
            match station.poll_dead_letter() {
                Some(letter) if is_reply(&letter) => {}
                Some(letter) => self.latest = Some(letter),
                None => break,
            }
        }
        if self.logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL)
            && let Some(letter) = self.latest.take()
        {
            self.logged_at = Some(Instant::now());
            let message = format!(
                "dead letters so far: {}; most recently {:?} from {}",
                totals(&station.status()).join(", "),
                letter.subject,
                out.names
                    .get(letter.origin)
                    .unwrap_or_else(|| format!("{:.8}", letter.origin.to_string())),
            );
            let fields = json!({
                "code": "dead_letter",
                "reason": letter.reason.text(),
                "node": letter.origin.to_string(),
                "topic": letter.realm.map(|_| &letter.subject),
            });
            out.event(Level::INFO, message, fields);
        }
    }
}

/// A service sends each reply to all of its stations, although the caller may use only one.
fn is_reply(letter: &DeadLetter) -> bool {
    let inbox = letter.subject.strip_prefix("_call/");
    inbox.is_some_and(|inbox| inbox.contains('/'))
}

/// The count of each reason that has occurred, such as `3 no_subscriber`.
pub fn totals(status: &StationStatus) -> Vec<String> {
    let totals = status.counters.iter().filter_map(|&(name, total)| {
        let reason = name.strip_prefix("dead_letters_")?;
        (total > 0 && reason != "discarded").then(|| format!("{} {reason}", count(total)))
    });
    totals.collect()
}
