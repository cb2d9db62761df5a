//! Parses the durations in a hub's configuration file, such as `1h 30m`.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use tidings_text::{DurationError, parse_duration};

/// A duration from the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Written {
    pub(super) value: Duration,
    /// Whether it has the unit `M`, which means months.
    pub(super) has_capital_m: bool,
}

pub(super) fn read<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Written>, D::Error> {
    let text = String::deserialize(input)?;
    let refuse = |error| {
        let why = match error {
            DurationError::NumberOverflow => "too many digits".to_owned(),
            error => error.to_string(),
        };
        de::Error::custom(format!("{why}; write a duration such as 30s"))
    };
    let mut units = text.split(|char: char| !char.is_alphabetic());
    Ok(Some(Written {
        value: parse_duration(&text).map_err(refuse)?,
        has_capital_m: units.any(|unit| unit == "M"),
    }))
}
