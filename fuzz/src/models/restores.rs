//! Checks what a station tells its readers after its store has returned to a backup (WIRE.md
//! section 9.11).
//!
//! The model follows the position of each stream as a subscriber does, and notes which entry that
//! position means. It knows nothing of the runs that the station draws.

use std::collections::BTreeMap;

use tidings::code::SkipReason;
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::wire::capability::HISTORY;
use tidings::wire::{
    Event, Frame, History, Position, Publication, ResumeOutcome, Skipped, Subscribe, Subscribed,
};
use tidings::{NodeId, RunId, WallMs};

use crate::harness::disk::Disk;
use crate::harness::peer::LINKS;
use crate::input::draft::realm;
use crate::models::mesh::FEED_ID;

/// The `peer` of a `skipped` frame that reports a restore.
const RESTORED: NodeId = NodeId::new([0xff; 32]);

/// A position that the station has handed out.
#[derive(Clone, Copy, Debug)]
struct Handed {
    position: Position,
    /// The serial number of its entry. See [`Disk::serial`].
    serial: u64,
    /// Whether its run is that of its entry, so that it lasts as long as that entry.
    is_lasting: bool,
}

#[derive(Debug, Default)]
struct Stream {
    resume: Option<Position>,
    /// How many positions the station had handed out by the request. A script can guess later ones.
    known: usize,
    /// The `since` of a paced subscription.
    since: Option<WallMs>,
    history: Option<History>,
    /// The run of its position.
    run: Option<RunId>,
    /// The entry before a hole that it must still be told of.
    hole: Option<u64>,
    /// Whether it has had the gap that must precede a last value in doubt.
    is_warned: bool,
}

#[derive(Debug, Default)]
pub struct Restores {
    /// The number of links that lead to peers.
    peers: usize,
    /// Whether each link has the capability `history`.
    has_history: [bool; LINKS],
    /// By link and request id.
    streams: BTreeMap<(usize, u64), Stream>,
    handed: Vec<Handed>,
}

impl Restores {
    pub fn new(peers: usize) -> Self {
        Self {
            peers,
            ..Self::default()
        }
    }

    /// Picks a position that the station has handed out, counted from the newest.
    pub fn pick(&self, choice: u8) -> Option<Position> {
        let back = usize::from(choice).checked_rem(self.handed.len())?;
        Some(self.handed.iter().nth_back(back)?.position)
    }

    /// A new link announces these capabilities.
    pub fn opened(&mut self, at: usize, bits: u64) {
        self.has_history[at] = bits & HISTORY != 0;
        self.streams.retain(|(link, _), _| *link != at);
    }

    /// Records a frame from a node or a peer.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        let (request, since, history): (&Subscribe<'_>, _, _) = match frame {
            Frame::Subscribe(request) => (request, None, None),
            Frame::SubscribePaced(paced) => (&paced.subscribe, Some(paced.since), paced.history),
            _ => return,
        };
        if request.realm == realm() && (at >= self.peers || request.id != FEED_ID) {
            self.streams.entry((at, request.id)).or_insert(Stream {
                resume: request.resume,
                known: self.handed.len(),
                since,
                history,
                ..Stream::default()
            });
        }
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>, disk: &Disk) -> Option<()> {
        let is_node = at >= self.peers;
        match frame {
            Frame::Subscribed(answer) => {
                self.check_resume(at, answer, disk);
                let stream = self.streams.get_mut(&(at, answer.id))?;
                let position = stream.start(answer, is_node, disk);
                if !matches!(answer.resume, ResumeOutcome::Resumed { .. }) {
                    self.hand(position, self.has_history[at], disk);
                }
            }
            Frame::Checkpoint(checkpoint) => {
                self.streams.get_mut(&(at, checkpoint.id))?.run = Some(checkpoint.position.run);
                // Its run can be that of the next entry.
                self.hand(checkpoint.position, false, disk);
            }
            Frame::Event(event) if event.offset == 0 => {
                self.streams.get(&(at, event.id))?.check_value(event, disk);
            }
            Frame::Event(event) => {
                self.streams
                    .get(&(at, event.id))?
                    .check_passed(event.offset);
                self.advance(at, event.id, event.offset, disk);
            }
            Frame::Progress(progress) => self.advance(at, progress.id, progress.offset, disk)?,
            Frame::Replayed(id) | Frame::CaughtUp(id) => {
                self.streams.get(&(at, *id))?.check_passed(u64::MAX);
            }
            Frame::Skipped(skipped) => {
                // A peer's position can claim a loss too.
                let may_be_lost = !disk.holes().is_empty() || self.peers > 0;
                assert!(
                    skipped.peer != Some(RESTORED) || may_be_lost,
                    "a restore is reported without one"
                );
                self.streams.get_mut(&(at, skipped.id))?.skip(skipped, disk);
            }
            _ => {}
        }
        Some(())
    }

    /// Checks the answer to a position that the station has handed out.
    fn check_resume(&self, at: usize, answer: &Subscribed, disk: &Disk) -> Option<()> {
        let stream = self.streams.get(&(at, answer.id))?;
        let from = stream.resume?;
        let handed = (self.handed[..stream.known].iter()).find(|it| it.position == from)?;
        let is_lost = disk.serial(from.offset) != Some(handed.serial);
        let removed = disk.store.contents().extent.removed;
        let ResumeOutcome::Expired { oldest } = answer.resume else {
            assert!(!is_lost, "{from:?} was lost, and is resumed in silence");
            return Some(());
        };
        let is_covered = !is_lost && removed <= from.offset;
        assert!(
            !(is_covered && handed.is_lasting && self.has_history[at]),
            "{from:?} has survived, and gives a gap"
        );
        // A subscriber would take the gap for the work of the retention.
        assert!(oldest <= removed + 1, "entry {oldest} is not the oldest");
        let shared = disk.entries_until(handed.serial).max(removed);
        assert!(
            stream.since != Some(WallMs::new(0)) || answer.position.offset <= shared,
            "the stream passes over the entries that replace the lost ones"
        );
        Some(())
    }

    fn advance(&mut self, at: usize, id: u64, offset: u64, disk: &Disk) -> Option<()> {
        let run = self.streams.get(&(at, id))?.run?;
        self.hand(Position { run, offset }, self.has_history[at], disk);
        Some(())
    }

    fn hand(&mut self, position: Position, is_lasting: bool, disk: &Disk) {
        let serial = disk.serial(position.offset).expect("a position in the log");
        match self.handed.iter_mut().find(|it| it.position == position) {
            Some(known) => {
                assert_eq!(known.serial, serial, "{position:?} means two entries");
                known.is_lasting |= is_lasting;
            }
            None => self.handed.push(Handed {
                position,
                serial,
                is_lasting,
            }),
        }
    }
}

impl Stream {
    /// Returns the position from which the subscriber would resume.
    fn start(&mut self, answer: &Subscribed, is_node: bool, disk: &Disk) -> Position {
        let (position, last) = match (answer.resume, self.resume) {
            (ResumeOutcome::Resumed { .. }, Some(from)) => (from, u64::MAX),
            // A history can start later than a hole that the store does not have yet.
            (ResumeOutcome::None, _) if self.history == Some(History::Since) => {
                (answer.position, disk.store.contents().extent.last)
            }
            // It starts at the end of the log, or has a gap up to the present.
            _ => (answer.position, 0),
        };
        let mut holes = disk.holes().iter().copied();
        self.hole = holes.find(|hole| is_node && (position.offset..last).contains(hole));
        self.is_warned = matches!(answer.resume, ResumeOutcome::Expired { .. });
        self.run = Some(position.run);
        position
    }

    fn skip(&mut self, skipped: &Skipped, disk: &Disk) {
        let removed = disk.store.contents().extent.removed;
        let is_removed = |hole| skipped.count == 0 && hole < removed;
        self.hole
            .take_if(|hole| skipped.peer == Some(RESTORED) || is_removed(*hole));
        self.is_warned |= skipped.reason == SkipReason::PeerInterrupted;
    }

    fn check_passed(&self, offset: u64) {
        assert!(
            self.hole.is_none_or(|hole| offset <= hole),
            "a stream passes a restore in silence: {self:?}"
        );
    }

    /// Checks a last value. One with a time to live may only say that its topic was cleared.
    fn check_value(&self, event: &Event<'_>, disk: &Disk) {
        let value = Publication::parse(event.publication, FAKE_PROFILE).expect("admitted");
        let newest = disk.log.iter().rfind(|it| it.object == event.publication);
        let hole = disk.holes().last();
        let is_in_doubt = newest
            .zip(hole)
            .is_some_and(|(it, hole)| it.number <= *hole);
        assert!(
            !is_in_doubt || self.is_warned || value.ttl_ms.is_some(),
            "a value from before a restore comes without a gap"
        );
    }
}
