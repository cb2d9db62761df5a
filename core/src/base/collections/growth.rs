//! Lets one container work on both fixed and growable storage.
//!
//! Without an allocator, a container gets its slots from its caller. With one, it can keep them in
//! a `Vec` that grows up to a limit. It calls `Growth::resize` in both cases, which does nothing to
//! fixed storage.

/// The limit of a storage and the way to resize it. Storage from the caller is never resized.
#[derive(Debug)]
pub(crate) struct Growth<S> {
    pub(crate) max: usize,
    /// Whether the storage can be resized.
    pub(crate) grows: bool,
    resize: fn(&mut S, usize),
}

impl<S> Growth<S> {
    /// For storage of a fixed length.
    pub(crate) fn fixed(slots: usize) -> Self {
        Self {
            max: slots,
            grows: false,
            resize: |_, _| {},
        }
    }

    /// Requests a length of `slots`, capped at `max`. The caller must check the resulting length.
    pub(crate) fn resize(&self, storage: &mut S, slots: usize) {
        (self.resize)(storage, slots.min(self.max));
    }
}

#[cfg(feature = "alloc")]
impl<T: Default> Growth<alloc::vec::Vec<T>> {
    /// For a vector that is resized exactly, without spare capacity.
    pub(crate) fn heap(max: usize) -> Self {
        Self {
            max,
            grows: true,
            resize: |storage, slots| {
                if slots > storage.len() {
                    storage.reserve_exact(slots - storage.len());
                    storage.resize_with(slots, T::default);
                } else {
                    storage.truncate(slots);
                    storage.shrink_to_fit();
                }
            },
        }
    }
}
