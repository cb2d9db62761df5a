//! The error of `Node::connect`, `Node::subscribe_to` and `Node::publish_to`.

use std::fmt;

use tidings::code::SubscribeRefusal;
use tidings::wire::PayloadError;
use tidings::{Client, ClientStatus, Item, Notice, Refusal, Refused, SubscriptionId};
use tidings_tls::{TlsFault, TlsFaults};

use crate::{AddressError, StartError, WaitError};

/// Why connecting, subscribing or publishing in one call failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum NodeError {
    /// The station's address is invalid.
    Address(AddressError),
    /// The first segment of the topic is empty, too long or a wildcard, so it names no realm.
    NoRealm,
    /// The value cannot be encoded.
    Payload(PayloadError),
    /// The node refused the request.
    Refused(Refusal),
    /// The node could not start.
    Start(StartError),
    /// No station accepted the subscription in time, and at least one refused it.
    StationRefused(SubscribeRefusal),
    /// No link was established in time. Holds the code of the last failure.
    Unreachable(&'static str),
    /// No station answered in time, or the node was closed.
    Wait(WaitError),
}

impl NodeError {
    /// For drivers: explains why a node has no link.
    #[doc(hidden)]
    pub fn unreachable(status: &ClientStatus, faults: TlsFaults) -> Self {
        if faults.of(TlsFault::TlsRequired) > 0 {
            return Self::Unreachable(TlsFault::TlsRequired.text());
        }
        let mut links = status.links.iter();
        let failure =
            links.find_map(|link| link.dial_failure.or_else(|| Some(link.last_error?.text())));
        Self::Unreachable(failure.unwrap_or("connect_timeout"))
    }

    /// For drivers: explains why a subscription was not accepted. Consumes its queued notices.
    #[doc(hidden)]
    pub fn not_accepted(client: &mut Client, id: SubscriptionId, error: WaitError) -> Self {
        while let Some(Item::Notice(notice)) = client.poll_item(id) {
            if let Notice::SubscriptionRefused { reason, .. } = *notice {
                return Self::StationRefused(reason);
            }
        }
        Self::Wait(error)
    }
}

impl fmt::Display for NodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(error) => error.fmt(f),
            Self::NoRealm => {
                f.write_str("the topic must start with a realm name, as in demo/hello")
            }
            Self::Payload(error) => error.fmt(f),
            Self::Refused(reason) => reason.fmt(f),
            Self::Start(error) => error.fmt(f),
            Self::StationRefused(reason) => {
                write!(f, "the station refused the subscription: {reason}")
            }
            Self::Unreachable(code) => match TlsFault::from_text(code) {
                Some(fault) => write!(f, "cannot connect: {fault}"),
                None => write!(
                    f,
                    "cannot connect: {code}; check the address and the station"
                ),
            },
            Self::Wait(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for NodeError {}

impl From<AddressError> for NodeError {
    fn from(error: AddressError) -> Self {
        Self::Address(error)
    }
}

impl From<StartError> for NodeError {
    fn from(error: StartError) -> Self {
        Self::Start(error)
    }
}

impl<T> From<Refused<T>> for NodeError {
    fn from(refused: Refused<T>) -> Self {
        Self::Refused(refused.reason)
    }
}
