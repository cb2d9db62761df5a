//! The error of an exported function: a status code for C, and a message for `tidings_last_error`.

use std::borrow::Cow;

use tidings::{Misuse, Refused};
use tidings_common::secrets;

use crate::TidingsStatus;

/// A status other than `Ok`, with its description.
pub(crate) struct Failure(pub(crate) TidingsStatus, pub(crate) Cow<'static, str>);

pub(crate) type Result<T = ()> = std::result::Result<T, Failure>;

pub(crate) const EMPTY: Failure = Failure::new(TidingsStatus::Empty, "");
pub(crate) const NULL: Failure =
    Failure::new(TidingsStatus::NullPointer, "a required pointer is NULL");
pub(crate) const STALE: Failure =
    Failure::new(TidingsStatus::StaleId, "the id is unknown or has ended");
pub(crate) const TOO_SMALL: Failure = Failure::new(TidingsStatus::TooSmall, "pass a larger buffer");
pub(crate) const PANICKED: Failure = Failure::new(
    TidingsStatus::Panicked,
    "the library panicked: free the client and report the bug",
);

impl Failure {
    pub(crate) const fn new(status: TidingsStatus, text: &'static str) -> Self {
        Self(status, Cow::Borrowed(text))
    }

    pub(crate) fn refused(reason: impl ToString) -> Self {
        let text = secrets::hide(&reason.to_string());
        Self(TidingsStatus::Refused, text.into())
    }
}

impl From<Misuse> for Failure {
    fn from(misuse: Misuse) -> Self {
        match misuse {
            Misuse::DeadHandle => STALE,
            _ => Self::refused(misuse),
        }
    }
}

impl<T> From<Refused<T>> for Failure {
    fn from(refused: Refused<T>) -> Self {
        let status = match refused.reason.is_passing() {
            true => TidingsStatus::WouldBlock,
            false => TidingsStatus::Refused,
        };
        Self(status, refused.to_string().into())
    }
}
