//! Promises about last values.
