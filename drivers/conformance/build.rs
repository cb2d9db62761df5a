//! Finds the vectors to compile in.

use std::path::PathBuf;

fn main() {
    let root = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    // A package has its own copy. A checkout has a link, which Git for Windows turns into a file.
    let folder = match root.join("vectors").is_dir() {
        true => "../vectors",
        false => "../../../vectors",
    };
    println!("cargo::rustc-env=VECTORS={folder}");
    println!("cargo::rerun-if-changed=build.rs");
}
