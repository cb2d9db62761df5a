//! The addresses of a station's peers, and the dials to them that have no link yet.
//!
//! The `Station` knows its peers only by their ids, and decides when to dial. It waits for the
//! result of each dial, even if the peer has been removed meanwhile.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::ConnectionId;
use crate::collections::btree::BTreeMap;
use crate::{ConfigError, NodeId, StationRef};

#[derive(Clone, Copy, Debug)]
pub(super) struct Dial {
    pub(super) connection: ConnectionId,
    pub(super) station: StationRef,
    pub(super) peer: NodeId,
}

#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) addresses: BTreeMap<NodeId, (String, u16)>,
    pub(super) dials: Vec<Dial>,
}

impl Peers {
    /// Checks that a link to `host` would be encrypted, or would stay on this host.
    pub(super) fn check(host: &str, is_plain: bool) -> Result<(), ConfigError> {
        let is_local = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let (setting, must) = (
            "peers",
            "loopback IP addresses, because this station is plain",
        );
        (is_local || !is_plain)
            .then_some(())
            .ok_or(ConfigError { setting, must })
    }

    pub(super) fn dial(&self, connection: ConnectionId) -> Option<Dial> {
        let mut dials = self.dials.iter();
        dials.find(|dial| dial.connection == connection).copied()
    }

    pub(super) fn forget_dial(&mut self, connection: ConnectionId) {
        self.dials.retain(|dial| dial.connection != connection);
    }
}
