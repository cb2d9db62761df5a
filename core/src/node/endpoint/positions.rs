//! Decides when an endpoint asks its driver to save each reader's *position*, so that a later run
//! can resume there. A *reader* is a subscription, and its position says how far the application
//! has *committed*, or marked as processed, what it has received.
//!
//! A position is first saved when a station has accepted its reader, because a crash before the
//! first commit would otherwise lose what has arrived since. Later saves follow the core's
//! `SavePace`, and the last one comes when the reader ends. Each reader has one open request, so an
//! older position never replaces a newer one. A failed save is repeated, except for the last.
//!
//! Each position is wrapped with its reader's realm and filter. If a reader starts with a gap (a
//! notice of possible loss) because its position was for other topics, nothing is saved until the
//! application has had that notice. A crash would otherwise leave a position with the new filter,
//! and the gap would never come.

use alloc::vec::Vec;

use super::Store;
use super::waits::is_drained;
use crate::pump::Pump;
use crate::reader::{Reader, SavePace};
use crate::wire::wrapper::Wrapper;
use crate::{Client, Duration, Instant, Item, Misuse, SubscriptionId};

#[derive(Debug, Default)]
pub(super) struct Positions(Vec<Saver>);

#[derive(Debug)]
struct Saver {
    reader: Reader,
    wrapper: Wrapper,
    phase: Phase,
    /// What the store is known to have.
    saved: Option<Vec<u8>>,
    is_storing: bool,
    has_commit: bool,
}

#[derive(Debug)]
enum Phase {
    /// The application has yet to get the gap with which the reader starts.
    BeforeGap,
    /// No station has accepted the reader yet.
    Starting,
    Reading {
        saved_at: Instant,
        pace: SavePace,
        look_at: Instant,
    },
    /// It holds the last position until the driver takes it.
    Ended(Option<Vec<u8>>),
}

impl Positions {
    /// Follows a new reader, if it keeps a position.
    pub(super) fn add(
        &mut self,
        client: &mut Client,
        id: SubscriptionId,
        wrapper: Wrapper,
        starts_with_gap: bool,
    ) {
        let reader = Reader::new(id, false);
        // The reader has taken nothing, so this only tests whether it can commit.
        if reader.commit(client).is_ok() {
            self.0.push(Saver {
                reader,
                wrapper,
                phase: match starts_with_gap {
                    true => Phase::BeforeGap,
                    false => Phase::Starting,
                },
                saved: None,
                is_storing: false,
                has_commit: false,
            });
        }
    }

    pub(super) fn commit(&mut self, client: &mut Client, id: SubscriptionId) -> Result<(), Misuse> {
        let saver = self.find(id).ok_or(Misuse::NotCommitting)?;
        saver.reader.commit(client)?;
        saver.has_commit = true;
        Ok(())
    }

    /// Commits, and returns the position for the application's own store.
    pub(super) fn commit_and_encode(
        &mut self,
        client: &mut Client,
        id: SubscriptionId,
    ) -> Result<Vec<u8>, Misuse> {
        let saver = self.find(id).ok_or(Misuse::NotCommitting)?;
        if matches!(saver.phase, Phase::BeforeGap) {
            return Err(Misuse::NotCommittable);
        }
        saver.reader.commit(client)?;
        saver.has_commit = true;
        Ok(saver.wrapper.wrap(saver.reader.committed(client)?))
    }

    /// Notes an item that the application is about to get. A loss is saved like a commit, so that
    /// the next run does not report it again.
    pub(super) fn handle_item(&mut self, id: SubscriptionId, item: &Item) {
        if matches!(item, Item::Notice(notice) if notice.is_loss())
            && let Some(saver) = self.find(id)
        {
            saver.has_commit = true;
            if matches!(saver.phase, Phase::BeforeGap) {
                saver.phase = Phase::Starting;
            }
        }
    }

    pub(super) fn filter_of(&self, id: SubscriptionId) -> Option<&str> {
        let saver = self.0.iter().find(|saver| saver.reader.id() == id)?;
        Some(&saver.wrapper.filter)
    }

    /// Takes the last position of a reader that is about to end.
    pub(super) fn end(&mut self, client: &mut Client, id: SubscriptionId) {
        if let Some(saver) = self.find(id) {
            saver.end(client);
        }
    }

    pub(super) fn readers(&self) -> Vec<SubscriptionId> {
        self.0.iter().map(|saver| saver.reader.id()).collect()
    }

    pub(super) fn poll_request(&mut self, pump: &mut Pump, now: Instant) -> Option<Store> {
        let request = self.0.iter_mut().find_map(|it| it.poll_request(pump, now));
        self.remove_ended();
        request
    }

    /// `saved` is `None` after a failure.
    pub(super) fn handle_answer(&mut self, id: SubscriptionId, saved: Option<Vec<u8>>) {
        if let Some(saver) = self.find(id) {
            (saver.is_storing, saver.saved) = (false, saved);
        }
        self.remove_ended();
    }

    fn remove_ended(&mut self) {
        self.0
            .retain(|it| it.is_storing || !matches!(it.phase, Phase::Ended(None)));
    }

    /// Without a commit, only the stations' progress changes, which can wait for `extra_sleep`.
    pub(super) fn deadline(&self, extra_sleep: Duration) -> Option<Instant> {
        let due = |saver: &Saver| match saver.phase {
            _ if saver.is_storing => None,
            Phase::Reading { look_at, .. } if saver.is_stale() => Some(look_at),
            Phase::Reading { look_at, .. } => Some(look_at.saturating_add(extra_sleep)),
            _ => None,
        };
        self.0.iter().filter_map(due).min()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn find(&mut self, id: SubscriptionId) -> Option<&mut Saver> {
        self.0.iter_mut().find(|saver| saver.reader.id() == id)
    }
}

impl Saver {
    fn poll_request(&mut self, pump: &mut Pump, now: Instant) -> Option<Store> {
        // The application of a held reader may still work on the last fact, and then commit it.
        let (is_held, client) = (pump.is_held(self.reader.id()), pump.client_mut());
        if !is_held && is_drained(client, self.reader.id()) {
            self.end(client);
        }
        if self.is_storing {
            return None;
        }
        let position = match &mut self.phase {
            Phase::Ended(last) => last.take()?,
            _ => self.take_if_due(client, now)?,
        };
        let position = self.wrapper.wrap(position);
        self.is_storing = self.saved.as_ref() != Some(&position);
        self.is_storing
            .then(|| Store::Position(self.reader.id(), position))
    }

    fn take_if_due(&mut self, client: &mut Client, now: Instant) -> Option<Vec<u8>> {
        let (next_look, is_stale) = (now.saturating_add(SavePace::INTERVAL), self.is_stale());
        let is_due = match &mut self.phase {
            Phase::Reading {
                saved_at,
                pace,
                look_at,
            } if *look_at <= now => {
                *look_at = next_look;
                pace.is_due(now.saturating_since(*saved_at), is_stale)
            }
            Phase::Starting => self.has_started(client),
            _ => false,
        };
        if !is_due {
            return None;
        }
        let position = self.reader.committed(client).ok()?;
        self.has_commit = false;
        self.phase = Phase::Reading {
            saved_at: now,
            pace: SavePace::after(&position),
            look_at: next_look,
        };
        Some(position)
    }

    /// Whether the store lacks a commit.
    fn is_stale(&self) -> bool {
        self.has_commit || self.saved.is_none()
    }

    /// A link can bring the acceptance and its own end between two polls, so a past one counts.
    fn has_started(&self, client: &Client) -> bool {
        self.has_commit || client.was_accepted(self.reader.id())
    }

    fn end(&mut self, client: &mut Client) {
        self.phase = match self.phase {
            Phase::Ended(_) => return,
            Phase::BeforeGap => Phase::Ended(None),
            Phase::Starting if !self.has_started(client) => Phase::Ended(None),
            _ => Phase::Ended(self.reader.committed(client).ok()),
        };
    }
}
