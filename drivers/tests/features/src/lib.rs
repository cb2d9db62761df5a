//! Makes `cargo test` share its build with `cargo test --workspace`.
//!
//! Cargo unifies features among the selected packages, so it would compile the core again for the
//! default members. This default member enables what only the other members need. It does so in
//! its dev-dependencies, which `cargo run` and `cargo build` ignore.
