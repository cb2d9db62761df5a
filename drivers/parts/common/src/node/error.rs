//! `NodeError`, which the calls that open a node, send and read return in every driver. Its
//! messages name the cause and the next step.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

use tidings::code::SubscribeRefusal;
use tidings::outbox::Cause;
use tidings::tls::{TlsFault, TlsFaults};
use tidings::wire::{PayloadError, PositionsFault};
use tidings::{
    Client, DialFailure, Item, LinkStatus, NotAccepted, Notice, Refusal, Refused, SubscriptionId,
};

use crate::net::io_failure;
use crate::{AddressError, StartError, WaitError};

/// Why opening a node, sending or reading has failed.
///
/// `Debug` writes the same message as `Display`, because `main` prints that form. The message
/// includes that of the error in a variant, so `source` skips that error. It returns an
/// [`io::Error`] if there is an [`io_kind`](Self::io_kind).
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
    /// No link was established in time. Holds the last failure.
    Unreachable(DialFailure),
    /// No station answered in time, or the node was closed.
    Wait(WaitError),
    /// The bytes are not a reader's position.
    BadPosition(PositionsFault),
    /// Facts have waited five minutes for a key or a lookup. Holds the code of the last failure.
    /// Or a reader with `until_now` has waited 10 s for a station of a mesh, and the code is
    /// `outstanding`. The facts are still there, so the program may read on.
    Delayed(&'static str),
    /// A file cannot be read or written.
    #[cfg(feature = "files")]
    File(crate::files::FileError),
    /// A station refused publications, or did not answer.
    NotAccepted(NotAccepted),
    /// `drain` has ended before stations had accepted everything.
    #[non_exhaustive]
    NotDrained {
        /// The number of facts that still wait. They are not lost.
        waiting: u64,
        /// The number of facts that the outbox has set aside since the last report. They are too
        /// large, damaged or past their time to live, and are never sent.
        set_aside: u64,
        /// Why facts wait, and the next step.
        reason: String,
    },
    /// The outbox or its disk is full, so the fact was not stored. The outbox still drains.
    #[cfg(feature = "files")]
    OutboxFull(crate::files::FileError),
    /// The reader has no position, because neither `resume` nor `resume_from` was called, or
    /// because it is not ordered or does not pause when full.
    NotResuming,
    /// Publications may be missing, as the notice explains. The program may read on.
    PossibleLoss(Box<Notice>),
    /// Nothing arrived within the reader's timeout.
    TimedOut,
    /// The sources are members or an organisation, and the node cannot look those up.
    UnknownMembers,
    /// No station says which members are connected.
    NoPresence(tidings::presence::Obstacle),
    /// The node has closed, and the program has not seen this many jobs that stations have accepted
    /// for its workers. See [`Client::unread_jobs`].
    UnreadJobs(u64),
}

impl NodeError {
    /// The kind of the I/O error that has caused this one, if there is such a cause.
    ///
    /// # Examples
    /// ```
    /// let error = tidings_common::NodeError::Unreachable("connection_refused".into());
    /// assert_eq!(error.io_kind(), Some(std::io::ErrorKind::ConnectionRefused));
    /// ```
    pub fn io_kind(&self) -> Option<io::ErrorKind> {
        match self {
            #[cfg(feature = "files")]
            Self::File(error) | Self::OutboxFull(error) => error.io_kind(),
            Self::Start(error) => error.io_kind(),
            Self::Unreachable(failure) => io_failure::kind_of(failure.code()),
            _ => None,
        }
    }

    /// For drivers: fails if a node that has closed leaves jobs undone.
    #[doc(hidden)]
    pub fn check_unread_jobs(client: &Client) -> Result<(), Self> {
        match client.unread_jobs() {
            0 => Ok(()),
            count => Err(Self::UnreadJobs(count)),
        }
    }

    /// For drivers: explains why a node has no link.
    #[doc(hidden)]
    pub fn unreachable(client: &Client, faults: TlsFaults) -> Self {
        if faults.of(TlsFault::TlsRequired) > 0 {
            return Self::Unreachable(TlsFault::TlsRequired.text().into());
        }
        let is_resolving = client.status().links.iter().any(|link| link.is_resolving);
        Self::Unreachable(match first_failure(client) {
            Some(failure) => failure,
            None if is_resolving => "unknown_host".into(),
            None => "connect_timeout".into(),
        })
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

/// The code of the last failure of a link.
pub fn link_failure(link: &LinkStatus) -> Option<&'static str> {
    link.dial_failure.or_else(|| Some(link.last_error?.text()))
}

/// The last failure of the first link that has one.
pub(crate) fn first_failure(client: &Client) -> Option<DialFailure> {
    client.status().links.iter().find_map(|link| {
        let of_dial = client.dial_failure(link.station).cloned();
        of_dial.or_else(|| Some(link_failure(link)?.into()))
    })
}

fn write_unreachable(f: &mut fmt::Formatter<'_>, failure: &DialFailure) -> fmt::Result {
    f.write_str("cannot connect: ")?;
    match (failure.code(), failure.message()) {
        (code, Some(message)) => write!(f, "{message} ({code})"),
        ("unknown_host", _) => {
            f.write_str("unknown_host; check the station's name and this host's name servers")
        }
        (code, _) if let Some(fault) = TlsFault::from_text(code) => write!(f, "{fault}"),
        (code, _) => write!(f, "{code}; check the address and the station"),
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
            Self::Refused(reason) => Cause::Local(*reason).fmt(f),
            Self::Start(error) => error.fmt(f),
            Self::StationRefused(reason) => {
                let advice = reason.explain().advice;
                write!(f, "the station refused the subscription: {reason}; {advice}")
            }
            Self::Unreachable(failure) => write_unreachable(f, failure),
            Self::Wait(error) => error.fmt(f),
            Self::BadPosition(fault) => write!(
                f,
                "the bytes are no position ({fault}); pass what `position` has returned"
            ),
            Self::Delayed("outstanding") => f.write_str(
                "the history lacks the part of another station (outstanding), which is not lost; check the links between the stations, then read on",
            ),
            Self::Delayed("no_station") => f.write_str(
                "facts have waited five minutes for a key, because no station is connected (no_station); check the network and the stations, then read on",
            ),
            Self::Delayed("wrong_clock") => f.write_str(
                "facts have waited five minutes for a key, because this host's clock differs from the station's (wrong_clock); set the clock that is wrong, then read on",
            ),
            Self::Delayed(reason) => write!(
                f,
                "facts have waited five minutes for a key or a lookup ({reason}), and are not lost; check the distributor and the stations, then read on"
            ),
            #[cfg(feature = "files")]
            Self::File(error) | Self::OutboxFull(error) => error.fmt(f),
            Self::NotDrained {
                waiting,
                set_aside,
                reason,
            } => {
                if *waiting > 0 || *set_aside == 0 {
                    write!(f, "not sent yet: {waiting} ({reason})")?;
                }
                let and = if *waiting > 0 { ". " } else { "" };
                match set_aside {
                    0 => Ok(()),
                    count => write!(f, "{and}set aside: {count}; see tidings outbox status"),
                }
            }
            Self::NoPresence(obstacle) => obstacle.fmt(f),
            Self::NotAccepted(error) => error.fmt(f),
            Self::NotResuming => f.write_str(
                "the reader keeps no position; start it with `resume` or `resume_from`, in ordered mode and with `OnFull::Pause`",
            ),
            Self::PossibleLoss(notice) => {
                let advice = notice.code().explain().advice;
                write!(f, "publications may be lost: {notice}; {advice}")
            }
            Self::TimedOut => f.write_str("nothing arrived within the timeout; read again"),
            Self::UnreadJobs(count) => write!(
                f,
                "jobs that the worker has not read, and that no other gets: at least {count}; send them again, and upgrade the senders and the stations"
            ),
            Self::UnknownMembers => f.write_str(
                "the members are unknown; set node.trust or node.sources in the configuration, or list the publishers",
            ),
        }
    }
}

impl fmt::Debug for NodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for NodeError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        Some(io_error(self.io_kind()?))
    }
}

/// The one error of each kind. `source` returns a reference, but the drivers' errors keep only a
/// kind, so that they can be cloned and compared.
fn io_error(kind: io::ErrorKind) -> &'static io::Error {
    static ERRORS: Mutex<BTreeMap<io::ErrorKind, &io::Error>> = Mutex::new(BTreeMap::new());
    let mut errors = ERRORS.lock().unwrap_or_else(PoisonError::into_inner);
    errors
        .entry(kind)
        .or_insert_with(|| Box::leak(Box::new(kind.into())))
}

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

#[cfg(feature = "files")]
impl From<crate::files::epoch::EpochFailure> for NodeError {
    fn from(failure: crate::files::epoch::EpochFailure) -> Self {
        Self::File(crate::files::FileError::new(failure.message).caused_by(failure.io_kind))
    }
}

impl From<NotAccepted> for NodeError {
    fn from(error: NotAccepted) -> Self {
        Self::NotAccepted(error)
    }
}

#[cfg(feature = "files")]
impl From<crate::files::FileError> for NodeError {
    fn from(error: crate::files::FileError) -> Self {
        Self::File(error)
    }
}
