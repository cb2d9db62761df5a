//! A station's databases: its kept logs and its records.

#[cfg(feature = "data")]
pub mod data;
#[cfg(any(feature = "log-store", feature = "store"))]
mod handover;
#[cfg(feature = "log-store")]
pub(crate) mod log_store;
#[cfg(feature = "store")]
pub(crate) mod record_store;
pub(crate) mod store_threads;
