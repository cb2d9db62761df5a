//! Parses the values that users type, such as durations, sizes, ids and paths. Flags and files
//! accept the same forms. It also formats counts and durations for output.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytesize::ByteSize;
use tidings::{KeyId, NodeId, SlowSubscribers, topic};
use tidings_text::{DurationError, check_duration_units, grouped, parse_duration};

const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// A duration such as `500ms`, `1.5s`, `10 min` or `1h30m`. A bare number means seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    let duration = Some(long_duration(text)?).filter(|duration| *duration <= YEAR);
    duration.ok_or_else(|| "at most a year".to_owned())
}

/// A [`duration`] that may exceed a year, such as `7y`.
pub fn long_duration(text: &str) -> Result<Duration, String> {
    check_duration_units(text)?;
    let mut text = ungrouped(text).to_lowercase();
    if !text.contains(char::is_alphabetic) {
        text.push('s');
    }
    parse_duration(&text).map_err(|error| match error {
        DurationError::NumberOverflow => "too many digits; use a larger unit".to_owned(),
        _ => "write it as 500ms, 30s, 10m or 1h".to_owned(),
    })
}

/// Formats a duration with a single unit, which every release can read.
pub fn in_one_unit(span: Duration) -> String {
    match span.as_millis() {
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1000 == 0 => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

/// A size in bytes, such as `65536`, `64KiB` or `1.5 MB`.
pub fn size(text: &str) -> Result<u64, String> {
    let size = ungrouped(text).parse::<ByteSize>();
    size.map(|size| size.as_u64())
        .map_err(|_| "write it as 65536, 64KiB, 256MiB or 1GiB".to_owned())
}

/// A whole number such as `10000`, `10,000` or `10_000`.
pub fn count(text: &str) -> Result<u64, String> {
    ungrouped(text)
        .parse()
        .map_err(|_| "write a whole number, such as 10000 or 10,000".to_owned())
}

/// A [`grouped`] number with its noun, such as `1 fact` or `1,200 facts`.
pub fn counted(number: u64, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        grouped(number),
        if number == 1 { "" } else { "s" }
    )
}

/// Removes thousands separators from the number at the start of `text`. A comma in any other place
/// may be a decimal comma, so it stays and makes the value invalid.
fn ungrouped(text: &str) -> String {
    let text = text.trim();
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',' || c == '_');
    let number = &text[..text.len() - unit.len()];
    let mut groups = number.split([',', '_']);
    let first = groups.next().unwrap_or_default();
    if (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && groups.all(|group| group.len() == 3)
    {
        number.replace([',', '_'], "") + unit
    } else {
        text.to_owned()
    }
}

/// The topic prefix of a group or a grant. The wildcards of other brokers are ordinary characters
/// in a topic, so a prefix that has one would cover nothing that its author meant.
pub fn prefix(text: &str) -> Result<String, String> {
    const NEXT: &str = "a prefix such as demo/acme covers all topics below it";
    topic::check_topic(text).map_err(|fault| format!("{fault}. {NEXT}"))?;
    if text
        .split(['/', '.'])
        .any(|part| matches!(part, "#" | "+" | ">"))
    {
        return Err(format!("#, + and > are not wildcards. {NEXT}"));
    }
    // A topic may contain a comma. It separates a list if the first segment follows it again.
    let first = text.split('/').next().unwrap_or_default();
    if text.replace(' ', "").contains(&format!(",{first}/")) || text.trim() != text {
        return Err("write one prefix, without spaces around it".to_owned());
    }
    Ok(text.to_owned())
}

/// A node id in upper or lower case.
pub fn node_id(text: &str) -> Result<NodeId, String> {
    let id = NodeId::from_hex(text.trim());
    id.map_err(|_| "a node id is 64 hex digits".to_owned())
}

/// The sources `open`, `invited`, `members`, `name:NAME` or `org:NAME`.
pub fn named_sources(text: &str) -> Option<tidings::Sources> {
    match text {
        "open" => Some(tidings::Sources::Open),
        "invited" => Some(tidings::Sources::Invited),
        "members" => Some(tidings::Sources::Members),
        _ => match text.split_once(':')? {
            ("name", name) => Some(tidings::Sources::Name(name.to_owned())),
            ("org", name) => Some(tidings::Sources::Org(name.to_owned())),
            _ => None,
        },
    }
}

/// The id of a realm's or an organisation's key.
pub fn key_id(text: &str) -> Result<KeyId, String> {
    KeyId::from_hex(text.trim()).map_err(|_| "a key id is 64 hex digits".to_owned())
}

/// Resolves `path` against `folder`. A leading `~` is the home folder, unless `folder` really
/// contains an entry named `~`.
pub fn path(folder: &Path, path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !folder.join("~").exists() => home.join(rest),
        _ => folder.join(path),
    }
}

/// A node id, with or without `node:` before it.
pub fn node(text: &str) -> Result<NodeId, String> {
    node_id(text.trim().strip_prefix("node:").unwrap_or(text))
}

/// What follows `name:` in a rule or a source.
pub fn member_name(text: &str) -> Result<String, String> {
    match topic::is_member_name(text) {
        true => Ok(text.to_owned()),
        false => Err("write name: and the name of one invited member, such as name:office".into()),
    }
}

/// `wait` or `skip`.
pub fn slow_subscribers(text: &str) -> Result<SlowSubscribers, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "wait" => Ok(SlowSubscribers::Wait),
        "skip" => Ok(SlowSubscribers::Skip),
        _ => Err("write wait or skip".to_owned()),
    }
}

/// Resolves `HOST:PORT`. It also accepts the URL that a station logs.
pub fn socket_address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim().trim_start_matches("http://");
    let host = text.split_once('/').map_or(text, |(host, _)| host);
    let found = host
        .to_socket_addrs()
        .map_err(|error| format!("{error}; write HOST:PORT, such as 127.0.0.1:7401"))?;
    found
        .min_by_key(SocketAddr::is_ipv6)
        .ok_or_else(|| "the host has no address".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        for (text, ms) in [
            ("0", 0),
            ("500ms", 500),
            ("30", 30_000),
            ("007s", 7000),
            ("10m", 600_000),
            ("1h", 3_600_000),
            ("8760h", 31_536_000_000),
            ("1.5", 1500),
            ("5MIN", 300_000),
            ("5MS", 5),
            ("2 min", 120_000),
            ("1m30s", 90_000),
            ("1,500ms", 1500),
            ("1d", 86_400_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for bad in [
            "",
            "s",
            "-1s",
            "1,5s",
            "0,500s",
            "1h30",
            "5M",
            "1h 5 M",
            "99999999999999999999",
            "99999999999h",
            "18446744073709551615s 1000ms",
        ] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes() {
        for (text, bytes) in [
            ("65536", 65_536),
            ("7B", 7),
            ("64KiB", 65_536),
            ("256 MiB", 268_435_456),
            ("3GiB", 3_221_225_472),
            ("1.5mb", 1_500_000),
            ("64Ki", 65_536),
            ("1,024", 1024),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for bad in ["", "KiB", "-1", "1,5MiB", "2 apples"] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_prefix_may_contain_what_is_no_wildcard_or_list() {
        for text in ["geo/48.1,11.5", "lang/c++", "chat/#general"] {
            assert_eq!(prefix(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn counts() {
        for text in ["10000", "+10000", "010000", "10,000", "10_000"] {
            assert_eq!(count(text), Ok(10_000), "{text}");
        }
        for bad in ["", "1,5", "10.000", ",100", "1,0000", "-1"] {
            assert!(count(bad).is_err(), "{bad}");
        }
    }
}
