//! The results of runs: counts and violations.

use alloc::string::String;
use alloc::vec::Vec;

use tidings::Notice;
use tidings::Outcome;
use tidings::code::{DropReason, GapReason, NoticeCode, OutcomeCode};

use super::plan::Fault;

/// Event counts for one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tally {
    /// Runs.
    pub runs: u64,
    /// Publications that were accepted by their client.
    pub published: u64,
    /// Publications that were refused by their client.
    pub refused: u64,
    /// Deliveries.
    pub delivered: u64,
    /// Publications that had to be accounted for, one per subscription.
    pub owed: u64,
    /// Owed publications excused because a copy arrived before the subscription existed.
    pub excused_copy: u64,
    /// How many of the runs had a mesh.
    mesh_runs: u64,
    /// How many of the runs had an external log.
    backbone_runs: u64,
    /// How many of the runs had a kept realm.
    kept_runs: u64,
    /// How many of the runs had resending publishers and a realm in memory.
    resending_runs: u64,
    /// How many of the runs had failing disks and jumping clocks.
    accident_runs: u64,
    /// How many of the runs lasted for weeks.
    weeks_runs: u64,
    /// How many of the runs had an outbox.
    outbox_runs: u64,
    /// How many of those had tallies.
    tallies_runs: u64,
    faults: Faults,
    notices: [u64; NoticeCode::ALL.len() + 1],
    gaps: [u64; GapReason::ALL.len() + 1],
    drops: [u64; DropReason::ALL.len() + 1],
    outcomes: [u64; OutcomeCode::ALL.len() + 1],
}

/// One number per fault.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Faults([u64; Fault::ALL.len()]);

impl Default for Faults {
    fn default() -> Self {
        Self([0; Fault::ALL.len()])
    }
}

impl Tally {
    pub(super) fn of_mesh_run(on_backbone: bool) -> Self {
        Self {
            runs: 1,
            mesh_runs: (!on_backbone).into(),
            backbone_runs: on_backbone.into(),
            ..Self::default()
        }
    }

    pub(super) fn of_lossless_run(is_kept: bool) -> Self {
        Self {
            runs: 1,
            kept_runs: is_kept.into(),
            resending_runs: (!is_kept).into(),
            ..Self::default()
        }
    }

    pub(super) fn of_accident_run() -> Self {
        Self {
            runs: 1,
            accident_runs: 1,
            ..Self::default()
        }
    }

    pub(super) fn of_weeks_run() -> Self {
        Self {
            runs: 1,
            weeks_runs: 1,
            ..Self::default()
        }
    }

    pub(super) fn of_tallies_run() -> Self {
        Self {
            tallies_runs: 1,
            ..Self::of_outbox_run()
        }
    }

    pub(super) fn of_outbox_run() -> Self {
        Self {
            runs: 1,
            outbox_runs: 1,
            ..Self::default()
        }
    }

    pub(super) fn fault(&mut self, fault: Fault, times: u64) {
        self.faults.0[fault as usize] += times;
    }

    pub(super) fn notice(&mut self, notice: &Notice) {
        self.notices[usize::from(notice.code().number())] += 1;
        match notice {
            Notice::Gap { reason, .. } => self.gaps[usize::from(reason.number())] += 1,
            Notice::Dropped { reason, .. } => self.drops[usize::from(reason.number())] += 1,
            _ => {}
        }
    }

    pub(super) fn outcome(&mut self, outcome: Outcome) {
        self.outcomes[usize::from(outcome.code().number())] += 1;
    }

    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.mesh_runs += other.mesh_runs;
        self.backbone_runs += other.backbone_runs;
        self.kept_runs += other.kept_runs;
        self.resending_runs += other.resending_runs;
        self.accident_runs += other.accident_runs;
        self.weeks_runs += other.weeks_runs;
        self.outbox_runs += other.outbox_runs;
        self.tallies_runs += other.tallies_runs;
        self.published += other.published;
        self.refused += other.refused;
        self.delivered += other.delivered;
        self.owed += other.owed;
        self.excused_copy += other.excused_copy;
        let pairs = [
            (&mut self.faults.0[..], &other.faults.0[..]),
            (&mut self.notices[..], &other.notices[..]),
            (&mut self.gaps[..], &other.gaps[..]),
            (&mut self.drops[..], &other.drops[..]),
            (&mut self.outcomes[..], &other.outcomes[..]),
        ];
        for (into, from) in pairs {
            for (into, from) in into.iter_mut().zip(from) {
                *into += from;
            }
        }
    }

    /// Returns the category, name and count of every fault, notice and outcome.
    pub fn lines(&self) -> Vec<(&'static str, &'static str, u64)> {
        let mut lines: Vec<(&'static str, &'static str, u64)> = Vec::new();
        let faults = Fault::ALL.iter();
        lines.extend(faults.map(|fault| ("fault", fault.text(), self.faults.0[*fault as usize])));
        let notices = NoticeCode::ALL.iter();
        lines.extend(notices.map(|code| {
            (
                "notice",
                code.text(),
                self.notices[usize::from(code.number())],
            )
        }));
        let gaps = GapReason::ALL.iter();
        lines.extend(gaps.map(|code| ("gap", code.text(), self.gaps[usize::from(code.number())])));
        let drops = DropReason::ALL.iter();
        lines.extend(drops.map(|code| {
            (
                "dropped",
                code.text(),
                self.drops[usize::from(code.number())],
            )
        }));
        let outcomes = OutcomeCode::ALL.iter();
        lines.extend(outcomes.map(|code| {
            (
                "outcome",
                code.text(),
                self.outcomes[usize::from(code.number())],
            )
        }));
        lines
    }

    /// Returns the possible events that never occurred. They show gaps in the seeds' coverage.
    pub fn absent(&self) -> Vec<(&'static str, &'static str)> {
        let lines = self.lines().into_iter();
        let absent = lines.filter(|(set, name, count)| *count == 0 && self.expects((set, name)));
        absent.map(|(set, name, _)| (set, name)).collect()
    }

    fn expects(&self, event: (&str, &str)) -> bool {
        if TALLIES.contains(&event) {
            return self.tallies_runs > 0;
        }
        if self.weeks_runs > 0 && WEEKS.contains(&event)
            || self.outbox_runs > 0 && OUTBOX.contains(&event)
        {
            return true;
        }
        if MESH.contains(&event) {
            return self.mesh_runs > 0;
        }
        if BACKBONE.contains(&event) {
            return self.backbone_runs > 0;
        }
        if KEPT.contains(&event) {
            return self.kept_runs > 0;
        }
        if ACCIDENTS.contains(&event) {
            return self.accident_runs > 0;
        }
        let others = self.mesh_runs + self.backbone_runs + self.kept_runs + self.resending_runs;
        let others = others + self.accident_runs + self.weeks_runs + self.outbox_runs;
        (others == 0 || others < self.runs) && !OPTIONAL.contains(&event)
    }
}

/// Events that only mesh runs produce.
const MESH: &[(&str, &str)] = &[
    ("fault", Fault::PeerPartition.text()),
    ("fault", Fault::PeerPartitionOneWay.text()),
    ("fault", Fault::PeerRemoved.text()),
    ("gap", "peer_interrupted"),
];

/// Events that only runs with an external log produce.
const BACKBONE: &[(&str, &str)] = &[
    ("fault", Fault::LogAgedOut.text()),
    ("fault", Fault::LogFlaky.text()),
    ("fault", Fault::LogFollowerLost.text()),
    ("fault", Fault::LogRead.text()),
    ("fault", Fault::LogRolledBack.text()),
    ("fault", Fault::LogStalled.text()),
];

/// Events that only runs with a kept realm produce.
const KEPT: &[(&str, &str)] = &[
    ("fault", Fault::BackupRestored.text()),
    ("fault", Fault::CommitFailed.text()),
    ("fault", Fault::LongAbsence.text()),
    ("fault", Fault::PublisherRestored.text()),
    ("fault", Fault::ShortRetention.text()),
    ("fault", Fault::StationRetired.text()),
    ("fault", Fault::WriteLost.text()),
    ("gap", "restored"),
    ("notice", "caught_up"),
    ("notice", "outstanding"),
];

/// Events that only runs with accidents produce.
const ACCIDENTS: &[(&str, &str)] = &[("fault", Fault::ReadFailed.text()), ("gap", "damaged")];

/// Events that runs of weeks must produce. Other runs produce them too.
const WEEKS: &[(&str, &str)] = &[
    ("fault", Fault::BackupRestored.text()),
    ("fault", Fault::Import.text()),
    ("fault", Fault::LongAbsence.text()),
    ("fault", Fault::PublisherRestored.text()),
    ("fault", Fault::ShortRetention.text()),
    ("notice", "conflict"),
    ("notice", "restarted"),
    ("notice", "resynced"),
    ("notice", "skipped"),
    ("notice", "two_counters"),
];

/// Events that runs with an outbox must produce. Other runs produce them too.
const OUTBOX: &[(&str, &str)] = &[
    ("fault", Fault::CommitFailed.text()),
    ("fault", Fault::CrashStation.text()),
    ("fault", Fault::Import.text()),
    ("fault", Fault::LongAbsence.text()),
    ("fault", Fault::WriteLost.text()),
    ("notice", "restarted"),
];

/// Events that only runs with tallies produce.
const TALLIES: &[(&str, &str)] = &[
    ("notice", "overdue"),
    ("notice", "tally"),
    ("notice", "unproven"),
];

/// Events that a range of seeds is not required to produce.
const OPTIONAL: &[(&str, &str)] = &[
    ("dropped", "conflict_full"),
    ("dropped", "last_refused"),
    ("dropped", "verify_full"),
    ("fault", Fault::ForgedPath.text()),
    ("fault", Fault::TurnedBack.text()),
    // Only a view reports it. The tests of `endpoint` have one.
    ("gap", "aged_out"),
    // It needs a reader whose lookups or key requests fail. Only kept runs have readers.
    ("notice", "delayed"),
    // It needs a reader of last values that refuses a publisher. The tests of `station` have one.
    ("notice", "last_refused"),
    // It needs a reader that looks publishers up. The tests of `client` have one.
    ("notice", "source_refused"),
];

/// A rule that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broken {
    /// Which checker found it.
    pub rule: &'static str,
    /// A description of the violation.
    pub how: String,
}

impl Broken {
    /// Creates a violation, for callers that compare runs themselves.
    pub fn new(rule: &'static str, how: impl Into<String>) -> Self {
        Self {
            rule,
            how: how.into(),
        }
    }
}

/// The result of one run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Outcomes {
    /// The seed of the run.
    pub seed: u64,
    /// A hash of all frames, outcomes and stream items. It does not depend on the key profile.
    pub trace: u128,
    /// A hash of each subscription's stream, in order of creation.
    pub streams: Vec<u128>,
    /// The event counts.
    pub tally: Tally,
    /// The rules that were broken.
    pub broken: Vec<Broken>,
    /// The trace as text, if [`Options::trace`](super::Options::trace) was set.
    pub lines: Vec<String>,
    /// The number of acts in the plan.
    pub acts: usize,
}
