//! Supplies the crate `getrandom` with random bytes on this board, because TLS draws its secrets
//! from there.

use crate::host;

#[unsafe(no_mangle)]
unsafe fn __getrandom_v03_custom(to: *mut u8, length: usize) -> Result<(), getrandom::Error> {
    let bytes = core::iter::repeat_with(host::random).flatten();
    for (at, byte) in (0..length).zip(bytes) {
        // SAFETY: `getrandom` passes room for `length` bytes.
        unsafe { to.add(at).write(byte) };
    }
    Ok(())
}
