//! The standard streams, signals and exit codes of the process.

pub(crate) mod blocking;
pub(crate) mod exit;
pub(crate) mod format;
pub(crate) mod logging;
pub(crate) mod progress;
pub(crate) mod proofs;
pub(crate) mod secret_output;
pub(crate) mod signals;
pub(crate) mod stderr;
