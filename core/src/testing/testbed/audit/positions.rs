//! Checks that each committing reader resumes where its predecessor has stored its position.
//!
//! A *trail* is one reader through all of its runs. A reader's id lasts for only one run, so a new
//! reader continues the trail with its realm, filter and sources that its position fits best. If
//! two such readers exchange their positions, that goes unnoticed.

use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use sha2::{Digest, Sha256};

use super::duties::Breach;
use crate::wire::wrapper::unwrap_position;
use crate::{RealmId, Sources, Subscribe, SubscriptionId, wire};

type Fingerprint = [u8; 32];

#[derive(Debug, Default)]
pub(super) struct Positions(Vec<Trail>);

#[derive(Debug)]
struct Trail {
    realm: RealmId,
    filter: String,
    sources: Sources,
    /// Its readers in this run. One that has stopped may still ask for its last store.
    readers: Vec<SubscriptionId>,
    is_reading: bool,
    /// Every position that it has had, oldest first.
    positions: Vec<Fingerprint>,
    /// The index of the last one that was called stored.
    stored: Option<usize>,
    /// Whether a reader has started from a position, which the driver must therefore have stored.
    was_resumed: bool,
    /// Whether the application stores the results of `position` itself.
    has_own_store: bool,
    has_commit: bool,
}

/// How well a new reader continues a trail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Wrong,
    /// The position is none of the trail's, but the trail does not demand one.
    Allowed,
    Exact,
}

impl Positions {
    pub(super) fn start(
        &mut self,
        reader: SubscriptionId,
        request: &Subscribe,
    ) -> Result<(), Breach> {
        let Some(resume) = request.resume.as_deref() else {
            return Ok(());
        };
        let position = fingerprint(resume);
        let is_first_run = *resume == wire::Positions::default();
        let fit = |trail: &Trail| trail.fit(position, is_first_run, request.history.is_some());
        let earlier = (self.0.iter().enumerate())
            .filter(|(_, trail)| !trail.is_reading && trail.is_for(request));
        // Programs start their readers in the same order each time, so the oldest trail wins a tie.
        let best =
            (earlier.map(|(index, trail)| (fit(trail), index))).min_by_key(|it| Reverse(it.0));

        // A new filter may take the position of an old one, but not a second reader of one filter.
        let is_foreign = self.0.iter().enumerate().any(|(index, trail)| {
            let is_rival = match best {
                Some((_, own)) => index != own,
                None => trail.is_reading && trail.filter == request.filter,
            };
            is_rival && !is_first_run && trail.positions.contains(&position)
        });
        let filter = request.filter.clone();
        let index = match best {
            Some((Fit::Exact, index)) => index,
            Some((Fit::Wrong, index)) if self.0[index].positions.contains(&position) => {
                return Err(match is_foreign {
                    true => Breach::OldOrForeignPosition(filter),
                    false => Breach::OldPosition(filter),
                });
            }
            _ if is_foreign => return Err(Breach::ForeignPosition(filter)),
            Some((Fit::Wrong, _)) if is_first_run => return Err(Breach::NoPosition(filter)),
            Some((Fit::Wrong, _)) => return Err(Breach::OldPosition(filter)),
            Some((Fit::Allowed, index)) => index,
            None => {
                self.0.push(Trail::new(request));
                self.0.len() - 1
            }
        };
        let trail = &mut self.0[index];
        trail.readers.push(reader);
        trail.is_reading = true;
        trail.was_resumed |= !is_first_run;
        if !is_first_run && !trail.positions.contains(&position) {
            trail.positions.push(position);
        }
        Ok(())
    }

    pub(super) fn stop(&mut self, reader: SubscriptionId) {
        self.update(reader, |it| {
            it.is_reading &= it.readers.last() != Some(&reader)
        });
    }

    pub(super) fn stop_all(&mut self) {
        for trail in &mut self.0 {
            (trail.readers, trail.is_reading) = (Vec::new(), false);
        }
    }

    /// Whether a crash would now make the next run of this reader a first one.
    pub(super) fn lacks_a_position(&self, reader: SubscriptionId) -> bool {
        (self.0.iter()).any(|it| it.readers.contains(&reader) && !it.has_durable_position())
    }

    pub(super) fn handle_commit(&mut self, reader: SubscriptionId) {
        self.update(reader, |trail| trail.has_commit = true);
    }

    pub(super) fn add_requested(&mut self, reader: SubscriptionId, position: &[u8]) {
        self.update(reader, |it| it.positions.extend(fingerprint_of(position)));
    }

    pub(super) fn add_taken(&mut self, reader: SubscriptionId, position: &[u8]) {
        self.add_requested(reader, position);
        self.update(reader, |trail| trail.has_own_store = true);
    }

    pub(super) fn handle_stored(&mut self, reader: SubscriptionId, position: &[u8]) {
        let position = fingerprint_of(position);
        self.update(reader, |trail| {
            let index = trail.positions.iter().rposition(|it| Some(*it) == position);
            trail.stored = trail.stored.max(index);
        });
    }

    fn update(&mut self, reader: SubscriptionId, change: impl FnOnce(&mut Trail)) {
        if let Some(trail) = self.0.iter_mut().find(|it| it.readers.contains(&reader)) {
            change(trail);
        }
    }
}

impl Trail {
    fn new(request: &Subscribe) -> Self {
        Self {
            realm: request.realm,
            filter: request.filter.clone(),
            sources: request.sources.clone(),
            readers: Vec::new(),
            is_reading: false,
            positions: Vec::new(),
            stored: None,
            was_resumed: false,
            has_own_store: false,
            has_commit: false,
        }
    }

    fn is_for(&self, request: &Subscribe) -> bool {
        (self.realm, &self.filter, &self.sources)
            == (request.realm, &request.filter, &request.sources)
    }

    fn has_durable_position(&self) -> bool {
        self.stored.is_some() || self.was_resumed
    }

    fn fit(&self, position: Fingerprint, is_first_run: bool, wants_history: bool) -> Fit {
        // The bed cannot see when the application's own transaction has become durable.
        let oldest = self.stored.filter(|_| !self.has_own_store).unwrap_or(0);
        // A reader that starts in the history again loses nothing, so it needs no first position.
        let may_start_again = is_first_run && wants_history && !self.has_commit;
        if self.positions[oldest..].contains(&position) {
            Fit::Exact
        } else if self.stored.is_none() || may_start_again {
            Fit::Allowed
        } else {
            Fit::Wrong
        }
    }
}

fn fingerprint(position: &wire::Positions) -> Fingerprint {
    Sha256::digest(position.encode()).into()
}

/// Takes a position as the driver stores it, with its realm and its filter around it.
fn fingerprint_of(bytes: &[u8]) -> Option<Fingerprint> {
    let position = wire::Positions::decode(unwrap_position(bytes)).ok()?;
    Some(fingerprint(&position))
}
