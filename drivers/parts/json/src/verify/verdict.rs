//! Decides whether the tallies of an export prove it complete for the required publishers and
//! times.
//!
//! A *chain* is the series of tallies, or signed manifests, from one outbox of a publisher. A
//! station could withhold the end of a chain, which shows only if the caller requires the proof to
//! reach a certain time. If a publisher has switched to a new outbox, nothing proves the end of its
//! old chain. The check then fails, unless the caller has allowed that switch for this publisher.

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
    /// Checks all chains of one publisher. `left_at` is the end of its membership, if that is
    /// certain.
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
            self.judge_early_end(proof, &chains[current], left_at);
        }
    }

    /// Checks a publisher that has no tally. That is acceptable only if it left before the required
    /// time, and the file has a chain of another publisher.
    fn judge_absent(&mut self, publisher: NodeId, left_at: Option<WallMs>) {
        match left_at {
            Some(at) if self.required.demand.starts_after(at) && !self.chains.is_empty() => {
                self.report.remarks.push(Remark::Left { publisher, at });
            }
            _ => self.faults.push(no_tally(publisher)),
        }
    }

    /// Checks the start of a chain, and returns whether its proof starts early enough.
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

    /// Checks a proof that ends before the required time, which is acceptable only for a former
    /// member.
    fn judge_early_end(&mut self, proof: Proof, chain: &Chain, left_at: Option<WallMs>) {
        let (demand, publisher) = (self.required.demand, proof.publisher);
        let Some(at) = left_at.filter(|at| Some(*at) <= demand.until) else {
            let at = chain.ended;
            let is_held = !proof.is_closed && Some(at) >= demand.until;
            return self.faults.push(match is_held {
                true => Fault::HeldBack { proof, at },
                false => Fault::unproven(publisher, UnprovenReason::EndsEarly, Some(proof)),
            });
        };
        let is_met = demand.accepts_end(proof, chain.tally_timeout, at);
        match is_met || self.required.new_outboxes.contains(&publisher) {
            true => self.report.remarks.push(Remark::Left { publisher, at }),
            false => self.faults.push(Fault::LeftUnproved { proof, at }),
        }
    }

    /// Counts the facts that no tally lists. The verifier has no clock, so it accepts such a fact
    /// only if one of its publisher's chains ends at about the fact's date. Otherwise its tally is
    /// overdue.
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

/// The proof to report for a chain. A later outbox proves nothing about the time before it began,
/// so its proof starts at its first tally.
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
