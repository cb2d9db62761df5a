//! The audit names each mistake of a driver towards its outbox, and blames no other.

use std::collections::VecDeque;

use tidings::endpoint::flash::{Outbox, Work};
use tidings::testbed::Setup;
use tidings::{Duration, Now};

use super::seeds;
use crate::flash::site::{Faults, Flash, MINUTE, SECOND, Site, TOPIC};

const CAPACITY: usize = 8;
const EARLY_DONE: &str = "only when the write is durable";
const EVICTION: &str = "evict nothing from a full queue";
const WRONG_REMOVAL: &str = "remove the record that `Remove` names";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    CutsKeys,
    EndsAfterOneRecord,
    Evicts,
    FlushesAppendsLate,
    FlushesRemovalsLate,
    FlushesSlotsLate,
    IgnoresFailures,
    LosesLastSlot,
    PopsFront,
    RepeatsRecord,
}

type Records = VecDeque<(u128, Vec<u8>)>;

/// A store with a cache, whose content a power cut replaces with what was flushed.
struct Store {
    mistake: Option<Mistake>,
    faults: Faults,
    epoch: u64,
    records: Records,
    slots: Vec<Vec<u8>>,
    flushed_records: Records,
    flushed_slots: Vec<Vec<u8>>,
    requests: usize,
}

impl Store {
    fn new(mistake: Option<Mistake>) -> Self {
        Self {
            mistake,
            faults: Faults::new(0),
            epoch: 0,
            records: Records::new(),
            slots: Vec::new(),
            flushed_records: Records::new(),
            flushed_slots: Vec::new(),
            requests: 0,
        }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn next(&self, after: Option<u128>) -> Option<&(u128, Vec<u8>)> {
        self.records.iter().find(|(key, _)| match self.mistake {
            Some(Mistake::EndsAfterOneRecord) => after.is_none(),
            Some(Mistake::RepeatsRecord) => Some(*key) >= after,
            _ => Some(*key) > after,
        })
    }

    fn append(&mut self, key: u128, bytes: Vec<u8>) {
        if self.records.len() == CAPACITY {
            self.records.pop_front();
        }
        let cuts = self.has(Mistake::CutsKeys);
        let key = if cuts { u128::from(key as u64) } else { key };
        self.records.push_back((key, bytes));
        if !self.has(Mistake::FlushesAppendsLate) {
            self.flushed_records = self.records.clone();
        }
    }

    /// A late flush leaves out only the newest value.
    fn put(&mut self, slot: usize, bytes: Vec<u8>) {
        self.flushed_slots = self.slots.clone();
        self.slots[slot] = bytes;
        if !self.has(Mistake::FlushesSlotsLate) {
            self.flushed_slots = self.slots.clone();
        }
    }

    fn remove(&mut self, key: u128) {
        match self.has(Mistake::PopsFront) {
            true => _ = self.records.pop_front(),
            false => self.records.retain(|(it, _)| *it != key),
        }
        if !self.has(Mistake::FlushesRemovalsLate) {
            self.flushed_records = self.records.clone();
        }
    }
}

impl Flash for Store {
    fn faults(&mut self) -> &mut Faults {
        &mut self.faults
    }

    fn load(&mut self, count: u8) -> Option<(u64, Vec<Vec<u8>>)> {
        (self.records, self.slots) = (self.flushed_records.clone(), self.flushed_slots.clone());
        if self.has(Mistake::LosesLastSlot) {
            self.slots.pop();
        }
        self.slots.resize(count.into(), Vec::new());
        Some((self.epoch, self.slots.clone()))
    }

    fn store_epoch(&mut self, bound: u64) -> bool {
        self.epoch = bound;
        true
    }

    fn serve(&mut self, outbox: &mut Outbox, now: Now, request: Work<'_>) {
        self.requests += 1;
        let is_full = self.records.len() == CAPACITY && !self.has(Mistake::Evicts);
        match request {
            _ if self.requests.is_multiple_of(20) => {
                if !self.has(Mistake::IgnoresFailures) {
                    outbox.failed(now);
                }
                return;
            }
            Work::Append(..) if is_full => return outbox.full(now),
            Work::Append(key, bytes) => self.append(key, bytes),
            Work::Next(after) => {
                return outbox.loaded(self.next(after).map(|(key, bytes)| (*key, &bytes[..])));
            }
            Work::Put(slot, bytes) => self.put(slot, bytes),
            Work::Remove(key) => self.remove(key),
            other => panic!("{other:?} is no request"),
        }
        outbox.done();
    }
}

fn site(mistake: Option<Mistake>) -> Site<Store> {
    Site::private(Setup::private("demo/acme"), Store::new(mistake))
}

/// Takes readings through random faults and an outage that fills the queue. The sealed topic needs
/// keys after each boot, so the other one overtakes it.
fn play(site: &mut Site<Store>, seed: u64) -> Result<(), String> {
    println!("seed {seed}");
    site.bed.start_faults(seed);
    for round in 0..120 {
        match round {
            30 => site.bed.cut(site.device),
            45 => site.cut_power(SECOND),
            46 => site.bed.restore(site.device),
            _ => {}
        }
        // The queue may be full.
        site.submit([TOPIC, "demo/public"][round % 2], None).ok();
        site.run_for(3 * SECOND);
    }
    site.bed.stop_faults();
    site.run_until(10 * MINUTE, |site| site.bed.is_settled());
    site.bed.check().map_err(|error| error.to_string())
}

/// The message must have the texts of `named`, and none of `cleared`.
#[track_caller]
fn assert_named(mistake: Mistake, named: &[&str], cleared: &[&str]) {
    for seed in seeds() {
        let message = play(&mut site(Some(mistake)), seed).unwrap_err();
        let first_line = message.lines().next().unwrap();
        println!("{first_line}");
        assert!(first_line.contains("the driver of pump breaks its duty to"));
        assert!(named.iter().all(|text| first_line.contains(text)));
        assert!(!cleared.iter().any(|text| first_line.contains(text)));
    }
}

#[test]
fn a_right_driver_passes_even_if_it_blocks_during_its_writes() {
    for seed in seeds() {
        for (blocks, millis) in [(false, 0), (true, 40), (true, 400), (true, 1_500)] {
            let mut site = site(None);
            (site.firmware.blocks, site.firmware.latency) = (blocks, Duration::from_millis(millis));
            play(&mut site, seed).unwrap();
        }
    }
}

#[test]
fn a_driver_that_cuts_a_key_to_64_bits_is_named() {
    assert_named(Mistake::CutsKeys, &["store all 128 bits"], &[EARLY_DONE]);
}

#[test]
fn a_driver_that_evicts_from_a_full_queue_is_named() {
    // If another topic has overtaken the evicted record, a wrong removal explains its loss too.
    assert_named(Mistake::Evicts, &[EVICTION], &[EARLY_DONE]);
}

#[test]
fn a_driver_that_removes_the_oldest_record_whatever_the_key_is_named() {
    assert_named(Mistake::PopsFront, &[WRONG_REMOVAL], &[EARLY_DONE]);
}

#[test]
fn a_driver_that_flushes_its_appends_late_is_named() {
    let named = ["keep each record until", EARLY_DONE];
    assert_named(Mistake::FlushesAppendsLate, &named, &[WRONG_REMOVAL]);
}

#[test]
fn a_driver_that_flushes_its_removals_late_is_named() {
    let named = ["carry out `Remove`", EARLY_DONE];
    assert_named(Mistake::FlushesRemovalsLate, &named, &[EVICTION]);
}

#[test]
fn a_driver_that_answers_next_with_the_wrong_record_is_named() {
    let duty = "answer `Next` with the following record";
    assert_named(Mistake::EndsAfterOneRecord, &[duty, "has got `None`"], &[]);
    assert_named(Mistake::RepeatsRecord, &[duty, "that `Next` named"], &[]);
}

#[test]
fn a_driver_that_loses_its_last_slot_is_named() {
    assert_named(Mistake::LosesLastSlot, &["slot 3 was empty"], &[]);
}

#[test]
fn a_driver_that_flushes_its_slots_late_is_named() {
    let named = ["has an older value", EARLY_DONE];
    assert_named(Mistake::FlushesSlotsLate, &named, &[]);
}

#[test]
fn a_driver_that_leaves_a_failed_request_unanswered_is_named() {
    let named = ["answer each request of its outbox", "for 60 s"];
    assert_named(Mistake::IgnoresFailures, &named, &[]);
}

#[test]
fn a_bed_that_waits_for_a_lost_slot_says_so() {
    let mut site = site(Some(Mistake::LosesLastSlot));
    site.lose_answers(2, SECOND);
    site.run_for(MINUTE);
    let message = site.bed.check().unwrap_err().to_string();
    let reason = "has not settled: the driver of pump has not passed every slot";
    assert!(message.contains(reason), "{message}");
    site.assert_all_arrive();
}

#[test]
fn a_bed_does_not_settle_while_a_request_lacks_its_answer() {
    let mut site = site(Some(Mistake::IgnoresFailures));
    site.produce(1);
    site.run_for(MINUTE);
    site.flash.requests = 19;
    site.produce(1);
    site.run_for(20 * SECOND);
    let message = site.bed.check().unwrap_err().to_string();
    assert!(message.contains("has yet to answer a request"), "{message}");
}
