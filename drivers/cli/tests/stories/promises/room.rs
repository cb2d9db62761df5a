//! Promises about the room in a log.
