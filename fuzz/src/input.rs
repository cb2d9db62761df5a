//! Turns fuzz input into options, publications, keys and edits.

pub mod cuts;
pub mod deployment;
pub mod draft;
pub mod edit;
pub mod keys;
pub mod options;
pub mod script;
pub mod settings;
