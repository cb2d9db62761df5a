//! The access rules that follow from where a station listens and from what it stores.
//!
//! A station that other hosts can reach serves only the realms that a rule opens. A station that
//! trusts a realm's key must store its records, or a restart would undo every revocation. The
//! station applies both to its first rules and to each later set, so its host only says where it
//! listens. A station without a listener exists only in memory, as in a simulation, and is exempt.

use super::rules::AccessRules;
use crate::ConfigError;

/// The refusal of rules that leave open whom a station admits.
pub const NEEDS_ADMISSION: ConfigError = ConfigError {
    setting: "admit",
    must: "set if other hosts can reach the station. call `admit` for each realm, or `admit_by_default(Admission::Open)` to serve everybody",
};
/// The refusal of rules whose revocations a restart would undo.
pub const NEEDS_STORE: ConfigError = ConfigError {
    setting: "store_records",
    must: "set with `trust`, or a restart forgets revocations. start the station with a `RecordStore`",
};

/// Who can connect to a station.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    #[default]
    Nobody,
    ThisHost,
    OtherHosts,
}

/// The settings that limit a station's rules, and that cannot change while it runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hosting {
    pub(crate) reach: Reach,
    /// Whether a restart undoes no revocation that matters.
    pub(crate) keeps_records: bool,
}

impl Hosting {
    /// Returns the rules that take effect in place of `rules`.
    pub(crate) fn apply(self, mut rules: AccessRules) -> Result<AccessRules, ConfigError> {
        rules.check()?;
        self.faults(&rules).next().map_or(Ok(()), Err)?;
        if self.reach == Reach::OtherHosts {
            rules.close_other_realms();
        }
        Ok(rules)
    }

    /// Every reason for which a station that is hosted like this refuses `rules`.
    pub(crate) fn faults(self, rules: &AccessRules) -> impl Iterator<Item = ConfigError> + use<> {
        let lacks_rule = self.reach == Reach::OtherHosts && !rules.has_admission();
        let lacks_store =
            self.reach != Reach::Nobody && rules.has_realm_key() && !self.keeps_records;
        let faults = [
            lacks_rule.then_some(NEEDS_ADMISSION),
            lacks_store.then_some(NEEDS_STORE),
        ];
        faults.into_iter().flatten()
    }
}
