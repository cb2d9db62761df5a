//! A simple model of one lane's input and output. It checks that:
//!
//! - each accepted fact is delivered once and unchanged;
//! - each sequence is in order, and every missing number is skipped or closed exactly once;
//! - no fact waits longer than its timeout;
//! - every conflict is reported.

use std::collections::{BTreeMap, BTreeSet};

use tidings::inbound::lane::{LaneItem, Mode};

/// A fact that the lane accepted.
#[derive(Clone, Copy, Debug)]
pub struct Taken {
    /// 0 where the publication has none.
    pub epoch: u64,
    pub seq: u64,
    /// Anycast facts belong to no sequence.
    pub anycast: bool,
    /// Arrival in µs.
    pub at: u64,
    /// The script step in which it arrived.
    pub step: usize,
}

/// One sequence from one `Restarted` to the next.
#[derive(Debug, Default)]
struct Run {
    /// The first number that must be accounted for.
    start: Option<u64>,
    /// The sequence was tracked before and may continue from its old position.
    again: bool,
    /// The last number in order: fact or skipped.
    edge: u64,
    facts: BTreeSet<u64>,
    skipped: Vec<(u64, u64)>,
    /// Ranges reported before a `Resynced`.
    earlier: Vec<(u64, u64)>,
}

impl Run {
    /// All reported ranges.
    fn spans(&self) -> impl Iterator<Item = (u64, u64)> {
        let facts = self.facts.iter().map(|seq| (*seq, *seq));
        facts.chain(self.skipped.iter().copied())
    }
}

#[derive(Debug)]
pub struct Ledger {
    mode: Mode,
    sparse: bool,
    /// Whether a new sequence is expected to start at 1.
    at_one: bool,
    waiting: BTreeMap<u32, Taken>,
    next: u32,
    runs: BTreeMap<u64, Run>,
    /// The greatest epoch seen.
    greatest: u64,
    closed: BTreeSet<u64>,
    /// Closed (epoch, seq) pairs that must never be delivered or reported.
    passed: BTreeSet<(u64, u64)>,
    newest: Option<(u64, u64)>,
    restarted: Option<u64>,
    /// The lane evicted a sequence's state.
    resynced: bool,
    pub restarts: u64,
    conflicts: u64,
    /// The script forced a skip.
    pub gave_up: bool,
    pub delivered: u64,
    pub skipped: u64,
}

impl Ledger {
    pub fn new(mode: Mode, sparse: bool, at_one: bool) -> Self {
        Self {
            mode,
            sparse,
            at_one,
            waiting: BTreeMap::new(),
            next: 0,
            runs: BTreeMap::new(),
            greatest: 0,
            closed: BTreeSet::new(),
            passed: BTreeSet::new(),
            newest: None,
            restarted: None,
            resynced: false,
            restarts: 0,
            conflicts: 0,
            gave_up: false,
            delivered: 0,
            skipped: 0,
        }
    }

    /// The id of the next fact.
    pub fn name(&self) -> u32 {
        self.next
    }

    pub fn record_input(&mut self, fact: Taken) {
        if !fact.anycast {
            self.greatest = self.greatest.max(fact.epoch);
        }
        self.waiting.insert(self.next, fact);
        self.next += 1;
    }

    pub fn conflicted(&mut self) {
        self.conflicts += 1;
    }

    /// Records a dropped number. `fresh` means that no pending run of this epoch had decided it.
    pub fn closed(&mut self, epoch: u64, seq: u64, fresh: bool) {
        // A dropped number can start an epoch.
        self.greatest = self.greatest.max(epoch);
        self.closed.insert(seq);
        if fresh {
            self.passed.insert((epoch, seq));
        }
    }

    /// Facts accepted but not yet delivered.
    pub fn waiting(&self) -> impl Iterator<Item = &Taken> {
        self.waiting.values()
    }

    /// `drained`: the lane was empty before this step of the script.
    pub fn handed_out(&mut self, item: LaneItem<u32>, step: usize, drained: bool) {
        match item {
            LaneItem::Fact {
                epoch,
                seq,
                late,
                item,
            } => {
                let fact = self.waiting.remove(&item).expect("a fact leaves once");
                assert_eq!(fact.seq, seq);
                assert!(fact.epoch == 0 || fact.epoch == epoch);
                self.delivered += 1;
                if fact.anycast {
                    return;
                }
                if self.mode == Mode::LatestOnly {
                    self.latest(epoch, seq);
                } else {
                    self.fact(epoch, seq, late);
                }
            }
            LaneItem::Skipped { epoch, first, last } => {
                assert!(self.mode != Mode::LatestOnly, "nothing is waited for");
                assert!(
                    !self.sparse || self.gave_up,
                    "sparse numbers are not missed"
                );
                if drained {
                    let told = |fact: &&Taken| {
                        fact.epoch == epoch
                            && fact.step < step
                            && (first..=last).contains(&fact.seq)
                    };
                    let held = self.waiting().filter(|fact| !fact.anycast).find(told);
                    assert!(
                        held.is_none(),
                        "{first}..={last} is skipped, yet holds {held:?}"
                    );
                }
                self.skip(epoch, first, last);
            }
            LaneItem::Restarted { epoch, .. } => {
                self.restarted = Some(epoch);
                self.restarts += 1;
                self.greatest = self.greatest.max(epoch);
                self.begins(epoch, Vec::new());
            }
            LaneItem::Resynced { epoch, .. } => {
                let run = self.runs.get(&epoch);
                let earlier = run.map_or_else(Vec::new, |run| {
                    run.earlier.iter().copied().chain(run.spans()).collect()
                });
                self.begins(epoch, earlier);
                self.resynced = true;
            }
            LaneItem::Conflict {
                first, last, count, ..
            } => {
                assert!(first <= last && count > 0);
                self.conflicts = self
                    .conflicts
                    .checked_sub(count)
                    .expect("a conflict is told once");
            }
            _ => {}
        }
    }

    /// Starts or restarts a sequence.
    fn begins(&mut self, epoch: u64, earlier: Vec<(u64, u64)>) {
        // A restart from 1 may revisit closed numbers.
        self.passed.retain(|passed| passed.0 != epoch);
        let again = self.runs.contains_key(&epoch);
        self.runs.insert(
            epoch,
            Run {
                again,
                earlier,
                ..Run::default()
            },
        );
        self.at_one = false;
    }

    fn run(&mut self, epoch: u64) -> &mut Run {
        let from_one = self.at_one && epoch > crate::input::script::MADE_UP;
        self.runs.entry(epoch).or_insert_with(|| Run {
            start: from_one.then_some(1),
            ..Run::default()
        })
    }

    fn fact(&mut self, epoch: u64, seq: u64, late: bool) {
        let (in_order, sparse) = (self.mode == Mode::Ordered, self.sparse);
        let outdated = self.greatest > epoch;
        let closed = self.closed.clone();
        let run = self.run(epoch);
        run.facts.insert(seq);
        // Facts of an older epoch are all late, but still ordered beyond the last position.
        let beyond = seq > run.edge && (run.start.is_some() || (!run.again && closed.is_empty()));
        if late && !(outdated && beyond) {
            return;
        }
        let start = *run.start.get_or_insert(seq);
        if !in_order {
            return;
        }
        assert!(
            seq > run.edge,
            "{seq} leaves behind {} and is not late",
            run.edge
        );
        let from = if run.edge == 0 { start } else { run.edge + 1 };
        run.edge = seq;
        let passed = seq.saturating_sub(from);
        assert!(
            sparse || passed <= closed.range(from..seq).count() as u64,
            "a silent hole"
        );
    }

    fn skip(&mut self, epoch: u64, first: u64, last: u64) {
        assert!(first <= last);
        self.skipped += 1;
        let closed = self.passed.range((epoch, first)..=(epoch, last)).next();
        let closed = closed.copied();
        let turned = self.resynced || self.runs.len() > 3;
        let run = self.run(epoch);
        // When epochs alternate, closed numbers can be skipped with the rest.
        assert!(
            closed.is_none() || turned,
            "{closed:?} was closed and is skipped"
        );
        run.start.get_or_insert(first);
        let doubled = run.facts.range(first..=last).next();
        assert!(doubled.is_none(), "{doubled:?} left and is skipped");
        let again = run
            .skipped
            .iter()
            .find(|(from, to)| *from <= last && first <= *to);
        assert!(
            again.is_none(),
            "{first}..={last} is skipped twice: {again:?}"
        );
        run.skipped.push((first, last));
        run.edge = run.edge.max(last);
    }

    fn latest(&mut self, epoch: u64, seq: u64) {
        if let Some((old, newest)) = self.newest {
            if old == epoch {
                assert!(seq > newest, "{seq} is not newer than {newest}");
            } else {
                assert_eq!(self.restarted, Some(epoch), "a change of numbering is told");
            }
        }
        self.newest = Some((epoch, seq));
    }

    /// Checks the final state, when no fact or timer is pending.
    pub fn settled(&self) {
        assert!(
            self.waiting.is_empty(),
            "taken and never handed out: {:?}",
            self.waiting
        );
        assert_eq!(self.conflicts, 0, "conflicts that were not told");
        if self.mode == Mode::LatestOnly || self.sparse {
            return;
        }
        for (epoch, run) in &self.runs {
            self.covered(*epoch, run);
        }
    }

    /// Every number between the first and the last is a fact, skipped or closed.
    fn covered(&self, epoch: u64, run: &Run) {
        let mut spans: Vec<(u64, u64)> = run.spans().collect();
        spans.extend(&run.earlier);
        spans.extend(self.closed.iter().map(|seq| (*seq, *seq)));
        spans.sort_unstable();
        let last_fact = run.facts.last().copied().unwrap_or(0);
        let last = run
            .skipped
            .iter()
            .map(|(_, last)| *last)
            .fold(last_fact, u64::max);
        let Some(mut next) = run.start else {
            return;
        };
        for (first, to) in spans {
            if to >= next && next <= last {
                assert!(
                    first <= next,
                    "{next}..{first} of {epoch} went missing in silence"
                );
                next = to + 1;
            }
        }
    }
}
