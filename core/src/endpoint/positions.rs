//! Brings the commits of readers to the driver's store.
//!
//! A position is first saved when a station has accepted its reader, because a crash before the
//! first commit would otherwise lose what has arrived since. Later saves follow the core's
//! `SavePace`, and the last one comes when the reader ends. Each reader has one open request, so an
//! older position never replaces a newer one. A failed save is repeated, except for the last.

use alloc::vec::Vec;

use super::Store;
use super::waits::is_drained;
use crate::reader::{Acceptance, Reader, SavePace};
use crate::{Client, Instant, Misuse, SubscriptionId};

#[derive(Debug, Default)]
pub(super) struct Positions(Vec<Saver>);

#[derive(Debug)]
struct Saver {
    reader: Reader,
    phase: Phase,
    /// What the store is known to have.
    saved: Option<Vec<u8>>,
    is_storing: bool,
    has_commit: bool,
}

#[derive(Debug)]
enum Phase {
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
    pub(super) fn add(&mut self, client: &mut Client, id: SubscriptionId) {
        let reader = Reader::new(id, false);
        // The reader has taken nothing, so this only tests whether it can commit.
        if reader.commit(client).is_ok() {
            self.0.push(Saver {
                reader,
                phase: Phase::Starting,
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

    /// Takes the last position of a reader that is about to end.
    pub(super) fn end(&mut self, client: &mut Client, id: SubscriptionId) {
        if let Some(saver) = self.find(id) {
            saver.end(client);
        }
    }

    pub(super) fn readers(&self) -> Vec<SubscriptionId> {
        self.0.iter().map(|saver| saver.reader.id()).collect()
    }

    pub(super) fn poll_request(&mut self, client: &mut Client, now: Instant) -> Option<Store> {
        let request = self
            .0
            .iter_mut()
            .find_map(|it| it.poll_request(client, now));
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

    pub(super) fn deadline(&self) -> Option<Instant> {
        let due = |saver: &Saver| match saver.phase {
            Phase::Reading { look_at, .. } if !saver.is_storing => Some(look_at),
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
    fn poll_request(&mut self, client: &mut Client, now: Instant) -> Option<Store> {
        if is_drained(client, self.reader.id()) {
            self.end(client);
        }
        if self.is_storing {
            return None;
        }
        let position = match &mut self.phase {
            Phase::Ended(last) => last.take()?,
            _ => self.take_if_due(client, now)?,
        };
        self.is_storing = self.saved.as_ref() != Some(&position);
        self.is_storing
            .then(|| Store::Position(self.reader.id(), position))
    }

    fn take_if_due(&mut self, client: &mut Client, now: Instant) -> Option<Vec<u8>> {
        let next_look = now.saturating_add(SavePace::INTERVAL);
        let is_due = match &mut self.phase {
            Phase::Reading {
                saved_at,
                pace,
                look_at,
            } if *look_at <= now => {
                *look_at = next_look;
                let is_stale = self.has_commit || self.saved.is_none();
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

    /// A link can bring the acceptance, some facts and its own end between two polls.
    fn has_started(&self, client: &Client) -> bool {
        self.has_commit || self.reader.acceptance(client) == Acceptance::Accepted
    }

    fn end(&mut self, client: &mut Client) {
        self.phase = match self.phase {
            Phase::Ended(_) => return,
            Phase::Starting if !self.has_started(client) => Phase::Ended(None),
            _ => Phase::Ended(self.reader.committed(client).ok()),
        };
    }
}
