//! Parses durations with `humantime`, without its panic on a sum of exactly 2^64 seconds.

use std::time::Duration;

pub use humantime::DurationError;

/// Refuses the unit `M`, which means months to some people and minutes to others.
///
/// # Errors
/// The text has that unit. The message says what to write instead.
pub fn check_duration_units(text: &str) -> Result<(), &'static str> {
    let mut units = text.split(|char: char| !char.is_alphabetic());
    match units.any(|unit| unit == "M") {
        true => Err("the unit M is ambiguous; write min or months"),
        false => Ok(()),
    }
}

/// Parses a duration such as `1h 30m`. It passes one term at a time to `humantime`, and adds them.
///
/// # Errors
/// A term is malformed, or the sum is too large.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    let (mut rest, mut sum) = (text.trim_end(), Duration::ZERO);
    loop {
        let unit = rest.trim_start_matches(|char: char| !char.is_alphabetic());
        let after = unit.trim_start_matches(char::is_alphabetic);
        let term = humantime::parse_duration(&rest[..rest.len() - after.len()])?;
        sum = sum.checked_add(term).ok_or(DurationError::NumberOverflow)?;
        if after.is_empty() {
            return Ok(sum);
        }
        rest = after;
    }
}
