//! Compares the frames of a station with the log that its store has committed (WIRE.md 9.11).

use std::collections::{BTreeMap, BTreeSet};

use tidings::code::OutcomeCode;
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::wire::{
    Event, Frame, History, Position, Publication, ResumeOutcome, Route, Subscribe, Subscribed,
};
use tidings::{WallMs, topic};

use crate::harness::disk::{Disk, Stored};
use crate::input::draft::realm;
use crate::models::mesh::FEED_ID;
use crate::models::restores::Restores;

/// One subscription to the kept realm.
#[derive(Debug)]
struct Stream {
    filter: String,
    resume: Option<Position>,
    history: Option<(History, WallMs)>,
    /// A peer does not get the entries that came from other peers.
    is_peer: bool,
    /// The last entry of the log when the request arrived.
    end: u64,
    /// The offset of the last event, or the start of the stream.
    offset: u64,
    /// The greatest offset of an `event` or a `progress`.
    confirmed: u64,
    /// The publications that `skipped` has counted since the last event.
    skipped: u64,
    /// The topics whose last value was sent.
    last_values: BTreeSet<String>,
    is_replayed: bool,
    /// The `log_sync` frames that no `replayed` has answered.
    syncs: u64,
}

#[derive(Debug)]
pub struct Kept {
    pub disk: Disk,
    /// Present if each start of the station has fresh entropy, as a restore requires.
    pub restores: Option<Restores>,
    /// The sum of the wall clock's steps back. Stored times never fall, so they may be that much
    /// later than the times that they stand for.
    pub set_back_ms: u64,
    /// The number of links that lead to peers.
    peers: usize,
    /// By link and request id.
    streams: BTreeMap<(usize, u64), Stream>,
    published: BTreeMap<(usize, u64), Vec<u8>>,
}

impl Kept {
    pub fn new(disk: Disk, peers: usize) -> Self {
        Self {
            disk,
            restores: None,
            set_back_ms: 0,
            peers,
            streams: BTreeMap::new(),
            published: BTreeMap::new(),
        }
    }

    /// A new link announces these capabilities.
    pub fn opened(&mut self, at: usize, bits: u64) {
        if let Some(restores) = &mut self.restores {
            restores.opened(at, bits);
        }
    }

    /// Records a frame from a peer. `is_genuine` says whether a script has signed an object.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>, is_genuine: impl Fn(&[u8]) -> bool) {
        if let Some(restores) = &mut self.restores {
            restores.arrived(at, frame);
        }
        match frame {
            Frame::Subscribe(request) => self.subscribe(at, request, None),
            Frame::SubscribePaced(request) => {
                let history = request.history.map(|start| (start, request.since));
                self.subscribe(at, &request.subscribe, history);
            }
            Frame::LogSync(id) => {
                let stream = self.streams.entry((at, *id));
                stream.and_modify(|stream| stream.syncs += 1);
            }
            Frame::Publish(publish) => {
                let must_store = publish.route == Route::All && is_genuine(publish.publication);
                // An empty object reserves the id, because a second use ends the link.
                let object = if must_store { publish.publication } else { &[] };
                let place = self.published.entry((at, publish.id));
                place.or_insert_with(|| object.to_vec());
            }
            _ => {}
        }
    }

    fn subscribe(
        &mut self,
        at: usize,
        request: &Subscribe<'_>,
        history: Option<(History, WallMs)>,
    ) {
        let is_peer = at < self.peers;
        if request.realm != realm() || is_peer && request.id == FEED_ID {
            return;
        }
        self.streams.entry((at, request.id)).or_insert(Stream {
            filter: request.filter.to_owned(),
            resume: request.resume,
            history,
            is_peer,
            end: self.disk.store.contents().extent.last,
            offset: 0,
            confirmed: 0,
            skipped: 0,
            last_values: BTreeSet::new(),
            is_replayed: false,
            syncs: 0,
        });
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) -> Option<()> {
        if let Some(restores) = &mut self.restores {
            restores.wrote(at, frame, &self.disk);
        }
        let (log, streams) = (&self.disk.log[..], &mut self.streams);
        match frame {
            // A peer may use the id of a refused publication again.
            Frame::Published(answer) if answer.outcome == OutcomeCode::Refused => {
                self.published.remove(&(at, answer.id));
            }
            Frame::Published(answer) => {
                let object = self.published.get(&(at, answer.id));
                let object = object.filter(|object| !object.is_empty())?;
                assert!(
                    answer.outcome == OutcomeCode::Routed
                        && log.iter().any(|stored| stored.object == *object),
                    "{answer:?} before the commit"
                );
            }
            Frame::Subscribed(answer) => {
                let removed = self.disk.store.contents().extent.removed;
                let stream = streams.get_mut(&(at, answer.id))?;
                stream.start(answer, log, removed, self.set_back_ms);
            }
            Frame::Event(event) => streams.get_mut(&(at, event.id))?.event(event, log),
            Frame::Progress(progress) => {
                let stream = streams.get_mut(&(at, progress.id))?;
                stream.confirm(progress.offset, log);
            }
            Frame::Skipped(skipped) => {
                let stream = streams.get_mut(&(at, skipped.id))?;
                stream.skipped = match skipped.count {
                    0 => u64::MAX,
                    count => stream.skipped.saturating_add(count),
                };
            }
            Frame::Replayed(id) => {
                let stream = streams.get_mut(&(at, *id))?;
                if !stream.owes_replayed() {
                    stream.syncs = stream.syncs.checked_sub(1).expect("`replayed` is owed");
                }
                assert!(stream.confirmed >= stream.end, "`replayed` comes early");
                stream.is_replayed = true;
            }
            Frame::CaughtUp(id) => {
                let stream = streams.get(&(at, *id))?;
                assert!(!stream.owes_replayed(), "`caught_up` precedes `replayed`");
            }
            _ => {}
        }
        Some(())
    }

    /// A link ended, and its requests with it.
    pub fn ended(&mut self, at: usize) {
        self.streams.retain(|(link, _), _| *link != at);
        self.published.retain(|(link, _), _| *link != at);
    }
}

impl Stream {
    fn owes_replayed(&self) -> bool {
        self.history.is_some() && !self.is_replayed
    }

    fn matches(&self, stored: &Stored) -> bool {
        self.is_peer || topic::matches(&self.filter, &stored.topic)
    }

    fn start(&mut self, answer: &Subscribed, log: &[Stored], removed: u64, set_back_ms: u64) {
        self.offset = match (answer.resume, self.resume) {
            (ResumeOutcome::Resumed { .. }, Some(position)) => position.offset,
            _ => answer.position.offset,
        };
        match (self.resume, self.history) {
            (Some(_), _) => {}
            (None, Some((History::Since, since))) => {
                let is_passed =
                    |stored: &&Stored| (removed + 1..=self.offset).contains(&stored.number);
                let mut passed = log.iter().filter(is_passed);
                assert!(
                    passed.all(|stored| stored.stored_at.saturating_sub(set_back_ms) < since),
                    "the stream starts after `since`"
                );
            }
            (None, _) => assert!(self.offset >= self.end, "a live stream starts in the past"),
        }
    }

    fn event(&mut self, event: &Event<'_>, log: &[Stored]) {
        let publication = Publication::parse(event.publication, FAKE_PROFILE).expect("admitted");
        if publication.one {
            return;
        }
        let mut copies = log
            .iter()
            .filter(|stored| stored.object == event.publication);
        assert!(
            copies.any(|stored| event.offset == 0 || event.offset == stored.number),
            "the log has not committed this publication at offset {}",
            event.offset
        );
        if event.offset == 0 {
            let is_wanted = matches!(self.history, Some((History::Last, _)));
            assert!(is_wanted && !self.is_replayed, "a last value was not owed");
            let is_first = self.last_values.insert(publication.topic.to_owned());
            assert!(is_first, "a topic has two last values");
            return;
        }
        assert!(self.offset < event.offset, "an entry comes out of order");
        self.confirm(event.offset - 1, log);
        (self.offset, self.skipped) = (event.offset, 0);
        self.confirmed = self.confirmed.max(event.offset);
    }

    /// Checks that the stream has sent or skipped every entry up to `offset`.
    fn confirm(&mut self, offset: u64, log: &[Stored]) {
        let floor = self.history.map_or(WallMs::new(0), |(_, since)| since);
        let passed = log.iter().filter(|stored| {
            (self.offset + 1..=offset).contains(&stored.number)
                && self.matches(stored)
                && stored.expires_at >= floor
        });
        assert!(
            self.is_peer || passed.count() as u64 <= self.skipped,
            "entries up to {offset} are passed over in silence: {self:?}"
        );
        self.confirmed = self.confirmed.max(offset);
    }
}
