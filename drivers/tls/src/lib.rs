//! TLS 1.3 with node keys, as the tidings drivers use it.
//!
//! This crate re-exports [`tidings::tls`] and `tidings::endpoint`, and selects their features for
//! the target: AWS-LC on a host, and the portable provider in WebAssembly and in firmware. A new
//! program can depend on `tidings` alone, with its feature `tls` or `tls-aws-lc`.
//!
//! The feature `embedded` adds the module of that name. On a target without an operating system,
//! that module takes the place of [`Tls`] and [`Session`], and [`Endpoint`] needs the feature
//! `endpoint`.

#![no_std]

#[cfg(any(feature = "endpoint", not(target_os = "none")))]
#[doc(hidden)]
pub use tidings::internal::endpoint as internal;
#[cfg(feature = "embedded")]
pub use tidings::tls::embedded;
pub use tidings::tls::{ALPN, ConfigFault, NodeKey, TlsFault, TlsFaults};
#[cfg(not(target_os = "none"))]
pub use tidings::tls::{Session, Taken, Tls};
#[cfg(any(feature = "endpoint", not(target_os = "none")))]
pub use tidings::{Endpoint, endpoint};
