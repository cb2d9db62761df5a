//! What the stores on SQLite share: checksummed rows, the checks of a file, and a spare file.

pub(super) mod failure;
pub(super) mod file;
pub(super) mod locks;
pub(super) mod rows;
pub(super) mod spare;
