//! Sans-IO TLS 1.3 with node keys, for all tidings drivers.
//!
//! Each side authenticates with its Ed25519 key as a raw public key (RFC 7250). There are no
//! certificates, server names, resumption or early data. The key exchange is X25519MLKEM768 if both
//! sides support it. A client accepts only the station that it names. The core's handshake is bound
//! to the TLS exporter ([`tidings::link::EXPORTER_LABEL`]), so its proofs are valid in one session
//! only.
//!
//! Create one [`Tls`] from a [`NodeKey`], and one [`Session`] per connection. A session buffers at
//! most one incoming record of 16 KiB and 64 KiB of output.
//!
//! The cryptography is that of aws-lc. In WebAssembly it is that of the RustCrypto crates which the
//! core links, and a session can only dial.
//!
//! A handshake exchanges 3,108 bytes. To measure its time, run
//! `cargo bench --bench paths -- tls_handshake` in the repository.

#[cfg(any(test, target_family = "wasm"))]
extern crate alloc;

mod config;
mod deprecated;
mod fault;
mod key;
#[cfg(any(test, target_family = "wasm"))]
mod portable;
mod session;
mod verifier;

pub use config::{ConfigFault, Tls};
pub use fault::{TlsFault, TlsFaults};
pub use key::NodeKey;
pub use session::{Session, Taken};

/// The application protocol both sides must agree on (WIRE.md section 8): tidings, wire version 1.
pub const ALPN: &[u8] = b"tidings/1";
