//! The limit of a TLS handshake, for both sides.

use crate::Duration;

/// How long a TLS handshake may take.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
