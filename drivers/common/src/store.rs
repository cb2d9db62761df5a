//! The databases: a station's kept logs and records, and a node's outbox.

#[cfg(feature = "data")]
pub mod data;
#[cfg(any(feature = "log-store", feature = "store"))]
mod handover;
#[cfg(feature = "log-store")]
pub(crate) mod log_store;
#[cfg(feature = "outbox")]
pub(crate) mod outbox_store;
#[cfg(feature = "store")]
pub(crate) mod record_store;
#[cfg(feature = "log-store")]
mod sqlite;
pub(crate) mod store_threads;
