//! Defines the names, settings and message formats of the NATS streams and subjects that make up a
//! *backbone*. All stations (servers) that share it must agree on them.
//!
//! `NAME` is the backbone's name, and `REALM` is a realm's id in hex.
//!
//! # Streams
//!
//! | Subject | Each message holds | `max_age` |
//! |---|---|---|
//! | `tidings.NAME.log.REALM` | One entry | 65 minutes, or the age of `keep` |
//! | `tidings.NAME.records.short` | One directory, delegation or advertisement | 7 hours |
//! | `tidings.NAME.records.long` | One membership or tombstone | 32 days |
//! | `tidings.NAME.records.terms` | One term | 32 days |
//!
//! A stream's name is its subject with `_` in place of each dot. Its description is
//! `tidings layout 1`, to which a log with batch signatures adds `, batch signatures`. A station
//! refuses any other description, except that of an upload. An empty message in a record stream
//! asks the stations to read that stream again.
//!
//! Streams use file storage and the retention policy `limits`. The discard policy is `new` for a
//! kept realm, and otherwise `old`. A log whose policy is settled has a `max_msgs`, by default
//! a little over 10^12 (see `policy.rs`).
//!
//! A kept realm's new stream has a `max_bytes`. To choose it, a station briefly creates an empty
//! stream on `tidings.NAME.probe` (see `setup/default_size.rs`).
//!
//! Stations keep an operator's changes to a log's limits, unless `keep`, `keep_bytes` or
//! `keep_full` replace them. They refuse a record stream that could discard a revocation: one in
//! memory, with `persist_mode: async`, with a lower `max_age`, or with a limit that removes old
//! messages.
//!
//! # Entries
//!
//! ```text
//! entry  = "TIDINGS" ‖ 01 ‖ writer (8) ‖ number (8) ‖ up to 1023 × ( length (4) ‖ publication )
//! offset = 1024 × the entry's sequence number + the publication's index, from 1
//! marker = "ROLLBACK" ‖ stored time of the last lost entry in Unix ms (8)
//! hash   = the first 8 bytes of SHA-256( stored time in Unix ms (8) ‖ the entry's first 24 bytes )
//! ```
//!
//! Numbers are big-endian. A station draws `writer` when it starts, and counts its entries in
//! `number`. When it notices a rollback, it appends an entry with a marker in place of a
//! publication. A subscriber's position includes the hash, because JetStream reuses the numbers of
//! lost messages.
//!
//! A station has one append in flight per realm, and the publications that arrive meanwhile share
//! the next entry, up to 256 KiB. Readers drop copies, so nothing depends on `Nats-Msg-Id` or the
//! duplicate window. A station appends an empty entry before it accepts a subscription, and when a
//! log has been silent for 48 to 60 s. It waits only 4 to 5 s if the stream's age is below 30
//! minutes, or if the stream's state does not confirm the last entry.
//!
//! # Uploads
//!
//! NATS dates each message anew, so an uploaded message carries its original time:
//!
//! ```text
//! message = "UPLOADED" ‖ stored time in Unix ms (8) ‖ entry
//! ```
//!
//! Such a log has the description `tidings layout 2, upload ID-LAST`, with the id and the last
//! number of the uploaded log, and with the same suffix for batch signatures. Stations append plain
//! entries to it. A hole becomes a marker. If the uploaded log had removed entries, the stream
//! begins with the number 2.
//!
//! During the upload, the description begins with `tidings layout 2, unfinished upload`, and the
//! subject is `tidings.NAME.upload.RANDOM`. The uploaded messages keep that subject. The stream
//! that an upload replaces gets such a subject too, and that description just before its deletion.
//!
//! # Subjects without a stream
//!
//! An anycast is a request to the queue group `stations` on `tidings.NAME.one.REALM.KIND.TOPIC`.
//! `KIND` is `system` for a system topic, and otherwise `user`. `TOPIC` has one token per segment,
//! in hex. The reply is `routed`, `no_subscriber` or the code of a refusal.
//!
//! On `tidings.NAME.one.unrouted`, a station announces an anycast that has found no worker. The
//! message holds the ids of the realm and the publisher, of 32 bytes each, and then the topic.
//!
//! On `tidings.NAME.one.records`, a message without a reply subject holds a record that its sender
//! could not write. A request holds the SHA-256 of the sender's sorted tombstones. Each station
//! whose tombstones differ answers with all of its own, one per message.
//!
//! On `tidings.NAME.one.terms`, a message holds a term that its sender could not write, and an
//! empty one says that the stream of the terms exists. A starting station does not ask the others
//! for terms. After a rollback, it may therefore serve an earlier term until another station has
//! written the latest one back.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::{
    ClusterInfo, Config, DiscardPolicy, Info, PersistenceMode, RetentionPolicy, StorageType,
};
use bytes::Bytes;
use tidings::backbone::Entry;
use tidings::{RealmId, WallMs, topic};
use tokio::sync::Mutex;

use crate::size;

/// The start of a new stream's description. Any change to the stored data needs a new number.
const VERSION: &str = "tidings layout 1";
const UPLOAD_VERSION: &str = "tidings layout 2, upload ";
const UPLOADED: &[u8; 8] = b"UPLOADED";
/// The bytes that an uploaded message adds to its entry.
pub(crate) const DATE_BYTES: usize = 16;
pub(crate) const BATCH_SUFFIX: &str = ", batch signatures";
/// The longest life of a publication, including the tolerated clock skew.
const LOG_AGE: Duration = Duration::from_mins(65);
/// A longer age counts as this one, because JetStream has 63 bits for its nanoseconds.
pub(crate) const MAX_AGE: Duration = Duration::from_hours(100 * 365 * 24);
/// The `max_msgs` of a stream that states its policy, but records nothing, as up to release 0.2.0.
pub(crate) const STATED: i64 = 1_000_000_000_000;
/// Records that are renewed often have their own stream, so that their old versions expire soon.
pub(crate) const SHORT_RECORD_AGE: Duration = Duration::from_hours(7);
const LONG_RECORD_AGE: Duration = Duration::from_hours(32 * 24);

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) name: String,
    /// The replicas that the settings name.
    pub(crate) replicas: Option<usize>,
    pub(crate) batches: Batches,
    pub(crate) keep_bytes: Option<i64>,
    /// Whether a log with more room than `keep_bytes` keeps it.
    pub(crate) only_grows: bool,
    pub(crate) refuses_when_full: Option<bool>,
    /// Whether a kept log evicts if neither `refuses_when_full` nor its stream says otherwise.
    pub(crate) evicts_by_default: bool,
    pub(crate) room: Arc<SharedRoom>,
}

/// The room that the kept realms of one station share.
#[derive(Debug)]
pub(crate) struct SharedRoom {
    pub(crate) realms: Vec<RealmId>,
    /// The size of each new stream, once it is measured. The lock allows one probe at a time.
    pub(crate) share: Mutex<Option<i64>>,
}

/// Whether a station allows batch signatures. Clones share the answer.
#[derive(Clone, Debug)]
pub(crate) struct Batches {
    pub(crate) is_configured: bool,
    is_on: Arc<AtomicBool>,
}

impl Batches {
    pub(crate) fn new(is_configured: bool) -> Self {
        Self {
            is_configured,
            is_on: Arc::new(is_configured.into()),
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(SeqCst)
    }

    pub(crate) fn turn_on(&self) {
        self.is_on.store(true, SeqCst);
    }
}

/// What the description of a usable stream says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Description {
    /// The name of the log whose upload began the stream.
    pub(crate) upload: Option<String>,
    pub(crate) batch_signatures: bool,
}

impl Description {
    pub(crate) fn of(config: &Config) -> Option<Self> {
        let text = config.description.as_deref()?;
        let without_suffix = text.strip_suffix(BATCH_SUFFIX);
        let upload = match without_suffix.unwrap_or(text) {
            VERSION => None,
            other => Some(
                other
                    .strip_prefix(UPLOAD_VERSION)
                    .filter(|name| !name.contains(','))?,
            ),
        };
        Some(Self {
            upload: upload.map(String::from),
            batch_signatures: without_suffix.is_some(),
        })
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.batch_signatures {
            BATCH_SUFFIX
        } else {
            ""
        };
        match &self.upload {
            Some(name) => write!(f, "{UPLOAD_VERSION}{name}{suffix}"),
            None => write!(f, "{VERSION}{suffix}"),
        }
    }
}

/// The message that uploads an entry.
pub(crate) fn date(entry: &Entry) -> Bytes {
    let time = entry.stored_at.as_millis().to_be_bytes();
    [&UPLOADED[..], &time, &entry.bytes].concat().into()
}

/// The time that a message carries, if it was uploaded.
fn original_time(message: &[u8]) -> Option<WallMs> {
    let millis = message.strip_prefix(UPLOADED)?.first_chunk()?;
    Some(WallMs::new(u64::from_be_bytes(*millis)))
}

/// The entry in a message. Its time is never later than that of NATS, so times do not fall.
pub(crate) fn undate(mut message: Entry) -> Entry {
    if let Some(time) = original_time(&message.bytes) {
        message.stored_at = message.stored_at.min(time);
        message.bytes = message.bytes.slice(DATE_BYTES..);
    }
    message
}

pub(crate) fn discard(refuses_when_full: bool) -> DiscardPolicy {
    match refuses_when_full {
        true => DiscardPolicy::New,
        false => DiscardPolicy::Old,
    }
}

/// The age that the settings name for a log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Age {
    Exactly(Duration),
    AtLeast(Duration),
}

impl Age {
    pub(crate) fn least(self) -> Duration {
        let (Self::Exactly(age) | Self::AtLeast(age)) = self;
        age
    }

    /// The age that a stream gets if its `max_age` is `found`. `Duration::MAX` means no limit.
    pub(crate) fn given(self, found: Duration) -> Duration {
        match self {
            Self::Exactly(age) => age,
            Self::AtLeast(_) if found.is_zero() => Duration::MAX,
            Self::AtLeast(age) => age.max(found),
        }
    }
}

/// A stream as this station would create it.
#[derive(Debug)]
pub(crate) struct Wanted {
    /// Without a description, the stream gets the usual one.
    pub(crate) config: Config,
    /// The age that an existing stream must get too.
    pub(crate) age: Option<Age>,
    layout: Layout,
    holds_records: bool,
}

impl Layout {
    /// `age` is the one that the settings name.
    pub(crate) fn log(&self, realm: RealmId, age: Option<Age>) -> Wanted {
        let mut log = self.stream(&format!("log.{realm}"), age.map_or(LOG_AGE, Age::least));
        log.age = age;
        log.config.max_bytes = self.keep_bytes.unwrap_or_default();
        log.holds_records = false;
        let default = age.map(|_| !self.evicts_by_default);
        if let Some(refuses) = self.refuses_when_full.or(default) {
            (log.config.discard, log.config.max_messages) = (discard(refuses), STATED);
        }
        log
    }

    pub(crate) fn short_records(&self) -> Wanted {
        self.stream("records.short", SHORT_RECORD_AGE)
    }

    pub(crate) fn long_records(&self) -> Wanted {
        self.stream("records.long", LONG_RECORD_AGE)
    }

    /// Terms have their own stream, because releases up to 0.1.3 would refuse them.
    pub(crate) fn terms(&self) -> Wanted {
        self.stream("records.terms", LONG_RECORD_AGE)
    }

    /// The empty stream with which a station measures the room in JetStream.
    pub(crate) fn probe(&self) -> Wanted {
        self.stream("probe", LOG_AGE)
    }

    fn stream(&self, path: &str, max_age: Duration) -> Wanted {
        let subject = format!("tidings.{}.{path}", self.name);
        let config = Config {
            name: subject.replace('.', "_"),
            subjects: vec![subject],
            max_age,
            ..Config::default()
        };
        Wanted {
            config,
            layout: self.clone(),
            age: None,
            holds_records: true,
        }
    }

    /// A subject to which no station publishes. `inbox` makes it unique.
    pub(crate) fn upload_subject(&self, inbox: &str) -> String {
        let random = inbox.rsplit('.').next().unwrap_or_default();
        format!("tidings.{}.upload.{random}", self.name)
    }

    /// Whether an upload has taken a stream away from the stations.
    pub(crate) fn is_closed(&self, found: &Config) -> bool {
        matches!(&found.subjects[..], [subject] if subject.starts_with(&self.upload_subject("")))
    }

    /// The subject on which stations reach each other about `matter`. It lies among those of
    /// anycast, so that it needs no further permission.
    pub(crate) fn stations_subject(&self, matter: &str) -> String {
        format!("tidings.{}.one.{matter}", self.name)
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

impl Wanted {
    pub(crate) fn subject(&self) -> String {
        self.config.subjects[0].clone()
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// This can change, because a running station may turn batch signatures on.
    fn usual_description(&self) -> Description {
        Description {
            upload: None,
            batch_signatures: self.is_log() && self.layout.batches.is_on(),
        }
    }

    pub(crate) fn is_log(&self) -> bool {
        !self.holds_records
    }

    /// `is_clustered` says whether the server names a cluster. A lone leaf node does so too.
    pub(crate) fn to_create(&self, is_clustered: bool) -> Config {
        let default_replicas = if is_clustered { 3 } else { 1 };
        let description = self.config.description.clone();
        Config {
            num_replicas: self.layout.replicas.unwrap_or(default_replicas),
            description: description.or_else(|| Some(self.usual_description().to_string())),
            ..self.config.clone()
        }
    }

    /// Whether this is the log of a kept realm for which the settings name no size.
    pub(crate) fn has_default_size(&self) -> bool {
        self.age.is_some() && self.layout.keep_bytes.is_none()
    }

    /// The size that an existing stream must get, unless it keeps its own.
    pub(crate) fn new_size(&self, found: &Config) -> Option<i64> {
        let bytes = self.config.max_bytes;
        let changes = match self.layout.only_grows {
            true => (1..bytes).contains(&found.max_bytes),
            false => bytes > 0 && bytes != found.max_bytes,
        };
        changes.then_some(bytes)
    }

    /// Whether a realm is kept forever, but its stream removes entries at its size.
    pub(crate) fn evicts_despite_forever(&self, found: &Config) -> bool {
        let is_forever = found.max_age.is_zero() || found.max_age >= MAX_AGE;
        self.age.is_some() && is_forever && size::evicts(found)
    }

    /// Whether a cluster has only one copy of a kept realm.
    pub(crate) fn lacks_replicas(&self, found: &Info) -> bool {
        // A lone leaf node names a cluster after itself.
        let is_cluster =
            |cluster: &ClusterInfo| cluster.name.is_some() && cluster.name != cluster.leader;
        self.age.is_some()
            && found.config.num_replicas == 1
            && found.cluster.as_ref().is_some_and(is_cluster)
    }

    /// Another configuration to try, after JetStream has refused one with `code`.
    pub(crate) fn adapt(&self, refused: &Config, code: ErrorCode) -> Option<Config> {
        let mut config = refused.clone();
        match code {
            ErrorCode::STREAM_REPLICAS_NOT_SUPPORTED if self.layout.replicas.is_none() => {
                config.num_replicas = 1;
            }
            // At this limit, the stream refuses new records and keeps the old ones.
            ErrorCode::STREAM_MAX_BYTES_REQUIRED if self.holds_records => {
                (config.max_bytes, config.discard) = (self.layout.keep_bytes?, DiscardPolicy::New);
            }
            _ => {}
        }
        (config != *refused).then_some(config)
    }

    /// Why an existing stream cannot serve. Operators may change its replicas, and a log's limits.
    pub(crate) fn conflict(&self, found: &Config) -> Option<String> {
        let usual = self.usual_description();
        let expected = usual.to_string();
        let description = found.description.as_deref().unwrap_or_default();
        if self.layout.is_closed(found) {
            return Some(
                "has an unfinished upload; wait for it, or run tidings data upload again".into(),
            );
        }
        if found.sealed {
            return Some(
                "is sealed, so it takes no more messages; start on a backup of it, or choose another backbone name"
                    .into(),
            );
        }
        let known = Description::of(found).filter(|known| self.is_log() || known.upload.is_none());
        let has_batches = known.map(|known| known.batch_signatures);
        if has_batches != Some(usual.batch_signatures) {
            return Some(match has_batches {
                Some(false) => "has batch signatures off; turn them off for this station".into(),
                Some(true) => "has batch signatures on; turn them on for this station".into(),
                _ if description.starts_with("tidings layout") => format!(
                    "is marked {description:?}, not {expected:?}; upgrade this station, or choose another backbone name"
                ),
                _ => format!(
                    "was not created by a station; set its description to {expected:?}, or choose another backbone name"
                ),
            });
        }
        if found.subjects != self.config.subjects
            || found.retention != RetentionPolicy::Limits
            || found.no_ack
        {
            return Some(
                "was changed; restore its subject, retention policy and acknowledgements, or choose another backbone name"
                    .into(),
            );
        }
        let next_step = self.discards(found).filter(|_| self.holds_records)?;
        Some(format!("can discard revocations; {next_step}"))
    }

    /// The step that keeps a stream from discarding messages early, if it can do so.
    fn discards(&self, found: &Config) -> Option<String> {
        let (age, drops_old) = (self.config.max_age, found.discard == DiscardPolicy::Old);
        if found.storage != StorageType::File {
            Some("create it again with file storage".into())
        } else if found.persist_mode == Some(PersistenceMode::Async) {
            Some("create it again without persist_mode async".into())
        } else if !found.max_age.is_zero() && found.max_age < age {
            Some(format!(
                "raise its max_age to {} hours",
                age.as_secs() / 3600
            ))
        } else if found.max_messages_per_subject > 0 && !found.discard_new_per_subject {
            Some("remove its max_msgs_per_subject".into())
        } else if drops_old && (found.max_bytes > 0 || found.max_messages > 0) {
            Some("remove its max_bytes and max_msgs, or set its discard policy to new".into())
        } else {
            None
        }
    }
}
