//! An error for a payload that does not decode into an application's type. It keeps the message of
//! that type's `Deserialize`, so that a developer can see what did not match.
//!
//! That message can quote the payload, which a publisher chose. Each part of it therefore passes
//! through [`excerpt`], which limits its length and escapes it.

use alloc::format;
use alloc::string::String;
use core::fmt::{self, Display, Write};

use serde::de::{self, Expected, Unexpected};

use super::de::Failed;
use super::error::{PayloadError, WRAPPER_ADVICE};
use crate::wire::cbor::CborFault;

/// The most bytes that an excerpt keeps. A message has up to two excerpts for each pass.
const MAX_EXCERPT: usize = 200;

/// The reason a payload cannot be decoded, with the message of the type that refused it.
///
/// If the two passes of [`from_payload`](super::from_payload) fail differently, the message has
/// both reasons. It is one line of at most 1 KiB, in which unprintable characters are escaped. It
/// can quote the payload, even a sealed one, so log it only where you would log the payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodeError {
    kind: PayloadError,
    message: String,
}

impl DecodeError {
    /// Returns the error that [`from_payload`](super::from_payload) gives for the same payload.
    pub const fn kind(&self) -> PayloadError {
        self.kind
    }

    pub(super) fn not_cbor(fault: CborFault) -> Self {
        PassError::from(PayloadError::Cbor(fault)).0
    }

    pub(super) fn of_passes(failed: Failed<PassError>) -> Self {
        let (PassError(mut error), PassError(second)) = (failed.first, failed.second);
        if second.message != error.message {
            error.message += "; in the human-readable forms: ";
            error.message += &second.message;
        }
        if failed.buffered && error.kind.may_need_wrapper() {
            error.message += WRAPPER_ADVICE;
        }
        error
    }
}

impl Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl core::error::Error for DecodeError {}

/// The error of one pass. It keeps serde's constructors out of [`DecodeError`]'s public interface.
#[derive(Debug)]
pub(super) struct PassError(DecodeError);

impl PassError {
    const fn new(kind: PayloadError, message: String) -> Self {
        Self(DecodeError { kind, message })
    }

    /// Shortens each side separately, so that a long value does not hide what was expected.
    fn mismatch(kind: PayloadError, found: fmt::Arguments<'_>, expected: &dyn Display) -> Self {
        let (found, expected) = (excerpt(&found), excerpt(expected));
        Self::new(kind, format!("{found}, expected {expected}"))
    }
}

impl From<PayloadError> for PassError {
    fn from(kind: PayloadError) -> Self {
        Self::new(kind, excerpt(&Reason(kind)))
    }
}

impl de::Error for PassError {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(PayloadError::Custom, excerpt(&message))
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let found = format_args!("invalid type: {found}");
        Self::mismatch(PayloadError::InvalidType, found, &expected)
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let found = format_args!("invalid value: {found}");
        Self::mismatch(PayloadError::InvalidValue, found, &expected)
    }

    fn invalid_length(len: usize, expected: &dyn Expected) -> Self {
        let found = format_args!("invalid length {len}");
        Self::mismatch(PayloadError::InvalidLength, found, &expected)
    }

    fn unknown_variant(name: &str, known: &'static [&'static str]) -> Self {
        let (found, expected) = (
            format_args!("unknown variant {name:?}"),
            format_args!("one of {known:?}"),
        );
        Self::mismatch(PayloadError::UnknownVariant, found, &expected)
    }

    fn unknown_field(name: &str, known: &'static [&'static str]) -> Self {
        let (found, expected) = (
            format_args!("unknown field {name:?}"),
            format_args!("one of {known:?}"),
        );
        Self::mismatch(PayloadError::UnknownField, found, &expected)
    }

    fn missing_field(field: &'static str) -> Self {
        PayloadError::MissingField(field).into()
    }

    fn duplicate_field(field: &'static str) -> Self {
        PayloadError::DuplicateField(field).into()
    }
}

impl Display for PassError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl core::error::Error for PassError {}

/// Shows an error without its advice.
struct Reason(PayloadError);

impl Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write_reason(f)
    }
}

/// Returns the start of `text`, with unprintable characters escaped. Three dots mark a cut.
fn excerpt(text: &dyn Display) -> String {
    let mut out = Excerpt(String::new());
    if write!(out, "{text}").is_err() {
        out.0 += "...";
    }
    out.0
}

/// A writer that escapes its input, and fails when it is full.
struct Excerpt(String);

impl Write for Excerpt {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for character in text.chars() {
            let before = self.0.len();
            match character {
                // Messages use these to quote values that they have already escaped.
                '"' | '\'' | '\\' => self.0.push(character),
                _ => self.0.extend(character.escape_debug()),
            }
            if self.0.len() > MAX_EXCERPT {
                self.0.truncate(before);
                return Err(fmt::Error);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
