//! Assigns a key to each host, in either the fake profile or Ed25519.

use alloc::boxed::Box;
use alloc::vec::Vec;

use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::record::{Record, RecordDraft, Statement, key_id};
use tidings::{ClientConfig, KeyId, NodeId, RealmId, Sources, StationConfig};

use super::{FAKE_PROFILE, START, Settings, fake_signer};

#[derive(Debug)]
pub(super) struct Keys {
    real: bool,
    nodes: Vec<NodeId>,
    stations: Vec<NodeId>,
}

fn real(number: u8) -> SecretKey {
    SecretKey::from_seed([number; 32])
}

fn id_of(signer: &dyn Signer) -> NodeId {
    NodeId::of_key(signer.profile().name(), &signer.public_key())
}

fn id(is_real: bool, number: u8) -> NodeId {
    match is_real {
        true => id_of(&real(number)),
        false => id_of(&fake_signer(number.into())),
    }
}

/// The number of the first station key. Nodes use lower numbers.
const STATIONS: u8 = 100;
/// The number of the realm's key.
const REALM: u8 = u8::MAX;

impl Keys {
    pub(super) fn new(real: bool, nodes: usize, stations: usize) -> Self {
        Self {
            real,
            nodes: (0..nodes as u8).map(|n| id(real, n)).collect(),
            stations: (0..stations as u8)
                .map(|n| id(real, STATIONS + n))
                .collect(),
        }
    }

    pub(super) fn realm() -> RealmId {
        RealmId::of_name("sim")
    }

    pub(super) fn realm_key(&self) -> KeyId {
        key_id(&self.realm_signer())
    }

    /// A record that makes a node a member, from the start of the run on.
    pub(super) fn endorse(&self, key: usize) -> Record {
        let node = self.node_id(key);
        let draft = RecordDraft::new(Self::realm(), Statement::Member { node }, START);
        draft.sign(&self.realm_signer()).expect("a valid record")
    }

    pub(super) fn realm_signer(&self) -> Box<dyn Signer> {
        match self.real {
            true => Box::new(real(REALM)),
            false => Box::new(fake_signer(REALM.into())),
        }
    }

    pub(super) fn profile(&self) -> Profile {
        if self.real {
            Profile::ED25519
        } else {
            FAKE_PROFILE
        }
    }

    pub(super) fn client_config(&self, key: usize, settings: Settings) -> ClientConfig {
        match self.real {
            true => settings.client_config(real(key as u8)),
            false => settings.client_config(fake_signer(key as u64)),
        }
    }

    pub(super) fn station_config(&self, station: usize) -> StationConfig {
        let key = STATIONS + station as u8;
        match self.real {
            true => StationConfig::new(real(key)),
            false => StationConfig::new(fake_signer(key.into())),
        }
    }

    pub(super) fn station_id(&self, station: usize) -> NodeId {
        self.stations[station]
    }

    pub(super) fn node_id(&self, key: usize) -> NodeId {
        self.nodes[key]
    }

    pub(super) fn key_of(&self, id: &NodeId) -> Option<u8> {
        let known = self.nodes.iter().position(|node| node == id);
        known.map(|key| key as u8)
    }

    /// Converts a bit mask of keys to a source policy. `None` admits everyone.
    pub(super) fn sources(&self, of: Option<u8>) -> Sources {
        let Some(bits) = of else { return Sources::Open };
        let chosen = self.nodes.iter().enumerate();
        let chosen = chosen.filter(|(key, _)| bits & (1 << key) != 0);
        Sources::Nodes(chosen.map(|(_, id)| *id).collect())
    }
}
