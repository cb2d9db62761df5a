//! The expansion of received runs, which all connections of a client or station share.
//!
//! A run stays in its link's input until its last frame is handled. Only the latest expansion is
//! kept, so a link that pauses inside a run holds no more memory than its input.

use crate::LinkId;
use crate::error::LinkError;
use crate::wire::{Frame, Identity, Proof, Run};

/// Larger buffers are freed after their run, in bytes.
const RETAINED_BYTES: usize = 256 * 1024;

/// A run and the position in it.
#[derive(Debug)]
pub(crate) struct OpenRun {
    run: Run,
    handled: u8,
    /// Whether the run was expanded just now, and not kept from a pause.
    is_new: bool,
}

impl OpenRun {
    /// The first frame that has not been handled, and the hashes of its publication.
    #[inline]
    pub(crate) fn next(&self) -> Option<(Frame<'_>, Option<&Proof>)> {
        self.run.get(self.handled.into())
    }

    /// The publisher's key and the unhandled publications, if the run was expanded just now.
    pub(crate) fn new_members(&self) -> Option<(&[u8; 32], impl Iterator<Item = Identity<'_>>)> {
        let members = self.run.identities(self.handled.into());
        members.filter(|_| self.is_new)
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
        let is_new = self.paused.take() != Some(link);
        if is_new {
            run.expand(frame, max_frame)?;
        }
        Ok(OpenRun {
            run,
            handled,
            is_new,
        })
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
