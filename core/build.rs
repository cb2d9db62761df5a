//! Enables the SIMD hash for builds that are optimised for speed.
//!
//! Without optimisation, it is five times slower than `sha2` and needs 256 KiB of stack.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(simd_hash)");
    if var("CARGO_FEATURE_SIMD").is_ok()
        && var("CARGO_CFG_TARGET_ARCH").as_deref() == Ok("x86_64")
        && matches!(var("OPT_LEVEL").as_deref(), Ok("1" | "2" | "3"))
    {
        println!("cargo::rustc-cfg=simd_hash");
    }
}
