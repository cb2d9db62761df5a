//! Stations on an external log.

mod clients;
mod cluster;
mod frames;
mod history;
mod idle;
mod passes;
mod quotas;
mod reserve;
mod starting;
mod transfer;

use tidings::{StationConfig, StationLimits};

use crate::common::{realm, signer};

const MAX_ENTRY: usize = 4096;

/// The cache holds about ten publications, so most replays must read the log.
fn config(key: u64) -> StationConfig {
    let mut limits = StationLimits::default();
    (limits.ring_bytes, limits.publication_bytes) = (40_000, 10_000);
    StationConfig::new(signer(key))
        .limits(limits)
        .backbone("test", [realm()], MAX_ENTRY)
}

#[test]
fn a_backbone_needs_a_realm_and_room_and_excludes_peers() {
    let refused = |config: StationConfig| config.build().unwrap_err().setting;
    assert_eq!(
        refused(config(1).backbone("test", [], MAX_ENTRY)),
        "backbone.realms"
    );
    assert_eq!(
        refused(config(1).backbone("test", [realm()], 1023)),
        "backbone.max_entry"
    );
    assert_eq!(
        refused(config(1).peer(crate::common::id_of(&signer(2)))),
        "peers"
    );
}
