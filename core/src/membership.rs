//! Who belongs to a private realm, and how its members get their group's keys.
//!
//! Start at `record`, the signed statements about members, which the `issuer` writes and renews. A
//! `grant` or a `pass` entitles a node to keys. The `distributor` hands those out, and each member
//! holds them in a `keyring`.

#[cfg(feature = "alloc")]
pub mod distributor;
#[cfg(feature = "alloc")]
pub mod grant;
#[cfg(feature = "alloc")]
pub(crate) mod issuer;
pub mod keyring;
#[cfg(feature = "alloc")]
pub mod pass;
#[cfg(feature = "alloc")]
pub mod record;
