//! What tidings keeps on disk: a station's message logs and membership records, their backups, a
//! node's outbox of unsent messages, and the small files that hold state between runs.
//!
//! The core decides what to store, and this crate does the blocking I/O for it. The tokio and mio
//! drivers re-export the stores that they can run.

// `log_store` and `outbox_store` share the checksummed tables of `sqlite`, while `record_store`
// uses redb. `store_threads` runs the stores beside a station. `data` backs up and checks a
// station's folder, and asks a running station for its copies through `handover`.
#[cfg(feature = "data")]
pub mod data;
#[cfg(any(feature = "log-store", feature = "store"))]
mod handover;
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "log-store")]
mod log_store;
#[doc(hidden)]
pub mod open_files;
#[cfg(feature = "outbox")]
#[doc(hidden)]
pub mod outbox_store;
#[cfg(feature = "store")]
mod record_store;
#[cfg(feature = "log-store")]
mod sqlite;
mod state_file;
mod store_threads;

#[cfg(feature = "log-store")]
pub use log_store::{LogStore, LogStoreError};
#[cfg(feature = "store")]
pub use record_store::{RecordStore, RecordStoreError, RecordStoreHealth};
pub use state_file::{StateFile, StateFileError, StateFileLock};
pub use store_threads::{StoreThreads, Stores};
