//! Unpacks received *runs*, with one buffer for all connections of a client or station.
//!
//! A run is one frame that stands for several, whose publications share a batch signature (WIRE.md
//! section 9.13). The owner opens it, handles the inner frames one by one, and closes it again. If
//! the owner must pause in between, the run stays in its link's input, and the connection remembers
//! how many frames are done, so none is handled twice.
//!
//! Only the latest expansion is kept, so a paused link holds no more memory than its input. If
//! another link has used the buffer meanwhile, the run is expanded again. An invalid run gives a
//! `LinkError`.

use crate::wire::{DEFAULT_MAX_FRAME, Frame, Identity, Proof, Run};
use crate::{LinkError, LinkId};

/// Larger buffers are freed after their run. Each page of a new one costs a fault, so this is
/// enough for the longest publication under the default limit.
const RETAINED_BYTES: usize = 2 * DEFAULT_MAX_FRAME as usize;

/// A run and the position in it.
#[derive(Debug)]
pub(crate) struct OpenRun {
    run: Run,
    handled: u8,
}

impl OpenRun {
    /// The first frame that has not been handled, and the hashes of its publication. Before
    /// [`prove`](Self::prove), the publication has no hashes and would not verify.
    #[inline]
    pub(crate) fn next(&self) -> Option<(Frame<'_>, Option<&Proof>)> {
        self.run.get(self.handled.into())
    }

    /// The key and the signature id of that frame's publication, if it is not hashed yet.
    #[inline]
    pub(crate) fn next_unproved(&self) -> Option<(&[u8; 32], [u8; 64])> {
        self.run.unproved(self.handled.into())
    }

    /// Hashes the publications, unless that has been done. Only the call that hashes them returns
    /// the publisher's key and the publications that are not handled yet.
    pub(crate) fn prove(
        &mut self,
    ) -> Result<Option<(&[u8; 32], impl Iterator<Item = Identity<'_>>)>, LinkError> {
        let was_due = self.run.prove()?;
        Ok(self.run.identities(self.handled.into()).filter(|_| was_due))
    }

    /// Marks that frame as handled.
    #[inline]
    pub(crate) fn advance(&mut self) {
        self.handled += 1;
    }
}

#[derive(Debug, Default)]
pub(super) struct Runs {
    spare: Run,
    /// The link that has paused inside `spare`.
    paused: Option<LinkId>,
}

impl Runs {
    /// Expands the run at the front of a link's input, of which `handled` frames are done.
    pub(super) fn open(
        &mut self,
        link: LinkId,
        (frame, handled): (&Frame<'_>, u8),
        max_frame: u32,
    ) -> Result<OpenRun, LinkError> {
        let mut run = core::mem::take(&mut self.spare);
        if self.paused.take() != Some(link) {
            run.expand_unproved(frame, max_frame)?;
        }
        Ok(OpenRun { run, handled })
    }

    /// Takes a run back. Returns the number of its handled frames, or 0 if it is finished.
    pub(super) fn close(&mut self, link: LinkId, open: OpenRun) -> u8 {
        self.paused = open.next().map(|_| link);
        if self.paused.is_some() || open.run.memory() <= RETAINED_BYTES {
            self.spare = open.run;
        }
        self.paused.map_or(0, |_| open.handled)
    }

    pub(super) fn memory(&self) -> usize {
        self.spare.memory()
    }
}
