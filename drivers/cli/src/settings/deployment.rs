//! Asks the core whether a station with these settings may have its access rules, and words its
//! refusals as flags.
//!
//! The station checks its rules itself, at its start and at each reload. `config check` has no
//! station, and a start asks early so that a refused one creates no file.

use tidings::{ConfigError, StationConfig};

use super::permissions::Mistake;
use super::readers::placeholder_key;
use super::station::{DEFAULT_LISTEN, StationPart};

const NEEDS_ADMIT: &str = "other hosts can reach this station, but no rule says whom it admits. add --admit REALM=members, or --admit open for everybody. in a file, set station.admit";
const NEEDS_DATA: &str = "the station trusts a realm's key, but a restart would forget its members and revocations. add --data DIR, or set station.data in a file";

/// Notes whether other hosts can reach the station. Returns the settings that it would refuse, each
/// as its key and the reason.
#[must_use]
pub(crate) fn check(settings: &mut StationPart) -> Vec<Mistake> {
    let mut config = settings.core(StationConfig::new(placeholder_key()));
    let listen = settings.listen.as_deref().unwrap_or(DEFAULT_LISTEN);
    // The start explains an address that does not parse.
    if let Ok(listen) = tidings_common::ListenAddress::parse(listen) {
        config = config.listen_on(listen.socket.ip());
    }
    if let Ok(Some(listener)) = settings.websocket.listener() {
        config = listener.declare(config);
    }
    let has_store = settings.admission.data.is_some() || settings.backbone.is_requested();
    let config = config.store_records(has_store);
    settings.admission.is_exposed = tidings::internal::is_exposed(&config);
    let faults = tidings::internal::hosting_faults(&config);
    faults.filter_map(|error| mistake(&error)).collect()
}

/// The command's wording of a refusal that only another address or a store can avoid.
pub(crate) fn mistake(error: &ConfigError) -> Option<Mistake> {
    match *error {
        tidings::internal::NEEDS_ADMISSION => Some(("admit", NEEDS_ADMIT.into())),
        tidings::internal::NEEDS_STORE => Some(("trust", NEEDS_DATA.into())),
        _ => None,
    }
}
