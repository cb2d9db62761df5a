//! Parses the durations in a hub's configuration file, such as `1h 30m`.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use tidings_text::{DurationError, check_duration_units, parse_duration};

pub(super) fn read<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(input)?;
    let refuse = |error| {
        let why = match error {
            DurationError::NumberOverflow => "too many digits".to_owned(),
            error => error.to_string(),
        };
        de::Error::custom(format!("{why}; write a duration such as 30s"))
    };
    check_duration_units(&text).map_err(de::Error::custom)?;
    parse_duration(&text).map(Some).map_err(refuse)
}
