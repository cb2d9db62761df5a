//! Exports the helpers that the `tidings` command needs from this crate's private modules. It is
//! not part of the public interface.

#[cfg(feature = "data")]
pub mod backups;
#[cfg(feature = "log-store")]
pub mod logs;

#[cfg(feature = "data")]
pub use crate::data::backup::backup_with;
#[cfg(feature = "data")]
pub use crate::data::destination::MARKER as INCOMPLETE_BACKUP_FILE;
#[cfg(feature = "store")]
pub use crate::record_store::FILE_NAME as RECORDS_FILE;
