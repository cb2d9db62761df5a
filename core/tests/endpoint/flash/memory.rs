//! The simplest store: it has no checksums, so an interrupted write leaves a torn value.

use tidings::Now;
use tidings::endpoint::flash::{Outbox, Work};

use super::site::{Faults, Flash};

#[derive(Clone, Default)]
pub(crate) struct Content {
    pub(crate) epoch: u64,
    /// Oldest first.
    pub(crate) records: Vec<(u128, Vec<u8>)>,
    pub(crate) slots: Vec<Vec<u8>>,
}

pub(crate) struct Memory {
    pub(crate) content: Content,
    /// The most records.
    pub(crate) capacity: usize,
    /// How many writes were asked for, including those of epochs.
    pub(crate) writes: usize,
    /// Whether every write fails.
    pub(crate) is_broken: bool,
    faults: Faults,
}

impl Memory {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            content: Content::default(),
            capacity: usize::MAX,
            writes: 0,
            is_broken: false,
            faults: Faults::new(seed),
        }
    }

    fn interrupt(&mut self, len: usize) -> Option<usize> {
        (self.faults.interrupt(len)).or_else(|| self.is_broken.then_some(0))
    }

    /// Returns whether the request has succeeded.
    fn write(&mut self, request: Work<'_>) -> bool {
        self.writes += 1;
        let len = match &request {
            Work::Append(_, bytes) | Work::Put(_, bytes) => bytes.len(),
            _ => 1,
        };
        let interrupted = self.interrupt(len);
        let Content { records, slots, .. } = &mut self.content;
        match (request, interrupted.unwrap_or(len)) {
            (_, 0) => {}
            (Work::Append(key, bytes), len) => {
                records.retain(|(it, _)| *it != key);
                records.push((key, bytes[..len].into()));
            }
            (Work::Put(slot, bytes), len) => slots[slot] = bytes[..len].into(),
            (Work::Remove(key), _) => records.retain(|(it, _)| *it != key),
            (other, _) => panic!("{other:?} is no write"),
        }
        interrupted.is_none()
    }
}

impl Flash for Memory {
    fn faults(&mut self) -> &mut Faults {
        &mut self.faults
    }

    fn load(&mut self, slots: u8) -> Option<(u64, Vec<Vec<u8>>)> {
        // An update with fewer slots leaves the others as they are.
        let all = &mut self.content.slots;
        all.resize(all.len().max(slots.into()), Vec::new());
        Some((self.content.epoch, all[..slots.into()].into()))
    }

    fn store_epoch(&mut self, bound: u64) -> bool {
        self.writes += 1;
        let interrupted = self.interrupt(1);
        if interrupted != Some(0) {
            self.content.epoch = bound;
        }
        interrupted.is_none()
    }

    fn serve(&mut self, outbox: &mut Outbox, now: Now, request: Work<'_>) {
        let records = &self.content.records;
        let index_of = |key| records.iter().position(|(it, _)| *it == key);
        match request {
            Work::Next(_) if self.faults.interrupt(0).is_some() => outbox.failed(now),
            Work::Next(after) => {
                let next = records.get(after.map_or(0, |key| index_of(key).unwrap() + 1));
                outbox.loaded(next.map(|(key, bytes)| (*key, &bytes[..])));
            }
            Work::Append(key, _) if records.len() >= self.capacity && index_of(key).is_none() => {
                outbox.full(now);
            }
            write => match self.write(write) {
                true => outbox.done(),
                false => outbox.failed(now),
            },
        }
    }
}
