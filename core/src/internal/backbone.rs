//! What the NATS driver and `tidings data` need from the core, beyond [`crate::backbone`].

pub use crate::station::{LogReader, LogState, LogWriter, Piece, StreamReader, StreamWriter};
use crate::{Now, RealmId, Station, StationConfig};

/// Makes a station start without its records. Handshakes then wait for [`finish_start`], so that
/// nodes use other stations meanwhile, and no request is refused for lack of a record.
pub fn start_without_records(config: StationConfig) -> StationConfig {
    config.start_without_records()
}

/// Lets the waiting handshakes continue.
pub fn finish_start(station: &mut Station) {
    station.finish_start();
}

/// Passes on what the store of an external log has just said about it.
pub fn handle_log_state(station: &mut Station, now: Now, realm: RealmId, state: LogState) {
    station.handle_log_state(now, realm, state);
}
