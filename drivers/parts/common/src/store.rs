//! The databases: a station's message logs and membership records, and a node's outbox of unsent
//! messages.
//!
//! The core decides what to store, and these modules do the blocking I/O for it. `log_store` and
//! `outbox_store` share the checksummed tables of `sqlite`, while `record_store` uses redb.
//! `store_threads` runs the logs beside a station. `data` backs up and checks a station's folder,
//! and asks a running station for its copies through `handover`.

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
