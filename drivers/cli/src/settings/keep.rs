//! A station's kept realms, as flags and as keys of `[station]`.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use tidings::store::Retention;

use super::readers::report_error;
use crate::files::tomlfile::{Context, Section};
use crate::terminal::exit::Failure;
use crate::values::{parse, realm};

/// A realm's name and the age of its oldest entries, if one is stated.
type Kept = (String, Option<Duration>);

const MIN_BYTES: u64 = 1 << 20;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct KeepSettings {
    /// Store a realm's publications in the --data folder or on the backbone, such as demo,
    /// demo=7d or demo=forever; repeatable [default age: 24h, or the log's longer one]
    #[arg(long, value_name = "REALM[=AGE]", value_parser = parse_kept)]
    pub(crate) keep: Vec<Kept>,
    /// The size at which a kept realm removes its oldest entries [default: 4GiB or the log's
    /// larger one, and no limit on a backbone]
    #[arg(long, value_name = "SIZE", value_parser = |text: &str| check_bytes(parse::size(text)?))]
    keep_bytes: Option<u64>,
}

impl KeepSettings {
    pub(super) fn read(section: &mut Section<'_>, context: &mut Context<'_>) -> Self {
        let keep = section.list("keep", context, parse_kept);
        report_error(context, &section.key("keep"), check_ages(&keep).err());
        let keep_bytes = section.number("keep_bytes", context);
        let keep_bytes = keep_bytes.map(|bytes| bytes as u64);
        let too_small = keep_bytes.and_then(|bytes| check_bytes(bytes).err());
        report_error(context, &section.key("keep_bytes"), too_small);
        Self { keep, keep_bytes }
    }

    /// Applies the flags. They override the file realm by realm, so no realm stops being kept.
    pub(crate) fn override_with(&mut self, flags: Self, has_backbone: bool) -> Result<(), Failure> {
        check_ages(&flags.keep)
            .map_err(|why| Failure::usage(format!("cannot use --keep: {why}")))?;
        self.keep.extend(flags.keep);
        if flags.keep_bytes.is_some() && self.is_empty() && !has_backbone {
            return Err(Failure::usage(
                "cannot use --keep-bytes: no realm is kept. add --keep REALM",
            ));
        }
        self.keep_bytes = flags.keep_bytes.or(self.keep_bytes);
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keep.is_empty()
    }

    /// The realms that these flags keep for longer than `file` does, as entries of its `keep`.
    pub(crate) fn longer_than(&self, file: &Self) -> Vec<String> {
        let (saved, default) = (file.realms(), Retention::default().age);
        let mut realms = self.realms();
        realms.retain(|name, age| {
            let old = saved.get(name);
            old.is_none_or(|old| old.unwrap_or(default) < age.unwrap_or(default))
        });
        let entries = realms.into_iter().map(|(name, age)| match age {
            Some(age) => format!("{name}={}", age_text(age)),
            None => name.to_owned(),
        });
        entries.collect()
    }

    /// The size limit, if the settings name one.
    pub(crate) fn bytes(&self) -> Option<u64> {
        self.keep_bytes
    }

    /// The age of each kept realm, if the settings state one.
    pub(crate) fn realms(&self) -> BTreeMap<&str, Option<Duration>> {
        let realms = self.keep.iter().map(|(name, age)| (name.as_str(), *age));
        realms.collect()
    }
}

/// `humantime` would turn a number of days into months and their odd remainder.
pub(crate) fn age_text(age: Duration) -> String {
    const DAY: u128 = 86_400_000;
    match age.as_millis() {
        _ if age == Duration::MAX => "forever".into(),
        millis if millis % DAY == 0 => format!("{}d", millis / DAY),
        _ => humantime::format_duration(age).to_string(),
    }
}

fn parse_kept(text: &str) -> Result<Kept, String> {
    let (name, age) = match text.rsplit_once('=') {
        Some((name, age)) => (name.trim(), Some(parse_age(age)?)),
        None => (text.trim(), None),
    };
    realm::parse(name)?;
    Ok((name.to_owned(), age))
}

/// How long to keep something.
pub(crate) fn parse_age(text: &str) -> Result<Duration, String> {
    // Elsewhere a bare number means seconds. Here that mistake would delete data.
    if text.trim().parse::<f64>().is_ok() {
        return Err("add a unit to the age, as in 7d".into());
    }
    if text.trim().eq_ignore_ascii_case("forever") {
        return Ok(Duration::MAX);
    }
    let age = Some(parse::long_duration(text)?).filter(|age| age.as_secs() >= 1);
    age.ok_or_else(|| "the age is at least 1s".into())
}

/// How long the distributor of `tidings up` keeps its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeepKeys {
    /// As long as the realm's log keeps its entries.
    Log,
    For(Duration),
}

impl KeepKeys {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.trim().eq_ignore_ascii_case("log") {
            true => Ok(Self::Log),
            false => parse_age(text).map(Self::For),
        }
    }
}

fn check_bytes(bytes: u64) -> Result<u64, String> {
    let checked = (bytes >= MIN_BYTES).then_some(bytes);
    checked.ok_or_else(|| "at least 1MiB".into())
}

fn check_ages(keep: &[Kept]) -> Result<(), String> {
    let mut ages = BTreeMap::new();
    for (name, age) in keep {
        let age = age.unwrap_or(Retention::default().age);
        if ages.insert(name, age).is_some_and(|other| other != age) {
            return Err(format!("realm {name:?} has two ages. give only one"));
        }
    }
    Ok(())
}
