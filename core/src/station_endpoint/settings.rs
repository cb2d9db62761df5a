//! The settings from which a program creates a station's endpoint: its key, its rules and stores,
//! its limits on connections, and the addresses of its peers.

use alloc::string::String;
use alloc::vec::Vec;

use super::ConnectionLimits;
use crate::base::rng::RandomSource;
use crate::crypto::SecretKey;
use crate::tls::NodeKey;
use crate::{NodeId, StationConfig};

/// The key, rules, stores and peers of a [`StationEndpoint`](super::StationEndpoint).
///
/// The defaults are those of `tidings station`. The station speaks TLS and accepts batch
/// signatures. It starts only with a rule for [admission](StationConfig::admit), and a realm
/// without one admits nobody. If it [trusts](StationConfig::trust) a realm's key, it must also
/// [store its records](StationConfig::store_records).
#[derive(Debug)]
#[must_use = "pass the settings to `StationEndpoint::new`"]
pub struct Settings {
    pub(super) key: NodeKey,
    pub(super) config: StationConfig,
    pub(super) is_plain: bool,
    pub(super) limits: ConnectionLimits,
    pub(super) peers: Vec<(NodeId, String, u16)>,
    pub(super) random_source: RandomSource,
}

impl Settings {
    /// A station whose identity is this key. It needs the feature `tls-aws-lc`, unless it is
    /// [`plain`](Self::plain).
    pub fn new(key: SecretKey) -> Self {
        Self::with_signer(NodeKey::new(key))
    }

    /// Like [`new`](Self::new), for another signer, such as a secure element.
    pub fn with_signer(key: NodeKey) -> Self {
        Self {
            config: StationConfig::new(key.clone()).batch_signatures(true),
            key,
            is_plain: false,
            limits: ConnectionLimits::default(),
            peers: Vec::new(),
            random_source: || None,
        }
    }

    /// Runs without TLS, and only for this host. The station rejects every address but a loopback
    /// one, and its realms are open by default. Put no proxy in front of it.
    pub fn plain(mut self) -> Self {
        self.is_plain = true;
        self.configure(|config| config.allow_local(true))
    }

    /// Changes the core's settings, such as its rules, stores and limits. Do not add peers here.
    pub fn configure(mut self, change: impl FnOnce(StationConfig) -> StationConfig) -> Self {
        self.config = change(self.config);
        self
    }

    /// Adds another station of the mesh, which must list this one too. A station skips its own id,
    /// so all can share one list. The peers of a plain station need loopback IP addresses.
    pub fn peer(mut self, id: NodeId, host: impl Into<String>, port: u16) -> Self {
        self.peers.push((id, host.into(), port));
        self.configure(|config| config.peer(id))
    }

    /// Sets the limits on connections and handshakes, for each address and in total.
    pub fn connection_limits(mut self, limits: ConnectionLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Mixes fresh bytes from `source` into the entropy before each link. A cloned or restored
    /// machine would otherwise repeat its original's nonces.
    pub fn random_source(mut self, source: fn() -> Option<[u8; 32]>) -> Self {
        self.random_source = source;
        self
    }
}
