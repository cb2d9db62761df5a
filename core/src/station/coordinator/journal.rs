//! Shows the station's journal and its admission to a test's checker.
//!
//! Nothing here changes what the station does, and only the feature `testbed` compiles it.

use super::Station;
use super::publish::Admitted;
use super::submission::{Checked, Submission};
use crate::journal::{Entry, Journal, Label, ServiceEntry};
use crate::{Now, RealmId};

impl Station {
    pub(crate) fn limits(&self) -> &crate::StationLimits {
        &self.config.limits
    }

    /// The station's time and its journal, for `record!`.
    pub(crate) fn journal(&mut self) -> (Now, &mut Journal) {
        (self.now, &mut self.journal)
    }

    pub(crate) fn admits_only_members(&self, realm: RealmId) -> bool {
        self.records.admits_only_members(realm)
    }

    /// The entry for the decision about a `publish`.
    pub(super) fn decision_entry(input: &Submission<'_>, admitted: &Checked<Admitted>) -> Entry {
        let decision = admitted.as_ref().map(drop).map_err(|it| it.reason);
        let label = Label::of(&input.publication);
        Entry::Service(ServiceEntry::Decided(label, decision))
    }
}
