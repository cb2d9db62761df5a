//! Formats times and durations for log and error messages.

use std::time::Duration;

use tidings::WallMs;

/// Unix milliseconds as `2026-11-29T23:12:56.123Z`, or as a number if that is after year 9999.
pub fn utc(millis: u64) -> String {
    WallMs::new(millis).to_string()
}

/// A duration as `420 ms`, `12.3 s`, `2 min 5 s` or `3 h 12 min`.
pub fn duration(duration: Duration) -> String {
    let (seconds, minutes) = (duration.as_secs(), duration.as_secs() / 60);
    match seconds {
        0 => format!("{} ms", duration.as_millis()),
        1..60 => format!("{:.1} s", duration.as_secs_f64()),
        60..3600 => format!("{minutes} min {} s", seconds % 60),
        _ => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}

/// Describes a clock that is `ahead_ms` ahead of another, as in `about 7 min behind`.
pub fn clock_offset(ahead_ms: i64) -> String {
    let minutes = tidings_text::grouped((ahead_ms.unsigned_abs() + 30_000) / 60_000);
    let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
    format!("about {minutes} min {side}")
}
