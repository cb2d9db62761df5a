//! Reuses the buffers in which a publisher encodes large batches.
//!
//! Allocators return large blocks to the operating system, so each new buffer would cost a page
//! fault per page. `PendingBatch` writes all publications of a batch into one buffer from here. The
//! oldest buffer is reused once no publication refers to it any more. Until then, each batch
//! allocates a new one.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

/// Allocators reuse smaller blocks themselves.
const LARGE: usize = 32 * 1024;
/// A full batch with its signatures. The buffer of a longer publication is not worth its memory.
const LARGEST: usize = super::MAX_BATCH_BYTES + 64 * 1024;

/// The default window holds eight full batches, and more when some are short.
const MAX_BUFFERS: usize = 16;

/// Handles to the latest large buffers, oldest first. Publications may still refer to them.
#[derive(Debug, Default)]
pub(super) struct Buffers(VecDeque<Bytes>);

impl Buffers {
    /// Returns the `len` bytes that `write` appends to an empty buffer.
    pub(super) fn fill(&mut self, len: usize, write: impl FnOnce(&mut Vec<u8>)) -> Bytes {
        let is_large = (LARGE..=LARGEST).contains(&len);
        let unused = self.0.pop_front_if(|oldest| is_large && oldest.is_unique());
        let mut buffer = unused.map(Vec::from).unwrap_or_default();
        buffer.clear();
        buffer.reserve_exact(len);
        write(&mut buffer);
        let bytes = Bytes::from(buffer);
        if is_large {
            if self.0.len() == MAX_BUFFERS {
                self.0.pop_front();
            }
            self.0.push_back(bytes.clone());
        }
        bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(buffers: &mut Buffers, len: usize, byte: u8) -> Bytes {
        buffers.fill(len, |out| out.resize(len, byte))
    }

    #[test]
    fn a_buffer_is_reused_only_after_its_last_publication() {
        let mut buffers = Buffers::default();
        let first = fill(&mut buffers, 2 * LARGE, 1).slice(..2);
        let _second = fill(&mut buffers, LARGE, 2);
        assert_eq!((&first[..], buffers.0.len()), (&[1, 1][..], 2));
        drop(first);
        buffers.fill(LARGE, |out| {
            assert_eq!((out.len(), out.capacity()), (0, 2 * LARGE))
        });
    }

    #[test]
    fn only_a_few_large_buffers_are_kept() {
        let mut buffers = Buffers::default();
        fill(&mut buffers, LARGE - 1, 0);
        fill(&mut buffers, LARGEST + 1, 0);
        assert!(buffers.is_empty());
        let _held = [(); 20].map(|()| fill(&mut buffers, LARGE, 0));
        assert_eq!(buffers.0.len(), MAX_BUFFERS);
    }
}
