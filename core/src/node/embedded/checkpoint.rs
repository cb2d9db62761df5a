//! Encodes and decodes a *checkpoint*, the record of how far a subscription has read, so that an
//! embedded node can resume after a reboot.
//!
//! The format is that of WIRE.md section 11, and the code needs no allocator. A checkpoint has the
//! position at the station, and that in each *lane* (one publisher on one topic).
//!
//! Canonical CBOR fixes the order of the keys, so the reader expects them in that order.

use heapless::Vec;

use crate::topic::check_topic;
use crate::wire::cbor::{self, Reader, SliceSink, Writer};
use crate::wire::{MAX_UNREPORTED, NUMBER_LIMIT, Position, VERSION};
use crate::{NodeId, RunId, WallMs};

/// The read position at the station.
#[derive(Clone, Copy)]
pub(super) struct SavedStation {
    pub(super) station: NodeId,
    pub(super) mesh: [u8; 32],
    pub(super) position: Position,
    /// The subscriber has read everything that the station accepted before this time.
    pub(super) from: WallMs,
}

/// The progress of one epoch of one publisher on one topic.
pub(super) struct SavedLane<'a> {
    pub(super) publisher: NodeId,
    pub(super) topic: &'a str,
    pub(super) epoch: u64,
    pub(super) seq: u64,
    /// Ranges up to `seq` that were neither delivered nor reported.
    pub(super) untold: Vec<(u64, u64), MAX_UNREPORTED>,
}

impl<'a> SavedLane<'a> {
    /// The sort key of the format.
    fn key(&self) -> (NodeId, &'a str, u64) {
        (self.publisher, self.topic, self.epoch)
    }
}

/// Encodes a checkpoint. `lanes` may come in any order.
pub(super) fn write<'a>(
    sink: &mut SliceSink<'_>,
    lanes: &(impl Iterator<Item = SavedLane<'a>> + Clone),
    station: Option<SavedStation>,
) {
    let w = &mut Writer::new(sink);
    w.map(3).text("lanes").array(lanes.clone().count());
    let mut last = None;
    while let Some(lane) = lanes
        .clone()
        .filter(|lane| Some(lane.key()) > last)
        .min_by_key(SavedLane::key)
    {
        w.map(5).text("seq").unsigned(lane.seq);
        w.text("epoch").unsigned(lane.epoch);
        w.text("topic").text(lane.topic);
        w.text("untold").array(2 * lane.untold.len());
        for (first, last) in &lane.untold {
            w.unsigned(*first).unsigned(*last);
        }
        w.text("publisher").bytes(lane.publisher.as_bytes());
        last = Some(lane.key());
    }
    w.text("version").unsigned(VERSION.into());
    w.text("stations").array(station.iter().len());
    if let Some(saved) = station {
        w.map(4).text("from").unsigned(saved.from.as_millis());
        w.text("mesh").bytes(&saved.mesh);
        w.text("station").bytes(saved.station.as_bytes());
        w.text("position").map(2);
        w.text("run").bytes(saved.position.run.as_bytes());
        w.text("offset").unsigned(saved.position.offset);
    }
}

/// Decodes a checkpoint of at most one station, and returns that station's position.
///
/// `restore` receives each lane. The result is `None` if `restore` fails or the bytes are invalid,
/// and `Some(None)` for a valid checkpoint without a station.
pub(super) fn read(
    bytes: &[u8],
    mut restore: impl FnMut(&SavedLane<'_>, WallMs) -> Option<()>,
) -> Option<Option<SavedStation>> {
    cbor::check(bytes, false).ok()?;
    let r = &mut Reader::new(bytes);
    map(r, 3)?;
    let mut lanes = Reader::new(key(r, "lanes")?.skip()?);
    (key(r, "version")?.unsigned()? == u64::from(VERSION)).then_some(())?;
    let station = match key(r, "stations")?.array()? {
        0 => None,
        1 => Some(read_station(r)?),
        _ => return None,
    };
    lanes.array()?;
    let mut last = None;
    while !lanes.is_done() {
        let lane = read_lane(&mut lanes).filter(|lane| Some(lane.key()) > last)?;
        restore(&lane, station?.from)?;
        last = Some(lane.key());
    }
    Some(station)
}

fn read_station(r: &mut Reader<'_>) -> Option<SavedStation> {
    map(r, 4)?;
    let from = WallMs::new(number(key(r, "from")?)?);
    let mesh = array(key(r, "mesh")?)?;
    let station = NodeId::new(array(key(r, "station")?)?);
    map(key(r, "position")?, 2)?;
    let run = RunId::new(array(key(r, "run")?)?);
    let offset = number(key(r, "offset")?)?;
    Some(SavedStation {
        station,
        mesh,
        position: Position { run, offset },
        from,
    })
}

fn read_lane<'a>(r: &mut Reader<'a>) -> Option<SavedLane<'a>> {
    map(r, 5)?;
    let seq = number(key(r, "seq")?)?;
    let epoch = number(key(r, "epoch")?).filter(|epoch| *epoch > 0)?;
    let topic = key(r, "topic")?.text()?;
    check_topic(topic).ok()?;
    let (mut left, mut untold, mut least) = (key(r, "untold")?.array()?, Vec::new(), 1);
    while left > 0 {
        left = left.checked_sub(2)?;
        let (first, last) = (number(r)?, number(r)?);
        [least, first, last, seq].is_sorted().then_some(())?;
        untold.push((first, last)).ok()?;
        least = last + 2;
    }
    Some(SavedLane {
        publisher: NodeId::new(array(key(r, "publisher")?)?),
        topic,
        epoch,
        seq,
        untold,
    })
}

fn map(r: &mut Reader<'_>, entries: u64) -> Option<()> {
    (r.map()? == entries).then_some(())
}

fn key<'r, 'a>(r: &'r mut Reader<'a>, name: &str) -> Option<&'r mut Reader<'a>> {
    (r.text()? == name).then_some(r)
}

fn number(r: &mut Reader<'_>) -> Option<u64> {
    r.unsigned().filter(|number| *number < NUMBER_LIMIT)
}

fn array<const N: usize>(r: &mut Reader<'_>) -> Option<[u8; N]> {
    r.bytes()?.try_into().ok()
}
