//! Who belongs to a private realm (a topic namespace that keeps strangers out), and how its members
//! get the keys that encrypt their topics.
//!
//! Start at `record`, the signed statements about members, which the `issuer` writes and renews. A
//! `grant` entitles a member to keys, and a short-lived `pass` does so for a reader that is no
//! member. The `distributor` hands those out, and each member holds them in a `keyring`.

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
