//! Gives the member firmware the date, and files of any length such as its saved read position. The
//! emulated board has neither, so they come through semihosting, like the services in `host.rs`.

use alloc::vec::Vec;
use core::ffi::CStr;

use cortex_m_semihosting::nr::open::R_BINARY;
use cortex_m_semihosting::syscall;
use tidings::{Now, WallMs};

use crate::board::Clock;
use crate::host::{self, fail};

/// Adds the date to the board's clock. Unlike the node without an allocator, an endpoint needs it.
pub(crate) fn clock(mut uptime: Clock) -> impl FnMut() -> Now {
    let started = date();
    move || {
        let mono = uptime.now().mono;
        Now::new(mono, started.saturating_add(mono.as_micros() / 1000))
    }
}

/// A real device asks its real-time clock or a time server.
fn date() -> WallMs {
    // SAFETY: the call takes no pointer.
    let seconds = unsafe { syscall!(TIME) };
    WallMs::new(seconds as u64 * 1000)
}

pub(crate) fn file(name: &CStr) -> Option<Vec<u8>> {
    // SAFETY: the call takes no pointer.
    let len = host::with_file(name, R_BINARY, |file| unsafe { syscall!(FLEN, file) })?;
    let mut bytes = alloc::vec![0; len];
    let complete = host::read(name, &mut bytes).is_some_and(|read| read.len() == len);
    if !complete {
        fail!("cannot read the file {}", host::text(name));
    }
    Some(bytes)
}
