//! Sans-IO TLS 1.3 with node keys, for all tidings drivers.
//!
//! To write a node's driver, start with [`Endpoint`], which is a whole node and runs TLS itself.
//!
//! Each side authenticates with its Ed25519 key as a raw public key (RFC 7250). There are no
//! authorities, server names, resumption or early data. The key exchange is X25519MLKEM768 if both
//! sides support it. A client accepts only the station that it names. The core's handshake is bound
//! to the TLS exporter ([`tidings::link::EXPORTER_LABEL`]), so its proofs are valid in one session
//! only.
//!
//! A dialler that offers no raw public keys gets the station's key in a self-signed certificate. It
//! proves its own key in the core's handshake, and can only be a node.
//!
//! Create one [`Tls`] from a [`NodeKey`], and one [`Session`] per connection. A session buffers at
//! most one incoming record of 16 KiB and 64 KiB of output.
//!
//! The cryptography is that of aws-lc. In WebAssembly it is that of the RustCrypto crates which the
//! core links, and a session can only dial.
//!
//! The feature `embedded` adds the module of that name, which connects firmware. On a target
//! without an operating system, that module takes the place of [`Tls`] and [`Session`], and
//! [`Endpoint`] needs the feature `endpoint`.
//!
//! A handshake exchanges 3,108 bytes. To measure its time, run
//! `cargo bench --bench paths -- tls_handshake` in the repository.

#![cfg_attr(target_os = "none", no_std)]

extern crate alloc;

#[cfg(not(target_os = "none"))]
mod certificate;
mod client;
#[cfg(not(target_os = "none"))]
mod config;
#[cfg(not(target_os = "none"))]
mod deprecated;
#[cfg(any(test, feature = "embedded"))]
pub mod embedded;
#[cfg(any(feature = "endpoint", not(target_os = "none")))]
pub mod endpoint;
mod fault;
#[cfg(any(feature = "endpoint", not(target_os = "none")))]
#[doc(hidden)]
pub mod internal;
mod key;
#[cfg(any(test, feature = "embedded", target_family = "wasm"))]
mod portable;
#[cfg(not(target_os = "none"))]
mod server;
#[cfg(not(target_os = "none"))]
mod session;
mod verifier;

#[cfg(not(target_os = "none"))]
pub use config::Tls;
#[cfg(any(feature = "endpoint", not(target_os = "none")))]
pub use endpoint::Endpoint;
pub use fault::{ConfigFault, TlsFault, TlsFaults};
pub use key::NodeKey;
#[cfg(not(target_os = "none"))]
pub use session::{Session, Taken};

/// The application protocol both sides must agree on (WIRE.md section 8): tidings, wire version 1.
pub const ALPN: &[u8] = b"tidings/1";

/// How long a station waits for a TLS handshake.
const HANDSHAKE_TIMEOUT: tidings::Duration = tidings::Duration::from_secs(10);
