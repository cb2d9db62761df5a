//! The errors that the core's methods return: refused requests, API misuse and invalid settings.
//!
//! They are separate types because the caller handles them differently. A `Refusal` changes
//! nothing, and some are transient, so `Refused` hands the argument back for a retry. `Misuse` and
//! `ConfigError` point to a mistake in the program or in its settings.

mod dial;

use core::fmt;

pub use self::dial::DialFailure;
use crate::GroupId;
use crate::code::UnopenedReason;
use crate::topic::TopicFault;
use crate::wire::PayloadError;

/// A refused call, with its argument returned to the caller.
#[derive(Debug)]
pub struct Refused<T> {
    /// The reason for the refusal.
    pub reason: Refusal,
    /// The unchanged argument.
    pub request: T,
}

impl<T> fmt::Display for Refused<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reason.fmt(f)
    }
}

impl<T: fmt::Debug> core::error::Error for Refused<T> {}

/// The reason a call was refused. A refused call changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// The filter is invalid (WIRE.md section 7).
    BadFilter(TopicFault),
    /// The group's prefix is not a topic of at least two segments, or the request lies outside the
    /// group's realm or prefix.
    BadGroup,
    /// No member can have the name in `Sources::Name` (WIRE.md section 12.4), or the client lacks
    /// the realm's key, which signs the names.
    BadName,
    /// The organisation's name is not a single topic segment (WIRE.md section 7).
    BadOrg,
    /// The payload cannot be represented on the wire.
    BadPayload(PayloadError),
    /// The topic is invalid (WIRE.md section 7).
    BadTopic(TopicFault),
    /// The client or station is closed.
    Closed,
    /// The publication would start an epoch that is not yet persisted
    /// (`ClientConfig::keep_epochs`). Persist a greater epoch, call `Client::epochs_kept` and
    /// retry.
    EpochNotKept {
        /// The epoch that the publication would use.
        epoch: u64,
    },
    /// The publication needs a new epoch, and none is left below 2^53. Check the wall clock and
    /// `ClientConfig::last_epoch`, or use a new key.
    EpochsExhausted,
    /// The group's keys are unavailable. The client keeps requesting them and never falls back to
    /// plaintext.
    Group {
        /// The affected group.
        group: GroupId,
        /// The reason the keys are unavailable.
        reason: UnopenedReason,
    },
    /// The group's keys have not arrived yet. Retry after `Action::Keys`.
    GroupPending {
        /// The affected group.
        group: GroupId,
    },
    /// The group's distributor restricts a prefix of the topic, so this group's keys must not seal
    /// it. Publish through a group at or below that prefix.
    GroupRestricted {
        /// The affected group.
        group: GroupId,
        /// The number of segments in the longest such prefix.
        segments: u8,
    },
    /// The list of publishers is empty. Name at least one, or use `Sources::Open`.
    NoSources,
    /// No station is connected. Retry when a link is up.
    NoStation,
    /// The publisher handle was ended or cancelled. Open a new one.
    PublisherEnded,
    /// The signer failed, for example because a secure element is unavailable.
    Signer,
    /// Topics that begin with `_` are reserved.
    SystemTopic,
    /// The publication exceeds the links' frame limit.
    TooLarge {
        /// The current maximum size of a publication, in bytes.
        limit: u32,
    },
    /// The group limit in `ClientLimits` is reached. Leave a group or raise the limit.
    TooManyGroups,
    /// `ClientLimits::open_publishers` is reached. End a publisher or raise the limit.
    TooManyPublishers,
    /// `ClientLimits::subscriptions` is reached. Unsubscribe or raise the limit.
    TooManySubscriptions,
    /// The time to live exceeds one hour.
    TtlTooLong,
    /// The outbox makes tallies, so its facts cannot have a time to live. A replay would omit them.
    TtlWithTallies,
    /// The wall clock is not set, so the publication cannot be timestamped.
    UnsetClock,
    /// Too few links have room in their publish window. Retry after the next `Action::Settle`.
    WouldBlock,
    /// A subscription with [`until`](crate::Subscribe::until) starts after that time or with the
    /// last values, keeps a position, or asks for tallies.
    BadUntil,
    /// A call has waited in vain for a group's keys, and this node's clock is over five minutes off
    /// that of its stations. Correct the clocks. Only the calls that wait return this.
    WrongClock,
    /// The publication's [time to live](crate::Publish::ttl) has passed while it waited for a
    /// station, keys or room. It was not sent.
    Expired,
    /// The client has a group, but none that covers the topic, so the payload would leave in the
    /// clear. Correct the topic, or allow that with
    /// [`ClientConfig::unsealed`](crate::ClientConfig::unsealed).
    NotSealed,
    /// A [job](crate::Publish::one) has waited for a free worker, and was not sent. Only the calls
    /// that wait return this.
    WorkersBusy {
        /// Whether this node is one of those workers, and waits for the outcome of such a job.
        waits_for_itself: bool,
    },
}

impl Refusal {
    /// Whether the same call may succeed later, once a link, room or a key has arrived.
    pub const fn is_passing(self) -> bool {
        match self {
            Self::Group { reason, .. } => reason.is_passing(),
            Self::GroupPending { .. }
            | Self::NoStation
            | Self::WorkersBusy { .. }
            | Self::WouldBlock
            | Self::WrongClock => true,
            _ => false,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadFilter(fault) => write!(f, "bad filter: {fault}"),
            Self::BadGroup => f.write_str("bad group: use a prefix of two or more segments that covers the topic, in the same realm"),
            Self::BadPayload(fault) => write!(f, "bad payload: {fault}"),
            Self::BadTopic(fault) => write!(f, "bad topic: {fault}"),
            Self::BadUntil => f.write_str("until needs an earlier start: use it with since, and without last, resume or complete"),
            Self::Closed => f.write_str("already closed: create a new client or station"),
            Self::EpochNotKept { epoch } => {
                write!(f, "epoch {epoch} is not persisted: save it and call epochs_kept")
            }
            Self::EpochsExhausted => f.write_str("no epoch is left below 2^53: check the clock and the stored epoch, or use a new key"),
            Self::Expired => f.write_str("expired: its ttl passed while it waited for a station, keys or room; publish it again if it still applies"),
            Self::Group { group, reason } => {
                write!(f, "no key for group {group}: {reason}")
            }
            Self::GroupPending { group } => {
                write!(
                    f,
                    "the keys of group {group} have not arrived yet: retry later"
                )
            }
            Self::GroupRestricted { segments, .. } => write!(
                f,
                "the distributor restricts the topic's first {segments} segments: publish through a group at or below that prefix, with the realm's grant"
            ),
            Self::BadName => f.write_str(
                "cannot accept a publisher by name: write the name of its invitation, and trust the realm's key",
            ),
            Self::BadOrg => {
                f.write_str("the name of an organisation must be one segment of a topic")
            }
            Self::NoSources => f.write_str("no sources: name publishers, or choose open"),
            Self::NoStation => f.write_str("no station: no link is up; wait for one"),
            Self::NotSealed => f.write_str("not_sealed: the topic is outside the node's groups; correct it, or allow plaintext there with the setting unsealed"),
            Self::PublisherEnded => f.write_str("the publisher was ended: open another"),
            Self::Signer => f.write_str("the signer failed: check it and retry"),
            Self::SystemTopic => {
                f.write_str("topics that begin with _ are reserved: choose another")
            }
            Self::TooLarge { limit } => {
                write!(f, "too large: at most {limit} bytes; publish a smaller payload")
            }
            Self::TooManyGroups => f.write_str("too many groups: leave one, or raise the limit"),
            Self::TooManyPublishers => {
                f.write_str("too many open publishers: end one, or raise the limit")
            }
            Self::TooManySubscriptions => {
                f.write_str("too many subscriptions: end one, or raise the limit")
            }
            Self::TtlTooLong => f.write_str("ttl too long: at most one hour"),
            Self::TtlWithTallies => f.write_str("an outbox with tallies takes no ttl, because a replay would omit the fact: leave it out"),
            Self::UnsetClock => f.write_str("the wall clock was never set: set it"),
            Self::WorkersBusy { waits_for_itself } => f.write_str(match waits_for_itself {
                true => "all workers are busy, and this node is one of them: use submit instead of send for jobs to its own pool",
                false => "all workers are busy: add workers, or send fewer jobs",
            }),
            Self::WouldBlock => {
                f.write_str("the publish windows are full: try again after the next answer")
            }
            Self::WrongClock => f.write_str("cannot get the group's keys: this host's clock is over five minutes off that of its station (wrong_clock); correct the clocks"),
        }
    }
}

impl core::error::Error for Refusal {}

/// A bug in the caller. The call changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Misuse {
    /// The handle is stale or belongs to another client or station.
    DeadHandle,
    /// The position cannot be committed now. Either the fact is not the last one delivered, a
    /// notice or late fact must be read first, or the queue is full with more facts waiting.
    NotCommittable,
    /// The subscription was created without `committing` or `resume_from`. An endpoint also
    /// returns this for one that is not ordered or does not pause when full.
    NotCommitting,
    /// The link uses `Binding::Local`, but `allow_local` is off.
    LocalNotAllowed,
    /// The link event does not match a pending `Action::Dial`.
    NotDialled,
    /// The link limit is reached. Close this connection.
    TooManyLinks,
    /// The answer's kind does not match the question, which stays open.
    WrongAnswer,
}

impl fmt::Display for Misuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DeadHandle => "the handle is no longer valid",
            Self::NotCommittable => {
                "cannot commit here: read the pending items, then commit the last fact"
            }
            Self::NotCommitting => {
                "cannot commit: create the subscription with `committing`; an endpoint also needs `Mode::Ordered` and `OnFull::Pause`"
            }
            Self::LocalNotAllowed => "local links are not allowed by the configuration",
            Self::NotDialled => "that station was not dialled",
            Self::TooManyLinks => "too many links",
            Self::WrongAnswer => "the answer does not match the kind of question",
        })
    }
}

impl core::error::Error for Misuse {}

/// An invalid or contradictory setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The setting's name.
    pub setting: &'static str,
    /// The requirement that the setting violates.
    pub must: &'static str,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: must be {}", self.setting, self.must)
    }
}

impl core::error::Error for ConfigError {}
