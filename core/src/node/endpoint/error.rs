//! The error that an `Endpoint`, a complete client without I/O, returns when it cannot start,
//! publish or subscribe, with its messages for the user.

use core::fmt;

use crate::outbox::Cause;
use crate::tls::ConfigFault;
use crate::wire::PayloadError;
use crate::{ConfigError, NotAccepted, Refusal};

/// Why an endpoint cannot start, send or read.
///
/// `Debug` writes the same message as `Display`, because `main` prints that form.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// A setting is invalid.
    Config(ConfigError),
    /// The first segment of the topic is empty, too long or a wildcard, so it names no realm.
    NoRealm,
    /// A station refused the publication, or none answered.
    NotAccepted(NotAccepted),
    /// The value cannot be encoded.
    Payload(PayloadError),
    /// The node refused the request, and has sent nothing. A wait for a group's keys ends as
    /// [`Refusal::NoStation`] or [`Refusal::WrongClock`] if the node could not ask for them. A
    /// station's refusal is [`NotAccepted`](Self::NotAccepted) instead.
    Refused(Refusal),
    /// The key cannot be used for TLS, or the crate was built without TLS.
    Tls(ConfigFault),
    /// The sources are members or an organisation, and the node cannot look those up.
    UnknownMembers,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(error) => error.fmt(f),
            Self::NoRealm => {
                f.write_str("the topic must start with a realm name, as in demo/hello")
            }
            Self::NotAccepted(error) => error.fmt(f),
            Self::Payload(error) => error.fmt(f),
            Self::Refused(Refusal::EpochNotKept { .. }) => {
                f.write_str("the epoch was not stored; check the store, and answer each Step::Store")
            }
            Self::Refused(Refusal::NoStation) => f.write_str(
                "no station is connected; check the network, the address and the station",
            ),
            Self::Refused(reason) => Cause::Local(*reason).fmt(f),
            Self::Tls(fault) => fault.fmt(f),
            Self::UnknownMembers => f.write_str(
                "the members are unknown; open an invitation to this realm, trust its key, or list the publishers",
            ),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for Error {}
