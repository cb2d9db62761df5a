//! Encodes and decodes the positions that a subscriber saves in order to resume after a restart
//! (WIRE.md section 11).
//!
//! They say how far it has read at each station, and in each *lane*, which is one publisher's
//! numbered publications on one topic.

mod packed;
pub(crate) mod wrapper;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use self::wrapper::Wrapper;
use super::cbor::{self, CborFault, MAX_ITEMS, Reader, Sink, Value, Writer};
use super::fields::{self, MAX_UNREPORTED};
use super::frames::{Position, write_position};
use crate::NodeId;
use crate::base::time::WallMs;
use crate::collections::bulk::Bulk;
use crate::topic::check_topic;

/// The delivery position in one publisher's sequence on one topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LanePosition {
    /// The publisher.
    pub publisher: NodeId,
    /// The topic.
    pub topic: Box<str>,
    /// The sequence's epoch.
    pub epoch: u64,
    /// Every number up to this one was delivered or reported, except those in `untold`. Zero if
    /// there is none.
    pub seq: u64,
    /// Inclusive ranges in `1..=seq` that were neither delivered nor reported, because the node
    /// joined mid-sequence. They ascend and are not adjacent. A subscription to history also lists
    /// its skipped numbers, and only it can have more than 16 ranges.
    pub untold: Vec<(u64, u64)>,
}

impl LanePosition {
    fn view(&self) -> LaneView<'_> {
        LaneView {
            publisher: &self.publisher,
            topic: &self.topic,
            epoch: self.epoch,
            seq: self.seq,
            untold: &self.untold,
        }
    }

    fn order(&self) -> (&NodeId, &str, u64) {
        (&self.publisher, &self.topic, self.epoch)
    }

    fn before(&self, other: &Self) -> bool {
        self.order() < other.order()
    }
}

/// The read position at one station.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StationPosition {
    /// The station.
    pub station: NodeId,
    /// The station's mesh id.
    pub mesh: [u8; 32],
    /// The position to resume from.
    pub position: Position,
    /// Everything the station accepted before this time was received. If resuming fails, the gap
    /// starts here.
    pub from: WallMs,
}

impl StationPosition {
    fn before(&self, other: &Self) -> bool {
        self.station < other.station
    }
}

/// The reason saved positions cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum PositionsFault {
    /// A value has the wrong type or range, or a list is unsorted or has duplicates.
    BadField,
    /// The version is not 1, nor 2 with packed lanes, nor 3 with a valid realm and filter.
    BadVersion,
    /// The bytes are not canonical CBOR.
    Cbor(CborFault),
    /// A key is missing.
    MissingField,
    /// The top-level value is not a map.
    NotAMap,
    /// The map has an unknown key.
    UnknownField,
}

impl PositionsFault {
    /// Returns the code used in WIRE.md.
    pub const fn text(self) -> &'static str {
        match self {
            Self::BadField => "bad_field",
            Self::BadVersion => "bad_version",
            Self::Cbor(fault) => fault.text(),
            Self::MissingField => "missing_field",
            Self::NotAMap => "not_a_map",
            Self::UnknownField => "unknown_field",
        }
    }
}

impl fmt::Display for PositionsFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

impl core::error::Error for PositionsFault {}

/// Lane and station positions, sorted and without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Positions {
    layout: PositionsLayout,
    lanes: Bulk<LanePosition>,
    stations: Vec<StationPosition>,
    /// The lowest and the greatest epoch of the sequences for which there was no room.
    evicted: Option<(u64, u64)>,
    /// For each lane, when the last of its publications expires.
    expiries: Option<Vec<WallMs>>,
    /// The state of the publishers' proofs, which only their checker reads.
    proofs: Vec<u8>,
    /// Present if an endpoint has stored the positions.
    pub(crate) wrapper: Option<Wrapper>,
}

/// How a position stores its lanes. The number is its version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PositionsLayout {
    /// An array of maps, which every release reads.
    #[default]
    Listed = 1,
    /// One byte string, which holds any number of lanes.
    Packed = 2,
}

impl PositionsLayout {
    /// The first layout that has room for these lanes and stations.
    pub(crate) fn fitting<'a>(
        lanes: impl Iterator<Item = LaneView<'a>>,
        stations: &[StationPosition],
    ) -> Self {
        // The CBOR items of the outer map with all its keys, of a station and of a lane.
        const OUTER: usize = 15;
        const STATION: usize = 13;
        const LANE: usize = 11;

        let ranges = lanes.map(|lane| lane.untold.len());
        let items = ranges.map(|ranges| LANE + 2 * (ranges + usize::from(ranges > MAX_UNREPORTED)));
        match OUTER + STATION * stations.len() + items.sum::<usize>() <= MAX_ITEMS as usize {
            true => Self::Listed,
            false => Self::Packed,
        }
    }

    /// The layout of encoded positions, which their first key shows.
    pub(crate) fn of(encoded: &[u8]) -> Self {
        let mut reader = Reader::new(encoded);
        match reader.map().and_then(|_| reader.text()) {
            Some("packed") => Self::Packed,
            _ => Self::Listed,
        }
    }
}

/// A [`LanePosition`] that borrows its contents.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LaneView<'a> {
    pub(crate) publisher: &'a NodeId,
    pub(crate) topic: &'a str,
    pub(crate) epoch: u64,
    pub(crate) seq: u64,
    pub(crate) untold: &'a [(u64, u64)],
}

impl Positions {
    /// Sorts and deduplicates both lists. The furthest position wins for a lane, and the later one
    /// for a station.
    pub fn new(mut lanes: Vec<LanePosition>, mut stations: Vec<StationPosition>) -> Self {
        lanes.sort_unstable_by(|a, b| a.order().cmp(&b.order()).then(b.seq.cmp(&a.seq)));
        lanes.dedup_by(|later, earlier| later.order() == earlier.order());
        stations.reverse();
        crate::collections::sort::by_key(&mut stations, |station| station.station);
        stations.dedup_by_key(|station| station.station);
        Self {
            layout: PositionsLayout::fitting(lanes.iter().map(LanePosition::view), &stations),
            lanes: Bulk(lanes),
            stations,
            ..Self::default()
        }
    }

    /// The lanes by publisher, topic and epoch.
    pub fn lanes(&self) -> &[LanePosition] {
        &self.lanes
    }

    /// The stations by id.
    pub fn stations(&self) -> &[StationPosition] {
        &self.stations
    }

    /// The lowest and the greatest epoch of the sequences for which there was no room.
    #[doc(hidden)]
    pub fn evicted(&self) -> Option<(u64, u64)> {
        self.evicted
    }

    /// For each lane, when the last of its publications expires. Only large positions have this.
    #[doc(hidden)]
    pub fn expiries(&self) -> Option<&[WallMs]> {
        self.expiries.as_deref()
    }

    /// The state of the publishers' proofs. It is empty without tallies.
    #[doc(hidden)]
    pub fn proofs(&self) -> &[u8] {
        &self.proofs
    }

    /// Clears all read times if any lies after `wall`. The clock was then set back by an unknown
    /// amount.
    pub(crate) fn read_at(&mut self, wall: WallMs) {
        if self.stations.iter().any(|of| of.from > wall) {
            for of in &mut self.stations {
                of.from = WallMs::new(0);
            }
        }
    }

    /// Encodes the positions for storage.
    pub fn encode(&self) -> Vec<u8> {
        let bytes = encode_positions(
            self.layout,
            self.lanes.iter().map(LanePosition::view),
            &self.stations,
            self.evicted,
            self.expiries(),
            &self.proofs,
        );
        match &self.wrapper {
            Some(wrapper) => wrapper.wrap(bytes),
            None => bytes,
        }
    }

    /// Decodes the output of [`encode`](Self::encode), or the bytes of an endpoint's
    /// [`Store::Position`](crate::endpoint::Store::Position).
    ///
    /// # Errors
    /// The bytes are corrupt or have another version.
    pub fn decode(bytes: &[u8]) -> Result<Self, PositionsFault> {
        let Some((wrapper, position)) = Wrapper::split(bytes) else {
            return Self::decode_unwrapped(bytes);
        };
        cbor::check(bytes, false).map_err(PositionsFault::Cbor)?;
        let mut positions = Self::decode_unwrapped(position)?;
        positions.wrapper = Some(wrapper);
        Ok(positions)
    }

    fn decode_unwrapped(bytes: &[u8]) -> Result<Self, PositionsFault> {
        cbor::check(bytes, false).map_err(PositionsFault::Cbor)?;
        let entries = Reader::new(bytes).entries();
        let entries = entries.ok_or(PositionsFault::NotAMap)?;
        let mut version = None;
        let mut all = entries;
        while let Some(entry) = all.next_entry() {
            let (key, value) = entry.ok_or(PositionsFault::BadField)?;
            if key == b"version" {
                version = Some(value);
            }
        }
        let layout = match version.ok_or(PositionsFault::MissingField)? {
            Value::Unsigned(1) => PositionsLayout::Listed,
            Value::Unsigned(2) if PositionsLayout::of(bytes) == PositionsLayout::Packed => {
                PositionsLayout::Packed
            }
            _ => return Err(PositionsFault::BadVersion),
        };
        let (mut lanes, mut stations, mut evicted, mut expiries) = (None, None, None, None);
        let (mut all, mut proofs) = (entries, Vec::new());
        while let Some(Some(entry)) = all.next_entry() {
            match entry {
                (b"version", _) => {}
                (b"lanes", value) => lanes = Some(list(value, lane, LanePosition::before)?),
                (b"packed", value) if layout == PositionsLayout::Packed => {
                    let read = value.bytes().and_then(packed::read);
                    lanes = Some(read.ok_or(PositionsFault::BadField)?);
                }
                (b"proofs", value) => {
                    let bytes = value.bytes().filter(|bytes| !bytes.is_empty());
                    proofs = bytes.ok_or(PositionsFault::BadField)?.to_vec();
                }
                (b"evicted", value) => evicted = Some(span(value).ok_or(PositionsFault::BadField)?),
                (b"expires", value) => {
                    expiries = Some(times(value).ok_or(PositionsFault::BadField)?);
                }
                (b"stations", value) => {
                    stations = Some(list(value, station, StationPosition::before)?);
                }
                _ => return Err(PositionsFault::UnknownField),
            }
        }
        let (lanes, stations) = lanes.zip(stations).ok_or(PositionsFault::MissingField)?;
        if expiries
            .as_ref()
            .is_some_and(|all| all.len() != lanes.len())
        {
            return Err(PositionsFault::BadField);
        }
        Ok(Self {
            layout,
            lanes: Bulk(lanes),
            stations,
            evicted,
            expiries,
            proofs,
            wrapper: None,
        })
    }
}

/// Encodes positions whose lists are sorted and without duplicates.
pub(crate) fn encode_positions<'a>(
    layout: PositionsLayout,
    lanes: impl Iterator<Item = LaneView<'a>> + Clone,
    stations: &[StationPosition],
    evicted: Option<(u64, u64)>,
    expiries: Option<&[WallMs]>,
    proofs: &[u8],
) -> Vec<u8> {
    let count = lanes.clone().count();
    let lane_bytes = match layout {
        PositionsLayout::Listed => 152 * count,
        PositionsLayout::Packed => packed::len(lanes.clone()),
    };
    let other_bytes = 128 + 8 * count + 160 * stations.len() + proofs.len();
    let mut out = Vec::with_capacity(lane_bytes + other_bytes);
    let w = &mut Writer::new(&mut out);
    let optional = [!proofs.is_empty(), evicted.is_some(), expiries.is_some()];
    w.map(3 + optional.into_iter().filter(|is_set| *is_set).count());
    match layout {
        PositionsLayout::Listed => write_listed(w.text("lanes").array(count), lanes),
        PositionsLayout::Packed => packed::write(w.text("packed").bytes_head(lane_bytes), lanes),
    }
    if !proofs.is_empty() {
        w.text("proofs").bytes(proofs);
    }
    if let Some(epochs) = evicted {
        write_ranges(w.text("evicted"), &[epochs]);
    }
    if let Some(expiries) = expiries {
        w.text("expires").bytes_head(8 * expiries.len());
        for time in expiries {
            w.raw(&time.as_millis().to_be_bytes());
        }
    }
    w.text("version").unsigned(layout as u64);
    w.text("stations").array(stations.len());
    for station in stations {
        w.map(4).text("from").unsigned(station.from.as_millis());
        w.text("mesh").bytes(&station.mesh);
        w.text("station").bytes(station.station.as_bytes());
        write_position(w.text("position"), station.position);
    }
    out
}

fn write_listed<'a>(w: &mut Writer<'_, Vec<u8>>, lanes: impl Iterator<Item = LaneView<'a>>) {
    for lane in lanes {
        let (untold, more) = lane.untold.split_at(lane.untold.len().min(MAX_UNREPORTED));
        w.map(5 + usize::from(!more.is_empty()));
        w.text("seq").unsigned(lane.seq);
        w.text("epoch").unsigned(lane.epoch);
        w.text("topic").text(lane.topic);
        write_ranges(w.text("untold"), untold);
        w.text("publisher").bytes(lane.publisher.as_bytes());
        if !more.is_empty() {
            write_ranges(w.text("untold_more"), more);
        }
    }
}

fn write_ranges(w: &mut Writer<'_, impl Sink>, ranges: &[(u64, u64)]) {
    w.array(2 * ranges.len());
    for (first, last) in ranges {
        w.unsigned(*first).unsigned(*last);
    }
}

/// An array whose items are well formed and strictly sorted.
fn list<T>(
    value: Value<'_>,
    read: fn(Value<'_>) -> Option<T>,
    before: fn(&T, &T) -> bool,
) -> Result<Vec<T>, PositionsFault> {
    items(value, read)
        .filter(|items| items.is_sorted_by(before))
        .ok_or(PositionsFault::BadField)
}

fn items<T>(value: Value<'_>, read: fn(Value<'_>) -> Option<T>) -> Option<Vec<T>> {
    let Value::Array(bytes) = value else {
        return None;
    };
    let mut reader = Reader::new(bytes);
    (0..reader.array()?)
        .map(|_| read(reader.value()?))
        .collect()
}

fn ranges(value: Value<'_>) -> Option<Vec<(u64, u64)>> {
    let numbers = items(value, fields::id)?;
    let (ranges, []) = numbers.as_chunks() else {
        return None;
    };
    Some(ranges.iter().map(|[first, last]| (*first, *last)).collect())
}

fn span(value: Value<'_>) -> Option<(u64, u64)> {
    match ranges(value)?[..] {
        [(first, last)] if first <= last => Some((first, last)),
        _ => None,
    }
}

fn times(value: Value<'_>) -> Option<Vec<WallMs>> {
    let (times, []) = value.bytes()?.as_chunks() else {
        return None;
    };
    let time = |bytes: &[u8; 8]| WallMs::new(u64::from_be_bytes(*bytes));
    Some(times.iter().map(time).collect())
}

/// Joins and validates the two parts of [`LanePosition::untold`].
fn join(
    mut all: Vec<(u64, u64)>,
    more: Option<Vec<(u64, u64)>>,
    seq: u64,
) -> Option<Vec<(u64, u64)>> {
    let fits = match &more {
        Some(more) => all.len() == MAX_UNREPORTED && !more.is_empty(),
        None => all.len() <= MAX_UNREPORTED,
    };
    all.extend(more.into_iter().flatten());
    (fits && are_valid(&all, seq)).then_some(all)
}

/// Whether ranges ascend, do not touch, and end by `seq`.
fn are_valid(all: &[(u64, u64)], seq: u64) -> bool {
    let apart = all.is_sorted_by(|one, next| one.1.saturating_add(1) < next.0);
    let rise = all.iter().all(|(first, last)| first <= last);
    let below = all.last().is_none_or(|(_, last)| *last <= seq);
    apart && rise && below
}

fn lane(value: Value<'_>) -> Option<LanePosition> {
    let mut entries = value.entries()?;
    let (mut seq, mut epoch, mut topic, mut publisher) = (None, None, None, None);
    let (mut untold, mut more) = (None, None);
    while let Some(entry) = entries.next_entry() {
        match entry? {
            (b"seq", value) => seq = Some(fields::uint(value)?),
            (b"epoch", value) => epoch = Some(fields::id(value)?),
            (b"topic", value) => {
                let text = value.text()?;
                check_topic(text).ok()?;
                topic = Some(text.into());
            }
            (b"untold", value) => untold = Some(ranges(value)?),
            (b"untold_more", value) => more = Some(ranges(value)?),
            (b"publisher", value) => publisher = Some(NodeId::new(*value.array_of()?)),
            _ => return None,
        }
    }
    Some(LanePosition {
        publisher: publisher?,
        topic: topic?,
        epoch: epoch?,
        seq: seq?,
        untold: join(untold?, more, seq?)?,
    })
}

fn station(value: Value<'_>) -> Option<StationPosition> {
    let mut entries = value.entries()?;
    let (mut from, mut mesh, mut station, mut position) = (None, None, None, None);
    while let Some(entry) = entries.next_entry() {
        match entry? {
            (b"from", value) => from = Some(WallMs::new(fields::uint(value)?)),
            (b"mesh", value) => mesh = Some(*value.array_of()?),
            (b"station", value) => station = Some(NodeId::new(*value.array_of()?)),
            (b"position", value) => position = Some(fields::position(value)?),
            _ => return None,
        }
    }
    Some(StationPosition {
        station: station?,
        mesh: mesh?,
        position: position?,
        from: from?,
    })
}

#[cfg(test)]
mod tests;
