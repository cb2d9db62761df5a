//! Reads a stream in order with one request for each message. That is slower than a pull, but no
//! header can break the connection.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::future::try_join_all;
use tidings::backbone::Entry;

use super::message::{self, Position, Stored};
use crate::api::Api;
use crate::fault::{Attempt, Fault};
use crate::session::Session;

/// The most requests under way.
const MAX_WINDOW: u64 = 32;
/// The window grows only while its messages have fewer bytes, because pings wait behind them.
const WINDOW_BYTES: usize = 128 << 10;

pub(super) struct Fetcher {
    api: Api,
    stream: Arc<str>,
    /// NATS may have lost messages if the connection is no longer this one.
    session: Arc<Session>,
    connection: Option<u64>,
    queue: VecDeque<Stored>,
    /// The newest entry that has entered the queue.
    last: Entry,
    window: u64,
    /// Whether the latest requests have found headers.
    has_met_headers: bool,
}

impl Fetcher {
    /// Begins with a message that has headers.
    pub(super) fn new(api: &Api, stream: &Arc<str>, first: Stored) -> Self {
        let session = api.link.session();
        Self {
            api: api.clone(),
            stream: Arc::clone(stream),
            connection: session.connection(),
            session,
            last: first.entry.clone(),
            queue: [first].into(),
            window: 2,
            has_met_headers: true,
        }
    }

    pub(super) fn pop(&mut self) -> Option<Stored> {
        self.queue.pop_front()
    }

    pub(super) fn has_met_headers(&self) -> bool {
        self.has_met_headers
    }

    /// Queues the next messages, and returns whether there were any.
    pub(super) async fn fetch(&mut self) -> Attempt<bool> {
        let get = |ahead| {
            let position = Position::From(self.last.sequence + ahead);
            message::get(&self.api, &self.stream, position)
        };
        let answers = try_join_all((1..=self.window).map(get)).await?;
        if self.session.connection() != self.connection {
            return Err(Fault::broken_connection());
        }
        let is_at_end = answers.iter().any(Option::is_none);
        let mut bytes = 0;
        for message in answers.into_iter().map_while(|answer| answer) {
            bytes += message.entry.bytes.len();
            // The requests for deleted messages all find the next one.
            if message.entry.sequence > self.last.sequence {
                self.last = message.entry.clone();
                self.queue.push_back(message);
            }
        }
        self.window = match is_at_end || bytes > WINDOW_BYTES {
            true => 1,
            false => (2 * self.window).min(MAX_WINDOW),
        };
        self.has_met_headers = self.queue.iter().any(|message| message.has_headers);
        Ok(!self.queue.is_empty())
    }

    /// Fails unless the stream still has the last entry. A pull consumer would have ended with a
    /// deleted stream, but single requests do not notice that.
    pub(super) async fn check_stream(&self) -> Attempt<()> {
        let position = Position::At(self.last.sequence);
        match message::get(&self.api, &self.stream, position).await? {
            Some(message) if message.entry == self.last => Ok(()),
            _ => Err(Fault::transient("it has changed meanwhile")),
        }
    }
}
