//! Gives the `tidings` command access to the marks by which a station knows that it starts on a
//! backup.

pub use crate::log_store::copies::{mark_log, mark_lost_log};
pub use crate::record_store::backup_date::{backup_date, mark_records};
