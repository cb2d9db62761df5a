//! The errors that an embedded node returns when it refuses a call, such as `publish` or
//! `subscribe`.

use core::fmt;

use super::MAX_TOPIC;
use crate::keyring::NoKey;
use crate::topic::{self, TopicFault};
use crate::wire::cbor::CborFault;

/// The reason a call was refused. A refused call changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// The checkpoint is damaged, names several stations, or needs more lanes than are free.
    BadCheckpoint,
    /// The group's prefix has fewer than two segments.
    BadGroup,
    /// The payload is not one value of canonical CBOR.
    BadPayload(CborFault),
    /// The topic or filter is invalid, or longer than [`MAX_TOPIC`].
    BadTopic(TopicFault),
    /// The buffer cannot hold the checkpoint.
    BufferTooSmall {
        /// The length of the checkpoint in bytes.
        needed: usize,
    },
    /// The publication starts an epoch. Store this value, pass it to
    /// [`Node::epochs_kept`](super::Node::epochs_kept) and retry.
    EpochNotKept(u64),
    /// No epoch is left below 2^53.
    EpochsExhausted,
    /// The joined group covers the topic, and its key is unavailable.
    NoKey(NoKey),
    /// The list of publishers is empty.
    NoSources,
    /// The link is not established. A node that resends needs no link once it knows the time.
    NoStation,
    /// The node has joined a group, which does not cover the topic. Correct the topic, or allow
    /// plaintext there with [`Config::unsealed`](super::Config::unsealed).
    NotSealed,
    /// The signer failed.
    Signer,
    /// Topics that begin with `_` are reserved.
    SystemTopic,
    /// The publication does not fit in a frame, or in the buffer for resending.
    TooLarge {
        /// The number of bytes by which it is too long.
        excess: usize,
    },
    /// The node has reached its `SUBSCRIPTIONS`.
    TooManySubscriptions,
    /// The node has reached its `TOPICS`.
    TooManyTopics,
    /// The subscription has a fact or a notice that was not polled yet, or that still waits.
    Undelivered,
    /// The subscription has ended, or belongs to another node.
    UnknownSubscription,
    /// Output is unwritten, four publications are unsettled, or the buffer for resending is full.
    WouldBlock,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadCheckpoint => "the checkpoint is damaged or too large: subscribe without it",
            Self::BadGroup => "bad group: use a prefix of two or more segments",
            Self::BadPayload(fault) => return write!(f, "bad payload: {fault}"),
            Self::BadTopic(fault) => return write!(f, "bad topic or filter: {}", fault.text()),
            Self::BufferTooSmall { needed } => {
                return write!(f, "the buffer is too small: pass {needed} bytes");
            }
            Self::EpochNotKept(_) => "the epoch is not stored: store it and call epochs_kept",
            Self::EpochsExhausted => "no epoch is left: check the clock and the stored epoch",
            Self::NoKey(_) => "the group has no current key: supply it with handle_keys",
            Self::NoSources => "no sources: name publishers, or choose open",
            Self::NoStation => "no station: wait until the link is up",
            Self::NotSealed => "the topic is outside the group: correct it, or set unsealed",
            Self::Signer => "the signer failed: check it and retry",
            Self::SystemTopic => "topics that begin with _ are reserved: choose another",
            Self::TooLarge { excess } => {
                return write!(f, "too large: shorten the payload by {excess} bytes");
            }
            Self::TooManySubscriptions => "too many subscriptions: end one, or raise SUBSCRIPTIONS",
            Self::TooManyTopics => "too many topics: raise TOPICS",
            Self::Undelivered => "items are undelivered: retry after the next event",
            Self::UnknownSubscription => "no such subscription: subscribe first",
            Self::WouldBlock => "the node is busy: write its output, poll its events and retry",
        })
    }
}

impl core::error::Error for Refusal {}

/// Checks a topic or a filter against `syntax` and the limits of a node.
pub(super) fn check_name(
    name: &str,
    syntax: fn(&str) -> Result<(), TopicFault>,
) -> Result<(), Refusal> {
    syntax(name).map_err(Refusal::BadTopic)?;
    if name.len() > MAX_TOPIC {
        return Err(Refusal::BadTopic(TopicFault::TooLong));
    }
    if topic::is_system(name) {
        return Err(Refusal::SystemTopic);
    }
    Ok(())
}
