//! The ways in which a driver can break its duties, their time limits and their messages.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::super::wires::Socket;
use crate::{Duration, Instant, Ready, StationRef, SubscriptionId};

/// How long a driver may keep a debt before the bed waits for its outcome.
const DOUBTFUL: Duration = Duration::from_secs(10);

/// Something that a driver has yet to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Debt {
    Close(Socket),
    Consume,
    /// It also has the number of the dial, so that the next one starts a new debt.
    Dial(StationRef, u64),
    Disconnect(Socket),
    Epoch,
    FirstPosition(SubscriptionId),
    /// The rest of a view's changes or of a service's requests.
    Output(Ready),
    /// The answer to a request of an outbox.
    Request,
}

impl Debt {
    pub(super) fn limit(self) -> Duration {
        Duration::from_secs(match self {
            Self::Close(_) | Self::Disconnect(_) => 2,
            Self::Output(_) => 10,
            Self::Dial(..) => 30,
            Self::Consume | Self::Epoch | Self::FirstPosition(_) | Self::Request => 60,
        })
    }

    pub(super) fn is_store(self) -> bool {
        matches!(self, Self::Epoch | Self::FirstPosition(_))
    }

    /// Says why the bed has not settled. The limits of these debts exceed the calm that it waits
    /// for anyway, so a test could otherwise end before they are overdue.
    pub(super) fn doubt(self, age: Duration) -> Option<&'static str> {
        match self {
            _ if age < DOUBTFUL => None,
            Self::Consume => Some("has yet to pass an item to `consume`"),
            Self::Epoch | Self::FirstPosition(_) => Some("has yet to answer a `Store`"),
            Self::Request => Some("has yet to answer a request of its outbox"),
            _ => None,
        }
    }
}

/// The open debts of one run, each with the time at which it began.
#[derive(Debug, Default)]
pub(super) struct Debts(Vec<(Debt, Instant)>);

impl Debts {
    pub(super) fn iter(&self) -> impl Iterator<Item = (Debt, Instant)> {
        self.0.iter().copied()
    }

    /// A debt that is open already keeps its age.
    pub(super) fn add(&mut self, debt: Debt, now: Instant) {
        if self.iter().all(|(open, _)| open != debt) {
            self.0.push((debt, now));
        }
    }

    pub(super) fn remove(&mut self, debt: Debt) {
        self.0.retain(|(open, _)| *open != debt);
    }

    pub(super) fn forgive_output(&mut self) {
        self.0.retain(|(debt, _)| !matches!(debt, Debt::Output(_)));
    }

    pub(super) fn replace_those_of_streams(&mut self, current: &[Debt], now: Instant) {
        self.0.retain(|(debt, _)| match debt {
            Debt::Close(_) | Debt::Dial(..) | Debt::Disconnect(_) => current.contains(debt),
            _ => true,
        });
        for debt in current {
            self.add(*debt, now);
        }
    }
}

/// A broken duty. Its `Display` form continues a sentence whose subject is the driver.
#[derive(Debug)]
pub(in super::super) enum Breach {
    /// `Next` has got the record that it named, or one before that.
    EarlierRecord,
    EarlyCommit,
    /// `Next` has got `None`, and later a record that the store had then.
    EarlyEnd,
    /// It has the reader's filter.
    ForeignPosition(String),
    /// It has the slot's index.
    LostSlot(usize),
    MissingRecord(Suspects),
    NoPoll,
    /// It has the reader's filter.
    NoPosition(String),
    OldEntropy,
    OldEpoch,
    /// Two readers have had the same position, so either mistake explains it.
    OldOrForeignPosition(String),
    /// It has the reader's filter.
    OldPosition(String),
    /// It has the slot's index.
    OldSlot(usize),
    Overdue(Debt),
    Overslept,
    RemovedRecord(Suspects),
    SlowWall,
    WrongInput,
    WrongKey,
    WrongMono,
    WrongOutput,
}

/// The mistakes that could explain a wrong answer to `Next`. `Display` writes advice for each.
#[derive(Debug)]
pub(in super::super) struct Suspects {
    pub(super) early_done: bool,
    pub(super) eviction: bool,
    pub(super) wrong_removal: bool,
}

impl fmt::Display for Suspects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.wrong_removal {
            f.write_str("; remove the record that `Remove` names, which may not be the oldest")?;
        }
        if self.eviction {
            f.write_str("; evict nothing from a full queue, but call `full`")?;
        }
        if self.early_done {
            f.write_str("; call `done` only when the write is durable")?;
        }
        Ok(())
    }
}

impl Breach {
    fn duty(&self) -> &'static str {
        match self {
            Self::WrongOutput => "write each offered byte once",
            Self::WrongInput => "pass on each byte of a link's own socket",
            Self::Overdue(Debt::Dial(..)) => "answer `Dial`",
            Self::Overdue(Debt::Disconnect(_)) => "report the end of a stream",
            Self::Overdue(Debt::Close(_)) => "close after `Close`",
            Self::Overdue(Debt::Epoch | Debt::FirstPosition(_)) => "answer `Store`",
            Self::Overdue(Debt::Consume) => "consume each item",
            Self::EarlyCommit => "consume each item before its commit",
            Self::Overdue(Debt::Output(_)) => "take changes and requests until `None`",
            Self::SlowWall | Self::WrongMono => "pass the present time",
            Self::NoPoll => "poll before it sleeps",
            Self::Overslept => "wake by the deadline",
            Self::OldEntropy => "start with new entropy",
            Self::OldEpoch => "start with the stored epoch",
            Self::ForeignPosition(_)
            | Self::NoPosition(_)
            | Self::OldOrForeignPosition(_)
            | Self::OldPosition(_) => "resume from the stored position",
            Self::Overdue(Debt::Request) => "answer each request of its outbox",
            Self::WrongKey => "keep each record's key",
            Self::MissingRecord(_) => "keep each record until its `Remove`",
            Self::RemovedRecord(_) => "carry out `Remove`",
            Self::EarlierRecord | Self::EarlyEnd => "answer `Next` with the following record",
            Self::LostSlot(_) | Self::OldSlot(_) => "start with the stored slots",
        }
    }
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "breaks its duty to {}: ", self.duty())?;
        let text = match self {
            Self::EarlierRecord => {
                "`loaded` has got the record that `Next` named, or an earlier one; pass the first \
                 one after it"
            }
            Self::EarlyCommit => {
                "it has called `commit` before `consume` has had each of the reader's facts and \
                 notices; in place of a queue, hold the reader and take them with `poll_item`"
            }
            Self::EarlyEnd => {
                "`loaded` has got `None`, although the store had a further record; check that it \
                 reads each record that was called `done`, and keeps it until its own `Remove`"
            }
            Self::ForeignPosition(filter) => {
                write!(f, "a reader of {filter:?} ")?;
                "resumes from another reader's position; store each under a name of its own"
            }
            Self::LostSlot(index) => {
                write!(f, "slot {index} ")?;
                "was empty at two starts, each time after a `Put` that was called `done`; store \
                 every slot durably, and pass each to `Outbox::new`"
            }
            Self::MissingRecord(suspects) => {
                let text = "its answer to `Next` lacks a record whose `Append` was called `done`";
                return write!(f, "{text}{suspects}");
            }
            Self::NoPoll => {
                "it has given the node work since the last `Wait`, for example with `received`, \
                 `submit` or `poll_item`; poll again after every other method"
            }
            Self::NoPosition(filter) => {
                write!(f, "a reader of {filter:?} ")?;
                "starts without a position, although an earlier run has called `stored` for one; \
                 call that only when the write is durable, and pass the bytes to `resume_from`"
            }
            Self::OldEntropy => "an earlier run had the same; draw it at each start",
            Self::OldEpoch => {
                "`Endpoint::new` has not got the last bound that was called `stored`; call that \
                 only when the write is durable, and load the bound at each start"
            }
            Self::OldOrForeignPosition(filter) => {
                write!(f, "a reader of {filter:?} ")?;
                "resumes from an older position, or from another reader's; store each under a name \
                 of its own, and call `stored` only when the write is durable"
            }
            Self::OldPosition(filter) => {
                write!(f, "a reader of {filter:?} ")?;
                "does not resume from the last position that was called `stored`; call that only \
                 when the write is durable"
            }
            Self::OldSlot(index) => {
                write!(f, "slot {index} ")?;
                "has an older value than the last one that was called `done`; call that only when \
                 the write is durable, and pass the last value to `Outbox::new`"
            }
            Self::Overdue(debt) => {
                write!(f, "for {} s, ", debt.limit().as_secs())?;
                describe(*debt)
            }
            Self::Overslept => "it sleeps more than a second beyond the deadline of its `Wait`",
            Self::RemovedRecord(suspects) => {
                let text = "`loaded` has got a record whose `Remove` was called `done`";
                return write!(f, "{text}{suspects}");
            }
            Self::SlowWall => {
                "`wall` stands still or runs slowly; read it with `mono`, and count in milliseconds"
            }
            Self::WrongInput => {
                "`received` has got other bytes than the link's socket gave; pass each read once, \
                 and discard what is left of a closed socket"
            }
            Self::WrongKey => {
                "`loaded` has got a record with another key than its `Append` had; store all 128 \
                 bits of the key"
            }
            Self::WrongMono => {
                "`mono` is more than a second off the bed's clock; read the clock again after each \
                 sleep, and count in microseconds"
            }
            Self::WrongOutput => {
                "a socket has got other bytes than its link offered; pass `wrote` the count that \
                 the socket took, and discard what is left of a closed link"
            }
        };
        f.write_str(text)
    }
}

fn describe(debt: Debt) -> &'static str {
    match debt {
        Debt::Close(_) => "it has kept a socket open that has no link",
        Debt::Consume => "it has not passed a fact or a notice to `consume`",
        Debt::Dial(..) => "it has called neither `connected` nor `failed`",
        Debt::Disconnect(_) => "it has not called `disconnected` for a socket that has ended",
        Debt::Epoch => "it has called neither `stored` nor `store_failed` for an epoch",
        Debt::FirstPosition(_) => {
            "it has called neither `stored` nor `store_failed` for a reader's first position"
        }
        Debt::Output(Ready::Service(_)) => {
            "it has not called `poll_request` after `Ready` or `Some`"
        }
        Debt::Output(Ready::Presence(_)) => "it has not called `poll_presence` again after `Some`",
        Debt::Output(_) => "it has not called `poll_change` again after `Some`",
        Debt::Request => {
            "it has called none of `done`, `loaded`, `full` and `failed`; a request that has \
             failed needs its answer too"
        }
    }
}
