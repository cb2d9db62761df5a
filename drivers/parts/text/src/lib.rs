//! Turns the bytes of a file or a stream into text, parses durations, and formats numbers.
//!
//! All crates of tidings read text by one rule. A byte order mark selects UTF-8, UTF-16LE or
//! UTF-16BE, and text without a mark is UTF-8. Files that were joined can have a mark at the start
//! of any line, which is no part of that line.
//!
//! This crate serves the other crates of this project. It is not part of the public interface.

#[cfg(feature = "durations")]
mod duration;
#[cfg_attr(target_family = "wasm", path = "no_encodings.rs")]
mod encodings;
mod number;

use std::borrow::Cow;
use std::fmt;

#[cfg(feature = "durations")]
pub use duration::{DurationError, check_duration_units, parse_duration};
pub use encodings::Reader;
pub use number::grouped;
use zeroize::Zeroize;

const MARK: &str = "\u{feff}";

/// Decodes a whole file. If the file holds a secret, the caller must wipe an owned result.
///
/// # Errors
/// A line is malformed, or has a zero byte.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (mut text, is_malformed) = decode_lossy(bytes);
    let malformed = is_malformed.then(|| text.find(char::REPLACEMENT_CHARACTER));
    let zero = text.find('\0');
    let Some(at) = zero.or_else(|| malformed.flatten()) else {
        return Ok(text);
    };
    let line = text[..at].matches('\n').count() + 1;
    if let Cow::Owned(text) = &mut text {
        text.zeroize();
    }
    let has_zero = zero.is_some();
    Err(NotText { line, has_zero })
}

/// Like [`decode`], but replaces what is malformed with U+FFFD, and returns whether it did.
pub fn decode_lossy(bytes: &[u8]) -> (Cow<'_, str>, bool) {
    let (mut text, is_malformed) = encodings::decode(bytes);
    if text.contains(MARK) {
        // This works in place, so it leaves no copy of a secret.
        let mut starts_line = true;
        text.to_mut().retain(|char| {
            let is_mark = starts_line && MARK.starts_with(char);
            starts_line = is_mark || char == '\n' || char == '\r';
            !is_mark
        });
    }
    (text, is_malformed)
}

/// Removes the mark from one line of a [`Reader`].
pub fn line_without_mark(line: &[u8]) -> &[u8] {
    line.strip_prefix(MARK.as_bytes()).unwrap_or(line)
}

/// Removes the mark from an argument that the caller has read from a file, as `"$(cat FILE)"` does.
pub fn without_mark(argument: &str) -> &str {
    argument.strip_prefix(MARK).unwrap_or(argument)
}

/// Why a file is not text. The message names the line and the next step, and quotes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotText {
    line: usize,
    has_zero: bool,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = match self.has_zero {
            true => "has a zero byte, so it may be UTF-16 without a byte order mark, or UTF-32",
            false => "is not UTF-8",
        };
        write!(f, "line {} {cause}. save the file as UTF-8", self.line)
    }
}

impl core::error::Error for NotText {}

#[cfg(test)]
mod tests;
