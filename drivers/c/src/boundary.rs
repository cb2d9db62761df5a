//! Guards the boundary between C and Rust.
//!
//! It checks the caller's pointers, and turns errors and panics into status codes, because a panic
//! must not unwind into C.

use std::alloc::Layout;
use std::borrow::Cow;
use std::cell::RefCell;
use std::ffi::{CStr, c_char};
use std::mem::MaybeUninit;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::slice;

use tidings::RealmId;

use crate::TidingsStatus;
use crate::failure::{Failure, NULL, PANICKED, Result};
use crate::state::State;

/// A node with its links and subscriptions.
pub struct TidingsClient {
    state: State,
    panicked: bool,
}

impl TidingsClient {
    pub(crate) fn new(state: State) -> Box<Self> {
        Box::new(Self {
            state,
            panicked: false,
        })
    }
}

thread_local! {
    pub(crate) static LAST_ERROR: RefCell<Cow<'static, str>> =
        const { RefCell::new(Cow::Borrowed("")) };
}

/// Runs the body of an exported function.
pub(crate) fn guard(body: impl FnOnce() -> Result) -> TidingsStatus {
    match catch_unwind(AssertUnwindSafe(body)).unwrap_or(Err(PANICKED)) {
        Ok(()) => TidingsStatus::Ok,
        Err(Failure(TidingsStatus::Empty, _)) => TidingsStatus::Empty,
        Err(Failure(status, text)) => {
            // The thread's storage is gone if the caller is an exit handler.
            LAST_ERROR.try_with(|last| last.replace(text)).ok();
            status
        }
    }
}

/// Like [`guard`]. A panic disables the client, because its state may be inconsistent.
pub(crate) fn call(
    client: Option<&mut TidingsClient>,
    body: impl FnOnce(&mut State) -> Result,
) -> TidingsStatus {
    guard(|| {
        let client = client.ok_or(NULL)?;
        if std::mem::replace(&mut client.panicked, true) {
            return Err(PANICKED);
        }
        let result = body(&mut client.state);
        client.panicked = false;
        result
    })
}

/// Like [`call`], for a function with a result. It checks `out` before the body changes anything.
pub(crate) fn call_into<T>(
    client: Option<&mut TidingsClient>,
    out: Option<&mut MaybeUninit<T>>,
    body: impl FnOnce(&mut State) -> Result<T>,
) -> TidingsStatus {
    call(client, |state| {
        out.ok_or(NULL)?.write(body(state)?);
        Ok(())
    })
}

/// `start` must be NULL or point to `len` values.
pub(crate) unsafe fn array<'a, T>(start: *const T, len: usize) -> Result<&'a [T]> {
    // SAFETY: the caller guarantees what `checked` cannot check.
    Ok(unsafe { slice::from_raw_parts(checked(start.cast_mut(), len)?, len) })
}

/// `start` must be NULL or point to `len` writable bytes.
pub(crate) unsafe fn room<'a>(start: *mut u8, len: usize) -> Result<&'a mut [MaybeUninit<u8>]> {
    // SAFETY: the caller guarantees what `checked` cannot check.
    Ok(unsafe { slice::from_raw_parts_mut(checked(start, len)?.cast(), len) })
}

/// An empty array may be NULL. A huge length is usually the -1 of a failed system call.
fn checked<T>(start: *mut T, len: usize) -> Result<*mut T> {
    match len {
        0 => Ok(std::ptr::dangling_mut()),
        _ if start.is_null() => Err(NULL),
        _ if Layout::array::<T>(len).is_err() => Err(Failure::refused("the length is negative")),
        _ => Ok(start),
    }
}

/// `start` must be NULL or point to a string with a final NUL.
pub(crate) unsafe fn text<'a>(start: *const c_char) -> Result<&'a str> {
    // SAFETY: the pointer is not NULL, and the caller guarantees the rest.
    let text = unsafe { CStr::from_ptr(checked(start.cast_mut(), 1)?) };
    text.to_str().map_err(Failure::refused)
}

pub(crate) fn realm_id(name: &str) -> Result<RealmId> {
    match RealmId::is_name(name) {
        true => Ok(RealmId::of_name(name)),
        false => Err(Failure::refused("a realm's name must have 1 to 255 bytes")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{TidingsConfig, TidingsNodeId, TidingsNow, tidings_handle_timeout};

    #[test]
    fn a_panic_becomes_a_status_and_disables_the_client() {
        let now = TidingsNow {
            monotonic_us: 0,
            unix_ms: 1,
        };
        let stations = [TidingsNodeId { bytes: [0; 32] }];
        let config = TidingsConfig {
            secret_key: [1; 32],
            entropy: [2; 32],
            stations: stations.as_ptr(),
            station_count: 1,
            last_epoch: 0,
            allow_local: true,
        };
        let parts = crate::setup::from_config(&config, &stations, 0, now.into());
        let client = &mut *TidingsClient::new(State::new(parts.ok().unwrap(), now.into()));
        assert_eq!(tidings_handle_timeout(Some(client), now), TidingsStatus::Ok);
        assert_eq!(
            call(Some(client), |_| panic!("a bug")),
            TidingsStatus::Panicked
        );
        assert_eq!(
            tidings_handle_timeout(Some(client), now),
            TidingsStatus::Panicked
        );
    }
}
