//! Chooses between faster and smaller code.
//!
//! Without optimisation, the SIMD hash is five times slower than `sha2` and needs 256 KiB of stack.
//! Inlining the CBOR primitives would enlarge firmware and WebAssembly.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(for_speed, simd_hash, for_size)");
    if matches!(var("OPT_LEVEL").as_deref(), Ok("2" | "3")) {
        println!("cargo::rustc-cfg=for_speed");
    }
    // Here the amount of code matters most. `collections::{btree, sort}` depend on it.
    if var("CARGO_CFG_TARGET_FAMILY").is_ok_and(|families| families.contains("wasm"))
        || var("CARGO_CFG_TARGET_OS").as_deref() == Ok("none")
        || var("CARGO_CFG_FUZZING").is_ok()
    {
        println!("cargo::rustc-cfg=for_size");
    }
    if var("CARGO_FEATURE_SIMD").is_ok()
        && var("CARGO_CFG_TARGET_ARCH").as_deref() == Ok("x86_64")
        && matches!(var("OPT_LEVEL").as_deref(), Ok("1" | "2" | "3"))
    {
        println!("cargo::rustc-cfg=simd_hash");
    }
}
