//! Unpacks *runs*: frames that pack several `publish`, `published` or `event` frames into one, to
//! save bytes (WIRE.md section 9.13). The submodule `write` packs them.
//!
//! A run carries members of one *batch*, publications that share one signature over a Merkle tree.
//! It has their key and signature once, and only the hashes that a receiver cannot compute. The
//! receiver rebuilds each object with its full path.

mod cuts;
mod write;

use alloc::vec::Vec;
use core::ops::Range;

pub use self::cuts::Cuts;
pub(crate) use self::write::RunWriter;
use super::NUMBER_LIMIT;
use super::batch::{MAX_BATCH, MAX_BATCH_OVERHEAD, Node, PartialTree, Proof, is_batch_size};
use super::cbor::Strict;
use super::frames::{Event, Frame, Publish, Published, PublishedRun};
use super::object::{signature_id, write_batch_signature, write_front};
use crate::crypto::hash_all;
use crate::{LinkError, PublicationHash};

/// The number of parts into which a sender cuts each `tbs`.
const PARTS: usize = 8;

/// The most bytes that a member takes over from the one before it.
const MAX_SHARED: usize = 1024;

/// An object is at most this much longer than its `tbs`.
const OBJECT_OVERHEAD: usize = 128 + MAX_BATCH_OVERHEAD;

/// The tag of a member. Any other tag is the level of a hash, plus one.
const MEMBER: u64 = 0;

/// The two values by which a copy of a publication is recognised.
pub(crate) type Identity<'a> = (&'a PublicationHash, [u8; 64]);

/// The frames for which a `publish_run`, an `event_run` or a `published_run` stands.
///
/// One value can expand many runs, and reuses its buffers.
#[derive(Debug, Default)]
pub struct Run {
    /// The first frame, without a publication.
    first: Option<Frame<'static>>,
    /// The key and the signature of the batch.
    signed: Option<([u8; 32], [u8; 64])>,
    members: Vec<Member>,
    objects: Vec<u8>,
    /// Empty for answers, and until the members are hashed.
    proofs: Vec<Proof>,
    tree: PartialTree,
}

/// One frame of a run. The ranges lie in [`Run::objects`].
#[derive(Debug, Default)]
struct Member {
    /// The `offset` of an event, and otherwise the `id`.
    number: u64,
    index: usize,
    object: Range<usize>,
    tbs: Range<usize>,
}

impl Member {
    #[inline]
    fn signature_id(&self, signature: &[u8; 64]) -> [u8; 64] {
        signature_id(signature, Some(self.index as u8))
    }
}

impl Run {
    /// Replaces the contents with the frames for which `frame` stands. Returns false, and holds no
    /// frame, if `frame` is not a run.
    ///
    /// No signature is verified. `max_frame` is the limit that the receiver has announced.
    ///
    /// # Errors
    /// `bad_field` if the run is malformed, and `frame_too_large` if its publications together
    /// exceed `max_frame`.
    pub fn expand(&mut self, frame: &Frame<'_>, max_frame: u32) -> Result<bool, LinkError> {
        let is_run = self.expand_unproved(frame, max_frame)?;
        self.prove().map(|_| is_run)
    }

    /// Like [`expand`](Self::expand), but hashes nothing. Each path is zero until
    /// [`prove`](Self::prove).
    pub(crate) fn expand_unproved(
        &mut self,
        frame: &Frame<'_>,
        max_frame: u32,
    ) -> Result<bool, LinkError> {
        (self.first, self.signed) = (None, None);
        self.members.clear();
        self.objects.clear();
        self.proofs.clear();
        let publication = &[];
        let first = match *frame {
            Frame::EventRun(run) => {
                self.unpack(run.publication, run.offset, max_frame)?;
                Frame::Event(Event { publication, ..run })
            }
            Frame::PublishRun(run) => {
                self.unpack(run.publication, run.id, max_frame)?;
                Frame::Publish(Publish { publication, ..run })
            }
            Frame::PublishedRun(run) => {
                let ids = (run.id..).take(usize::from(run.count).min(MAX_BATCH));
                self.members.extend(ids.map(|number| Member {
                    number,
                    ..Member::default()
                }));
                Frame::Published(PublishedRun::first(&run))
            }
            _ => return Ok(false),
        };
        self.first = Some(first);
        Ok(true)
    }

    /// Iterates over the frames in order.
    pub fn frames(&self) -> impl Iterator<Item = Frame<'_>> {
        (0..).map_while(|at| Some(self.get(at)?.0))
    }

    /// Returns one frame, and the hashes of its publication.
    #[inline]
    pub(crate) fn get(&self, at: usize) -> Option<(Frame<'_>, Option<&Proof>)> {
        let member = self.members.get(at)?;
        let (number, publication) = (member.number, self.objects.get(member.object.clone())?);
        let frame = match self.first? {
            Frame::Event(first) => Frame::Event(Event {
                offset: number,
                publication,
                ..first
            }),
            Frame::Publish(first) => Frame::Publish(Publish {
                id: number,
                publication,
                ..first
            }),
            Frame::Published(first) => Frame::Published(Published {
                id: number,
                ..first
            }),
            _ => return None,
        };
        Some((frame, self.proofs.get(at)))
    }

    /// The publisher's key and the signature id of a member that is not hashed yet.
    #[inline]
    pub(crate) fn unproved(&self, at: usize) -> Option<(&[u8; 32], [u8; 64])> {
        let (key, signature) = self.signed.as_ref().filter(|_| self.proofs.is_empty())?;
        Some((key, self.members.get(at)?.signature_id(signature)))
    }

    /// The publisher's key, and the hash and the signature id of each member from `first` on.
    pub(crate) fn identities(
        &self,
        first: usize,
    ) -> Option<(&[u8; 32], impl Iterator<Item = Identity<'_>>)> {
        let (key, signature) = self.signed.as_ref()?;
        let members = self.members.iter().zip(&self.proofs).skip(first);
        Some((
            key,
            members.map(|(member, proof)| (&proof.hash, member.signature_id(signature))),
        ))
    }

    fn unpack(&mut self, encoded: &[u8], first: u64, max_frame: u32) -> Result<(), LinkError> {
        let read = self.read(encoded, first, max_frame as usize);
        if self.objects.len() > max_frame as usize {
            return Err(LinkError::FrameTooLarge);
        }
        read.ok_or(LinkError::BadField)
    }

    /// Writes each object with an empty path. It stops after the one that exceeds `max_bytes`.
    fn read(&mut self, encoded: &[u8], mut number: u64, max_bytes: usize) -> Option<()> {
        let mut items = Strict::new(encoded);
        let (key, signature) = (items.array()?, items.array()?);
        self.signed = Some((*key, *signature));
        let count = usize::try_from(items.uint()?).ok()?;
        is_batch_size(count).then(|| self.tree.reset(count))?;
        let (mut parts, mut index) = ([&[][..]; PARTS], 0);
        while index < count && self.objects.len() <= max_bytes {
            let tag = items.uint()?;
            if tag != MEMBER {
                let hash: &Node = items.array()?;
                index = self.tree.insert(tag - 1, index, hash)?;
                continue;
            }
            if !self.members.is_empty() {
                number = Some(number + items.uint()?).filter(|sum| *sum < NUMBER_LIMIT)?;
            }
            let len = read_parts(&mut items, &mut parts)?;
            let (start, out) = (self.objects.len(), &mut self.objects);
            out.reserve(len + OBJECT_OVERHEAD);
            write_front(out, key, len);
            let tbs = out.len()..out.len() + len;
            parts.iter().for_each(|part| out.extend_from_slice(part));
            let path = self.tree.path_len(index);
            write_batch_signature(out, signature, [index, count], path);
            out.resize(out.len() + path, 0);
            self.members.push(Member {
                number,
                index,
                object: start..out.len(),
                tbs,
            });
            index += 1;
        }
        (items.remainder().is_empty() && !self.members.is_empty()).then_some(())
    }

    /// Hashes the members, completes the tree and fills in the paths. Returns false if that was
    /// done before, or if the run has no publications.
    pub(crate) fn prove(&mut self) -> Result<bool, LinkError> {
        let is_due = self.unproved(0).is_some();
        if is_due {
            self.hash_members().ok_or(LinkError::BadField)?;
        }
        Ok(is_due)
    }

    fn hash_members(&mut self) -> Option<()> {
        let tbs = |member: &Member| self.objects.get(member.tbs.clone()).unwrap_or_default();
        for hash in hash_all(self.members.iter().map(tbs)) {
            let root = Node::default();
            self.proofs.push(Proof { hash, root });
        }
        let indices = self.members.iter().map(|member| member.index);
        let hashes = self.proofs.iter().map(|proof| &proof.hash);
        self.tree.insert_leaves(indices.zip(hashes))?;
        let root = self.tree.complete()?;
        for (member, proof) in self.members.iter().zip(&mut self.proofs) {
            let object = self.objects.get_mut(member.object.clone())?;
            self.tree.write_path(member.index, object)?;
            proof.root = root;
        }
        Some(())
    }

    /// The allocated bytes.
    pub(crate) fn memory(&self) -> usize {
        self.objects.capacity()
            + self.members.capacity() * size_of::<Member>()
            + self.proofs.capacity() * size_of::<Proof>()
            + self.tree.memory()
    }
}

/// Replaces the parts that a member carries, and returns the length of all parts.
fn read_parts<'a>(items: &mut Strict<'a>, parts: &mut [&'a [u8]; PARTS]) -> Option<usize> {
    let carried = u8::try_from(items.uint()?).ok()?;
    let (mut len, mut shared) = (0, 0);
    for (bit, part) in parts.iter_mut().enumerate() {
        match carried >> bit & 1 {
            0 => shared += part.len(),
            _ => *part = items.bytes()?,
        }
        len += part.len();
    }
    (shared <= MAX_SHARED).then_some(len)
}

#[cfg(test)]
mod tests;
