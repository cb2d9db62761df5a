//! `Step`, the instruction that `Endpoint::poll` returns to its *driver*, the code that owns the
//! sockets and clocks.
//!
//! An endpoint is a complete client, but does no I/O. So it asks the driver to dial, write, store
//! or sleep, and hands it received items and the results of publishing.

use alloc::vec::Vec;

#[cfg(doc)]
use super::Endpoint;
use super::{Error, Reservation};
use crate::pump::Wait;
use crate::{Accepted, Action, Item, StationRef, SubscriptionId};

/// The next thing that the driver of an [`Endpoint`] must do.
#[derive(Debug)]
#[must_use = "the driver must carry out every step"]
#[non_exhaustive]
pub enum Step<'a> {
    /// Close the socket of this station, or give up its dial. The node needs no answer.
    Close(StationRef),
    /// Open a TCP connection to this host and port, and give up any earlier attempt for the
    /// station. Then call [`Endpoint::connected`] or [`Endpoint::failed`].
    Dial(StationRef, &'a str, u16),
    /// The endpoint has closed, and nothing is left to do. Leave the loop.
    Finished,
    /// Pass this fact or notice to the application. A notice may report
    /// [a loss](crate::Notice::is_loss), or that a station refuses the reader.
    ///
    /// The reader's next commit covers this item. If another task processes it, let that task
    /// [pull](Endpoint::poll_item) its items instead.
    ///
    /// A [job](crate::Subscribe::worker) comes directly after the `Write` that confirms it, even if
    /// its reader was held or stopped in between. It may block this thread. The worker asks for the
    /// next one at the next `poll`, unless it is [held](Endpoint::hold_items).
    Item(SubscriptionId, Item),
    /// The link to this station is established, until the next [`Close`](Self::Close). Nothing
    /// must be done, but a [call](Endpoint::call) fails without a link.
    Linked(StationRef),
    /// Log an [`Action::Report`], which says for example why a station cannot be reached. An
    /// [`Action::Ready`] announces the items of a [held reader](Endpoint::poll_item), the changes
    /// of a [view](Endpoint::latest), the result of a [call](Endpoint::call) or the requests of a
    /// [service](Endpoint::serve). [`Action::Keys`] and [`Action::Progress`] only inform.
    Other(Action),
    /// A submission has its result. Each gets exactly one.
    Settled(Submission, Result<Accepted, Error>),
    /// Store this durably. Then pass it to [`Endpoint::stored`] or [`Endpoint::store_failed`].
    Store(Store),
    /// Sleep until the deadline, until a listed socket is ready, or until the application has
    /// work. Pass what you read to [`Endpoint::received`]. No other step permits sleeping.
    Wait(Wait<'a>),
    /// Write some of these bytes to this station's socket, and call [`Endpoint::wrote`].
    Write(StationRef, &'a [u8]),
}

impl Step<'_> {
    /// Ends the step's borrow of its node, so that a handler can take both. The test bed's steps
    /// have the same type, so that handler also runs there.
    ///
    /// Returns `None` for `Dial`, `Wait` and `Write`, which the driver must carry out itself.
    pub fn into_owned(self) -> Option<Step<'static>> {
        match self {
            Self::Dial(..) | Self::Wait(_) | Self::Write(..) => None,
            Self::Close(station) => Some(Step::Close(station)),
            Self::Finished => Some(Step::Finished),
            Self::Item(reader, item) => Some(Step::Item(reader, item)),
            Self::Linked(station) => Some(Step::Linked(station)),
            Self::Other(action) => Some(Step::Other(action)),
            Self::Settled(submission, result) => Some(Step::Settled(submission, result)),
            Self::Store(request) => Some(Step::Store(request)),
        }
    }
}

/// What must outlast this run. Each value replaces the previous one of its kind and reader.
///
/// The driver may go on polling while it stores. It gets no newer value before it has answered.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Store {
    /// The greatest epoch that the key may use. Submissions wait until it is stored.
    Epoch(Reservation),
    /// A reader's position, for [`resume_from`](crate::Subscribe::resume_from) in the next run.
    /// Store it under a name that you give to this reader alone, because two readers may have one
    /// filter. The bytes name their realm and filter, so a reader that they do not cover starts
    /// with a gap.
    Position(SubscriptionId, Vec<u8>),
}

/// Names one call of [`Endpoint::submit`]. A later call gets a greater value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Submission(pub(super) u64);
