//! How far a reader has come in each sequence, counted from the items that it takes.
//!
//! The lanes run ahead of the reader and know only their two latest epochs. These marks follow the
//! reader itself, so they are exact after every item. A commit only starts a new generation: each
//! mark keeps its committed value when it first changes after that.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::checkpoint::LanePositions;
use super::holes::{MAX_HOLES, MAX_SEQUENCES, Ranges, merge};
use super::withheld::Withheld;
use crate::NodeId;
use crate::notice::{Item, Notice};
use crate::time::{Now, WallMs};
use crate::wire::LanePosition;

/// How long copies are expected for a sequence of an earlier run, or one that had only a notice.
const ASSUMED_LIFE_MS: u64 = 15 * 60_000;

/// The numbers of one sequence that the reader has had.
#[derive(Clone, Debug, Default)]
struct Mark {
    edge: u64,
    /// The numbers up to `edge` that a later run still delivers.
    holes: Ranges,
}

impl Mark {
    /// Moves the edge to `seq`. The numbers on the way stay open.
    fn reach(&mut self, seq: u64) {
        if seq > self.edge {
            self.holes.insert(self.edge + 1, seq);
            self.edge = seq;
        }
    }

    fn pass(&mut self, seq: u64) {
        self.reach(seq.saturating_sub(1));
        match seq > self.edge {
            true => self.edge = seq,
            false => self.holes.remove(seq),
        }
    }
}

#[derive(Debug)]
struct Sequence {
    topic: Box<str>,
    read: Mark,
    /// The value of `read` at the last commit, while `generation` is the current one.
    committed: Mark,
    generation: u64,
    /// The queue position behind its last item.
    end: u64,
    /// When its last fact expires.
    until: WallMs,
}

#[derive(Debug, Default)]
pub(super) struct Marks {
    /// The sequences of each epoch and publisher, sorted by topic.
    sequences: BTreeMap<(u64, NodeId), Vec<Sequence>>,
    len: usize,
    /// The number of holes in all `read` marks.
    holes: usize,
    generation: u64,
    /// The queue position behind the last item taken.
    taken: u64,
    committed: u64,
}

impl Marks {
    pub(super) fn new(now: Now, earlier: &[LanePosition]) -> Self {
        let mut marks = Self::default();
        let until = now.wall.saturating_add(ASSUMED_LIFE_MS);
        for lane in earlier {
            marks.change((lane.epoch, lane.publisher), &*lane.topic, until, |mark| {
                mark.edge = lane.seq;
                for (first, last) in &lane.untold {
                    mark.holes.insert(*first, *last);
                }
            });
        }
        marks.commit();
        marks
    }

    /// Records an item that ends at queue position `end`. A notice needs no work from the reader,
    /// so it is committed if everything before it is.
    #[inline]
    pub(super) fn handle_taken(&mut self, now: Now, item: &Item, end: u64, withheld: &Withheld) {
        let was_committed = self.committed == self.taken;
        self.taken = end;
        match item {
            Item::Fact(fact) => {
                if let Some(epoch) = fact.epoch().filter(|_| !fact.anycast()) {
                    let (key, until) = ((epoch, fact.publisher()), fact.expires_at());
                    self.change(key, fact.topic_bytes(), until, |mark| mark.pass(fact.seq()));
                }
            }
            Item::Notice(notice) => {
                self.handle_notice(now, notice, withheld);
                if was_committed {
                    self.commit();
                }
            }
        }
    }

    fn handle_notice(&mut self, now: Now, notice: &Notice, withheld: &Withheld) {
        let until = now.wall.saturating_add(ASSUMED_LIFE_MS);
        match notice {
            // A peer's backlog can still bring these numbers.
            Notice::Skipped { of, last, .. } => {
                self.change((of.epoch, of.publisher), &of.topic, until, |mark| {
                    mark.reach(*last)
                })
            }
            Notice::Unopened {
                of, seq, reason, ..
            } if !withheld.keeps(*reason) => {
                self.change((of.epoch, of.publisher), &of.topic, until, |mark| {
                    mark.pass(*seq)
                })
            }
            _ => {}
        }
    }

    #[inline]
    fn change(
        &mut self,
        key: (u64, NodeId),
        topic: impl AsRef<[u8]>,
        until: WallMs,
        change: impl FnOnce(&mut Mark),
    ) {
        if self.len >= MAX_SEQUENCES {
            self.evict_oldest();
        }
        let (topics, topic) = (self.sequences.entry(key).or_default(), topic.as_ref());
        let at = topics.binary_search_by(|known| known.topic.as_bytes().cmp(topic));
        let at = at.unwrap_or_else(|at| {
            let sequence = Sequence {
                topic: str::from_utf8(topic).unwrap_or_default().into(),
                read: Mark::default(),
                committed: Mark::default(),
                generation: self.generation,
                end: 0,
                until,
            };
            // Most epochs have one topic.
            topics.reserve_exact(usize::from(topics.is_empty()));
            topics.insert(at, sequence);
            self.len += 1;
            at
        });
        let sequence = &mut topics[at];
        if sequence.generation != self.generation {
            (sequence.committed, sequence.generation) = (sequence.read.clone(), self.generation);
        }
        (sequence.end, sequence.until) = (self.taken, sequence.until.max(until));
        self.holes -= sequence.read.holes.len();
        change(&mut sequence.read);
        self.holes += sequence.read.holes.len();
        if self.holes > MAX_HOLES {
            let all = self.sequences.values_mut().flatten();
            self.holes = merge(all.map(|sequence| &mut sequence.read.holes), self.holes);
        }
    }

    /// Forgets the quarter that was read longest ago. The station offsets pass those first.
    #[cold]
    fn evict_oldest(&mut self) {
        let all = self.sequences.iter();
        let ages = all.flat_map(|((epoch, _), topics)| topics.iter().map(|s| (s.end, *epoch)));
        let mut ages: Vec<_> = ages.collect();
        let (_, &mut limit, _) = ages.select_nth_unstable(self.len / 4);
        self.retain(|epoch, sequence| (sequence.end, epoch) > limit);
    }

    fn retain(&mut self, keep: impl Fn(u64, &Sequence) -> bool) {
        self.sequences.retain(|(epoch, _), topics| {
            topics.retain(|sequence| keep(*epoch, sequence));
            !topics.is_empty()
        });
        self.len = self.sequences.values().map(Vec::len).sum();
        let all = self.sequences.values().flatten();
        self.holes = all.map(|sequence| sequence.read.holes.len()).sum();
    }

    #[inline]
    pub(super) fn commit(&mut self) {
        self.generation += 1;
        self.committed = self.taken;
    }

    /// The queue position behind the last committed item.
    pub(super) fn committed(&self) -> u64 {
        self.committed
    }

    /// Forgets the sequences that no station sends again: the committed offsets cover the queue up
    /// to `end`, and everything that was accepted before `level`.
    pub(super) fn forget_before(&mut self, end: u64, level: WallMs) {
        self.retain(|_, sequence| sequence.end > end || sequence.until >= level);
    }

    /// The lane positions at the last commit.
    pub(super) fn positions(&self) -> Vec<LanePosition> {
        let mut positions = LanePositions::default();
        for ((epoch, publisher), topics) in &self.sequences {
            for sequence in topics {
                let mark = match sequence.generation == self.generation {
                    true => &sequence.committed,
                    false => &sequence.read,
                };
                if mark.edge > 0 {
                    let key = (*publisher, &*sequence.topic, *epoch);
                    positions.add(key, mark.edge, mark.holes.as_slice());
                }
            }
        }
        positions.finish()
    }

    pub(super) fn memory(&self) -> usize {
        let sequences = self.sequences.values().flatten();
        let holes = |s: &Sequence| s.read.holes.memory() + s.committed.holes.memory();
        sequences
            .map(|s| 2 * size_of_val(s) + s.topic.len() + holes(s))
            .sum()
    }
}
