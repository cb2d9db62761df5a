//! Names the signature scheme that a node or a station uses.
//!
//! Peers cannot negotiate it, so all parties of a deployment must have the same profile.

use core::fmt;

/// The signature scheme in use. A client or station accepts only its own profile, and peers
/// cannot negotiate another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Profile(pub(super) Kind);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Ed25519,
    #[cfg(feature = "__sim")]
    Fake,
}

impl Profile {
    /// Ed25519 (RFC 8032) with strict verification.
    pub const ED25519: Self = Self(Kind::Ed25519);

    /// A keyed hash in place of signatures, only for the simulator and the fuzz targets.
    #[cfg(feature = "__sim")]
    pub(crate) const FAKE: Self = Self(Kind::Fake);

    /// The profiles of this build. Only a station's log uses the list, and stations need `alloc`.
    #[cfg(feature = "alloc")]
    pub(crate) const ALL: &[Self] = &[
        Self::ED25519,
        #[cfg(feature = "__sim")]
        Self::FAKE,
    ];

    /// Returns the name used in the handshake, and to derive node ids and key ids.
    pub const fn name(self) -> &'static str {
        match self.0 {
            Kind::Ed25519 => "ed25519",
            #[cfg(feature = "__sim")]
            // Same length as the real name, so that frame sizes match.
            Kind::Fake => "fakesig",
        }
    }

    /// Returns the value of `alg` in signed objects.
    pub const fn alg(self) -> &'static str {
        match self.0 {
            Kind::Ed25519 => "Ed25519",
            #[cfg(feature = "__sim")]
            Kind::Fake => "FakeSig",
        }
    }
}

impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Profile({})", self.name())
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
