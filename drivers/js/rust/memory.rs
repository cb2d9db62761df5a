//! Grows the module's memory in proportion to its size.
//!
//! The allocator asks for 64 KiB at a time. V8 counts each growth as a new buffer of the whole
//! size, and soon answers with a full garbage collection, so a large view would cause hundreds.

use std::hint::black_box;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The size in bytes after the last call of `grow_ahead`.
static KNOWN: AtomicUsize = AtomicUsize::new(0);

/// If the memory has grown since the last call, lets the allocator add a quarter in one step.
/// Nothing writes to those pages until they are needed, so the host need not supply them yet.
pub(crate) fn grow_ahead() {
    if size() > KNOWN.load(Relaxed) {
        let mut room = Vec::<u8>::new();
        // If the host refuses, the allocator goes on with its small steps.
        room.try_reserve_exact(size() / 4).ok();
        drop(black_box(room));
        KNOWN.store(size(), Relaxed);
    }
}

fn size() -> usize {
    cfg_select! {
        target_arch = "wasm32" => std::arch::wasm32::memory_size::<0>().saturating_mul(64 << 10),
        _ => 0,
    }
}
