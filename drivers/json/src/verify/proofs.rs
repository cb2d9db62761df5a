//! Gives the tallies of a file to the core's checker, and collects its verdicts.

use tidings::tally::{Checker, Demand, Fate, Proof, Range, Received, Signed};
use tidings::wire::Publication;
use tidings::{NodeId, Notice, RealmId};

use super::error::VerifyError;
use super::sequences::Sequences;

/// The most publishers with tallies in one file.
const MAX_PUBLISHERS: usize = 1 << 20;
/// The most losses that an error lists.
const MAX_LOSSES: usize = 100;

pub(super) struct Proofs {
    checker: Checker,
    /// The one realm that the proofs are about. If nobody has named it, the first line does.
    realm: Option<RealmId>,
    losses: Vec<Notice>,
}

/// The facts of one realm in a file.
struct Facts<'a>(RealmId, &'a Sequences);

impl Proofs {
    /// A file could otherwise pass with a publisher's tallies from another realm, so the filter or
    /// the only trusted realm names it.
    pub(super) fn new(filter: &str, trusted: &[RealmId]) -> Self {
        let named =
            RealmId::of_topic(filter).filter(|it| trusted.is_empty() || trusted.contains(it));
        Self {
            checker: Checker::new(filter, MAX_PUBLISHERS),
            realm: named.or_else(|| trusted.first().copied().filter(|_| trusted.len() == 1)),
            losses: Vec::new(),
        }
    }

    pub(super) fn check_realm(&mut self, realm: RealmId) -> Result<(), &'static str> {
        match *self.realm.get_or_insert(realm) == realm {
            true => Ok(()),
            false => Err(
                "it belongs to another realm, and a proof is about one. check --topics and --trust, and verify each realm's export by itself",
            ),
        }
    }

    pub(super) fn add_tally(
        &mut self,
        tally: &Publication<'_>,
        facts: &Sequences,
    ) -> Result<(), &'static str> {
        self.check_realm(tally.realm)?;
        let signed = Signed::of(tally).ok_or("its signed bytes are no valid tally")?;
        let facts = Facts(tally.realm, facts);
        self.checker.handle_tally(&signed, &facts);
        self.collect(&facts);
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.checker.proofs().next().is_none()
    }

    /// Returns the proofs if they meet the demand, and nothing that they list is missing.
    pub(super) fn finish(
        mut self,
        demand: &Demand,
        listed: &[NodeId],
        facts: &Sequences,
    ) -> Result<Vec<Proof>, VerifyError> {
        let facts = Facts(self.realm.ok_or(VerifyError::NoFacts)?, facts);
        self.checker.review(true, None);
        self.collect(&facts);
        self.checker.judge(demand, listed, &facts);
        self.collect(&facts);
        let (losses, proofs) = (self.losses, self.checker.proofs().collect());
        match losses.is_empty() {
            true => Ok(proofs),
            false => Err(VerifyError::Incomplete { losses, proofs }),
        }
    }

    fn collect(&mut self, facts: &Facts<'_>) {
        while let Some(notice) = self.checker.poll(facts) {
            if notice.is_loss() && self.losses.len() < MAX_LOSSES {
                self.losses.push(notice);
            }
        }
    }
}

impl Received for Facts<'_> {
    fn lacking(&self, publisher: NodeId, range: &Range) -> Option<(u64, u64)> {
        let sequence = (self.0, range.topic.clone(), publisher, range.epoch);
        self.1.lacking(&sequence, range.first, range.last)
    }

    fn fate(&self, _: NodeId, _: &Range) -> Fate {
        Fate::Missing
    }

    fn publishers(&self) -> Vec<NodeId> {
        self.1.publishers().collect()
    }
}
