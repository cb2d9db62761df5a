//! Chooses the error that a Python call raises when its timeout expires.
//!
//! Python keeps the timeout, and gives the call up when it expires. The call's `Awaited` then
//! chooses the message of `TimedOut`, and its `may_arrive`, which tells the program whether sending
//! the fact again could duplicate it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pyo3::prelude::*;
use pyo3::types::IntoPyDict;
use tidings::code::PublishRefusal;
use tidings::outbox::Cause;

use crate::errors::TimedOut;

/// What a step shares with its call in the client's line.
#[derive(Default)]
pub(crate) struct InLine {
    /// Tells the call to withdraw its publication at its next poll.
    pub(crate) is_overdue: AtomicBool,
    /// Whether the node has taken the publication.
    pub(crate) is_taken: AtomicBool,
}

/// What a step waits for.
pub(crate) enum Awaited {
    /// A fact, a notice or a request.
    Item,
    /// The first link.
    Link,
    /// A station's acceptance of a reader.
    Subscription,
    /// The first list of a view of presence.
    Members,
    /// Room for a publication that the node does not have yet.
    Room,
    /// The turn of a publication in the client's line, and for `send` its outcome.
    Line(Arc<InLine>),
    /// The write lock of an outbox, and then its sync.
    Disk,
    /// The outcomes of earlier submissions.
    Flush,
}

impl Awaited {
    /// The exception for a caller that gives the step up now. `refusal` is why the node resends.
    pub(crate) fn timed_out<'py>(
        &self,
        py: Python<'py>,
        refusal: Option<PublishRefusal>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (may_arrive, text) = self.explain();
        let text = refusal
            .and_then(|it| self.quote(it))
            .unwrap_or_else(|| text.to_owned());
        let keywords = [("may_arrive", may_arrive)].into_py_dict(py)?;
        py.get_type::<TimedOut>().call((text,), Some(&keywords))
    }

    /// The message of a call that has waited behind a station's refusal.
    fn quote(&self, refusal: PublishRefusal) -> Option<String> {
        let fate = match self {
            Self::Line(call) if call.is_taken.load(Ordering::Relaxed) => {
                "no station accepted the fact within the timeout, but the node still resends it"
            }
            Self::Room | Self::Line(_) => {
                "the node could not take the fact within the timeout, so it will not arrive"
            }
            Self::Flush => "some facts have no outcome after the timeout, and may still arrive",
            _ => return None,
        };
        Some(format!("{fate}: {}", Cause::Refused(refusal)))
    }

    /// Whether a fact may still arrive, and the message.
    fn explain(&self) -> (bool, &'static str) {
        match self {
            Self::Item => (false, "nothing arrived within the timeout; wait again"),
            Self::Link => (
                false,
                "no station answered within the timeout; check the address and the station",
            ),
            Self::Subscription => (
                false,
                "the reader did not start within the timeout; check `node.links`, and read again",
            ),
            Self::Members => (
                false,
                "the members did not load within the timeout; check `node.links`, and ask again",
            ),
            Self::Line(call) if call.is_taken.load(Ordering::Relaxed) => (
                true,
                "no station answered within the timeout, and the fact may still arrive; check \
                 `node.links`, and send it again only if a copy does no harm",
            ),
            Self::Room | Self::Line(_) => (
                false,
                "the node could not take the fact within the timeout, so it will not arrive; \
                 check `node.links`, and send it again",
            ),
            Self::Disk => (
                true,
                "the outbox did not confirm the fact within the timeout, and it may still arrive; \
                 check the disk, and send it again only if a copy does no harm",
            ),
            Self::Flush => (
                true,
                "some facts have no outcome after the timeout, and may still arrive; check \
                 `node.links`, and flush again",
            ),
        }
    }
}
