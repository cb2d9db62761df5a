//! The *station*: the server that relays publications from publishers to subscribers, as a state
//! machine without I/O.
//!
//! [`Station`] coordinates the parts below. Each owns its state and its timers, and knows neither
//! the station nor another part.
//!
//! | Part | Owns |
//! |---|---|
//! | `Links` | connections, their output queues, the budget for long frames |
//! | `Realms` | filters and their subscribers, topic names, offsets |
//! | `Subscriptions` | each subscription's cursor, and the timer of its `progress` |
//! | `Crowds` | who holds the subscriptions of each crowded filter |
//! | `Logs` | each realm's log, and the place of each cursor in it |
//! | `Duplicates` | the publications that were already admitted |
//! | `Fallback` | the filters whose readers need single signatures |
//! | `Flow` | publishers that wait, their parked publications and their held sequences |
//! | `Mesh` | peers, their claims and the publications retained for them |
//! | `Relay` | anycast publications that the driver carries to a station |
//! | `Jobs` | jobs that wait for a worker or are offered, and the workers' requests |
//! | `OpenCalls` | the calls that each link has open |
//! | `PendingAnswers` | subscriptions that wait for the peers |
//! | `Records` | signed records, and who may use each realm and topic |
//! | `Presence` | which members have a link, their activity, and requests that await a change |
//! | `Rotation` | the anycast pointers of each topic |
//! | `DeadLetters` | input that reached nobody |
//! | `Reports` | diagnostics for the operator |
//!
//! `store` and `backbone` are no parts. They define what a station asks of its disk or its
//! *backbone*, a log that several stations share, such as NATS JetStream.
//!
//! A *realm* is a namespace of topics, and an *anycast* is a publication for only one subscriber. A
//! *peer* is another station of the *mesh*, in which stations forward to each other, and a *cursor*
//! is the station's state for one subscription. A *run id* names one unbroken series of offsets,
//! such as those of a realm or of the feed to a peer. A position is valid only under its run id. A
//! *run frame* is unrelated: it packs several `publish`, `published` or `event` frames into one.

pub mod backbone;
mod config;
mod coordinator;
mod crowds;
mod cursor;
mod dead_letters;
#[cfg(feature = "__sim")]
pub(crate) mod decision;
mod duplicates;
mod fallback;
mod flow;
mod jobs;
mod link_verifier;
mod links;
mod logs;
mod mesh;
mod open_calls;
mod pending;
mod presence;
mod realms;
mod records;
mod relay;
mod reports;
mod rotation;
mod round_robin;
mod shares;
mod status;
pub mod store;
mod subscriptions;
mod types;

pub use self::config::{SlowSubscribers, StationConfig, ValidStationConfig};
pub use self::coordinator::Station;
pub(crate) use self::coordinator::driver_calls;
pub use self::dead_letters::{DeadLetter, DeadLetterReason};
pub use self::link_verifier::LinkVerifier;
pub use self::logs::{LogReader, LogState, LogWriter, Piece, StreamReader, StreamWriter};
pub use self::records::{AccessRules, Admission, RecordWrites};
pub use self::reports::RefusedRequest;
pub use self::status::{
    MemberConnection, MemberConnections, MemberStatus, PeerStatus, RealmInfo, StationLink,
    StationStatus, TopicInfo,
};
pub use self::types::RingWarning;
