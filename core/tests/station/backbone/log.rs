//! An external log in memory, and a driver for it that can fail at random.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidings::backbone::{Entry, Event, Request};
use tidings::{Now, Rng, Seed, Station};

use crate::common::realm;

pub(crate) struct Log {
    pub(crate) entries: BTreeMap<u64, Entry>,
    pub(crate) last: u64,
    /// The chance of each fault, in percent.
    pub(crate) faults: u64,
    pub(crate) rng: Rng,
    pub(crate) reads: usize,
}

impl Log {
    pub(crate) fn new(seed: u8) -> Self {
        Self {
            entries: BTreeMap::new(),
            last: 0,
            faults: 0,
            rng: Seed::new([seed; 32]).fork("log"),
            reads: 0,
        }
    }

    pub(crate) fn append(&mut self, now: Now, bytes: Bytes) {
        self.last += 1;
        let (sequence, stored_at) = (self.last, now.wall);
        self.entries.insert(
            sequence,
            Entry {
                sequence,
                stored_at,
                bytes,
            },
        );
    }

    /// Loses the entries after `last`, and reuses their numbers.
    pub(crate) fn roll_back(&mut self, last: u64) {
        self.entries.retain(|sequence, _| *sequence <= last);
        self.last = last;
    }

    fn fails(&mut self) -> bool {
        self.rng.below(100) < self.faults
    }
}

#[derive(Default)]
pub(crate) struct Driver {
    head: Option<u64>,
    /// `None` until the driver follows the log again.
    pub(crate) next: Option<u64>,
    pub(crate) interests: BTreeSet<String>,
    pub(crate) forwards: Vec<(u64, Bytes)>,
}

impl Driver {
    /// Passes on the new entries, and serves the requests that are ready.
    pub(crate) fn step(&mut self, log: &mut Log, station: &mut Station, now: Now) {
        let realm = realm();
        let mut next = self.next.filter(|_| !log.fails()).unwrap_or_else(|| {
            station.handle_backbone(now, Event::Following { realm });
            self.head.unwrap_or(u64::MAX).min(log.last)
        });
        for (sequence, entry) in log.entries.range(next..) {
            (self.head, next) = (Some(*sequence), sequence + 1);
            let entry = entry.clone();
            station.handle_backbone(now, Event::Next { realm, entry });
        }
        self.next = Some(next);
        let requests: Vec<_> = std::iter::from_fn(|| station.poll_backbone()).collect();
        for request in requests {
            match request {
                Request::Append { bytes, .. } => {
                    // Either the entry or its acknowledgement can be lost.
                    let arrives = !log.fails();
                    if arrives {
                        log.append(now, bytes);
                    }
                    let stored = arrives && !log.fails();
                    station.handle_backbone(now, Event::Appended { realm, stored });
                }
                Request::Read { from, .. } => {
                    log.reads += 1;
                    let page = log
                        .entries
                        .range(from..)
                        .take(log.rng.between(2, 20) as usize);
                    let entries = page.map(|(_, entry)| entry.clone()).collect();
                    station.handle_backbone(now, Event::Read { realm, entries });
                }
                Request::Interest { filter, active, .. } => match active {
                    true => assert!(self.interests.insert(filter)),
                    false => assert!(self.interests.remove(&filter)),
                },
                Request::Forward { id, bytes, .. } => self.forwards.push((id, bytes)),
                other => panic!("{other:?}"),
            }
        }
    }
}
