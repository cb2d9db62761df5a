//! Encodes consecutive publications that were signed together (a *batch*) as a single frame, called
//! a *run*. It saves bytes, because it has their key and signature only once.

use alloc::vec::Vec;
use core::ops::Range;

use super::cuts::{BODY, Cuts};
use super::{MAX_SHARED, MEMBER, PARTS};
use crate::wire::batch::{BatchProof, MAX_PATH, Node};
use crate::wire::cbor::{SliceSink, Writer};
use crate::wire::frames::{Route, Via, event_run_entries, publish_run_entries};
use crate::wire::framing::{begin_frame, end_frame};
use crate::wire::object::Object;

/// A run takes no further member at this size, so that a receiver needs no read budget for it.
const FULL: usize = 48 * 1024;

/// The room that is reserved for the head of `publications`. Most runs need exactly this much.
const HEAD: usize = 3;

/// An unfinished frame at the end of a buffer. Nothing else may be appended before
/// [`finish`](Self::finish).
///
/// The members must be valid, because the receiver computes each path from the other members.
#[derive(Debug)]
pub(crate) struct RunWriter {
    /// The start of the frame, and that of the contents of `publications`.
    start: usize,
    contents: usize,
    key: [u8; 32],
    signature: [u8; 64],
    count: u8,
    /// The bytes that the objects of further members may have.
    room: usize,
    last: Last,
}

/// The latest member.
#[derive(Debug, Default)]
struct Last {
    number: u64,
    index: u8,
    path: heapless::Vec<Node, MAX_PATH>,
    cuts: Cuts,
    /// Where the buffer holds each part.
    parts: [Range<usize>; PARTS],
}

/// A batch-signed object.
struct Signed<'a> {
    object: Object<'a>,
    key: &'a [u8; 32],
    signature: &'a [u8; 64],
    proof: BatchProof<'a>,
}

impl<'a> Signed<'a> {
    #[cfg_attr(for_speed, inline(always))]
    fn parse(object: &'a [u8]) -> Option<Self> {
        let object = Object::split(object)?;
        let (signature, proof) = object.signature_parts().ok()?;
        Some(Self {
            key: object.key_bytes().ok()?,
            signature,
            proof: proof?,
            object,
        })
    }
}

impl RunWriter {
    /// Begins an `event_run`, unless `object` is signed singly. The objects of the run will have at
    /// most `max_object` bytes together.
    pub(crate) fn events(
        out: &mut Vec<u8>,
        (id, via, offset): (u64, Via, u64),
        object: &[u8],
        max_object: usize,
    ) -> Option<Self> {
        let head = |out: &mut Vec<u8>| event_run_entries(out, id, via, offset);
        Self::begin(out, head, offset, object, max_object)
    }

    /// Like [`events`](Self::events), for a `publish_run`.
    pub(crate) fn publishes(
        out: &mut Vec<u8>,
        (id, route): (u64, Route),
        object: &[u8],
        max_object: usize,
    ) -> Option<Self> {
        let head = |out: &mut Vec<u8>| publish_run_entries(out, id, route);
        Self::begin(out, head, id, object, max_object)
    }

    fn begin(
        out: &mut Vec<u8>,
        head: impl FnOnce(&mut Vec<u8>),
        number: u64,
        object: &[u8],
        max_object: usize,
    ) -> Option<Self> {
        let first = Signed::parse(object)?;
        let start = begin_frame(out);
        head(out);
        out.extend_from_slice(&[0; HEAD]);
        let mut run = Self {
            start,
            contents: out.len(),
            key: *first.key,
            signature: *first.signature,
            count: first.proof.count(),
            room: max_object,
            last: Last::default(),
        };
        let w = &mut Writer::new(out);
        w.bytes(first.key).bytes(first.signature);
        w.unsigned(run.count.into());
        write_hashes(out, first.proof.left_of(MAX_PATH));
        Writer::new(out).unsigned(MEMBER);
        run.write_member(out, number, &first);
        Some(run)
    }

    /// Adds a member with this offset or id. Returns false if it needs a frame of its own.
    #[inline]
    pub(crate) fn push(&mut self, out: &mut Vec<u8>, number: u64, object: &[u8]) -> bool {
        let follows = |next: &Signed<'_>| {
            (next.key, next.signature) == (&self.key, &self.signature)
                && next.proof.count() == self.count
                && next.proof.index() > self.last.index
        };
        let fits = !self.is_full(out) && object.len() <= self.room && number >= self.last.number;
        let Some(next) = Signed::parse(object).filter(|next| fits && follows(next)) else {
            return false;
        };
        if next.proof.index() > self.last.index + 1 {
            // The two paths meet above this level.
            let level = (self.last.index ^ next.proof.index()).ilog2() as usize;
            write_hashes(out, self.last_proof().right_of(level));
            write_hashes(out, next.proof.left_of(level));
        }
        let w = &mut Writer::new(out);
        w.unsigned(MEMBER).unsigned(number - self.last.number);
        self.write_member(out, number, &next);
        true
    }

    /// Whether no member can follow.
    #[inline]
    pub(crate) fn is_full(&self, out: &[u8]) -> bool {
        self.last.index + 1 == self.count || out.len() - self.start >= FULL
    }

    /// The length of the buffer before this frame.
    pub(crate) fn start(&self) -> usize {
        self.start
    }

    /// Completes the frame.
    pub(crate) fn finish(self, out: &mut Vec<u8>) {
        write_hashes(out, self.last_proof().right_of(MAX_PATH));
        let mut head = [0; 9];
        let mut sink = SliceSink::new(&mut head);
        Writer::new(&mut sink).bytes_head(out.len() - self.contents);
        let len = sink.finish().unwrap_or_default();
        let reserved = self.contents - HEAD..self.contents;
        out.splice(reserved, head.into_iter().take(len));
        end_frame(out, self.start);
    }

    fn last_proof(&self) -> BatchProof<'_> {
        BatchProof::new(self.last.index, self.count, &self.last.path)
    }

    /// Writes the parts that differ from those of the previous member.
    #[inline]
    fn write_member(&mut self, out: &mut Vec<u8>, number: u64, member: &Signed<'_>) {
        let parts = self.last.cuts.cut(member.object.tbs);
        // The payload is always sent, so a length reveals no equal payloads. With its bit set,
        // `carried` takes two bytes, of which the second has the bits.
        let (mut carried, mut shared) = (1u8 << BODY, 0);
        Writer::new(out).unsigned(carried.into());
        let carried_at = out.len() - 1;
        for (bit, (part, last)) in parts.iter().zip(&mut self.last.parts).enumerate() {
            let may_share = bit != BODY && shared + part.len() <= MAX_SHARED;
            if may_share && out.get(last.clone()) == Some(part) {
                shared += part.len();
            } else {
                Writer::new(out).bytes(part);
                *last = out.len() - part.len()..out.len();
                carried |= 1 << bit;
            }
        }
        if let Some(bits) = out.get_mut(carried_at) {
            *bits = carried;
        }
        self.room = self.room.saturating_sub(member.object.bytes.len());
        (self.last.number, self.last.index) = (number, member.proof.index());
        self.last.path.clear();
        // A path is never longer than `MAX_PATH`.
        self.last.path.extend_from_slice(member.proof.path()).ok();
    }
}

fn write_hashes<'a>(out: &mut Vec<u8>, hashes: impl Iterator<Item = (usize, &'a Node)>) {
    for (level, hash) in hashes {
        Writer::new(out).unsigned(level as u64 + 1).bytes(hash);
    }
}
