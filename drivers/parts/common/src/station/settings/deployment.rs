//! Asks the core whether a station with these settings may have its access rules, and words its
//! refusals as flags and keys.
//!
//! The station checks its rules itself, at its start and at each reload. `config check` has no
//! station, and a start asks early so that a refused one creates no file.

use tidings::{ConfigError, StationConfig};

use super::StationTable;
use super::permissions::Mistake;
use crate::formats::readers::placeholder_key;
use crate::{ListenAddress, declare_websocket};

const NEEDS_ADMIT: &str = "other hosts can reach this station, but no rule says whom it admits. add --admit REALM=members, or --admit open for everybody. in a file, set station.admit";
const NEEDS_DATA: &str = "the station trusts a realm's key, but a restart would forget its members and revocations. add --data DIR, or set station.data in a file";

/// Notes whether other hosts can reach the station. Returns the settings that it would refuse, each
/// as its key and the reason.
#[must_use]
pub fn check(settings: &mut StationTable, has_backbone: bool) -> Vec<Mistake> {
    let mut config = settings.core(StationConfig::new(placeholder_key()));
    // The start explains an address that does not parse.
    if let Ok(listen) = ListenAddress::parse(settings.listen_or_default()) {
        config = config.listen_on(listen.socket.ip());
    }
    if let Some(address) = settings.websocket.address {
        config = declare_websocket(config, address, !settings.websocket.proxies.is_empty());
    }
    let has_store = settings.admission.data.is_some() || has_backbone;
    let config = config.store_records(has_store);
    settings.admission.is_exposed = tidings::internal::is_exposed(&config);
    let faults = tidings::internal::hosting_faults(&config);
    faults.filter_map(|error| mistake(&error)).collect()
}

/// Why a running station refuses the rules of a reload.
pub fn reload_refusal(error: &ConfigError) -> String {
    match mistake(error) {
        Some((_, why)) => format!("{why}. a new address or data folder needs a restart"),
        None => error.to_string(),
    }
}

/// The wording of a refusal that only another address or a store can avoid.
fn mistake(error: &ConfigError) -> Option<Mistake> {
    match *error {
        tidings::internal::NEEDS_ADMISSION => Some(("admit", NEEDS_ADMIT.into())),
        tidings::internal::NEEDS_STORE => Some(("trust", NEEDS_DATA.into())),
        _ => None,
    }
}
