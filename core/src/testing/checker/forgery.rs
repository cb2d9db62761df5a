//! Falsifies a record, so that a test can show what the checker would notice.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::facts::{FactId, Item};
use super::readers::Reader;
use super::{Checker, State};
use crate::journal::Fact;
use crate::{NodeId, Notice, WallMs};

/// One falsified record, in which a reader lacks a fact that it has really got.
#[derive(Clone, Debug)]
pub struct Forgery {
    /// The reader's node.
    pub node: NodeId,
    /// The fact.
    pub fact: Fact,
    /// The rules that the record breaks.
    pub rules: Vec<u8>,
}

impl Checker {
    /// Removes each fact that a reader has consumed, one at a time, and checks what is left as
    /// [`check_settled`](Self::check_settled) does. The later readers of that node lose the fact
    /// too, and the journals agree with the loss. `forge` may invent a notice in its place.
    pub fn falsify(
        &mut self,
        date: WallMs,
        states: &[State],
        forge: &dyn Fn(&Fact) -> Option<Notice>,
    ) -> Vec<Forgery> {
        let (honest, mut forgeries) = (self.readers.clone(), Vec::new());
        for (index, reader) in honest.iter().enumerate() {
            let node = reader.node(self);
            for id in reader.consumed.iter().filter_map(|(_, item)| item.fact()) {
                let fact = self.facts[id].fact.clone();
                let notice = forge(&fact);
                for later in self.readers.iter_mut().skip(index) {
                    if self.runs[later.run.0].node == node {
                        replace(later, (id, &fact), notice.as_ref());
                    }
                }
                let found = self.check_settled(date, states);
                let rules = found.iter().map(|it| it.rule).collect();
                forgeries.push(Forgery { node, fact, rules });
                self.readers = honest.clone();
            }
        }
        forgeries
    }
}

/// Without a `notice`, a harmless one keeps the fact's place, because positions count items.
fn replace(reader: &mut Reader, (id, fact): (FactId, &Fact), notice: Option<&Notice>) {
    for (at, item) in reader.returned.iter_mut().chain(&mut reader.consumed) {
        if item.fact() == Some(id) {
            *item = Item::Notice(Box::new(notice.cloned().unwrap_or(Notice::CaughtUp)));
            if matches!(notice, Some(Notice::Dropped { .. })) {
                reader.drops.add(*at, fact);
            }
        }
    }
}
