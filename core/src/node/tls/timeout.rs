//! The timeout of a TLS handshake, which the dialling and the accepting side share.

use crate::Duration;

/// How long a TLS handshake may take.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
