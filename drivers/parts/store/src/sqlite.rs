//! What the two stores on SQLite, a station's log and a publisher's outbox, share to survive damage
//! and full disks: checksummed rows, the checks of a file and of its errors, file locks, and a
//! spare file that reserves disk space.

pub(super) mod failure;
pub(super) mod file;
pub(super) mod locks;
pub(super) mod rows;
pub(super) mod spare;
