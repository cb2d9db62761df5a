//! The byte layout of what a station stores in a kept (persistent) log: its entries and its state.
//!
//! The store treats both as opaque bytes. An entry is either a publication or a *hole*, which
//! records that publications may be missing. `sources.rs` explains horizons, `reader.rs` explains
//! floors, and `timeline.rs` explains setbacks and folds.
//!
//! The state is what the station must remember across restarts. It lists the run id of each start
//! (`run_ids.rs`), a *source* for each peer, which says how far that peer has been copied
//! (`sources.rs`), and *notes* about the retention and the clock (`timeline.rs`).
//!
//! The parsers return `None` for invalid bytes. Readers then get a gap for an invalid entry, and
//! the station refuses a store whose state is invalid.
//!
//! Numbers are big-endian, and times are Unix ms. Formats 1 and 2 of the disk log share these
//! layouts.
//!
//! ```text
//! publication = kind (1) ‖ horizon (8) ‖ expires_at (8) ‖ object
//! hole        = 04       ‖ horizon (8) ‖ from (8) ‖ peer (32)
//! state       = count (4) ‖ { first number (8) ‖ run (8) } ‖ { source | note }
//! source      = peer (32) ‖ horizon (8) ‖ origin (1) ‖ run (8) ‖ offset (8) ‖ floor (8)
//! note        = 0 (31) ‖ tag (1) ‖ first (8) ‖ critical (1) ‖ 0 (16) ‖ second (8)
//! ```
//!
//! Bit 0 of `kind` is set if the publication came from a peer, and bit 1 if it has a batch
//! signature. `origin` is 0 if the peer has never answered, 1 if the station receives its live
//! feed, and 2 if the station copies its log. `run`, `offset` and `floor` are zero unless `origin`
//! is 2.
//!
//! For a publication from a peer, bit 0 of the horizon is a flag instead of a part of the time. It
//! marks *backlog*, which arrived while the station was catching up with the peer (WIRE.md section
//! 9.12). Only the commit of the entry uses the flag. A release that does not know it reads a
//! horizon that is at most 1 ms off.
//!
//! A note has the same length as a source, and its `critical` takes the place of `origin`. If a
//! station does not know a note's tag, it ignores the note if `critical` is 0, and refuses the log
//! if it is 3. Release 0.1.2 knows no notes, but has the same result. It reads the first kind as a
//! past peer, which it drops with its first commit, and refuses the second kind as an invalid
//! `origin`.
//!
//! | Tag | Critical | Meaning | `first` | `second` |
//! |---|---|---|---|---|
//! | 1 | 0 | The latest wall time used for expiry | That time | 0 |
//! | 2 | 0 | The clock went back (a *setback*) | The last affected entry | The earliest reading |
//! | 3 | 3 | The clock ran ahead and returned (a *fold*) | When it returned | The shift in ms |
//! | 4 | 0 | The retention | Its age in ms, or 2^64−1 | Its size |
//! | 5 | 3 | A station ran on the folder without keeping the realm | 0 | 0 |
//! | 6 | 0 | Extends the preceding source | The newest entry from that peer | Its `Standing` |
//! | 7 | 0 | The preceding retention refuses publications when full | 0 | 0 |
//! | 8 | 0 | The log is a backup | The time of its newest entry | 0 |
//! | 9 | 0 | Last values may be outdated (`doubt.rs`) | The last affected entry | Since when |
//! | 10 | 0 | Extends the preceding note 9 | Until when | 1 for the station's own loss, or 0 |
//! | 11 | 0 | The preceding retention evicts when full, by choice | 0 | 0 |
//! | 12 | 0 | Extends note 9 to later backlog | What a peer accepted before this time | 0 |
//!
//! A retention without note 7 or 11 is from a release that evicted by default.
//!
//! In note 6, `second` is 0 for a peer that belongs to the mesh, 1 for a former peer, and otherwise
//! the time at which the peer sent `log_end`.
//!
//! The next station that keeps the realm replaces note 5 by a hole whose `peer` is zero. A hole
//! whose `peer` is all ones stands for entries that this log may have lost. It replaces note 8, and
//! is also stored when a peer has read entries that the log lacks.

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::timeline::{Fold, Times};
use crate::collections::btree::BTreeMap;
use crate::station::logs::doubt::Doubt;
use crate::station::types::Arrival;
use crate::store::Retention;
use crate::wire::{LOST_ENTRIES, NUMBER_LIMIT, Position, Publication, Via};
use crate::{Duration, NodeId, RunId, WallMs};

const FROM_PEER: u8 = 1;
const BATCH_SIGNED: u8 = 2;
const HOLE: u8 = 4;
/// The bit of `horizon` that marks backlog.
const BACKLOG: u64 = 1;
pub(super) const HEADER_BYTES: usize = 17;

/// The `tag` and the `critical` byte of each note.
const KNOWN_TIME: (u8, u8) = (1, 0);
const SETBACK: (u8, u8) = (2, 0);
const FOLD: (u8, u8) = (3, 3);
const RETENTION: (u8, u8) = (4, 0);
const UNKEPT: (u8, u8) = (5, 3);
const STANDING: (u8, u8) = (6, 0);
const REFUSES: (u8, u8) = (7, 0);
const COPIED: (u8, u8) = (8, 0);
const DOUBT: (u8, u8) = (9, 0);
const DOUBT_END: (u8, u8) = (10, 0);
const EVICTS: (u8, u8) = (11, 0);
const DOUBTED_BACKLOG: (u8, u8) = (12, 0);

/// The `peer` of a hole in the publications of this station's own nodes.
pub(super) const OWN: NodeId = NodeId::new([0; 32]);

/// The `peer` of a hole that stands for entries which this log has lost.
pub(super) const LOST: NodeId = LOST_ENTRIES;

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

/// Encodes the contents of entries. Short entries share an allocation, which is cheap because the
/// log frees them in order.
#[derive(Debug, Default)]
pub(super) struct Encoder(BytesMut);

impl Encoder {
    const SHARED_BYTES: usize = 32 << 10;
    /// The longest entry that shares an allocation. This limits the unused space at its end.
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

/// How far a station has received the publications of one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    /// Everything that the peer admitted before this time is in the log, or is covered by a hole.
    pub(super) horizon: WallMs,
    pub(super) origin: PeerOrigin,
    /// No entry above this number came from the peer's log.
    pub(super) newest: u64,
    pub(super) standing: Standing,
}

/// Whether a peer belongs to the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Listed,
    /// The peer belongs to the mesh, but sent `log_end` at this time and has not connected since.
    Ended(WallMs),
    Former,
}

/// How the publications of a peer arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerOrigin {
    /// The peer has never answered.
    Unknown,
    /// The peer forwards them from memory as they arrive.
    Feed,
    /// The station copies the peer's log, and has reached this position. The time is the *floor*,
    /// up to which the peer has sent everything.
    Log(Position, WallMs),
}

/// What a log remembers besides its run ids and its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Notes {
    pub(super) times: Times,
    pub(super) retention: Option<Retention>,
    /// Whether that retention evicts, but does not say that anybody chose this.
    pub(super) lacks_policy: bool,
    pub(super) was_unkept: bool,
    /// The log is a backup, and may lack what the original stored after this time.
    pub(super) copied: Option<WallMs>,
    pub(super) doubt: Option<Doubt>,
}

fn put_note(bytes: &mut Vec<u8>, (tag, critical): (u8, u8), first: u64, second: u64) {
    bytes.put_bytes(0, 31);
    bytes.put_u8(tag);
    bytes.put_u64(first);
    bytes.put_u8(critical);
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
            } else if !self.lacks_policy {
                put(EVICTS, 0, 0);
            }
        }
        if self.was_unkept {
            put(UNKEPT, 0, 0);
        }
        if let Some(newest) = self.copied {
            put(COPIED, newest.as_millis(), 0);
        }
        if let Some(doubt) = self.doubt {
            put(DOUBT, doubt.through, doubt.from.as_millis());
            put(DOUBT_END, doubt.until.as_millis(), doubt.is_own.into());
            if doubt.backlog_until > WallMs::new(0) {
                put(DOUBTED_BACKLOG, doubt.backlog_until.as_millis(), 0);
            }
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
                self.lacks_policy = true;
            }
            REFUSES | EVICTS => {
                self.retention.as_mut()?.refuses_when_full = kind == REFUSES;
                self.lacks_policy = false;
            }
            UNKEPT => self.was_unkept = true,
            COPIED => self.copied = Some(WallMs::new(first)),
            DOUBT => {
                let doubt = self.doubt.get_or_insert_default();
                (doubt.through, doubt.from) = (first, WallMs::new(second));
            }
            DOUBT_END => {
                let doubt = self.doubt.as_mut()?;
                (doubt.until, doubt.is_own) = (WallMs::new(first), second != 0);
            }
            DOUBTED_BACKLOG => self.doubt.as_mut()?.backlog_until = WallMs::new(first),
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
            let (origin, run, offset, floor) = match source.origin {
                PeerOrigin::Unknown => (0, [0; 8], 0, 0),
                PeerOrigin::Feed => (1, [0; 8], 0, 0),
                PeerOrigin::Log(at, floor) => (2, *at.run.as_bytes(), at.offset, floor.as_millis()),
            };
            bytes.put_u8(origin);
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
        // Each iteration consumes bytes, so the input limits the loop even if the count is corrupt.
        for _ in 0..bytes.try_get_u32().ok()? {
            let first = number(bytes)?;
            state.run_ids.push((first, RunId::new(array(bytes)?)));
        }
        let mut latest = OWN;
        while !bytes.is_empty() {
            let (peer, horizon) = (NodeId::new(array(bytes)?), wall(bytes)?);
            let (origin, run) = (bytes.try_get_u8().ok()?, RunId::new(array(bytes)?));
            let (offset, floor) = (number(bytes)?, wall(bytes)?);
            if let Some(&[tag]) = peer.as_bytes().strip_prefix(&[0; 31]) {
                let (first, second) = (horizon.as_millis(), floor.as_millis());
                match state.sources.get_mut(&latest) {
                    Some(source) if (tag, origin) == STANDING => {
                        source.newest = first;
                        source.standing = match second {
                            0 => Standing::Listed,
                            1 => Standing::Former,
                            _ => Standing::Ended(floor),
                        };
                    }
                    _ => state.notes.add((tag, origin), first, second)?,
                }
                continue;
            }
            let origin = match origin {
                0 => PeerOrigin::Unknown,
                1 => PeerOrigin::Feed,
                2 => PeerOrigin::Log(Position { run, offset }, floor),
                _ => return None,
            };
            let source = Source {
                horizon,
                origin,
                // Release 0.1.2 wrote no note, so any entry may be from this peer.
                newest: if origin == PeerOrigin::Unknown {
                    0
                } else {
                    u64::MAX
                },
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
