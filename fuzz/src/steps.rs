//! Decodes the scripts of the targets `client` and `station`, and plays them on the harness.

pub mod application;
pub mod backbone;
pub mod calls;
pub mod common;
pub mod history;
pub mod jobs;
pub mod mesh;
pub mod node;
pub mod restore;
