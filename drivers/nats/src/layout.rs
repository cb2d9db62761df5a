//! The names and settings of a backbone's streams and subjects.

use std::time::Duration;

use async_nats::jetstream::stream::{Config, RetentionPolicy};
use tidings::{RealmId, topic};

/// The start of every stream's description. Any change to the stored data needs a new number.
const VERSION: &str = "tidings layout 1";
const BATCH_SUFFIX: &str = ", batch signatures";
/// The longest life of a publication, including the tolerated clock skew.
const LOG_AGE: Duration = Duration::from_mins(65);
/// Records that are renewed often have their own stream, so that their old versions expire soon.
pub(crate) const SHORT_RECORD_AGE: Duration = Duration::from_hours(7);
const LONG_RECORD_AGE: Duration = Duration::from_hours(32 * 24);

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) name: String,
    pub(crate) replicas: usize,
    pub(crate) batch_signatures: bool,
}

impl Layout {
    pub(crate) fn log(&self, realm: RealmId) -> Config {
        let suffix = if self.batch_signatures {
            BATCH_SUFFIX
        } else {
            ""
        };
        self.stream(&format!("log.{realm}"), LOG_AGE, suffix)
    }

    pub(crate) fn short_records(&self) -> Config {
        self.stream("records.short", SHORT_RECORD_AGE, "")
    }

    pub(crate) fn long_records(&self) -> Config {
        self.stream("records.long", LONG_RECORD_AGE, "")
    }

    fn stream(&self, path: &str, max_age: Duration, suffix: &str) -> Config {
        let subject = format!("tidings.{}.{path}", self.name);
        Config {
            name: subject.replace('.', "_"),
            subjects: vec![subject],
            description: Some(format!("{VERSION}{suffix}")),
            max_age,
            num_replicas: self.replicas,
            ..Config::default()
        }
    }

    /// The subject of an anycast topic or filter. NATS matches these as a station matches topics.
    pub(crate) fn anycast_subject(&self, realm: RealmId, filter: &str) -> String {
        // A leading wildcard must not match system topics.
        let kind = if topic::is_system(filter) {
            "system"
        } else {
            "user"
        };
        let tokens = filter.split('/').map(|segment| match segment {
            "*" => "*".to_owned(),
            "**" => ">".to_owned(),
            text => base16ct::lower::encode_string(text.as_bytes()),
        });
        let tokens = tokens.collect::<Vec<_>>().join(".");
        format!("tidings.{}.one.{realm}.{kind}.{tokens}", self.name)
    }
}

/// Why an existing stream cannot serve as `wanted`. Operators may change its limits and replicas.
pub(crate) fn conflict(wanted: &Config, found: &Config) -> Option<String> {
    let [expected, description] =
        [wanted, found].map(|config| config.description.as_deref().unwrap_or_default());
    if description != expected {
        return Some(match description.strip_prefix(VERSION) {
            Some("") => "has batch signatures off; turn them off for this station".into(),
            Some(BATCH_SUFFIX) => "has batch signatures on; turn them on for this station".into(),
            _ => format!(
                "is marked {description:?}, not {expected:?}; upgrade this station, or choose another backbone name"
            ),
        });
    }
    let is_usable = found.subjects == wanted.subjects
        && found.retention == RetentionPolicy::Limits
        && !found.no_ack
        && !found.sealed;
    (!is_usable).then(|| {
        "was changed; restore its subject, retention policy and acknowledgements, or delete it"
            .into()
    })
}
