//! Reads a stream in order, whatever headers other NATS clients have put on their messages.
//!
//! NATS stores any bytes as headers, and async-nats drops its whole connection at one that it
//! cannot parse, without naming the message. So the place where a pull has failed becomes a
//! *suspect*. Later pulls stop before it, and the consumer examines that message with a request
//! whose answer has no headers. If the message has any, the consumer continues with such requests
//! until it finds no more. It never parses a header, and treats the payload like that of any other
//! message.

mod fetcher;
pub(crate) mod message;
mod puller;
mod suspects;

use std::sync::Arc;
use std::time::Duration;

use tidings::backbone::Entry;
use tokio::time::{Instant, sleep};

use self::fetcher::Fetcher;
use self::message::{Position, Stored};
pub(crate) use self::puller::INACTIVE;
use self::puller::Puller;
use self::suspects::Suspects;
use crate::api::{Api, insist};
use crate::fault::Attempt;
use crate::warnings::Warnings;

/// The pause between two requests at the end of a stream.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What the consumers of one stream share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    suspects: Suspects,
    warnings: Warnings,
}

pub(crate) struct Consumer {
    api: Api,
    stream: Arc<str>,
    shared: Arc<Shared>,
    mode: Mode,
    /// The number of the next entry, unless that was deleted.
    from: u64,
    has_read: bool,
    max_pull: usize,
}

enum Mode {
    Pulling(Box<Puller>),
    Fetching(Box<Fetcher>),
}

impl Consumer {
    pub(crate) async fn create(
        api: &Api,
        stream: &Arc<str>,
        shared: &Arc<Shared>,
        from: u64,
    ) -> Attempt<Self> {
        let from = from.max(1);
        let puller = Puller::create(api, stream, from).await?;
        shared.suspects.handle_start(from);
        Ok(Self {
            api: api.clone(),
            stream: Arc::clone(stream),
            shared: Arc::clone(shared),
            mode: Mode::Pulling(Box::new(puller)),
            from,
            has_read: false,
            max_pull: usize::MAX,
        })
    }

    /// Keeps further pulls from asking for more than this many entries.
    pub(crate) fn limit_pulls(&mut self, entries: usize) {
        self.max_pull = entries;
    }

    /// The next entry, or `None` if there is none after `wait`. An error is final.
    pub(crate) async fn next(&mut self, wait: Duration) -> Attempt<Option<Entry>> {
        let entry = self.read(Instant::now() + wait).await?;
        if let Some(entry) = &entry {
            (self.from, self.has_read) = (entry.sequence + 1, true);
        }
        Ok(entry)
    }

    async fn read(&mut self, deadline: Instant) -> Attempt<Option<Entry>> {
        loop {
            let wait = deadline.saturating_duration_since(Instant::now());
            match &mut self.mode {
                Mode::Pulling(puller) => {
                    if !puller.is_pulling() {
                        let suspect = self.shared.suspects.first_from(self.from);
                        let room = match suspect.map(|suspect| suspect - self.from) {
                            None => usize::MAX,
                            Some(0) => {
                                self.examine().await?;
                                continue;
                            }
                            // The stream may begin much later than `from`.
                            Some(_) if !self.has_read => 1,
                            Some(room) => usize::try_from(room).unwrap_or(usize::MAX),
                        };
                        puller.limit_pulls(room.min(self.max_pull));
                    }
                    let entry = puller.next(wait).await;
                    return entry.inspect_err(|_| self.shared.suspects.handle_failure(self.from));
                }
                Mode::Fetching(fetcher) => {
                    if let Some(message) = fetcher.pop() {
                        return Ok(Some(self.accept(message)));
                    }
                    if !fetcher.has_met_headers() && !self.shared.suspects.are_spreading() {
                        let puller = Puller::create(&self.api, &self.stream, self.from).await?;
                        fetcher.check_stream().await?;
                        self.mode = Mode::Pulling(Box::new(puller));
                    } else if !fetcher.fetch().await? {
                        if wait.is_zero() {
                            return Ok(None);
                        }
                        sleep(POLL_INTERVAL).await;
                    }
                }
            }
        }
    }

    /// Clears the suspect at the consumer's position, or else begins to fetch.
    async fn examine(&mut self) -> Attempt<()> {
        let get = || message::get(&self.api, &self.stream, Position::From(self.from));
        match insist(get).await?.filter(|message| message.has_headers) {
            Some(first) => {
                let fetcher = Box::new(Fetcher::new(&self.api, &self.stream, first));
                let pulling = std::mem::replace(&mut self.mode, Mode::Fetching(fetcher));
                pulling.close().await;
            }
            None => self.shared.suspects.clear(self.from),
        }
        Ok(())
    }

    fn accept(&self, message: Stored) -> Entry {
        let (sequence, shared) = (message.entry.sequence, &self.shared);
        if !message.has_headers {
            shared.suspects.clear(sequence);
        } else if shared.suspects.confirm(sequence) {
            self.api.link.explain_losses();
            if shared.warnings.is_due() {
                tracing::warn!(
                    "skipping the headers of message {sequence} in the stream {}, because a malformed one breaks the connection; keep other NATS clients from writing to that stream",
                    self.stream
                );
            }
        }
        message.entry
    }

    /// Deletes the consumer, and waits until another one can take its place.
    pub(crate) async fn close(self) {
        self.mode.close().await;
    }
}

impl Mode {
    async fn close(self) {
        if let Self::Pulling(puller) = self {
            puller.close().await;
        }
    }
}
