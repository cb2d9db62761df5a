//! The example firmware's console, storage, random generator and panic handler. The emulated board
//! has no such devices, so semihosting supplies them from the computer that runs QEMU.

use core::ffi::CStr;
use core::fmt::{self, Write};

use cortex_m_semihosting::nr::open::{R_BINARY, W_TRUNC_BINARY};
use cortex_m_semihosting::{debug, syscall};

macro_rules! log {
    ($($argument:tt)*) => { $crate::host::write_line(format_args!($($argument)*)) };
}
pub(crate) use log;

/// Logs an error that the device cannot recover from, and stops it.
macro_rules! fail {
    ($($argument:tt)*) => { $crate::host::stop(format_args!($($argument)*)) };
}
pub(crate) use fail;

struct Console;

impl Write for Console {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.as_bytes() {
            // SAFETY: the call reads one byte.
            unsafe { cortex_m_semihosting::syscall(cortex_m_semihosting::nr::WRITEC, byte) };
        }
        Ok(())
    }
}

pub(crate) fn write_line(line: fmt::Arguments<'_>) {
    writeln!(Console, "{line}").ok();
}

pub(crate) fn random() -> [u8; 32] {
    load(c"/dev/urandom")
}

/// Reads a value that the device cannot run without.
pub(crate) fn load<const N: usize>(name: &CStr) -> [u8; N] {
    let mut bytes = [0; N];
    let complete = read(name, &mut bytes).is_some_and(|read| read.len() == N);
    if !complete {
        fail!("provide {N} bytes in the file {}", text(name));
    }
    bytes
}

pub(crate) fn read<'a>(name: &CStr, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    // SAFETY: the call writes at most `buffer.len()` bytes.
    let read = |file| unsafe { syscall!(READ, file, buffer.as_mut_ptr(), buffer.len()) };
    let unfilled = with_file(name, R_BINARY, read)?;
    buffer.get(..buffer.len().checked_sub(unfilled)?)
}

pub(crate) fn store(name: &CStr, bytes: &[u8]) {
    // SAFETY: the call reads `bytes.len()` bytes.
    let write = |file| unsafe { syscall!(WRITE, file, bytes.as_ptr(), bytes.len()) };
    let unwritten = with_file(name, W_TRUNC_BINARY, write);
    if unwritten != Some(0) {
        fail!("cannot write the file {}", text(name));
    }
}

pub(crate) fn text(name: &CStr) -> &str {
    name.to_str().unwrap_or_default()
}

pub(crate) fn with_file(
    name: &CStr,
    mode: usize,
    act: impl FnOnce(usize) -> usize,
) -> Option<usize> {
    // SAFETY: the name ends with a NUL.
    let file = unsafe { syscall!(OPEN, name.as_ptr(), mode, name.count_bytes()) };
    let result = (file != usize::MAX).then(|| act(file))?;
    // SAFETY: the call takes no pointer.
    unsafe { syscall!(CLOSE, file) };
    Some(result)
}

/// A release build does not read `info`, so the compiler leaves out the messages and places of all
/// panics, and the code that formats them.
#[panic_handler]
fn panic(info: &core::panic::PanicInfo<'_>) -> ! {
    if cfg!(debug_assertions) {
        fail!("{info}");
    }
    fail!("of unknown cause: set a breakpoint here, or build with debug assertions")
}

pub(crate) fn stop(reason: fmt::Arguments<'_>) -> ! {
    log!("panic {reason}");
    loop {
        debug::exit(debug::EXIT_FAILURE);
    }
}
