//! What a driver learns when it moves a link's bytes: whether to read on, and what to write.

use bytes::Bytes;

/// Tells the driver whether to keep reading a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the driver must stop reading a paused link"]
#[non_exhaustive]
pub enum Intake {
    /// Keep reading.
    Open,
    /// A budget is exhausted. Stop reading this link and keep its buffer. Pass the buffer in again
    /// after the deadline that `poll_timeout` now returns, or when a `Ready` names the link.
    Later,
    /// A queue is full. Stop reading this link and keep its buffer. Pass the buffer in again after
    /// draining a subscription or link named by an earlier `Ready`.
    Paused,
}

/// Bodies up to this many bytes are copied after their frame head. A short copy costs less than a
/// reference count and an extra I/O slice.
pub(crate) const COPIED_BODY: usize = 1024;

/// Output for one link.
#[derive(Debug)]
pub struct Transmit {
    /// The number of bytes appended to `out`. Write them before `body`.
    pub head: usize,
    /// A body shared with other links. `None` if all output was appended to `out`.
    pub body: Option<Bytes>,
    /// Whether to poll again. If false, a `Ready` announces the next output.
    pub more: bool,
}

impl Transmit {
    /// Returns the shared body, or an empty slice.
    pub fn body(&self) -> &[u8] {
        self.body.as_deref().unwrap_or_default()
    }

    /// Returns the length of head and body in bytes.
    pub fn len(&self) -> usize {
        self.head + self.body().len()
    }

    /// Returns whether there are no bytes to write.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
