//! Formats numbers, durations, times and untrusted text for display.

use std::io::IsTerminal;
use std::time::UNIX_EPOCH;

use tidings_common::formats::names::escape_controls;
pub(crate) use tidings_common::formats::names::printable;
pub(crate) use tidings_common::formats::times::{clock_offset, duration, utc};
pub(crate) use tidings_text::grouped as count;

const DAY_MS: u64 = 86_400_000;

/// Unix milliseconds as a UTC time, `03:12:07`. The date is added if it differs from that of `now`.
pub(crate) fn clock(millis: u64, now: u64) -> String {
    let whole = utc(millis);
    let seconds = whole.split('.').next().unwrap_or_default();
    match seconds.split_once('T') {
        Some((_, time)) if millis / DAY_MS == now / DAY_MS => time.to_owned(),
        _ => seconds.replace('T', " "),
    }
}

/// The host's date, in Unix milliseconds; 0 before 1970.
#[allow(
    clippy::disallowed_types,
    reason = "the command's one place that reads the host's date"
)]
pub(crate) fn now() -> u64 {
    let since = std::time::SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}

/// Like [`printable`], for a line of JSON. The line keeps its value.
pub(crate) fn printable_json(line: &str) -> String {
    escape_controls(line, json_escape)
}

/// Escapes every character at which common tools end a line. A line of JSON keeps its value.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' | '\r' => line.extend(c.escape_default()),
            '\u{b}' | '\u{c}' | '\u{1c}'..='\u{1e}' | '\u{85}' | '\u{2028}' | '\u{2029}' => {
                line += &json_escape(c);
            }
            _ => line.push(c),
        }
    }
    line
}

fn json_escape(c: char) -> String {
    format!("\\u{:04x}", u32::from(c))
}

/// The name this program was started with, for commands that the user can paste.
pub(crate) fn program() -> String {
    match std::env::args().next() {
        Some(name) if name.len() <= 24 && !name.contains(' ') => name,
        _ => "tidings".to_owned(),
    }
}

/// Whether standard error is a terminal that can redraw a row.
pub(crate) fn stderr_is_terminal() -> bool {
    std::io::stderr().is_terminal() && can_move_cursor()
}

/// Whether standard output is a terminal that can redraw rows.
pub(crate) fn stdout_is_screen() -> bool {
    std::io::stdout().is_terminal() && can_move_cursor()
}

/// A terminal without cursor movement sets `TERM=dumb`.
fn can_move_cursor() -> bool {
    std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn thousands_are_separated() {
        assert_eq!(
            [count(0), count(999), count(1461), count(1_000_000)],
            ["0", "999", "1,461", "1,000,000"]
        );
    }

    #[test]
    fn times_are_utc_dates() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(951_782_400_000), "2000-02-29T00:00:00.000Z");
        assert_eq!(utc(1_709_251_199_999), "2024-02-29T23:59:59.999Z");
        assert_eq!(utc(1_796_000_000_123), "2026-11-30T00:53:20.123Z");
        assert_eq!(utc(u64::MAX), format!("{} Unix ms", u64::MAX));
    }

    #[test]
    fn dates_agree_with_another_calendar() {
        const END_OF_9999: u64 = 253_402_300_799_999;
        // The calendar repeats after 400 years. Each step is a little shorter than a day.
        let cycle = (0..150_000).map(|step| step * 86_398_999);
        for at in cycle.chain([END_OF_9999]) {
            let time = std::time::UNIX_EPOCH + std::time::Duration::from_millis(at);
            assert_eq!(utc(at), humantime::format_rfc3339_millis(time).to_string());
        }
    }

    #[test]
    fn a_time_of_another_day_has_its_date() {
        let at = 1_796_000_000_123;
        assert_eq!(clock(at, at + 1000), "00:53:20");
        assert_eq!(clock(at, at + 86_400_000), "2026-11-30 00:53:20");
        assert_eq!(clock(u64::MAX, at), format!("{} Unix ms", u64::MAX));
    }

    #[test]
    fn durations_have_units() {
        let shown =
            [0, 420, 12_345, 125_000, 11_520_000].map(|ms| duration(Duration::from_millis(ms)));
        assert_eq!(
            shown,
            ["0 ms", "420 ms", "12.3 s", "2 min 5 s", "3 h 12 min"]
        );
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable_json("é\u{9b}\u{202e}"), "é\\u009b\\u202e");
        assert_eq!(printable("a\u{1b}[2Jb\tc"), "a\\u{1b}[2Jb\tc");
    }
}
