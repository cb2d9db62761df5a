//! Operations on a station that only this project's own drivers (its I/O code) need. They delay
//! handshakes while membership records load, pass on news of an external log, and query details
//! such as whether a node serves its calls too slowly.
//!
//! They are free functions rather than methods of `Station`, so that they stay out of the public
//! interface.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Station;
use crate::station::config::StationConfig;
use crate::station::logs::LogState;
use crate::station::records::hosting::Reach;
pub use crate::station::records::hosting::{NEEDS_ADMISSION, NEEDS_STORE};
use crate::{ConfigError, NodeId, Now, RealmId};

/// Makes a station start without its records. Handshakes then wait for [`finish_start`], so that
/// nodes use other stations meanwhile, and no request is refused for lack of a record.
pub fn start_without_records(config: StationConfig) -> StationConfig {
    config.start_without_records()
}

/// Makes the run a *drill*, which only tries out a backup. The stores keep their marks, so readers
/// get no gap before a later run starts on that copy.
pub fn drill(mut config: StationConfig, is_drill: bool) -> StationConfig {
    config.is_drill = is_drill;
    config
}

/// Whether the run is a [`drill`].
pub fn is_drill(config: &StationConfig) -> bool {
    config.is_drill
}

/// Whether other hosts can reach the station.
pub fn is_exposed(config: &StationConfig) -> bool {
    config.hosting().reach == Reach::OtherHosts
}

/// Every conflict between the station's rules and where it listens or what it stores. `build`
/// returns only the first.
pub fn hosting_faults(config: &StationConfig) -> impl Iterator<Item = ConfigError> + use<> {
    config.hosting().faults(&config.records.rules)
}

/// Lets the waiting handshakes continue.
pub fn finish_start(station: &mut Station) {
    station.finish_start();
}

/// Passes on what the store of an external log has just said about it.
pub fn handle_log_state(station: &mut Station, now: Now, realm: RealmId, state: LogState) {
    station.handle_log_state(now, realm, state);
}

/// Turns batch signatures on for a running station, because a log on its backbone now has them.
/// Call this before the station gets an entry of that log.
///
/// A link agrees on its capabilities only in its handshake, so the station closes all links.
pub fn allow_batch_signatures(station: &mut Station, now: Now) {
    station.allow_batch_signatures(now);
}

/// The filters whose last values a station keeps in a realm.
pub fn kept_filters(station: &Station, realm: RealmId) -> Vec<Arc<str>> {
    station.kept_filters(realm).to_vec()
}

/// Whether calls for `node` have queued at a station throughout the last 15 s, because it serves
/// them more slowly than they come. The diagnostic `NearLimit` reports that as `slow_responder`.
pub fn is_slow_responder(station: &Station, now: Now, node: NodeId) -> bool {
    station.is_slow_responder(now, node)
}
