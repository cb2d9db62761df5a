//! The settings for the realms (namespaces of topics) that a station *keeps*, which means that it
//! stores their messages on disk. They come from flags and from `[station]`.
//!
//! They say which realms are kept, for how long and up to what size, what a full realm does, and
//! how much one publisher may add in a day. They also select the topics whose newest message
//! outlasts those limits.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings::store::Retention;

use super::parsed::parsed;
use super::permissions::parse_filter;
use crate::formats::FileError;
use crate::formats::readers::report_error;
use crate::formats::tomlfile::{Context, Section};
use crate::formats::{parse, realm};

/// A realm's name and the age of its oldest entries, if one is stated.
pub type Kept = (String, Option<Duration>);

const MIN_BYTES: u64 = 1 << 20;
/// In place of a filter, this makes `--forget-last` accept the loss of values of unknown topics.
const DAMAGED: &str = "damaged";

pub const NOT_ON_BACKBONE: &str = "a backbone cannot keep last values beyond its log. leave out --keep-last and keep_last, or the backbone";

#[derive(Clone, Debug, Default)]
pub struct KeepSettings {
    pub keep: Vec<Kept>,
    pub keep_bytes: Option<u64>,
    pub refuses_when_full: Option<bool>,
    pub keep_quota: Option<u64>,
    pub keep_last: Vec<String>,
    /// Only a flag sets this.
    pub forget_last: Vec<String>,
}

impl KeepSettings {
    pub(super) fn read(section: &mut Section<'_>, context: &mut Context<'_>) -> Self {
        let keep = section.list("keep", context, parse_kept);
        report_error(context, &section.key("keep"), check_ages(&keep).err());
        Self {
            keep,
            keep_bytes: read_size(section, "keep_bytes", context, check_bytes),
            refuses_when_full: parsed(section, "keep_full", context, parse_full),
            keep_quota: read_size(section, "keep_quota", context, check_quota),
            keep_last: section.list("keep_last", context, parse_filter),
            forget_last: Vec::new(),
        }
    }

    /// Applies the flags. They override the file realm by realm, so no realm stops being kept.
    pub fn override_with(&mut self, flags: Self, has_backbone: bool) -> Result<(), FileError> {
        check_ages(&flags.keep)
            .map_err(|why| FileError::new(format!("cannot use --keep: {why}")))?;
        let filters = flags.filters_after(self);
        self.keep.extend(flags.keep);
        for (flag, is_given) in [
            ("--keep-bytes", flags.keep_bytes.is_some()),
            ("--keep-full", flags.refuses_when_full.is_some()),
            ("--keep-quota", flags.keep_quota.is_some()),
        ] {
            if is_given && self.is_empty() && !has_backbone {
                return Err(FileError::new(format!(
                    "cannot use {flag}: no realm is kept. add --keep REALM=AGE"
                )));
            }
        }
        self.refuses_when_full = flags.refuses_when_full.or(self.refuses_when_full);
        self.keep_quota = flags.keep_quota.or(self.keep_quota);
        self.keep_bytes = flags.keep_bytes.or(self.keep_bytes);
        if let Some(filter) = flags
            .keep_last
            .iter()
            .find(|it| flags.forget_last.contains(it))
        {
            return Err(FileError::new(format!(
                "cannot use --keep-last and --forget-last for {filter:?}. give only one"
            )));
        }
        (self.keep_last, self.forget_last) = (filters, flags.forget_last);
        self.check_filters(has_backbone)
    }

    /// The filters of `file`, with those that these flags add and without those that they forget.
    pub fn filters_after(&self, file: &Self) -> Vec<String> {
        let mut filters = Vec::new();
        for filter in file.keep_last.iter().chain(&self.keep_last) {
            if !filters.contains(filter) && !self.forget_last.contains(filter) {
                filters.push(filter.clone());
            }
        }
        filters
    }

    pub(in crate::station) fn check_filters(&self, has_backbone: bool) -> Result<(), FileError> {
        let kept = self
            .keep_last
            .iter()
            .map(|filter| ("keep", filter.as_str()));
        for (verb, filter) in kept.chain(self.forgotten().map(|filter| ("forget", filter))) {
            let name = realm::name(None, filter);
            let why = if has_backbone {
                NOT_ON_BACKBONE.to_owned()
            } else if !self.realms().contains_key(name) {
                format!("their realm is not kept. add --keep {name}=AGE")
            } else {
                continue;
            };
            return Err(FileError::new(format!(
                "cannot {verb} the last values of {filter:?}: {why}"
            )));
        }
        Ok(())
    }

    /// The filters that the logs are to forget.
    pub fn forgotten(&self) -> impl Iterator<Item = &str> {
        let all = self.forget_last.iter().map(String::as_str);
        all.filter(|filter| *filter != DAMAGED)
    }

    /// Whether the operator accepts that damage has cost kept values of unknown topics.
    pub fn forgets_damaged(&self) -> bool {
        self.forget_last.iter().any(|filter| filter == DAMAGED)
    }

    pub fn is_empty(&self) -> bool {
        self.keep.is_empty()
    }

    /// The realms that these flags keep for longer than `file` does, as entries of its `keep`.
    pub fn longer_than(&self, file: &Self) -> Vec<String> {
        let (saved, default) = (file.realms(), Retention::default().age);
        let mut realms = self.realms();
        realms.retain(|name, age| {
            let old = saved.get(name);
            old.is_none_or(|old| old.unwrap_or(default) < age.unwrap_or(default))
        });
        let entries = realms.into_iter().map(|(name, age)| kept_text(name, age));
        entries.collect()
    }

    /// The size limit, if the settings name one.
    pub fn bytes(&self) -> Option<u64> {
        self.keep_bytes
    }

    /// Whether a full realm refuses publications, if the settings say so.
    pub fn refuses_when_full(&self) -> Option<bool> {
        self.refuses_when_full
    }

    /// The daily bytes of each publisher, if the settings limit them.
    pub fn quota(&self) -> Option<u64> {
        self.keep_quota
    }

    /// The age of each kept realm, if the settings state one.
    pub fn realms(&self) -> BTreeMap<&str, Option<Duration>> {
        let realms = self.keep.iter().map(|(name, age)| (name.as_str(), *age));
        realms.collect()
    }

    /// The age for a new log. Unlike in [`realms`](Self::realms), a flag without an age does not
    /// hide that of the file.
    pub fn first_age(&self, realm: &str) -> Option<Duration> {
        let mut entries = self.keep.iter().rev().filter(|(name, _)| name == realm);
        entries.find_map(|(_, age)| *age)
    }

    /// The kept realms for which neither a flag nor the file states an age.
    pub fn without_age(&self) -> Vec<&str> {
        let names = self.realms().into_keys();
        Vec::from_iter(names.filter(|name| self.first_age(name).is_none()))
    }
}

/// An entry of the setting `keep`.
pub fn kept_text(name: &str, age: Option<Duration>) -> String {
    match age {
        Some(age) => format!("{name}={}", age_text(age)),
        None => name.to_owned(),
    }
}

/// Whether a word in the place of a realm's name was probably meant as an age, valid or not.
pub fn reads_as_age(word: &str) -> bool {
    word.eq_ignore_ascii_case("forever") || parse::long_duration(&word.to_lowercase()).is_ok()
}

/// `humantime` would turn a number of days into months and their odd remainder.
pub fn age_text(age: Duration) -> String {
    const DAY: u128 = 86_400_000;
    match age.as_millis() {
        _ if age == Duration::MAX => "forever".into(),
        millis if millis % DAY == 0 => format!("{}d", millis / DAY),
        _ => humantime::format_duration(age).to_string(),
    }
}

pub fn parse_kept(text: &str) -> Result<Kept, String> {
    let (name, age) = match text.rsplit_once('=') {
        Some((name, age)) => (name.trim(), Some(parse_age(age)?)),
        None => (text.trim(), None),
    };
    realm::parse(name)?;
    Ok((name.to_owned(), age))
}

/// How long to keep something.
pub fn parse_age(text: &str) -> Result<Duration, String> {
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

pub fn parse_full(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "evict" => Ok(false),
        "refuse" => Ok(true),
        _ => Err("write evict or refuse".into()),
    }
}

fn read_size(
    section: &mut Section<'_>,
    key: &'static str,
    context: &mut Context<'_>,
    check: fn(u64) -> Result<u64, String>,
) -> Option<u64> {
    let checked = check(section.number(key, context)? as u64);
    report_error(context, &section.key(key), checked.as_ref().err());
    checked.ok()
}

pub fn check_quota(bytes: u64) -> Result<u64, String> {
    let checked = (bytes > 0).then_some(bytes);
    checked.ok_or_else(|| "at least 1 byte. leave it out for no limit".into())
}

pub fn check_bytes(bytes: u64) -> Result<u64, String> {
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
