//! The compact encoding (version 2) of the position from which a subscriber resumes, for one that
//! follows too many publishers and topics for one CBOR value.
//!
//! A *lane* says how far the subscriber has read one publisher on one topic. It is five values in a
//! row: the publisher, the topic, the epoch (which run of the publisher), the number reached
//! (`seq`), and the ranges below it that were neither delivered nor reported (`untold`). A
//! publisher or a topic is empty if it equals that of the lane before.

use alloc::vec::Vec;

use super::{LanePosition, LaneView, are_valid, ranges, write_ranges};
use crate::NodeId;
use crate::topic::check_topic;
use crate::wire::cbor::{Counter, Reader, Sink, Writer};
use crate::wire::fields;

/// The number of bytes that [`write()`] produces.
pub(super) fn len<'a>(lanes: impl Iterator<Item = LaneView<'a>>) -> usize {
    let mut length = Counter(0);
    write(&mut Writer::new(&mut length), lanes);
    length.0
}

pub(super) fn write<'a>(w: &mut Writer<'_, impl Sink>, lanes: impl Iterator<Item = LaneView<'a>>) {
    let mut previous: Option<LaneView<'_>> = None;
    for lane in lanes {
        match previous.is_some_and(|previous| previous.publisher == lane.publisher) {
            true => w.bytes(&[]),
            false => w.bytes(lane.publisher.as_bytes()),
        };
        match previous.is_some_and(|previous| previous.topic == lane.topic) {
            true => w.text(""),
            false => w.text(lane.topic),
        };
        write_ranges(w.unsigned(lane.epoch).unsigned(lane.seq), lane.untold);
        previous = Some(lane);
    }
}

/// Returns `None` unless the lanes are valid, sorted and in their one encoding.
pub(super) fn read(bytes: &[u8]) -> Option<Vec<LanePosition>> {
    let (mut reader, mut lanes) = (Reader::new(bytes), Vec::new());
    while !reader.is_done() {
        lanes.push(read_lane(&mut reader, lanes.last())?);
    }
    // Every other encoding of these lanes is longer.
    let is_canonical = len(lanes.iter().map(LanePosition::view)) == bytes.len();
    (is_canonical && lanes.is_sorted_by(LanePosition::before)).then_some(lanes)
}

fn read_lane(reader: &mut Reader<'_>, previous: Option<&LanePosition>) -> Option<LanePosition> {
    let publisher = match reader.bytes()? {
        [] => previous?.publisher,
        id => NodeId::new(id.try_into().ok()?),
    };
    let topic = match reader.text()? {
        "" => &previous?.topic,
        topic => topic,
    };
    check_topic(topic).ok()?;
    let epoch = fields::id(reader.value()?)?;
    let seq = fields::uint(reader.value()?)?;
    let untold = ranges(reader.value()?).filter(|untold| are_valid(untold, seq))?;
    Some(LanePosition {
        publisher,
        topic: topic.into(),
        epoch,
        seq,
        untold,
    })
}
