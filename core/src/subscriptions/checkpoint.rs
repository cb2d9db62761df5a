//! The positions from which a later run resumes: station offsets and the progress of each lane.
//!
//! A station offset is safe to commit only after the reader has taken everything before it. A
//! checkpoint pairs the offsets with the end of the queue at a moment when no lane holds a fact. It
//! becomes usable when the reader passes that end. An older checkpoint only costs a longer replay,
//! because the lane positions filter out duplicates.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::holes::find;
use super::types::{Fact, MAX_RESUMED_STATIONS, Sequence, StationOffset};
use crate::NodeId;
use crate::inbound::continuity::read_by;
use crate::inbound::epoch_guess::EpochGuess;
use crate::inbound::lane::Offer;
use crate::notice::{Item, Notice};
use crate::time::{Now, WallMs};
use crate::wire::{LanePosition, Positions, StationPosition};

/// The number of items between checkpoints of a queue that never runs empty.
const INTERVAL: u64 = 256;
const MAX_CHECKPOINTS: usize = 16;
/// The maximum number of CBOR items for the lanes of one commit. The decoder accepts a few more.
const MAX_CBOR_ITEMS: usize = 126_000;

#[derive(Debug)]
struct Checkpoint {
    /// Everything up to `offsets` lies before this queue position.
    end: u64,
    offsets: Vec<StationOffset>,
}

#[derive(Debug)]
pub(super) struct Checkpoints {
    recent: VecDeque<Checkpoint>,
    /// Positions without a lane: those of an earlier run, and all of them after the stream ends.
    saved: BTreeMap<NodeId, Vec<LanePosition>>,
    /// The earlier run's positions in the epochs for which their lanes have no room.
    older: BTreeMap<(NodeId, u64), Vec<LanePosition>>,
}

impl Checkpoints {
    pub(super) fn new(now: Now, earlier: &Positions) -> Self {
        let saved = by_publisher(earlier.lanes());
        let offsets = earlier.stations().iter().map(|saved| StationOffset {
            station: saved.station,
            mesh: saved.mesh,
            position: saved.position,
            read_until: read_by(now, saved.from),
        });
        let offsets = offsets.take(MAX_RESUMED_STATIONS).collect();
        let recent = VecDeque::from([Checkpoint { end: 0, offsets }]);
        Self {
            recent,
            saved,
            older: BTreeMap::new(),
        }
    }

    /// Replaces the saved positions.
    pub(super) fn save(&mut self, lanes: &[LanePosition]) {
        self.saved = by_publisher(lanes);
    }

    /// Removes the saved positions of a new lane and returns those of its two greatest epochs.
    pub(super) fn take_saved(&mut self, publisher: &NodeId, topic: &str) -> Vec<LanePosition> {
        let Some(lanes) = self.saved.get_mut(publisher) else {
            return Vec::new();
        };
        let mut taken: Vec<_> = lanes.extract_if(.., |lane| *lane.topic == *topic).collect();
        if lanes.is_empty() {
            self.saved.remove(publisher);
        }
        for lane in taken.drain(..taken.len().saturating_sub(2)) {
            let key = (lane.publisher, lane.epoch);
            self.older.entry(key).or_default().push(lane);
        }
        taken
    }

    /// Whether the earlier run has read a fact whose epoch its lane does not know.
    #[inline]
    pub(super) fn was_read(&self, fact: &Fact) -> bool {
        covers(
            self.older.get(&(fact.key.publisher, fact.offer.epoch)),
            fact,
        )
    }

    /// Like `was_read`, for a fact that may have no lane yet.
    pub(super) fn was_saved(&self, fact: &Fact) -> bool {
        self.was_read(fact) || covers(self.saved.get(&fact.key.publisher), fact)
    }

    /// Adds the starting offset of a new station to the existing checkpoints.
    pub(super) fn add_station(&mut self, start: StationOffset) {
        for Checkpoint { offsets, .. } in &mut self.recent {
            if offsets.iter().all(|known| known.station != start.station) {
                offsets.push(start);
            }
        }
    }

    pub(super) fn is_due(&self, end: u64) -> bool {
        end.saturating_sub(self.recent.back().map_or(0, |last| last.end)) >= INTERVAL
    }

    pub(super) fn record(&mut self, end: u64, offsets: Vec<StationOffset>) {
        if self.recent.back().is_some_and(|last| last.end == end) {
            self.recent.pop_back();
        }
        if self.recent.len() >= MAX_CHECKPOINTS {
            // Keep every second checkpoint. The first may be the only usable one.
            self.recent = self.recent.drain(..).step_by(2).collect();
        }
        self.recent.push_back(Checkpoint { end, offsets });
    }

    /// Returns the newest offsets that a reader at `position` has passed, with the queue position
    /// that they cover. Discards older ones.
    pub(super) fn stations_before(
        &mut self,
        position: u64,
        wall_time: impl Fn(Now) -> WallMs,
    ) -> (Vec<StationPosition>, u64) {
        while self.recent.get(1).is_some_and(|next| next.end <= position) {
            self.recent.pop_front();
        }
        let first = self.recent.front();
        let offsets = first.into_iter().flat_map(|first| &first.offsets);
        let stations = offsets.map(|offset| StationPosition {
            station: offset.station,
            mesh: offset.mesh,
            position: offset.position,
            from: wall_time(offset.read_until),
        });
        (stations.collect(), first.map_or(0, |first| first.end))
    }

    /// Fixes the wall times of the offsets, for a subscription that no station feeds any more.
    pub(super) fn fix_times(&mut self, wall_time: impl Fn(Now) -> WallMs) {
        for offset in self.recent.iter_mut().flat_map(|c| &mut c.offsets) {
            offset.read_until.wall = wall_time(offset.read_until);
        }
    }

    /// Whether the earlier run had a position for this publisher that no lane has taken yet.
    pub(super) fn has_saved(&self, publisher: &NodeId) -> bool {
        self.saved.contains_key(publisher)
    }

    /// Starts a commit with the positions that carry over from the earlier run.
    pub(super) fn saved_positions(&self) -> LanePositions<'_> {
        let mut positions = LanePositions::default();
        for lane in self.saved.values().flatten() {
            positions.add(
                (lane.publisher, &lane.topic, lane.epoch),
                lane.seq,
                &lane.untold,
            );
        }
        positions
    }

    pub(super) fn memory(&self) -> usize {
        let offsets: usize = self.recent.iter().map(|c| c.offsets.capacity()).sum();
        let saved = self.saved.values().chain(self.older.values()).flatten();
        offsets * size_of::<StationOffset>()
            + saved.map(|l| size_of_val(l) + l.topic.len()).sum::<usize>()
            + self.recent.capacity() * size_of::<Checkpoint>()
            + size_of::<Self>()
    }
}

/// Whether one of its publisher's positions has passed a fact.
#[inline]
fn covers(lanes: Option<&Vec<LanePosition>>, fact: &Fact) -> bool {
    let Offer {
        epoch,
        seq,
        anycast,
        ..
    } = fact.offer;
    lanes.into_iter().flatten().any(|lane| {
        let is_covered =
            lane.epoch == epoch && seq <= lane.seq && find(&lane.untold, seq).is_none();
        is_covered && *lane.topic == *fact.delivery.topic() && !anycast
    })
}

fn by_publisher(lanes: &[LanePosition]) -> BTreeMap<NodeId, Vec<LanePosition>> {
    let mut map: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for lane in lanes {
        map.entry(lane.publisher).or_default().push(lane.clone());
    }
    map
}

/// Whether an item concerns numbers that its lane has already passed. A commit cannot exclude it.
pub(super) fn must_be_read_first(item: &Item) -> bool {
    match item {
        Item::Fact(fact) => fact.late(),
        Item::Notice(notice) => matches!(
            **notice,
            Notice::Dropped { .. } | Notice::Conflict { .. } | Notice::Resynced { .. }
        ),
    }
}

/// Collects the lane positions of one commit.
#[derive(Debug, Default)]
pub(super) struct LanePositions<'a> {
    lanes: BTreeMap<Sequence<'a>, LanePosition>,
    cbor_items: usize,
}

impl<'a> LanePositions<'a> {
    /// Adds a sequence that has reached `seq`. A guessed epoch means nothing to the next run and is
    /// left out.
    pub(super) fn add(&mut self, sequence: Sequence<'a>, seq: u64, unreported: &[(u64, u64)]) {
        let (publisher, topic, epoch) = sequence;
        let cbor_items = self.cbor_items + LanePosition::items(unreported.len());
        if epoch != 0 && !EpochGuess::made_up(epoch) && cbor_items <= MAX_CBOR_ITEMS {
            let position = LanePosition {
                publisher,
                topic: topic.into(),
                epoch,
                seq,
                untold: unreported.to_vec(),
            };
            self.lanes.insert(sequence, position);
            self.cbor_items = cbor_items;
        }
    }

    /// Moves a position back to just before an item that the reader has not taken.
    pub(super) fn exclude(&mut self, item: &'a Item) {
        let (sequence, seq) = match item {
            Item::Fact(fact) => match fact.epoch().filter(|_| !fact.anycast()) {
                Some(epoch) => ((fact.publisher(), fact.topic(), epoch), fact.seq()),
                None => return,
            },
            Item::Notice(notice) => match &**notice {
                Notice::Skipped { of, first: seq, .. } | Notice::Unopened { of, seq, .. } => {
                    ((of.publisher, of.topic.as_str(), of.epoch), *seq)
                }
                _ => return,
            },
        };
        self.move_before(sequence, seq);
    }

    /// Moves a position back to just before `seq`.
    pub(super) fn move_before(&mut self, sequence: Sequence<'a>, seq: u64) {
        if let Some(lane) = self.lanes.get_mut(&sequence) {
            lane.seq = lane.seq.min(seq.saturating_sub(1));
        }
    }

    pub(super) fn finish(mut self) -> Vec<LanePosition> {
        for lane in self.lanes.values_mut() {
            // `exclude` may have moved the position below an unreported range.
            lane.untold.retain_mut(|(first, last)| {
                *last = (*last).min(lane.seq);
                first <= last
            });
        }
        self.lanes.into_values().collect()
    }
}
