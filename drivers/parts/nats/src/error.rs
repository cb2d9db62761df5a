//! The error that a program gets if its station (server) cannot start on a *backbone*, the NATS
//! JetStream that several stations share.

use std::fmt;

use tidings_tokio::StartError;

/// Why a station did not start on a backbone. No message contains a credential.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackboneError {
    /// A setting is invalid. The text says what it must be.
    Setting(&'static str),
    /// No NATS server answered.
    Unreachable {
        /// The hosts and ports.
        servers: String,
        /// The last failure.
        cause: String,
    },
    /// NATS refused the credentials, or needs some.
    NotAuthorized,
    /// The TLS files are unusable, or the handshake failed.
    Tls(String),
    /// JetStream cannot provide a stream.
    Stream {
        /// The name of the stream.
        name: String,
        /// The last failure, and the next step if one is known.
        cause: String,
    },
    /// A stream exists, but has another layout or conflicting settings.
    Incompatible {
        /// The name of the stream.
        name: String,
        /// The difference and the next step.
        conflict: String,
    },
    /// The station itself did not start.
    Station(StartError),
}

impl fmt::Display for BackboneError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Setting(rule) => f.write_str(rule),
            Self::Unreachable { servers, cause } => write!(
                f,
                "NATS does not answer at {servers}: {cause}; check the address and that nats-server is running"
            ),
            Self::NotAuthorized => {
                f.write_str("NATS refused the login; check the backbone's credentials")
            }
            Self::Tls(cause) => write!(
                f,
                "TLS to NATS failed: {cause}; check the certificates and the host name"
            ),
            Self::Stream { name, cause } => write!(f, "cannot open the stream {name}: {cause}"),
            Self::Incompatible { name, conflict } => write!(f, "the stream {name} {conflict}"),
            Self::Station(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for BackboneError {}
