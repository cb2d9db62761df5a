//! Parses the durations in a hub's configuration file, such as `1h 30m`.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de};

/// A duration from the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Written {
    pub(super) value: Duration,
    /// Whether it has the unit `M`, which means months.
    pub(super) has_capital_m: bool,
}

pub(super) fn read<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Written>, D::Error> {
    let text = String::deserialize(input)?;
    let refuse = |why| de::Error::custom(format!("{why}; write a duration such as 30s"));
    let mut units = text.split(|char: char| !char.is_alphabetic());
    Ok(Some(Written {
        value: parse(&text).map_err(refuse)?,
        has_capital_m: units.any(|unit| unit == "M"),
    }))
}

/// Adds the terms up itself, because `humantime` panics on a sum of exactly 2^64 seconds.
fn parse(text: &str) -> Result<Duration, String> {
    let (mut rest, mut sum) = (text.trim_end(), Duration::ZERO);
    loop {
        let unit = rest.trim_start_matches(|char: char| !char.is_alphabetic());
        let after = unit.trim_start_matches(char::is_alphabetic);
        let term = humantime::parse_duration(&rest[..rest.len() - after.len()]);
        let term = term.map_err(|error| error.to_string())?;
        sum = sum.checked_add(term).ok_or("too many digits")?;
        if after.is_empty() {
            return Ok(sum);
        }
        rest = after;
    }
}
