//! Checks a station's access rules against where it listens and what it stores.
//!
//! A station that other hosts can reach serves only the realms that a rule opens. A station that
//! trusts a realm's key must store its records, or a restart would undo every revocation. `config
//! check`, a start and a reload all apply these two rules.

use std::net::SocketAddr;

use super::admission::AdmissionSettings;
use super::permissions::Mistake;
use super::station::StationPart;

const NEEDS_ADMIT: &str = "other hosts can reach this station, but no rule says whom it admits. add --admit REALM=members, or --admit open for everybody. in a file, set station.admit";
const NEEDS_DATA: &str = "the station trusts a realm's key, but a restart would forget its members and revocations. add --data DIR, or set station.data in a file";

/// The settings that limit a station's rules, and that a reload cannot change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deployment {
    /// Whether other hosts can reach the station, directly or through a proxy.
    is_exposed: bool,
    stores_records: bool,
}

impl Deployment {
    /// The deployment that a start with these settings would have.
    pub(crate) fn planned(settings: &StationPart) -> Self {
        Self::at(settings.listen_address().map(|it| it.socket), settings)
    }

    /// The deployment of a station that has started with these settings, and is bound to `address`.
    pub(crate) fn running(address: SocketAddr, settings: &StationPart) -> Self {
        Self::at(Some(address), settings)
    }

    fn at(listen: Option<SocketAddr>, settings: &StationPart) -> Self {
        let websocket = &settings.websocket;
        let is_proxied = websocket.address.is_some() && !websocket.proxies.is_empty();
        let mut listeners = listen.into_iter().chain(websocket.address);
        Self {
            is_exposed: is_proxied || listeners.any(|at| !at.ip().to_canonical().is_loopback()),
            stores_records: settings.admission.data.is_some() || settings.backbone.is_requested(),
        }
    }

    /// A drill has given up its backbone on purpose, so it needs no store for records.
    pub(crate) fn for_drill(mut self, is_drill: bool) -> Self {
        self.stores_records |= is_drill;
        self
    }

    /// Decides whom the realms without a rule admit. Returns the settings that this deployment
    /// refuses, each as its key and the reason.
    #[must_use]
    pub(crate) fn apply(self, admission: &mut AdmissionSettings) -> Vec<Mistake> {
        admission.is_closed_by_default = self.is_exposed;
        let lacks_rule = self.is_exposed && admission.admit.is_empty();
        let lacks_store = !self.stores_records && !admission.trust.is_empty();
        let mistakes = [
            lacks_rule.then(|| ("admit", NEEDS_ADMIT.into())),
            lacks_store.then(|| ("trust", NEEDS_DATA.into())),
        ];
        mistakes.into_iter().flatten().collect()
    }
}
