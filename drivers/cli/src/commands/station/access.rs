//! Holds the access rules of a running station, which come from two sources. The operator's
//! settings change with a reload, and `tidings up` *closes* its realm once an untrusted station
//! serves the members.
//!
//! In a closed realm, the station refuses every publication and subscription as `not_permitted`.
//! Calls and records need only admission, so the services of `up` keep working. The closure never
//! enters the settings from which `up` saves its flags and writes an untrusted station's file.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings::ConfigError;
use tidings_tokio::StationHandle;

use crate::settings::admission::AdmissionSettings;

/// Clones share one state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access(Arc<Mutex<State>>);

#[derive(Clone, Debug, Default)]
struct State {
    configured: AdmissionSettings,
    /// The name of the closed realm.
    closed: Option<String>,
}

impl Access {
    /// The access of a station that starts with this realm closed.
    pub(crate) fn closing(realm: &str) -> Self {
        let access = Self::default();
        access.state().closed = Some(realm.to_owned());
        access
    }

    /// Takes the operator's settings, and returns those with which the station must start.
    pub(super) fn start(&self, configured: &AdmissionSettings) -> AdmissionSettings {
        let mut state = self.state();
        state.configured = configured.clone();
        state.in_force()
    }

    /// Applies the operator's new settings. Returns the number of withdrawn subscriptions.
    pub(super) fn reload(
        &self,
        station: &StationHandle,
        configured: &AdmissionSettings,
    ) -> Result<usize, ConfigError> {
        self.change(station, |state| state.configured = configured.clone())
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state().closed.is_some()
    }

    /// Closes a realm, or with `None` opens it again.
    pub(crate) fn set_closed(
        &self,
        station: &StationHandle,
        realm: Option<&str>,
    ) -> Result<usize, ConfigError> {
        self.change(station, |state| state.closed = realm.map(str::to_owned))
    }

    /// Changes nothing if the station refuses the new rules.
    fn change(
        &self,
        station: &StationHandle,
        edit: impl FnOnce(&mut State),
    ) -> Result<usize, ConfigError> {
        let mut state = self.state();
        let mut next = state.clone();
        edit(&mut next);
        let rules = next.in_force().rules();
        let withdrawn = station.with(|station, now| station.set_rules(now, rules))?;
        *state = next;
        Ok(withdrawn)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn in_force(&self) -> AdmissionSettings {
        let mut settings = self.configured.clone();
        if let Some(realm) = &self.closed {
            settings.permissions.permit_nobody(realm);
        }
        settings
    }
}
