//! Promises about restores.
