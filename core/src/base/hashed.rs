//! Counts the bytes of publications that this thread has hashed, so that a test can find a second
//! pass over a long one.

extern crate std;

use core::cell::Cell;

std::thread_local! {
    static BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Counts one pass over `tbs`, either for its identity or inside a signature check.
pub(crate) fn add(tbs: &[u8]) {
    BYTES.set(BYTES.get() + tbs.len());
}

/// Returns the bytes since the last call.
#[cfg(feature = "testbed")]
pub(crate) fn take() -> usize {
    BYTES.take()
}
