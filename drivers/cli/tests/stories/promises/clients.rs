//! Promises that each client keeps.
