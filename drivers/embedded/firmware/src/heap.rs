//! The allocator of the firmware images with TLS, which needs a heap. It measures how much of its
//! memory was ever needed, so that the firmware can report its peak.

use core::alloc::{GlobalAlloc, Layout};
use core::mem::MaybeUninit;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use embedded_alloc::LlffHeap;

use crate::HEAP_BYTES;
use crate::host::log;

static mut MEMORY: MaybeUninit<[u8; HEAP_BYTES]> = MaybeUninit::uninit();
static PEAK: AtomicUsize = AtomicUsize::new(0);
#[global_allocator]
static HEAP: Measured = Measured(LlffHeap::empty());

/// Call it before the first allocation. A second call panics.
pub(crate) fn init() {
    // SAFETY: nothing else uses this memory.
    unsafe { HEAP.0.init(start(), HEAP_BYTES) }
}

/// The end of the highest allocation so far, in bytes. It includes fragmentation.
pub(crate) fn peak() -> usize {
    PEAK.load(Relaxed)
}

fn start() -> usize {
    &raw mut MEMORY as usize
}

struct Measured(LlffHeap);

// SAFETY: both functions pass their arguments and results on unchanged.
unsafe impl GlobalAlloc for Measured {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller meets the same conditions.
        let at = unsafe { self.0.alloc(layout) };
        if at.is_null() {
            log!("the heap is full");
        }
        PEAK.fetch_max(
            (at as usize + layout.size()).saturating_sub(start()),
            Relaxed,
        );
        at
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // SAFETY: the caller meets the same conditions.
        unsafe { self.0.dealloc(at, layout) }
    }
}
