//! Selects the code that pays only in builds that are optimised for speed.
//!
//! Without optimisation, the SIMD hash is five times slower than `sha2` and needs 256 KiB of stack.
//! Inlining the CBOR primitives would enlarge firmware and WebAssembly.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(for_speed, simd_hash)");
    if matches!(var("OPT_LEVEL").as_deref(), Ok("2" | "3")) {
        println!("cargo::rustc-cfg=for_speed");
    }
    if var("CARGO_FEATURE_SIMD").is_ok()
        && var("CARGO_CFG_TARGET_ARCH").as_deref() == Ok("x86_64")
        && matches!(var("OPT_LEVEL").as_deref(), Ok("1" | "2" | "3"))
    {
        println!("cargo::rustc-cfg=simd_hash");
    }
}
