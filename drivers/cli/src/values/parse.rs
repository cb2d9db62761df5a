//! Parses the values of flags. The library parses those that files also hold.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
pub(crate) use tidings_common::formats::parse::*;

/// Restricts a parser of numbers to `range`.
pub(crate) fn within<T: TryFrom<u64>>(
    parse: fn(&str) -> Result<u64, String>,
    range: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    move |text| {
        let number = Some(parse(text)?).filter(|number| range.contains(number));
        let number = number.and_then(|number| T::try_from(number).ok());
        number.ok_or_else(|| match *range.end() {
            u64::MAX => format!("at least {}", range.start()),
            end => format!("from {} to {end}", range.start()),
        })
    }
}

/// A keepalive interval.
pub(crate) fn probe(text: &str) -> Result<Duration, String> {
    let every = duration(text)?;
    (Duration::from_secs(1)..=Duration::from_secs(3600))
        .contains(&every)
        .then_some(every)
        .ok_or_else(|| "from 1s to 1h".to_owned())
}

/// A rate per second such as `10,000` or `0.5`, as the time between two events.
pub(crate) fn rate(text: &str) -> Result<Duration, String> {
    let rate = count(text)
        .map(|whole| whole as f64)
        .or_else(|_| text.trim().parse::<f64>());
    let rate = rate
        .ok()
        .filter(|rate| (0.0001..=f64::from(u32::MAX)).contains(rate));
    rate.map(|rate| Duration::from_secs(1).div_f64(rate))
        .ok_or_else(|| "write a number of at least 0.0001, such as 0.5 or 10,000".to_owned())
}

/// Expands `~`, which a shell leaves alone in `--key=~/node.key`.
pub(crate) fn path_flag() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|flag| path(Path::new(""), &flag))
}
