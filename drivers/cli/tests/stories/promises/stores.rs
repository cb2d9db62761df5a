//! Promises about a full store.
