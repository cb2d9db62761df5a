//! What a station stores in a kept log: the bytes of an entry, and the state.
//!
//! An entry is a publication or a *hole*, which records that publications may be missing. Its
//! *horizon* is a time before which neither it nor a later entry entered the mesh. The state has
//! the run id of each start of the station (`run_ids.rs`), a *source* for each peer (`sources.rs`),
//! and *notes* on the retention and the clock (`timeline.rs`). The parsers return `None` for bytes
//! that they cannot read. Such an entry gives its readers a gap, and such a state makes the station
//! refuse the store.
//!
//! Numbers are big-endian, and times are Unix ms. Formats 1 and 2 of the disk log share these
//! layouts.
//!
//! ```text
//! publication = kind (1) ‖ horizon (8) ‖ expires_at (8) ‖ object
//! hole        = 04       ‖ horizon (8) ‖ from (8) ‖ peer (32)
//! state       = count (4) ‖ { first number (8) ‖ run (8) } ‖ { source | note }
//! source      = peer (32) ‖ horizon (8) ‖ way (1) ‖ run (8) ‖ offset (8) ‖ floor (8)
//! note        = 0 (31) ‖ tag (1) ‖ first (8) ‖ need (1) ‖ 0 (16) ‖ second (8)
//! ```
//!
//! Bit 0 of `kind` marks a publication from a peer, and bit 1 a batch signature. `way` is 0 while
//! it is unknown, 1 for the peer's feed and 2 for its log. The fields after it are zero except for
//! 2.
//!
//! The horizon of a publication from a peer is rounded down to an even number, and its bit 0 marks
//! *backlog* (WIRE.md section 9.12). Only the commit of the entry needs that mark, and a release
//! that does not know it reads a horizon that is at most 1 ms off.
//!
//! A note has the layout of a source. `need` is 0 if a station may ignore the note, and 3 if it
//! must refuse a log with a tag that it does not know. Release 0.1.2 takes the former for a past
//! peer, and drops it with its first commit. It refuses the latter as an invalid `way`.
//!
//! | Tag | Need | First | Second |
//! |---|---|---|---|
//! | 1 | 0 | The latest time that has counted | 0 |
//! | 2 | 0 | The entry of a setback | Its earliest time |
//! | 3 | 3 | The time of a fold | Its shift |
//! | 4 | 0 | The retention's age in ms, or 2^64−1 | Its size |
//! | 5 | 3 | 0: a station has run on the folder without keeping the realm | 0 |
//! | 6 | 0 | The newest entry from the source before it | 0 listed, 1 former, or when it ended |
//! | 7 | 0 | 0: the retention before it refuses publications at its size | 0 |
//!
//! The next station that keeps the realm replaces note 5 by a hole whose peer is zero. A hole whose
//! peer is all ones stands for entries that this log has lost, and that a peer had read.

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::timeline::{Fold, Times};
use crate::collections::btree::BTreeMap;
use crate::station::types::Arrival;
use crate::store::Retention;
use crate::wire::{NUMBER_LIMIT, Position, Publication, Via};
use crate::{Duration, NodeId, RunId, WallMs};

const FROM_PEER: u8 = 1;
const BATCH_SIGNED: u8 = 2;
const HOLE: u8 = 4;
/// A bit of the horizon.
const BACKLOG: u64 = 1;
pub(super) const HEADER_BYTES: usize = 17;

/// The tag and the need of each note.
const KNOWN_TIME: (u8, u8) = (1, 0);
const SETBACK: (u8, u8) = (2, 0);
const FOLD: (u8, u8) = (3, 3);
const RETENTION: (u8, u8) = (4, 0);
const UNKEPT: (u8, u8) = (5, 3);
const STANDING: (u8, u8) = (6, 0);
const REFUSES: (u8, u8) = (7, 0);

/// The peer of a hole in the station's own publications.
pub(super) const OWN: NodeId = NodeId::new([0; 32]);

/// The peer of a hole for entries that the log has lost.
pub(super) const LOST: NodeId = NodeId::new([0xff; 32]);

/// The contents of an entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Content<'a> {
    /// Neither this entry nor a later one entered the mesh before this time.
    pub(super) horizon: WallMs,
    pub(super) kind: Kind<'a>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind<'a> {
    Publication(StoredPublication<'a>),
    /// Publications that a peer admitted since this time may be missing.
    Hole(NodeId, WallMs),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct StoredPublication<'a> {
    pub(super) via: Via,
    pub(super) is_batch_signed: bool,
    pub(super) is_backlog: bool,
    pub(super) expires_at: WallMs,
    pub(super) object: &'a [u8],
}

impl<'a> Content<'a> {
    #[inline]
    pub(super) fn parse(mut bytes: &'a [u8]) -> Option<Self> {
        let (kind, horizon) = (bytes.try_get_u8().ok()?, wall(&mut bytes)?);
        let time = wall(&mut bytes)?;
        let is_backlog = kind & FROM_PEER != 0 && horizon.as_millis() & BACKLOG != 0;
        let horizon = horizon.saturating_sub(is_backlog.into());
        let kind = match kind {
            HOLE => Kind::Hole(NodeId::new(bytes.try_into().ok()?), time),
            ..HOLE => Kind::Publication(StoredPublication {
                via: if kind & FROM_PEER == 0 {
                    Via::Direct
                } else {
                    Via::Mesh
                },
                is_batch_signed: kind & BATCH_SIGNED != 0,
                is_backlog,
                expires_at: time,
                object: bytes,
            }),
            _ => return None,
        };
        Some(Self { horizon, kind })
    }
}

/// Encodes the contents of entries. Short ones share an allocation, because they leave in order.
#[derive(Debug, Default)]
pub(super) struct Encoder(BytesMut);

impl Encoder {
    const SHARED_BYTES: usize = 32 << 10;
    /// This bounds the part of a shared allocation that stays unused.
    const MAX_SHORT: usize = Self::SHARED_BYTES / 16;

    pub(super) fn publication(
        &mut self,
        horizon: WallMs,
        publication: &Publication<'_>,
        arrival: Arrival,
    ) -> Bytes {
        let is_copied = arrival != Arrival::Direct;
        let horizon = match arrival {
            Arrival::Direct => horizon,
            Arrival::Copied => WallMs::new(horizon.as_millis() & !BACKLOG),
            Arrival::Backlog => WallMs::new(horizon.as_millis() | BACKLOG),
        };
        let bit = |is_set, bit| if is_set { bit } else { 0 };
        let kind = bit(is_copied, FROM_PEER) | bit(publication.batch.is_some(), BATCH_SIGNED);
        self.entry(kind, horizon, publication.expires_at(), publication.bytes)
    }

    pub(super) fn hole(&mut self, horizon: WallMs, peer: NodeId, from: WallMs) -> Bytes {
        self.entry(HOLE, horizon, from, peer.as_bytes())
    }

    fn entry(&mut self, kind: u8, horizon: WallMs, time: WallMs, body: &[u8]) -> Bytes {
        let length = HEADER_BYTES + body.len();
        let bytes = if length > Self::MAX_SHORT {
            &mut BytesMut::with_capacity(length)
        } else {
            if self.0.capacity() < length {
                self.0 = BytesMut::with_capacity(Self::SHARED_BYTES);
            }
            &mut self.0
        };
        bytes.put_u8(kind);
        bytes.put_u64(horizon.as_millis());
        bytes.put_u64(time.as_millis());
        bytes.put_slice(body);
        bytes.split().freeze()
    }
}

/// What a station has of one peer's publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    /// Everything that the peer admitted before this time is in the log, or in one of its holes.
    pub(super) horizon: WallMs,
    pub(super) way: Way,
    /// No entry above this number came from the peer's log.
    pub(super) newest: u64,
    pub(super) standing: Standing,
}

/// Whether a peer belongs to the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Listed,
    /// It is listed, sent `log_end` at this time, and has had no link since.
    Ended(WallMs),
    Former,
}

/// How the publications of a peer arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// The peer has never answered.
    Unknown,
    Feed,
    /// The place in the peer's log, and the floor of the publications after it.
    Log(Position, WallMs),
}

/// What a log remembers besides its run ids and its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Notes {
    pub(super) times: Times,
    pub(super) retention: Option<Retention>,
    pub(super) was_unkept: bool,
}

fn put_note(bytes: &mut Vec<u8>, (tag, need): (u8, u8), first: u64, second: u64) {
    bytes.put_bytes(0, 31);
    bytes.put_u8(tag);
    bytes.put_u64(first);
    bytes.put_u8(need);
    bytes.put_bytes(0, 16);
    bytes.put_u64(second);
}

impl Notes {
    fn encode(&self, bytes: &mut Vec<u8>) {
        let mut put = |kind, first, second| put_note(bytes, kind, first, second);
        if let Some(known) = self.times.known {
            put(KNOWN_TIME, known.as_millis(), 0);
        }
        if let Some((number, earliest)) = self.times.setback {
            put(SETBACK, number, earliest.as_millis());
        }
        for fold in &self.times.folds {
            put(FOLD, fold.at.as_millis(), fold.shift);
        }
        if let Some(retention) = self.retention {
            put(RETENTION, retention.age_ms(), retention.bytes);
            if retention.refuses_when_full {
                put(REFUSES, 0, 0);
            }
        }
        if self.was_unkept {
            put(UNKEPT, 0, 0);
        }
    }

    fn add(&mut self, kind: (u8, u8), first: u64, second: u64) -> Option<()> {
        match kind {
            KNOWN_TIME => self.times.known = Some(WallMs::new(first)),
            SETBACK => self.times.setback = Some((first, WallMs::new(second))),
            FOLD => self.times.folds.push(Fold {
                at: WallMs::new(first),
                shift: second,
            }),
            RETENTION => {
                let age = match first {
                    u64::MAX => Duration::MAX,
                    millis => Duration::from_millis(millis),
                };
                self.retention = Some(Retention {
                    age,
                    bytes: second,
                    refuses_when_full: false,
                });
            }
            REFUSES => self.retention.as_mut()?.refuses_when_full = true,
            UNKEPT => self.was_unkept = true,
            (_, 0) => {}
            _ => return None,
        }
        Some(())
    }
}

/// What a station must know about its log before it reads an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    /// The run ids in order, each with the number of its first entry.
    pub(super) run_ids: Vec<(u64, RunId)>,
    pub(super) sources: BTreeMap<NodeId, Source>,
    pub(super) notes: Notes,
}

impl State {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_u32(self.run_ids.len() as u32);
        for (first, run) in &self.run_ids {
            bytes.put_u64(*first);
            bytes.put_slice(run.as_bytes());
        }
        for (peer, source) in &self.sources {
            bytes.put_slice(peer.as_bytes());
            bytes.put_u64(source.horizon.as_millis());
            let (way, run, offset, floor) = match source.way {
                Way::Unknown => (0, [0; 8], 0, 0),
                Way::Feed => (1, [0; 8], 0, 0),
                Way::Log(at, floor) => (2, *at.run.as_bytes(), at.offset, floor.as_millis()),
            };
            bytes.put_u8(way);
            bytes.put_slice(&run);
            bytes.put_u64(offset);
            bytes.put_u64(floor);
            let standing = match source.standing {
                Standing::Listed => 0,
                Standing::Former => 1,
                Standing::Ended(at) => at.as_millis().max(2),
            };
            put_note(&mut bytes, STANDING, source.newest, standing);
        }
        self.notes.encode(&mut bytes);
        bytes.into()
    }

    pub(super) fn parse(mut bytes: &[u8]) -> Option<Self> {
        let (mut state, bytes) = (Self::default(), &mut bytes);
        if bytes.is_empty() {
            return Some(state);
        }
        // Each iteration consumes bytes, so a false count cannot make the loop long.
        for _ in 0..bytes.try_get_u32().ok()? {
            let first = number(bytes)?;
            state.run_ids.push((first, RunId::new(array(bytes)?)));
        }
        let mut latest = OWN;
        while !bytes.is_empty() {
            let (peer, horizon) = (NodeId::new(array(bytes)?), wall(bytes)?);
            let (way, run) = (bytes.try_get_u8().ok()?, RunId::new(array(bytes)?));
            let (offset, floor) = (number(bytes)?, wall(bytes)?);
            if let Some(&[tag]) = peer.as_bytes().strip_prefix(&[0; 31]) {
                let (first, second) = (horizon.as_millis(), floor.as_millis());
                match state.sources.get_mut(&latest) {
                    Some(source) if (tag, way) == STANDING => {
                        source.newest = first;
                        source.standing = match second {
                            0 => Standing::Listed,
                            1 => Standing::Former,
                            _ => Standing::Ended(floor),
                        };
                    }
                    _ => state.notes.add((tag, way), first, second)?,
                }
                continue;
            }
            let way = match way {
                0 => Way::Unknown,
                1 => Way::Feed,
                2 => Way::Log(Position { run, offset }, floor),
                _ => return None,
            };
            let source = Source {
                horizon,
                way,
                // Release 0.1.2 wrote no note, so any entry may be from this peer.
                newest: if way == Way::Unknown { 0 } else { u64::MAX },
                standing: Standing::Listed,
            };
            state.sources.insert(peer, source);
            latest = peer;
        }
        let is_sorted = state.run_ids.is_sorted_by(|a, b| a.0 < b.0);
        is_sorted.then_some(state)
    }
}

fn number(bytes: &mut &[u8]) -> Option<u64> {
    bytes
        .try_get_u64()
        .ok()
        .filter(|number| *number < NUMBER_LIMIT)
}

#[inline]
fn wall(bytes: &mut &[u8]) -> Option<WallMs> {
    bytes.try_get_u64().ok().map(WallMs::new)
}

fn array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}
