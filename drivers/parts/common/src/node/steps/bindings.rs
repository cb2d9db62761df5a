//! What the Python and JavaScript packages share: the kinds of errors, and the steps that make and
//! serve calls (request and reply).
//!
//! A *call* is a request to another node's procedure, which that node answers through a *service*.
//! A *step* is a closure that the package repeats until it returns `Some`. Both packages map errors
//! here, so that one failure has the same kind in both languages.

use tidings::Refusal;
use tidings::call::{Call, CallError};
use tidings::reader::PATIENCE;

use super::Driver;
use super::distance::is_advancing;
use super::wait::Wait;
use crate::requests::OpenService;
use crate::{NodeError, OutgoingCall, StartError, WaitError, timeouts};

/// Groups errors by what the program must do. Each kind is an exception or a code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a package must handle every case")]
pub enum ErrorKind {
    Closed,
    Delayed,
    File,
    InvalidArgument,
    NotAccepted,
    Other,
    Payload,
    PossibleLoss,
    Refused,
    Unreachable,
}

impl ErrorKind {
    pub fn of(error: &NodeError) -> Self {
        match error {
            NodeError::Refused(Refusal::Closed) | NodeError::Wait(WaitError::Ended) => Self::Closed,
            NodeError::Refused(Refusal::TooLarge { .. } | Refusal::BadPayload(_))
            | NodeError::Payload(_) => Self::Payload,
            NodeError::Refused(
                Refusal::BadFilter(_)
                | Refusal::BadName
                | Refusal::BadOrg
                | Refusal::BadTopic(_)
                | Refusal::BadUntil
                | Refusal::NoSources
                | Refusal::SystemTopic
                | Refusal::TtlTooLong
                | Refusal::TtlWithTallies,
            )
            | NodeError::Address(_)
            | NodeError::BadPosition(_)
            | NodeError::NoRealm
            | NodeError::NotResuming
            | NodeError::Start(StartError::Config(_))
            | NodeError::UnknownMembers => Self::InvalidArgument,
            NodeError::Refused(reason) if reason.is_passing() => Self::Unreachable,
            NodeError::Unreachable(_) | NodeError::Wait(_) => Self::Unreachable,
            NodeError::Refused(_) | NodeError::StationRefused(_) | NodeError::NoPresence(_) => {
                Self::Refused
            }
            NodeError::Delayed(_) => Self::Delayed,
            NodeError::File(_) | NodeError::OutboxFull(_) => Self::File,
            NodeError::NotAccepted(_) | NodeError::NotDrained { .. } => Self::NotAccepted,
            NodeError::PossibleLoss(_) | NodeError::UnreadJobs(_) => Self::PossibleLoss,
            NodeError::Start(_) | NodeError::TimedOut => Self::Other,
        }
    }
}

/// The code of the reason why a call has no reply.
///
/// # Errors
/// The call was not made, because of an invalid argument or a closed node.
pub fn call_failure(error: &CallError) -> Result<&'static str, ErrorKind> {
    Ok(match error {
        CallError::AlreadyServed
        | CallError::BadProcedure
        | CallError::BadSources
        | CallError::BadTimeout
        | CallError::TooLarge => return Err(ErrorKind::InvalidArgument),
        CallError::Closed => return Err(ErrorKind::Closed),
        CallError::Failed(_) => "failed",
        CallError::NoResponder => "no_responder",
        CallError::Busy => "busy",
        CallError::NoStation => "no_station",
        CallError::PublishRefused(_) | CallError::SubscribeRefused(_) => "refused",
        CallError::TimedOut => "timed_out",
        _ => "bad_reply",
    })
}

/// Sends a request, and returns the step that waits for the reply. Dropping it cancels the call.
///
/// # Errors
/// As for [`tidings::Client::call`].
pub fn call<N: Driver>(
    node: &N,
    call: &Call,
) -> Result<impl FnMut() -> Option<Result<Vec<u8>, CallError>>, CallError> {
    let call = OutgoingCall::start(node.client_ref(), call)?;
    Ok(move || {
        let reply = node.poll_client(|client, _| client.poll_reply(call.id()));
        reply.or_else(|| node.is_closed().then_some(Err(CallError::Closed)))
    })
}

/// Fails if the node has no way to look up the callers of a service.
///
/// # Errors
/// `BadSources`.
pub fn check_callers(
    node: &impl Driver,
    realm: tidings::RealmId,
    sources: Option<&tidings::Sources>,
) -> Result<(), CallError> {
    let lacks_key = || node.lock_client(|client| client.realm_key(realm).is_none());
    match sources.is_some_and(|it| it.needs_lookups() && lacks_key()) {
        true if !node.context().knows_members => Err(CallError::BadSources),
        _ => Ok(()),
    }
}

/// The step that waits until a station passes a procedure's calls to this node.
pub fn service_accepted(
    service: &OpenService<impl Driver>,
) -> impl FnMut() -> Option<Result<(), CallError>> {
    let (node, mut wait) = (service.node(), Wait::default());
    move || {
        let accepted = node.poll_client(|client, _| service.poll_accepted(client));
        // The station's answer may be behind a backlog.
        let limit = if is_advancing(node) {
            PATIENCE
        } else {
            timeouts::STATION
        };
        let is_over = node.is_closed() || wait.elapsed(node.context()) >= limit;
        (accepted.is_some() || is_over).then(|| service.status())
    }
}

/// Whether an answer was sent. A caller that has given up must not end the loop of a service.
///
/// # Errors
/// The answer is too large.
pub fn is_answer_sent(answered: Result<(), CallError>) -> Result<bool, CallError> {
    match answered {
        Ok(()) => Ok(true),
        Err(CallError::TimedOut | CallError::NoStation | CallError::Closed) => Ok(false),
        Err(error) => Err(error),
    }
}
