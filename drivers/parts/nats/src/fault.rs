//! Classifies the errors of NATS as transient or permanent.
//!
//! A retry can get past a transient fault, such as a leader election. A permanent one needs the
//! operator, so its message names the next step.

use std::fmt;

use async_nats::jetstream::{self, ErrorCode};

/// The result of an operation that is logged and retried if it fails.
pub(crate) type Attempt<T> = Result<T, Fault>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A retry can succeed, as after an election or a restart.
    Transient,
    /// The store has no room.
    Full,
    /// A setting or a limit prevents the operation until the operator changes it.
    Permanent,
}

#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) kind: Kind,
    /// JetStream's number for the error, if it sent one.
    pub(crate) code: Option<ErrorCode>,
    /// The cause, followed by the next step if the operator must act.
    text: String,
}

impl Fault {
    pub(crate) fn transient(cause: impl fmt::Display) -> Self {
        Self {
            kind: Kind::Transient,
            code: None,
            text: cause.to_string().replace(char::is_control, " "),
        }
    }

    pub(crate) fn permanent(text: impl fmt::Display) -> Self {
        Self {
            kind: Kind::Permanent,
            ..Self::transient(text)
        }
    }

    pub(crate) fn broken_connection() -> Self {
        Self::transient("the connection to NATS broke")
    }

    pub(crate) fn of_kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    pub(crate) fn is_transient(&self) -> bool {
        self.kind == Kind::Transient
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<jetstream::Error> for Fault {
    fn from(error: jetstream::Error) -> Self {
        let (kind, next_step) = classify(&error);
        let fault = match next_step {
            "" => Self::transient(&error),
            _ => Self::transient(format_args!("{error}; {next_step}")),
        };
        Self {
            kind,
            code: Some(error.error_code()),
            ..fault
        }
    }
}

/// The fault of an upload whose stream somebody else has replaced.
pub(crate) fn taken_over() -> Fault {
    Fault::permanent("a station or another upload has replaced it; stop that, and try again")
}

/// Returns the kind of an error, and the next step. The status code alone is not enough, because
/// JetStream answers 503 both when it is unavailable and when it is full.
fn classify(error: &jetstream::Error) -> (Kind, &'static str) {
    const FULL: (Kind, &str) = (
        Kind::Full,
        "give JetStream more storage, or set a keep_bytes that fits into it",
    );
    let next_step = match error.error_code() {
        ErrorCode::ACCOUNT_RESOURCES_EXCEEDED
        | ErrorCode::INSUFFICIENT_RESOURCES
        | ErrorCode::STORAGE_RESOURCES_EXCEEDED => return FULL,
        // A server that is shutting down sends this code too.
        ErrorCode::STREAM_STORE_FAILED if !error.to_string().contains("closed") => return FULL,
        ErrorCode::CLUSTER_NO_PEERS => {
            let next_step = "check that the cluster has a server with room for each replica";
            return (Kind::Transient, next_step);
        }
        // Another station has just created the stream.
        ErrorCode::STREAM_NAME_EXIST => return (Kind::Transient, ""),
        ErrorCode::JETSTREAM_NOT_ENABLED | ErrorCode::JETSTREAM_NOT_ENABLED_FOR_ACCOUNT => {
            "check that JetStream is enabled for this user"
        }
        ErrorCode::STREAM_MAX_BYTES_REQUIRED => "set keep_bytes",
        ErrorCode::STREAM_MAX_STREAM_BYTES_EXCEEDED => "lower keep_bytes",
        ErrorCode::STREAM_REPLICAS_NOT_SUPPORTED => "set replicas to 1",
        ErrorCode::NO_LIMITS => "set replicas to a number for which the account has limits",
        ErrorCode::MAXIMUM_STREAMS_LIMIT => {
            "raise max_streams to one for each realm and two more, or three more with terms"
        }
        ErrorCode::MAXIMUM_CONSUMERS_LIMIT => "raise max_consumers to two for each station",
        ErrorCode::STREAM_SUBJECT_OVERLAP => {
            "take the subject out of the other stream, or choose another backbone name"
        }
        code if code == ErrorCode::STREAM_INVALID_CONFIG || error.code() == 400 => {
            "check the limits of the stream and of the NATS account"
        }
        _ => return (Kind::Transient, ""),
    };
    (Kind::Permanent, next_step)
}
