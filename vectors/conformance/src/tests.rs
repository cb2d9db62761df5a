//! The vectors of this repository, and the tests that share the runner's rig.

mod malformed;
mod outcomes;
mod tampering;
mod vectors;

use std::path::PathBuf;

use serde_json::Value;

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn path(family: &str) -> PathBuf {
    folder().join(family).with_extension("json")
}

fn read(family: &str) -> Value {
    crate::read_json(&path(family)).unwrap()
}
