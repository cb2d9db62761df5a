//! `Why`, which tells an application why its outbox holds a fact, has lost one, or cannot store.

use alloc::string::String;
use core::fmt;

use crate::Refusal;
use crate::outbox::{Cause, Unsendable};

/// Why a fact is [held](super::Work::Held) or [lost](super::Work::Lost), or how the store is
/// [failing](super::Work::Failing). `Display` writes a text with the topic and the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Why {
    pub(super) topic: Option<String>,
    pub(super) reason: Reason,
    pub(super) is_blocking: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    BeyondMaxLen,
    /// The sender tries again.
    Delayed(Cause),
    OtherNode,
    OtherVersion,
    SlotLost,
    StoreFailed(Task),
    Unsendable(Unsendable),
}

/// Something that a store is asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    Append,
    Epoch,
    Next,
    Put,
    Remove,
}

impl Why {
    pub(super) fn store_failed(task: Task) -> Self {
        Self {
            topic: None,
            reason: Reason::StoreFailed(task),
            is_blocking: false,
        }
    }

    /// The fact's topic, or `None` if this node cannot read its record or the store is failing.
    pub fn topic(&self) -> Option<&str> {
        self.topic.as_deref()
    }

    /// A short code. `tidings explain` knows each of them, and later releases may add others.
    ///
    /// | Code | The fact |
    /// |---|---|
    /// | `ttl_passed`, `damaged` | is lost |
    /// | `other_node`, `other_version`, `max_len` | was stored with another key, a later format or a greater `max_len`, and waits for firmware that has it |
    /// | `too_large`, `too_slow` | is too long for the station or the link, so later facts go ahead, and the next run tries it again |
    /// | `expiring`, `slot_lost` | waits until an earlier signature has expired |
    /// | `no_subscriber`, `unanswered`, `cut` | was sent, and is tried again |
    /// | `no_group`, `wrong_clock`, `cannot_sign` | cannot be sealed or signed, and is tried again |
    /// | `store_failed` | is none in particular, because the store keeps failing |
    /// | The code of a refusal by a station or a distributor, such as `not_permitted` | is tried again |
    pub fn reason(&self) -> &'static str {
        match self.reason {
            Reason::BeyondMaxLen => "max_len",
            Reason::Delayed(cause) => code_of(cause),
            Reason::OtherNode => "other_node",
            Reason::OtherVersion => "other_version",
            Reason::SlotLost => "slot_lost",
            Reason::StoreFailed(_) => "store_failed",
            Reason::Unsendable(Unsendable::Damaged) => "damaged",
            Reason::Unsendable(Unsendable::Expired) => "ttl_passed",
            Reason::Unsendable(Unsendable::TooLarge) => "too_large",
            Reason::Unsendable(Unsendable::TooSlow) => "too_slow",
        }
    }

    /// Whether held facts fill all slots, so that no other topic is sent either. When that begins,
    /// the oldest held fact is reported again.
    pub fn is_blocking(&self) -> bool {
        self.is_blocking
    }
}

fn code_of(cause: Cause) -> &'static str {
    match cause {
        Cause::Cut => "cut",
        Cause::Expiring => "expiring",
        Cause::Local(Refusal::Group { reason, .. }) => reason.text(),
        Cause::Local(Refusal::UnsetClock | Refusal::WrongClock) => "wrong_clock",
        Cause::KeysPending | Cause::Local(_) => "cannot_sign",
        Cause::NoGroup => "no_group",
        Cause::NoSubscriber => "no_subscriber",
        Cause::Refused(reason) => reason.text(),
        Cause::TooSlow => "too_slow",
        Cause::Unanswered => "unanswered",
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(topic) = &self.topic {
            write!(f, "{topic:?}: ")?;
        }
        match self.reason {
            Reason::BeyondMaxLen => {
                f.write_str("a stored fact exceeds max_len; raise that again, or discard the fact")
            }
            Reason::Delayed(cause) => cause.fmt(f),
            Reason::OtherNode => {
                f.write_str("another key has stored this fact; restore that key, or discard it")
            }
            Reason::OtherVersion => {
                f.write_str("later firmware has stored this fact; update again, or discard it")
            }
            Reason::SlotLost => f.write_str(
                "a slot is damaged or missing, so its signature must expire; wait ten minutes",
            ),
            Reason::StoreFailed(task) => {
                f.write_str("the store keeps failing to ")?;
                f.write_str(match task {
                    Task::Append => "append a record",
                    Task::Epoch => "write the epoch",
                    Task::Next => "read a record",
                    Task::Put => "write a slot",
                    Task::Remove => "remove a record",
                })?;
                f.write_str("; check the flash, and the store's sizes")
            }
            Reason::Unsendable(Unsendable::Damaged) => {
                f.write_str("the record of a fact is damaged; check the flash")
            }
            Reason::Unsendable(reason) => reason.fmt(f),
        }?;
        if self.is_blocking {
            f.write_str(". held facts fill all slots, so the other topics wait too")?;
        }
        Ok(())
    }
}
