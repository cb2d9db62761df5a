//! Encrypted requests and replies between nodes (WIRE.md section 13).
//!
//! A target offers a procedure with [`Client::serve`](crate::Client::serve). A caller needs only
//! the target's id for [`Client::call`](crate::Client::call). Stations see who calls which
//! procedure, but cannot read or alter the request or the reply.
//!
//! A driver calls `poll_reply` after `Ready::Call`, or gives up with `cancel_call`. After each
//! `Ready::Service`, it calls `poll_request` until that returns `None`, and answers with `reply`.
//! It also logs what `poll_refused_caller` returns.
//!
//! Calls need an allocator, and the default key exchange needs about 49 KB of stack.
//!
//! Stations treat call messages as anycast publications, with the same limits. Every `max_frame` on
//! the way must exceed the body by 3 KiB. A node retries for 2.5 s while a station's queue is full.
//!
//! The first call also subscribes to its answers and fetches the target's key, which adds two round
//! trips. The calls of the next five minutes share one key exchange. If a target's link has failed
//! silently, calls to it time out until its station notices.
//!
//! A target loses a key after ten minutes, or after at least 16,384 further requests. It has room
//! for 1,024 requests. While one caller has more than 32, those with fewer may use 256 more. Up to
//! 1,024 further requests of unknown callers wait for their lookups, each for half of its time.
//!
//! A target notices a sleep if its two clocks drift apart by over 10 s, or if one of its timers is
//! over 10 s late. When it closes, it waits for an absent station only if that link has ended since
//! a request came, because the caller may be there.
//!
//! [`Message`], [`CallKey`], [`CallContext`], [`SharedContext`] and [`ReplyKey`] implement the wire
//! format. Applications do not need them.

mod exchange;
mod message;
mod seal;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

pub use self::exchange::Suite;
pub(crate) use self::exchange::draw;
pub use self::message::Message;
pub(crate) use self::message::{MessageId, Response};
pub use self::seal::{CallContext, CallKey, ReplyKey, SharedContext};
pub(crate) use self::seal::{SealedRequest, SharedSealer, seal_single, shared_id};
use crate::base::time::{Duration, Instant};
use crate::code::{PublishRefusal, SourceRefusal, SubscribeRefusal};
use crate::collections::arena::arena_handle;
use crate::{NodeId, RealmId, topic};

/// The maximum length of a request or a reply, in bytes.
pub const MAX_BODY: usize = 64 * 1024;
/// The longest timeout of a call.
pub const MAX_TIMEOUT: Duration = Duration::from_secs(300);

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15);
/// The first segment of the topics that carry calls.
const ROOT: &str = "_call";

macro_rules! handles {
    ($($(#[$doc:meta])* $name:ident,)+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name {
            index: u32,
            generation: u32,
        }
        arena_handle!($name);
    )+};
}

handles! {
    /// An outgoing call whose result has not been taken.
    CallId,
    /// A procedure that this node serves.
    ServiceId,
    /// An incoming request that awaits its reply.
    RequestId,
}

/// A request to call a procedure of another node.
#[derive(Clone)]
pub struct Call {
    pub(crate) realm: RealmId,
    pub(crate) target: NodeId,
    pub(crate) procedure: String,
    pub(crate) body: Bytes,
    pub(crate) timeout: Duration,
    pub(crate) suite: Suite,
    /// Whether a key pull makes the call. It times each step and each retry itself.
    pub(crate) is_pull: bool,
}

impl Call {
    /// Sends `body` to a procedure of `target`. A procedure's name has the syntax of a topic.
    pub fn new(
        realm: RealmId,
        target: NodeId,
        procedure: impl Into<String>,
        body: impl Into<Bytes>,
    ) -> Self {
        Self {
            realm,
            target,
            procedure: procedure.into(),
            body: body.into(),
            timeout: DEFAULT_TIMEOUT,
            suite: Suite::default(),
            is_pull: false,
        }
    }

    /// Sets how long to wait for the reply, from 1 ms to [`MAX_TIMEOUT`]. Default: 15 s.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the key exchange. Default: [`Suite::XWing`].
    #[must_use]
    pub fn suite(mut self, suite: Suite) -> Self {
        self.suite = suite;
        self
    }

    pub(crate) fn check(&self) -> Result<(), CallError> {
        topic::check_topic(&self.procedure).or(Err(CallError::BadProcedure))?;
        if !(Duration::from_millis(1)..=MAX_TIMEOUT).contains(&self.timeout) {
            return Err(CallError::BadTimeout);
        }
        match self.body.len() <= MAX_BODY {
            true => Ok(()),
            false => Err(CallError::TooLarge),
        }
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("target", &self.target)
            .field("procedure", &self.procedure)
            .finish_non_exhaustive()
    }
}

/// A decrypted request. `Debug` does not show its body.
#[non_exhaustive]
pub struct Request {
    /// The id to pass to [`Client::reply`](crate::Client::reply).
    pub id: RequestId,
    /// The node that signed the request. The service's sources accept it.
    pub caller: NodeId,
    /// The name under which the caller was invited. Only the sources `Members`, `Invited` and
    /// `Name` look it up, and not for this node's own calls.
    pub name: Option<String>,
    /// The caller's bytes.
    pub body: Vec<u8>,
    /// The time after which the caller no longer waits.
    pub deadline: Instant,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("id", &self.id)
            .field("caller", &self.caller)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// A warning that a service has turned a caller away. Its `Display` form is meant for logs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefusedCaller {
    /// The procedure, which has not run.
    pub procedure: String,
    /// The node that signed the request.
    pub caller: NodeId,
    /// Why the service's sources refuse the caller, which got `NoResponder`. `None` if its lookup
    /// has failed or could not start, so that it got `Busy`.
    pub reason: Option<SourceRefusal>,
}

impl fmt::Display for RefusedCaller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (procedure, caller) = (&self.procedure, self.caller);
        match self.reason {
            Some(reason) => write!(
                f,
                "the service {procedure:?} refuses the caller {caller} ({reason}); if that node \
                 should call it, invite it, or serve with sources that accept it, such as open"
            ),
            None => write!(
                f,
                "the service {procedure:?} cannot look up the caller {caller}, so it answers \
                 busy; if that lasts, check the links to the stations"
            ),
        }
    }
}

/// Why calling, serving or replying failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallError {
    /// This node already serves the procedure.
    AlreadyServed,
    /// The procedure's name is not a valid topic.
    BadProcedure,
    /// The target sent an invalid answer, or kept changing its key.
    BadReply,
    /// The service's sources are an empty list, have an invalid name, or need lookups that this
    /// node cannot make.
    BadSources,
    /// The timeout is not between 1 ms and [`MAX_TIMEOUT`].
    BadTimeout,
    /// This node or the target has too many open calls or services, or the target could not look
    /// this node up. Or the target has just woken from a sleep, and the request was overdue by its
    /// clock.
    Busy,
    /// This node has closed, or the handle is no longer valid.
    Closed,
    /// The procedure ran and returned this error. The text comes from the target.
    Failed(String),
    /// The target is not connected, or does not serve the procedure to this node.
    NoResponder,
    /// No connected station supports calls.
    NoStation,
    /// A station refused to forward the request.
    PublishRefused(PublishRefusal),
    /// This node's signer failed.
    Signer,
    /// A station refused to pass call messages to this node.
    SubscribeRefused(SubscribeRefusal),
    /// The deadline passed. The procedure may have run.
    TimedOut,
    /// The body exceeds [`MAX_BODY`], or the message exceeds a station's `max_frame`.
    TooLarge,
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut refused =
            |code: crate::code::CodeInfo| write!(f, "{}; {}", code.means, code.advice);
        let text = match self {
            Self::AlreadyServed => "this node already serves the procedure; use that service",
            Self::BadProcedure => "the procedure's name is invalid; write it like a topic",
            Self::BadReply => {
                "the target's answer is invalid; check that only one process serves under its key"
            }
            Self::BadSources => {
                "the sources can accept no caller; check their names, trust the realm's key, or \
                 list the callers"
            }
            Self::BadTimeout => "the timeout is out of range; choose 1 ms to 5 minutes",
            Self::Busy => {
                "too many calls or services are open, or a lookup has failed; retry later"
            }
            Self::Closed => "the node, the call or the service has ended",
            Self::Failed(text) => return write!(f, "the procedure failed: {text:?}"),
            Self::NoResponder => {
                "no responder; check that the target is connected and serves the procedure, and \
                 that its sources accept this node"
            }
            Self::NoStation => {
                "no connected station supports calls; wait for a link, or upgrade the station"
            }
            Self::PublishRefused(reason) => return refused(reason.explain()),
            Self::Signer => "the signer could not sign; check the device that holds the key",
            Self::SubscribeRefused(reason) => return refused(reason.explain()),
            Self::TimedOut => "the call timed out; the procedure may have run",
            Self::TooLarge => "the body exceeds 64 KiB or a station's `max_frame`; send less",
        };
        f.write_str(text)
    }
}

impl core::error::Error for CallError {}

/// The topic on which a node receives requests.
pub(crate) fn request_topic(target: NodeId) -> String {
    format!("{ROOT}/{target}")
}

/// The topic on which one run of a node receives answers.
pub(crate) fn answer_topic(caller: NodeId, inbox: &[u8]) -> String {
    format!("{ROOT}/{caller}/{:x}", base16ct::HexDisplay(inbox))
}

/// The node that receives requests on this topic.
pub(crate) fn target(name: &str) -> Option<NodeId> {
    let node = name.strip_prefix(ROOT)?.strip_prefix('/')?.parse().ok()?;
    (request_topic(node) == name).then_some(node)
}

/// Whether a filter is a topic on which a caller gets replies. A service's has one segment less.
#[doc(hidden)]
pub fn is_inbox(filter: &str) -> bool {
    is_call_topic(filter) && filter.split('/').nth(2).is_some()
}

pub(crate) fn is_call_topic(name: &str) -> bool {
    topic::is_under(name, ROOT)
}

/// Whether a filter leaves the calls of all other nodes alone.
pub(crate) fn may_subscribe(node: NodeId, filter: &str) -> bool {
    !is_call_topic(filter)
        || (topic::is_under(filter, &request_topic(node)) && !topic::has_wildcard(filter))
}
