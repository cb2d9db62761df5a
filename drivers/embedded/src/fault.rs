//! The reasons for which the driver's connection can fail. They are meant for the log, because the
//! driver dials again by itself.

use core::fmt;

use embedded_io_async::ErrorKind;
use tidings::LinkError;

/// Why a connection has failed. The driver dials again later, so a fault is for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The transport did not open. After 10 s, the kind is `TimedOut`.
    Connect(ErrorKind),
    /// The station has closed the connection.
    Ended,
    /// A read or a write has failed.
    Io(ErrorKind),
    /// The node refuses a link without TLS, because its configuration lacks `allow_local`.
    Link(LinkError),
    /// TLS has failed.
    #[cfg(feature = "tls")]
    Tls(tidings::tls::TlsFault),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connect(kind) => {
                write!(f, "cannot connect ({kind}): check the station's address")
            }
            Self::Ended => f.write_str("the station closed the connection: see its log"),
            Self::Io(kind) => write!(f, "the connection failed ({kind}): check the network"),
            Self::Link(error) => error.fmt(f),
            #[cfg(feature = "tls")]
            Self::Tls(fault) => write!(f, "{}: {fault}", fault.text()),
        }
    }
}

impl core::error::Error for Fault {}
