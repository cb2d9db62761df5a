//! The description that marks a JetStream stream as an unfinished *upload* of a history from disk,
//! so that no station uses it.
//!
//! ```text
//! tidings layout 2, unfinished upload[, N ms][, refuse][, batch signatures][ with the save NAME]
//! ```
//!
//! During the upload, the stream has no age limit and refuses entries when it is full, so that it
//! removes nothing. The description therefore holds the final settings, from which a new upload
//! recovers them if this one is killed. Releases up to 0.1.6 wrote only the name of the *save*,
//! which is the upload's copy of the publications in the replaced stream.

use std::fmt;
use std::time::Duration;

use async_nats::jetstream::stream::Config;
use tidings::store::Retention;

use crate::layout::{BATCH_SUFFIX, Description, MAX_AGE};
use crate::state;

const START: &str = "tidings layout 2, unfinished upload";
const REFUSE: &str = ", refuse";
const WITH_SAVE: &str = " with the save ";

/// The retention of a stream, and whether it allows batch signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Its age, its size and its policy when full.
    pub limits: Retention,
    /// Whether its entries may have batch signatures.
    pub batch_signatures: bool,
}

impl Settings {
    pub(crate) fn of(config: &Config) -> Self {
        let finished = || Self {
            limits: state::retention(config),
            batch_signatures: Description::of(config).is_some_and(|it| it.batch_signatures),
        };
        Unfinished::of(config).map_or_else(finished, |found| found.settings)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unfinished {
    pub(crate) settings: Settings,
    /// The newest save of the upload. Only an upload that has it may replace the stream.
    pub(crate) save: Option<String>,
}

impl Unfinished {
    pub(crate) fn of(config: &Config) -> Option<Self> {
        let text = config.description.as_deref()?.strip_prefix(START)?;
        let (text, save) = match text.split_once(WITH_SAVE) {
            Some((text, save)) => (text, Some(save.to_owned())),
            None => (text, None),
        };
        let millis = |part: &str| part.strip_suffix(" ms")?.parse().ok();
        let mut limits = state::retention(config);
        limits.age = Duration::from_millis(text.split(", ").find_map(millis).unwrap_or(0));
        limits.refuses_when_full = text.contains(REFUSE);
        let settings = Settings {
            limits,
            batch_signatures: text.contains(BATCH_SUFFIX),
        };
        Some(Self { settings, save })
    }
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limits = self.settings.limits;
        write!(f, "{START}, {} ms", limits.age.min(MAX_AGE).as_millis())?;
        if limits.refuses_when_full {
            f.write_str(REFUSE)?;
        }
        if self.settings.batch_signatures {
            f.write_str(BATCH_SUFFIX)?;
        }
        match &self.save {
            Some(save) => write!(f, "{WITH_SAVE}{save}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(description: &str) -> Unfinished {
        let config = Config {
            description: Some(description.into()),
            ..Config::default()
        };
        Unfinished::of(&config).unwrap()
    }

    #[test]
    fn the_settings_of_a_killed_upload_survive_in_its_description() {
        let text = "tidings layout 2, unfinished upload, 7000 ms, refuse, batch signatures with the save 1-2";
        let found = parse(text);
        let limits = found.settings.limits;
        assert_eq!(limits.age, Duration::from_secs(7));
        assert!(limits.refuses_when_full && found.settings.batch_signatures);
        assert_eq!(found.to_string(), text);
    }

    #[test]
    fn a_description_without_settings_widens_no_age_and_still_names_its_save() {
        let found = parse("tidings layout 2, unfinished upload with the save 1-2");
        let limits = found.settings.limits;
        assert!(limits.age.is_zero() && !limits.refuses_when_full);
        assert_eq!(found.save.as_deref(), Some("1-2"));
    }
}
