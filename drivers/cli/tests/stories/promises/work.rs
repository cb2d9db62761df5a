//! Promises about workers, services and waits.
