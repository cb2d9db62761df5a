//! Maps the peers of a station in a mesh to the addresses that its driver dials. The core knows
//! peers only by their ids.

use std::collections::BTreeMap;
use std::fmt;

use tidings::{ConfigError, NodeId, Now, Station};

use crate::{AddressError, StationAddress};

/// The address of a peer: a [`StationAddress`] that includes the node id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    id: NodeId,
    pub(crate) address: StationAddress,
}

impl PeerAddress {
    /// Parses `[tls://]NODE_ID@HOST:PORT`, or on loopback `tcp://NODE_ID@HOST:PORT`. For `tcp://`,
    /// this call blocks to resolve a host name.
    ///
    /// # Errors
    /// The address is malformed, has no node id, or uses plain TCP beyond loopback.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        let no_id = || AddressError::MissingPeerId {
            address: crate::secrets::shown_address(text),
        };
        // Without this check, `HOST:PORT` would be refused as plain TCP beyond loopback.
        if !text.contains('@') {
            return Err(no_id());
        }
        let address = StationAddress::parse(text)?;
        let id = address.pin.ok_or_else(no_id)?;
        Ok(Self { id, address })
    }

    /// The peer's node id.
    pub fn id(&self) -> NodeId {
        self.id
    }
}

/// Maps the peers of a [`Station`] to the addresses that its driver dials.
#[derive(Debug, Default)]
pub struct PeerTable {
    /// Whether the station listens for TLS.
    secure: bool,
    addresses: BTreeMap<NodeId, StationAddress>,
}

impl PeerTable {
    /// Creates the table for peers that the station's configuration already lists.
    pub(crate) fn new(secure: bool, peers: Vec<PeerAddress>) -> Result<Self, ConfigError> {
        let mut table = Self {
            secure,
            addresses: BTreeMap::new(),
        };
        for peer in peers {
            table.check_transport(&peer)?;
            table.addresses.insert(peer.id, peer.address);
        }
        Ok(table)
    }

    fn check_transport(&self, peer: &PeerAddress) -> Result<(), ConfigError> {
        let must = match (self.secure, peer.address.secure) {
            (true, false) => "tls:// addresses, because this station listens on tls://",
            (false, true) => "tcp:// addresses, unless this station listens on tls:// too",
            _ => return Ok(()),
        };
        let setting = "peers";
        Err(ConfigError { setting, must })
    }

    /// Calls [`Station::add_peer`] and stores or replaces the address.
    ///
    /// # Errors
    /// The peer and the station use different transports, or the station refuses the peer.
    pub fn add(
        &mut self,
        station: &mut Station,
        now: Now,
        peer: PeerAddress,
    ) -> Result<bool, ConfigError> {
        self.check_transport(&peer)?;
        let added = station.add_peer(now, peer.id)?;
        self.addresses.insert(peer.id, peer.address);
        Ok(added)
    }

    /// Calls [`Station::remove_peer`] and forgets the address.
    pub fn remove(&mut self, station: &mut Station, now: Now, peer: NodeId) -> bool {
        self.addresses.remove(&peer);
        station.remove_peer(now, peer)
    }

    /// Returns the address to dial.
    ///
    /// # Errors
    /// The dial failure `no_address`, if the application gave the peer's id directly to the core.
    /// Such a peer can still connect to this station.
    pub fn address(&self, peer: NodeId) -> Result<StationAddress, &'static str> {
        self.addresses.get(&peer).cloned().ok_or("no_address")
    }
}

/// Why a running station did not add a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerError {
    /// The address is invalid.
    Address(AddressError),
    /// The station's settings or limits do not allow the peer.
    Config(ConfigError),
}

impl fmt::Display for PeerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(error) => error.fmt(f),
            Self::Config(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for PeerError {}

impl From<AddressError> for PeerError {
    fn from(error: AddressError) -> Self {
        Self::Address(error)
    }
}

impl From<ConfigError> for PeerError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}
