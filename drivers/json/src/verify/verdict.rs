//! Decides whether the chains of a file meet what its auditor requires.
//!
//! A station can cut a chain back to any of its tallies, and only a demanded time reveals that. The
//! end of a chain that was given up is therefore unproved, and the auditor must accept it by name.

use std::collections::BTreeMap;
use std::io;

use tidings::code::UnprovenReason;
use tidings::tally::Proof;
use tidings::{NodeId, WallMs, topic};

use super::Report;
use super::chains::Chain;
use super::findings::{Fault, Faults, Remark};
use super::requirements::Requirements;
use super::sequences::Sequences;

pub(super) struct Verdict<'a> {
    pub(super) required: &'a Requirements,
    pub(super) chains: &'a BTreeMap<NodeId, Vec<Chain>>,
    pub(super) faults: &'a mut Faults,
    pub(super) report: &'a mut Report,
}

/// The numbered facts of one publisher that no tally lists.
#[derive(Default)]
struct Unlisted {
    all: u64,
    overdue: u64,
    last_overdue: WallMs,
}

impl Verdict<'_> {
    /// `left_at` is the end of the publisher's membership, if that is certain.
    pub(super) fn judge_publisher(&mut self, publisher: NodeId, left_at: Option<WallMs>) {
        let chains = self.chains.get(&publisher).map_or(&[][..], Vec::as_slice);
        let reach = |at: &usize| (chains[*at].proof.until, chains[*at].ended);
        let Some(current) = (0..chains.len()).max_by_key(reach) else {
            return self.judge_absent(publisher, left_at);
        };
        if chains.iter().any(|chain| chain.has_earlier_loss) {
            self.report.remarks.push(Remark::EarlierLoss(publisher));
        }
        let (mut starts_in_time, mut changed_at) = (true, chains[current].began);
        for (index, chain) in chains.iter().enumerate() {
            starts_in_time &= self.judge_start(chain, index == 0);
            let proof = reported_proof(chains, index);
            self.report.proofs.push(proof);
            if index != current {
                changed_at = changed_at.max(chain.ended);
                self.report.remarks.push(Remark::EarlierOutbox(proof));
            }
        }
        if chains.len() > 1
            && !self.required.demand.starts_after(changed_at)
            && !self.required.new_outboxes.contains(&publisher)
        {
            self.faults.push(Fault::NewOutbox {
                proof: chains[0].proof,
                at: changed_at,
            });
        }
        let proof = reported_proof(chains, current);
        if starts_in_time && Some(proof.until) < self.required.demand.until {
            self.judge_early_end(proof, chains[current].patience, left_at);
        }
    }

    /// Judges a publisher without a tally. It needs none if it had left before the demanded time,
    /// but the file must still prove something.
    fn judge_absent(&mut self, publisher: NodeId, left_at: Option<WallMs>) {
        match left_at {
            Some(at) if self.required.demand.starts_after(at) && !self.chains.is_empty() => {
                self.report.remarks.push(Remark::Left { publisher, at });
            }
            _ => self.faults.push(no_tally(publisher)),
        }
    }

    /// Returns whether the chain's proof starts in time.
    fn judge_start(&mut self, chain: &Chain, is_first: bool) -> bool {
        let (demand, proof) = (self.required.demand, chain.proof);
        let unproven = |reason| Fault::unproven(proof.publisher, reason, Some(proof));
        if !is_first && !chain.has_beginning && !demand.starts_after(chain.began) {
            self.faults.push(unproven(UnprovenReason::BrokenChain));
        }
        let is_late = demand.shortfall(Some(proof)) == Some(UnprovenReason::StartsLate);
        if is_late {
            self.faults.push(unproven(UnprovenReason::StartsLate));
        }
        !is_late
    }

    /// Judges a proof that ends before the demanded time, as only a former member's may.
    fn judge_early_end(&mut self, proof: Proof, patience: u64, left_at: Option<WallMs>) {
        let (demand, publisher) = (self.required.demand, proof.publisher);
        let Some(at) = left_at.filter(|at| Some(*at) <= demand.until) else {
            return self.faults.push(Fault::unproven(
                publisher,
                UnprovenReason::EndsEarly,
                Some(proof),
            ));
        };
        let is_met = demand.accepts_end(proof, patience, at);
        match is_met || self.required.new_outboxes.contains(&publisher) {
            true => self.report.remarks.push(Remark::Left { publisher, at }),
            false => self.faults.push(Fault::LeftUnproved { proof, at }),
        }
    }

    /// A station could hide the key that has replaced a former one. Unless the auditor has named
    /// publishers, some proof must therefore reach the demanded time.
    pub(super) fn judge_succession(&mut self) {
        let last = self.report.proofs.iter().max_by_key(|proof| proof.until);
        if let Some(last) = last.filter(|last| Some(last.until) < self.required.demand.until)
            && self.required.publishers.is_empty()
            && self.faults.first.is_empty()
        {
            self.faults.push(Fault::NoSuccessor(*last));
        }
    }

    /// Counts the facts that no tally lists. The verifier has no clock, so the tally of a fact is
    /// overdue unless one of its publisher's chains ends at about its date.
    pub(super) fn judge_unlisted(
        &mut self,
        filter: &str,
        sequences: &mut Sequences,
    ) -> io::Result<()> {
        let mut counts = BTreeMap::<_, Unlisted>::new();
        sequences.visit_unlisted(|publisher, name, date| {
            let count = counts.entry(publisher).or_default();
            let mut chains = self.chains.get(&publisher).into_iter().flatten();
            count.all += 1;
            if topic::matches(filter, name)
                && !self.required.demand.starts_after(date)
                && !chains.any(|chain| chain.pending().contains(&date))
            {
                count.overdue += 1;
                count.last_overdue = count.last_overdue.max(date);
            }
        })?;
        for (publisher, count) in counts {
            self.report.unlisted += count.all;
            self.report.remarks.push(Remark::Unlisted {
                publisher,
                facts: count.all,
            });
            let is_reported = self.faults.first.contains(&no_tally(publisher));
            if count.overdue > 0 && !is_reported {
                self.faults.push(Fault::Overdue {
                    publisher,
                    facts: count.overdue,
                    last: count.last_overdue,
                });
            }
        }
        Ok(())
    }
}

/// The beginning of a later outbox is not the publisher's beginning, so its proof starts at a date.
fn reported_proof(chains: &[Chain], index: usize) -> Proof {
    let Chain {
        mut proof, began, ..
    } = chains[index];
    if index > 0 {
        proof.from = proof.from.max(Some(began));
    }
    proof
}

fn no_tally(publisher: NodeId) -> Fault {
    Fault::unproven(publisher, UnprovenReason::NoTally, None)
}
