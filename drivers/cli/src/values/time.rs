//! Parses the times that flags such as `--since` and `--until` take, which are ages, RFC 3339
//! dates or Unix times.

use std::time::Duration;

use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use tidings::{Start, WallMs};
use tidings_text::check_duration_units;

use super::parse;

/// Parses `start`, an age or a time. `now` is in Unix milliseconds.
pub(crate) fn parse_since(text: &str, now: u64) -> Result<Start, String> {
    if text.trim().eq_ignore_ascii_case("start") {
        return Ok(Start::Oldest);
    }
    parse_past(text, now, "write start, an age").map(Start::Time)
}

/// Parses an age or a time at which a replay ends. A replay does not wait for later facts, so a
/// time in the future would promise more than it prints.
pub(crate) fn parse_until(text: &str, now: u64) -> Result<WallMs, String> {
    parse_past(text, now, "write an age")
}

/// `advice` begins the message for a text that is neither an age nor a time.
fn parse_past(text: &str, now: u64, advice: &str) -> Result<WallMs, String> {
    // A start at 0 would not report what the retention has removed.
    let age = parse_span(text)?.map(|age| now.saturating_sub(millis(age)).max(1));
    match parse_time(text).or(age) {
        Some(time) if time <= now => Ok(WallMs::new(time)),
        Some(_) => Err("that is in the future. a time without an offset is in UTC".into()),
        None => Err(format!(
            "{advice} such as 2h, or a time such as 2026-12-01T08:00:00Z"
        )),
    }
}

/// Reads a delay or a time that is not before `now`, in Unix milliseconds.
pub(crate) fn parse_future(text: &str, now: u64) -> Result<WallMs, String> {
    let later = parse_span(text)?.map(|delay| now.saturating_add(millis(delay)));
    match parse_time(text).or(later) {
        Some(time) if time >= now => Ok(WallMs::new(time)),
        Some(_) => Err("that is in the past. a time without an offset is in UTC".into()),
        None => Err("write a delay such as 1h, or a time such as 2026-12-01T08:00:00Z".into()),
    }
}

/// An age or a delay, if the text is one. Fails if its writer may have meant something else.
fn parse_span(text: &str) -> Result<Option<Duration>, String> {
    let text = text.trim();
    check_duration_units(text)?;
    if looks_like_date(text) {
        return Err(format!(
            "that is ambiguous. write a date with hyphens, as in 2026-12-01, or seconds as {text}s"
        ));
    }
    Ok(parse::long_duration(text).ok())
}

fn millis(span: Duration) -> u64 {
    span.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Whether the text is a year, a month, a day or a time of this century without its separators.
/// Ten or thirteen digits are a Unix time.
fn looks_like_date(text: &str) -> bool {
    if !is_digits(text) {
        return false;
    }
    let is_date =
        |year: &str, month: &str, day: &str| match (year.parse(), month.parse(), day.parse()) {
            (Ok(year @ 2001..=2099), Ok(month), Ok(day)) => Date::new(year, month, day).is_ok(),
            _ => false,
        };
    match text.len() {
        4 => is_date(text, "1", "1"),
        6 => is_date(&text[..4], &text[4..], "1"),
        8 | 12 | 14 => {
            let (first, second, last) = (&text[..2], &text[2..4], &text[4..8]);
            is_date(&text[..4], &text[4..6], &text[6..8])
                || is_date(last, first, second)
                || is_date(last, second, first)
        }
        _ => false,
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// A date or a Unix time, in Unix milliseconds.
fn parse_time(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_uppercase();
    parse_unix_time(&text).or_else(|| parse_date(&text))
}

/// A number that is a time from 2001 to 2096 in seconds, milliseconds or microseconds. Any other
/// bare number counts seconds from now.
fn parse_unix_time(text: &str) -> Option<u64> {
    let number: f64 = text.parse().ok()?;
    let mut millis = [number * 1e3, number, number / 1e3].into_iter();
    Some(millis.find(|millis| (1e12..4e12).contains(millis))? as u64)
}

/// An RFC 3339 time or date in Unix milliseconds. One without an offset is in UTC. The offset may
/// follow a space, as it does in the output of git, and may be the word `UTC`.
fn parse_date(text: &str) -> Option<u64> {
    let joined = match text.rsplit_once(' ') {
        Some((time, "UTC" | "Z")) => format!("{}Z", time.trim_end()),
        Some((time, offset)) if offset.starts_with(['+', '-']) => {
            [time.trim_end(), offset].concat()
        }
        _ => text.to_owned(),
    };
    let pieces = Pieces::parse(&joined).ok()?;
    // Digits alone are a number of seconds. A zone's name would need a database of zones.
    if is_digits(text) || pieces.time_zone_annotation().is_some() {
        return None;
    }
    let time = pieces.time().unwrap_or(Time::MIN);
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    let instant = offset.to_timestamp(pieces.date().to_datetime(time)).ok()?;
    instant.as_millisecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-30T12:00:00Z.
    const NOON: u64 = 1_796_040_000_000;

    #[test]
    fn since_takes_ages_dates_and_times_with_offsets() {
        assert_eq!(parse_since("Start", NOON), Ok(Start::Oldest));
        for (text, minutes_ago) in [
            ("2h", 120),
            ("90 min", 90),
            ("2y", 1_051_920),
            ("2026-11-30", 720),
            ("2026-11-30T11:00:00Z", 60),
            ("2026-11-30t11:00:00.000z", 60),
            ("2026-11-30 11:00:00", 60),
            ("2026-11-30T12:00:00+05:30", 330),
            ("2026-11-30 12:00+0100", 60),
            ("2026-11-30T03:00:00-08:00", 60),
        ] {
            let time = WallMs::new(NOON - minutes_ago * 60_000);
            assert_eq!(parse_since(text, NOON), Ok(Start::Time(time)), "{text}");
        }
    }

    #[test]
    fn a_unix_time_is_not_taken_for_seconds_from_now() {
        let past = NOON - 5000;
        for text in [past / 1000, past, past * 1000].map(|number| format!(" {number}")) {
            assert_eq!(parse_until(&text, NOON), Ok(WallMs::new(past)), "{text}");
            assert!(parse_future(&text, NOON).is_err(), "{text}");
        }
        for (text, time) in [
            ("90", NOON - 90_000),
            ("31536000", NOON - 31_536_000_000),
            ("9999999999", 1),
        ] {
            assert_eq!(parse_until(text, NOON), Ok(WallMs::new(time)), "{text}");
        }
    }

    #[test]
    fn since_refuses_the_future_and_malformed_times() {
        for text in [
            "",
            "é",
            "-2h",
            "2026-02-30",
            "2026-11-30T12:00:01Z",
            "2026-11-30T01:00:00+1",
            "2026-11-30T01:00:00[Europe/Berlin]",
        ] {
            assert!(parse_since(text, NOON).is_err(), "{text}");
        }
    }
}
