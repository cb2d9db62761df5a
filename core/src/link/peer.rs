//! The inputs and results of the handshake on a link (an authenticated connection).
//!
//! A caller supplies its `LinkSettings`, and the `Binding` that ties the handshake to its
//! transport. It gets a `HandshakeStep` for each frame, and learns the other side's proven identity
//! and capabilities as a `Peer`.

use crate::crypto::{Profile, PublicKey};
use crate::wire::Role;
use crate::{Duration, NodeId, WallMs};

/// The channel binding, which ties a handshake to its transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Binding {
    /// The exporter value of a transport that has not authenticated the peer.
    Exporter([u8; 32]),
    /// A channel inside one machine or one process; both configurations must allow it.
    Local,
    /// A transport that has authenticated the peer. The handshake must prove the same identity.
    Proved {
        /// The transport's exporter value.
        exporter: [u8; 32],
        /// The authenticated identity.
        peer: NodeId,
    },
    /// The exporter value of a TLS session in which only the station has shown a key (WIRE.md
    /// section 8.1). The station refuses a dialler whose role is not `node`.
    NodesOnly([u8; 32]),
}

/// The settings of one side of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkSettings {
    /// The signature profile. Both sides must use the same one.
    pub profile: Profile,
    /// The public key of this side's signer.
    pub key: [u8; 32],
    /// The role that this side announces when it dials.
    pub role: Role,
    /// The capability bits to announce, below 2^53 (WIRE.md section 8).
    pub capabilities: u64,
    /// The longest accepted frame in bytes, clamped to `512..=0xFFFFFF`.
    pub max_frame: u32,
    /// The mesh of a station. With `None`, the station announces its own id.
    pub mesh: Option<[u8; 32]>,
    /// Whether [`Binding::Local`] is allowed.
    pub allow_local: bool,
    /// The keepalive interval and the timeout of each probe, clamped to between 1 s and 1 h.
    pub probe_every: Duration,
}

impl LinkSettings {
    /// Default settings: no capabilities, 1 MiB frames, no mesh, no local links, 30 s keepalive.
    pub const fn new(profile: Profile, key: [u8; 32], role: Role) -> Self {
        Self {
            profile,
            key,
            role,
            capabilities: 0,
            max_frame: crate::wire::DEFAULT_MAX_FRAME,
            mesh: None,
            allow_local: false,
            probe_every: super::PROBE_EVERY,
        }
    }
}

/// The other side of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The node id.
    pub id: NodeId,
    /// The decoded public key.
    pub key: PublicKey,
    /// The role that a dialler announced. An answerer is always a station.
    pub role: Role,
    /// The announced capability bits.
    pub capabilities: u64,
    /// The longest frame that the peer accepts, in bytes.
    pub max_frame: u32,
    /// The mesh of an answerer. `None` for a dialler.
    pub mesh: Option<[u8; 32]>,
    /// The wall clock of an answerer. Use it only to initialise a clock that was never set.
    pub wall: Option<WallMs>,
}

/// The result of one handshake frame.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HandshakeStep {
    /// The handshake needs more frames.
    Continue,
    /// The link is established. Only the dialling side sees this step.
    Established(Peer),
    /// The dialler has proved its identity. Call [`Link::admit`](super::Link::admit) or
    /// [`Link::refuse`](super::Link::refuse) next.
    Verified(Peer),
}
