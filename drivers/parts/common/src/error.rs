//! The errors that all drivers return when a node or a station cannot start, or when waiting for
//! stations fails.

use core::fmt;
use std::io;
use std::net::SocketAddr;

use tidings::ConfigError;
use tidings::tls::ConfigFault;

use crate::{EpochFileError, open_files};

/// Why a node or a station did not start. Nothing was left running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StartError {
    /// The station cannot listen on the address.
    Bind {
        /// The listen address.
        address: SocketAddr,
        /// The operating system's error.
        kind: io::ErrorKind,
    },
    /// A setting is invalid or conflicts with another.
    Config(ConfigError),
    /// The epoch file cannot be used.
    EpochFile(EpochFileError),
    /// A thread or a poll instance could not be created.
    Io {
        /// The operating system's error.
        kind: io::ErrorKind,
    },
    /// The operating system's random source failed.
    NoRandomness,
    /// The call was made outside a tokio runtime.
    NoRuntime,
    /// The node has no station configured.
    NoStation,
    /// The station has no listen address configured.
    NotListening,
    /// Another socket already listens on the address.
    PortInUse {
        /// The listen address.
        address: SocketAddr,
    },
    /// The key cannot be used for TLS.
    Tls(ConfigFault),
    /// The tokio runtime lacks timers or I/O. Build it with `enable_all`.
    IncompleteRuntime,
    /// The process or the system has reached its limit on open files.
    TooManyOpenFiles,
}

impl StartError {
    /// For drivers: the error for a poll instance that could not be created.
    #[doc(hidden)]
    pub fn of_poll(error: &io::Error) -> Self {
        match error.kind() {
            _ if open_files::is_at_limit(error) => Self::TooManyOpenFiles,
            kind => Self::Io { kind },
        }
    }

    /// The kind of the I/O error that has caused this one, if there is such a cause.
    pub fn io_kind(&self) -> Option<io::ErrorKind> {
        match self {
            Self::Bind { kind, .. } | Self::Io { kind } => Some(*kind),
            Self::EpochFile(error) => error.io_kind(),
            Self::PortInUse { .. } => Some(io::ErrorKind::AddrInUse),
            Self::TooManyOpenFiles => open_files::error_kind(),
            _ => None,
        }
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bind { address, kind } => {
                write!(
                    f,
                    "cannot listen on {address}: {kind}; choose another address"
                )
            }
            Self::Config(error) => write!(f, "bad setting: {error}"),
            Self::EpochFile(error) => error.fmt(f),
            Self::Io { kind } => {
                write!(
                    f,
                    "cannot create a thread or poll instance: {kind}; check ulimit"
                )
            }
            Self::NoRandomness => {
                f.write_str("the system's random source failed: check that getrandom is allowed")
            }
            Self::NoRuntime => {
                f.write_str("no tokio runtime here: call this from inside one (#[tokio::main])")
            }
            Self::NoStation => f.write_str(
                "no station: a node needs one to connect to; add `.station(\"tcp://…\")`",
            ),
            Self::NotListening => {
                f.write_str("no address to listen on: add `.listen(\"127.0.0.1:7400\")`")
            }
            Self::PortInUse { address } => write!(
                f,
                "{address} is in use: another process listens there; stop it, or choose another port (0 takes any)"
            ),
            Self::Tls(fault) => fault.fmt(f),
            Self::IncompleteRuntime => {
                f.write_str("the tokio runtime lacks timers or I/O: use `enable_all()`")
            }
            Self::TooManyOpenFiles => write!(f, "too many open files; {}", open_files::NEXT_STEP),
        }
    }
}

impl core::error::Error for StartError {}

impl From<ConfigError> for StartError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

impl From<EpochFileError> for StartError {
    fn from(error: EpochFileError) -> Self {
        Self::EpochFile(error)
    }
}

impl From<ConfigFault> for StartError {
    fn from(fault: ConfigFault) -> Self {
        Self::Tls(fault)
    }
}

/// Why waiting for stations failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitError {
    /// The node was closed or the subscription ended.
    Ended,
    /// The timeout expired. The node's status shows the state of each link.
    TimedOut {
        /// The number of stations reached.
        reached: usize,
        /// The number of stations required.
        wanted: usize,
    },
}

impl fmt::Display for WaitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended => f.write_str("ended: the node was closed or the subscription is over"),
            Self::TimedOut { reached, wanted } => {
                write!(
                    f,
                    "timed out: {reached} of {wanted} stations; is each of them running?"
                )
            }
        }
    }
}

impl core::error::Error for WaitError {}
