//! Checks that an export is complete. It collects the *tallies*, the publishers' signed lists of
//! what they have sent, and compares them with the facts once all lines are read.

use std::collections::BTreeSet;

use tidings::tally::{Fate, Range, Received, Signed};
use tidings::{NodeId, RealmId, topic};

use super::Report;
use super::chains::{Context, Pieces};
use super::error::VerifyError;
use super::findings::{Faults, Remark};
use super::requirements::Requirements;
use super::sequences::Sequences;
use super::tallies::Tallies;
use super::terms::Terms;
use super::verdict::Verdict;

pub(super) struct Proofs {
    filter: String,
    /// The one realm that the proofs are about. If nobody has named it, the first line does.
    pub(super) realm: Option<RealmId>,
    tallies: Tallies,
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
            filter: filter.into(),
            realm: named.or_else(|| trusted.first().copied().filter(|_| trusted.len() == 1)),
            tallies: Tallies::new(),
        }
    }

    pub(super) fn check_realm(&mut self, line: u64, realm: RealmId) -> Result<(), VerifyError> {
        match *self.realm.get_or_insert(realm) == realm {
            true => Ok(()),
            false => Err(VerifyError::at(
                line,
                "it belongs to another realm, and a proof is about one. check --topics and --trust, and verify each realm's export by itself",
            )),
        }
    }

    pub(super) fn add_tally(
        &mut self,
        line: u64,
        realm: RealmId,
        signed: &Signed,
    ) -> Result<(), VerifyError> {
        self.check_realm(line, realm)?;
        self.tallies.add(signed).map_err(VerifyError::TemporaryFile)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tallies.is_empty()
    }

    /// Adds the proofs to the report, and returns why they do not meet the requirements.
    pub(super) fn finish(
        mut self,
        required: &Requirements,
        sequences: &mut Sequences,
        terms: &Terms,
        report: &mut Report,
    ) -> Result<Faults, VerifyError> {
        let (realm, demand) = (self.realm.ok_or(VerifyError::NoFacts)?, required.demand);
        let mut pieces = Pieces::default();
        let mut sorted = self.tallies.sorted().map_err(VerifyError::TemporaryFile)?;
        while let Some(signed) = sorted.read().map_err(VerifyError::TemporaryFile)? {
            pieces.add(&signed)?;
            for range in signed.tally.ranges {
                let key = (realm, range.topic, signed.publisher, range.epoch);
                let is_earlier = demand.starts_after(signed.date);
                sequences.mark_listed(&key, range.first..range.last + 1, is_earlier)?;
            }
        }
        let (filter, mut faults) = (self.filter.as_str(), Faults::default());
        let cx = &mut Context {
            filter,
            demand,
            facts: &Facts(realm, sequences),
            faults: &mut faults,
        };
        let chains = self.tallies.sorted().and_then(|it| pieces.check(it, cx));
        let chains = chains.map_err(VerifyError::TemporaryFile)?;

        let mut publishers =
            BTreeSet::from_iter(sequences.publishers(|it| topic::matches(filter, it)));
        if publishers.is_empty() && filter != "**" {
            report.remarks.push(Remark::NoTopic);
        }
        // A file without any tally proves nothing, whatever its topics are.
        if chains.is_empty() {
            publishers.extend(sequences.publishers(|_| true));
        }
        publishers.extend(required.publishers.iter().chain(chains.keys()));
        let mut verdict = Verdict {
            required,
            chains: &chains,
            faults: &mut faults,
            report,
        };
        for publisher in &publishers {
            let own = chains.get(publisher).into_iter().flatten();
            let tallied_until = own.map(|chain| chain.proof.until).max();
            let left_at = terms.left_at(realm, *publisher, required, tallied_until);
            verdict.judge_publisher(*publisher, left_at);
        }
        let judged = verdict.judge_unlisted(filter, sequences);
        judged.map_err(VerifyError::TemporaryFile)?;
        Ok(faults)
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
        self.1.publishers(|_| true).collect()
    }
}
