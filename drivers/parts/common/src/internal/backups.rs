//! Gives the `tidings` command access to the marks by which a station knows that it starts on a
//! backup.

pub use crate::store::log_store::copies::{mark_log, mark_lost_log};
pub use crate::store::record_store::backup_date::{backup_date, mark_records};
