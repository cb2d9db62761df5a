//! Reads older entries of a stream one page at a time, for subscribers that need what the station
//! no longer has in memory.

use std::collections::VecDeque;
use std::time::Duration;

use tidings::backbone::Entry;
use tokio::time::Instant;

use crate::api::REQUEST_TIMEOUT;
use crate::consumer::{Consumer, INACTIVE};
use crate::fault::{Attempt, Fault};
use crate::stream::Stream;

/// How long a read is retried against permanent faults. Any abandoned consumer expires before that.
const READ_TIMEOUT: Duration = INACTIVE.saturating_add(Duration::from_secs(1));
const PAGE_BYTES: usize = 1 << 20;
/// A search, or a replay that skips, needs little at each place. So the first page of a consumer is
/// about as long as one block of the station's summary.
const FIRST_PAGE_BYTES: usize = 128 << 10;
const PAGE_ENTRIES: usize = 4096;
const MAX_PARKED: usize = 4;

/// A consumer at the end of a page. The next page begins with the same entry.
struct Parked {
    consumer: Consumer,
    last: Entry,
    since: Instant,
}

/// Keeps the latest consumers of one stream, because a cluster must agree on each new one.
#[derive(Default)]
pub(crate) struct Pages {
    parked: VecDeque<Parked>,
}

impl Pages {
    /// Reads a page of entries. The page is empty if a fault has proved to last.
    pub(crate) async fn read(&mut self, stream: &Stream, from: u64) -> Vec<Entry> {
        let mut since = Instant::now();
        loop {
            let fault = match self.read_once(stream, from).await {
                Ok(page) => {
                    stream.succeeded("read");
                    return page;
                }
                Err(fault) => fault,
            };
            if fault.is_transient() {
                since = Instant::now();
            } else if !self.parked.is_empty() {
                // These consumers and their subscriptions count towards the account's limits.
                for parked in self.parked.drain(..) {
                    parked.consumer.close().await;
                }
                continue;
            } else if since.elapsed() > READ_TIMEOUT {
                return Vec::new();
            }
            stream.pause_after("read", &fault).await;
        }
    }

    async fn read_once(&mut self, stream: &Stream, from: u64) -> Attempt<Vec<Entry>> {
        // The station asks only for what lies before an entry that it has seen.
        let state = stream.state_with(from + 1).await?;
        if state.messages == 0 || from >= state.last_sequence {
            return Ok(Vec::new());
        }
        let (mut consumer, mut page) = match self.take_parked(from) {
            Some(parked) => (parked.consumer, vec![parked.last]),
            None => (stream.consumer(from).await?, Vec::new()),
        };
        let is_first = page.is_empty();
        let wanted = if is_first {
            FIRST_PAGE_BYTES
        } else {
            PAGE_BYTES
        };
        let mut bytes: usize = 0;
        loop {
            // The entries so far suggest how many more a first page needs.
            consumer.limit_pulls(match (is_first, bytes) {
                (false, _) => usize::MAX,
                (true, 0) => 2,
                (true, _) => wanted.saturating_sub(bytes) * page.len() / bytes + 1,
            });
            let last = consumer.next(REQUEST_TIMEOUT).await?;
            let last = last.ok_or_else(|| Fault::transient("the consumer stopped early"))?;
            bytes += last.bytes.len();
            page.push(last.clone());
            let is_full = page.len() >= 2 && bytes >= wanted || page.len() == PAGE_ENTRIES;
            if is_full || last.sequence >= state.last_sequence {
                self.park(consumer, last);
                return Ok(page);
            }
        }
    }

    fn take_parked(&mut self, from: u64) -> Option<Parked> {
        self.parked
            .retain(|parked| parked.since.elapsed() < INACTIVE / 2);
        let index = self
            .parked
            .iter()
            .position(|parked| parked.last.sequence == from)?;
        self.parked.remove(index)
    }

    fn park(&mut self, consumer: Consumer, last: Entry) {
        if self.parked.len() == MAX_PARKED {
            self.parked.pop_front();
        }
        let since = Instant::now();
        self.parked.push_back(Parked {
            consumer,
            last,
            since,
        });
    }
}
