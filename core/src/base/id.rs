//! The ids of realms (topic namespaces), nodes and publications (WIRE.md section 4), and the
//! handles by which a caller names local objects such as links.
//!
//! Each has its own type, so that one cannot be passed for another. Handles carry a generation, so
//! a stale handle never refers to a newer object.

use core::fmt;
use core::str::FromStr;

use sha2::{Digest, Sha256, Sha384};

macro_rules! bytes_id {
    ($(#[$doc:meta])* $name:ident, $len:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; $len]);

        impl $name {
            /// Creates an id from its bytes.
            pub const fn new(bytes: [u8; $len]) -> Self {
                Self(bytes)
            }

            /// Parses hex digits in either case. Use this for ids that people type.
            ///
            /// [`FromStr`] accepts only the canonical lower-case form (WIRE.md section 4).
            ///
            /// # Errors
            /// `text` has the wrong length or contains a character that is not a hex digit.
            pub fn from_hex(text: &str) -> Result<Self, BadHex> {
                let mut bytes = [0; $len];
                match base16ct::mixed::decode(text, &mut bytes) {
                    Ok(decoded) if decoded.len() == $len => Ok(Self(bytes)),
                    _ => Err(BadHex),
                }
            }

            /// Returns the bytes of the id.
            pub const fn as_bytes(&self) -> &[u8; $len] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:x}", base16ct::HexDisplay(&self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl FromStr for $name {
            type Err = BadHex;

            fn from_str(text: &str) -> Result<Self, BadHex> {
                if text.bytes().any(|digit| digit.is_ascii_uppercase()) {
                    return Err(BadHex);
                }
                Self::from_hex(text)
            }
        }
    };
}

bytes_id!(/** A realm: SHA-256 of its name. */ RealmId, 32);
bytes_id!(/** A node or station: derived from its public key. */ NodeId, 32);
bytes_id!(/** The id of a key that is not a node's identity. */ KeyId, 32);
bytes_id!(/** A publication's identity: SHA-384 of its `tbs` as received. */ PublicationHash, 48);
bytes_id!(/** Identifies one lifetime of a realm's log at a station. */ RunId, 8);

/// The text is not a hex id of the expected length and case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadHex;

impl fmt::Display for BadHex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not lower-case hex digits of the expected length")
    }
}

impl core::error::Error for BadHex {}

impl RealmId {
    /// Returns whether `name` is a valid realm name: 1 to 255 bytes.
    pub const fn is_name(name: &str) -> bool {
        matches!(name.len(), 1..=255)
    }

    /// Returns the id of the realm called `name`. The name is neither normalised nor validated. See
    /// [`Self::is_name`].
    pub fn of_name(name: &str) -> Self {
        Self(Sha256::digest(name.as_bytes()).into())
    }

    /// Returns the realm named by the first segment of a topic or filter.
    ///
    /// Returns `None` if that segment is empty, exceeds 255 bytes or contains a wildcard.
    pub fn of_topic(topic: &str) -> Option<Self> {
        let name = topic.split('/').next()?;
        (Self::is_name(name) && !crate::topic::has_wildcard(name)).then(|| Self::of_name(name))
    }
}

/// SHA-256(label ‖ 00 ‖ len(profile) ‖ profile ‖ key).
fn key_id(label: &str, profile: &str, key: &[u8]) -> [u8; 32] {
    Sha256::new()
        .chain_update(label.as_bytes())
        .chain_update([0, profile.len() as u8])
        .chain_update(profile.as_bytes())
        .chain_update(key)
        .finalize()
        .into()
}

impl NodeId {
    /// Derives a node id from a profile name and a public key.
    pub fn of_key(profile: &str, key: &[u8]) -> Self {
        Self(key_id("TIDINGS-NODE-ID-V1", profile, key))
    }
}

/// A node id is 64 hex digits in every format. Python, JavaScript and the command show it that way,
/// and a payload's map cannot have bytes as keys.
#[cfg(feature = "alloc")]
impl serde::Serialize for NodeId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Accepts hex digits in either case.
#[cfg(feature = "alloc")]
impl<'de> serde::Deserialize<'de> for NodeId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::{Error, Unexpected, Visitor};

        struct Hex;

        impl Visitor<'_> for Hex {
            type Value = NodeId;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a node id of 64 hex digits")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<NodeId, E> {
                NodeId::from_hex(text).map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
            }
        }

        deserializer.deserialize_str(Hex)
    }
}

impl KeyId {
    /// The id of a key that is not a node's identity.
    pub fn of_key(profile: &str, key: &[u8]) -> Self {
        Self(key_id("TIDINGS-KEY-ID-V1", profile, key))
    }
}

impl PublicationHash {
    /// The hash of a publication's `tbs` as received.
    pub fn of_tbs(tbs: &[u8]) -> Self {
        #[cfg(test)]
        super::hashed::add(tbs);
        Self(Sha384::digest(tbs).into())
    }
}

macro_rules! handle {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name {
            pub(crate) index: u32,
            pub(crate) generation: u32,
        }

        #[cfg(feature = "alloc")]
        crate::collections::arena::arena_handle!($name);

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({}.{})"), self.index, self.generation)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}.{}", self.index, self.generation)
            }
        }
    };
}

handle!(/** A link of a client or station. */ LinkId);
handle!(/** One local subscription. */ SubscriptionId);
handle!(/** An outgoing publication that awaits its outcome. */ Ticket);
handle!(/** A set of publications that are announced and cancelled together. */ PublisherId);
handle!(/** A question that awaits the driver's answer. */ AskId);
handle!(/** A joined sealed group. */ GroupId);

/// The kind of a question, stored in the top bits of its `AskId` index.
#[cfg(feature = "alloc")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// Whether a service's sources admit a caller.
    Caller,
    /// The keys of a sealed group.
    Keys,
    /// Whether a source admits a publisher.
    Source,
    /// A signature.
    Signature,
}

#[cfg(feature = "alloc")]
impl AskId {
    const KIND: u32 = 30;

    /// Builds an id from its parts. `index` must be below 2^30.
    pub(crate) const fn about(kind: Asked, index: u32, generation: u32) -> Self {
        let kind = match kind {
            Asked::Signature => 0,
            Asked::Source => 1,
            Asked::Keys => 2,
            Asked::Caller => 3,
        };
        Self {
            index: index | kind << Self::KIND,
            generation,
        }
    }

    /// Returns the kind, index and generation.
    pub(crate) const fn parts_of(self) -> (Asked, u32, u32) {
        let kind = match self.index >> Self::KIND {
            0 => Asked::Signature,
            1 => Asked::Source,
            2 => Asked::Keys,
            _ => Asked::Caller,
        };
        let index = self.index & ((1 << Self::KIND) - 1);
        (kind, index, self.generation)
    }
}

/// The index of a station in a client's configuration, or a station's reference to a peer.
#[cfg(feature = "alloc")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StationRef(pub u16);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_hex_accepts_either_case_and_from_str_only_lower_case() {
        let id = RunId::new([0x01, 0x23, 0x45, 0x67, 0x89, 0xab, 0xcd, 0xef]);
        assert_eq!("0123456789abcdef".parse(), Ok(id));
        for text in ["0123456789ABCDEF", "0123456789aBcDeF"] {
            assert_eq!(RunId::from_hex(text), Ok(id));
            assert_eq!(text.parse::<RunId>(), Err(BadHex));
        }
        for end in ["", "e", "eg", "é", "ef00"] {
            let text = ["0123456789abcd", end].concat();
            assert_eq!(RunId::from_hex(&text), Err(BadHex), "{text}");
        }
    }

    #[test]
    fn the_first_segment_names_the_realm() {
        for topic in ["demo", "demo/a/b", "demo/**"] {
            assert_eq!(RealmId::of_topic(topic), Some(RealmId::of_name("demo")));
        }
        for topic in ["", "/a", "*/a", "**", &"a".repeat(256)] {
            assert_eq!(RealmId::of_topic(topic), None, "{topic}");
        }
    }
}
