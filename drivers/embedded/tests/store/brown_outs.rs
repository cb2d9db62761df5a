//! What is stored survives interrupted writes and erases. `TIDINGS_CHIP_SEEDS` selects the seeds of
//! the random runs, as a count such as `200` or as a range such as `17..18`.

use std::ops::Range;

use tidings::endpoint::flash::Work;

use crate::chip::random_bits;
use crate::device::{Device, QUEUE_PAGES};
use crate::site::{Faults, Flash, SECOND, TOPIC};

const SLOTS: u8 = 4;

fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("TIDINGS_CHIP_SEEDS") else {
        return default;
    };
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    first.parse().unwrap()..end.parse().unwrap()
}

/// The map has 8 KiB, so either two long pages or four short ones. The longest words need a third.
fn blank<const WORD: usize, const PAGE: usize, const READ: usize>(
    seed: u64,
) -> Device<WORD, PAGE, READ> {
    Device::blank(8192 / PAGE + WORD / 32, 768, seed)
}

/// Runs a function with the seed's sizes of a word, a page and a read. Ten seeds in a row cover
/// them all.
macro_rules! on_chip_of {
    ($seed:ident, $run:ident) => {
        [
            $run::<1, 2048, 1>,
            $run::<4, 2048, 1>,
            $run::<8, 2048, 1>,
            $run::<1, 4096, 1>,
            $run::<4, 4096, 1>,
            $run::<8, 4096, 1>,
            $run::<16, 2048, 1>,
            $run::<32, 4096, 4>,
            $run::<4, 4096, 4>,
            $run::<1, 4096, 4>,
        ][$seed as usize % 10]($seed)
    };
}

#[test]
fn stored_readings_arrive_once_from_a_chip_that_loses_power_and_wears() {
    let mut totals = [0; 7];
    for seed in seeds(0..10) {
        println!("seed {seed}");
        let counts = on_chip_of!(seed, send);
        totals = std::array::from_fn(|at| totals[at] + counts[at]);
    }
    let [stored, arrived, cuts, failures, writes, erases, worn] = totals;
    println!(
        "{arrived} of {stored} stored readings arrived once, through {cuts} power cuts, \
         {failures} other failures, {writes} torn writes, {erases} torn erases and {worn} worn bytes"
    );
    assert!(totals.iter().all(|count| *count > 0));
}

fn send<const WORD: usize, const PAGE: usize, const READ: usize>(seed: u64) -> [usize; 7] {
    let mut device = blank::<WORD, PAGE, READ>(seed);
    device.faults.one_in = 30;
    device.cells().wears_one_in = 4;
    let mut site = device.site();
    site.bed.start_faults(seed);
    for _ in 0..120 {
        site.submit(TOPIC, None).ok();
        site.run_for(2 * SECOND);
    }
    site.assert_all_arrive();
    let (arrivals, cells) = (site.arrivals(), site.flash.cells());
    let arrives_once = |value: &&u32| arrivals.iter().filter(|it| it == value).count() == 1;
    [
        site.stored.len(),
        site.stored.keys().filter(arrives_once).count(),
        site.boots as usize - 1,
        site.flash.faults.failures,
        cells.torn_writes,
        cells.torn_erases,
        cells.worn.len(),
    ]
}

#[test]
fn the_epoch_and_each_slot_keep_their_last_stored_value_or_a_later_one() {
    for seed in seeds(0..10) {
        println!("seed {seed}");
        on_chip_of!(seed, put_values);
    }
}

/// The model has, for the epoch and each slot, the values that it may have.
fn put_values<const WORD: usize, const PAGE: usize, const READ: usize>(seed: u64) {
    let mut device = blank::<WORD, PAGE, READ>(seed);
    device.cells().wears_one_in = 20;
    device.faults.one_in = 15;
    let mut rng = Faults::new(!seed).rng;
    let (mut epochs, mut values) = (vec![0], vec![vec![Vec::new()]; SLOTS.into()]);
    let mut successes = 0;
    for step in 1..=400 {
        while device.store.is_none() || device.faults.has_lost_power {
            (device.store, device.faults.has_lost_power) = (None, false);
            let Some((epoch, found)) = device.load(SLOTS) else {
                device.store = None;
                continue;
            };
            assert!(epochs.contains(&epoch), "{epoch} is not in {epochs:?}");
            for (found, allowed) in found.iter().zip(&values) {
                assert!(allowed.contains(found), "a slot has {:?}", found.get(..8));
            }
        }
        // The later slots rarely change, so they depend on the moves.
        let slot = rng.below(SLOTS.into()).min(rng.below(SLOTS.into())) as usize;
        if rng.below(20) == 0 {
            if device.store_epoch(step) {
                epochs.clear();
            }
            epochs.push(step);
            continue;
        }
        let value = step.to_le_bytes().repeat(4 + rng.below(52) as usize);
        if device.request(Work::Put(slot, value.clone())) {
            values[slot].clear();
            successes += 1;
        }
        values[slot].push(value);
    }
    assert_eq!(device.errors, []);
    assert!(successes > 100, "{successes}");
}

#[test]
fn an_erase_that_leaves_a_hundredth_of_its_bits_loses_no_reading() {
    for page in [0, QUEUE_PAGES * 4096] {
        let device: Device = Device::blank(2, 768, 0);
        let mut rng = Faults::new(0).rng;
        let leave = move |_, byte| byte | random_bits(&mut rng, 990);
        device.cells().brown_out = Some((page, Box::new(leave)));
        let mut site = device.site();
        site.produce(170);
        site.assert_all_arrive();
        assert_eq!(site.boots, 2);
    }
}

#[test]
fn an_erase_that_clears_only_the_end_marker_brings_no_old_value_back() {
    for map_pages in [2, 3] {
        for page in QUEUE_PAGES..QUEUE_PAGES + map_pages {
            let mut device: Device = Device::blank(map_pages, 768, 0);
            // It also damages the newer items.
            let leave = |offset, byte| if offset < 2048 { byte } else { 0xff };
            device.cells().brown_out = Some((page * 4096, Box::new(leave)));
            device.load(4).unwrap();
            let failed = (1..).find(|bound| !device.store_epoch(*bound)).unwrap();
            device.faults.has_lost_power = false;
            assert_eq!(device.load(4).unwrap().0, failed - 1);
        }
    }
}

#[test]
fn an_erase_cannot_undo_a_removal_that_cleared_only_one_bit() {
    let mut site = Device::<4, 4096>::blank(2, 768, 0).site();
    site.produce(1);
    site.bed.cut(site.device);
    let before = site.flash.cells().bytes.clone();
    site.produce(1);
    let after = site.flash.cells().bytes.clone();
    // The record's header begins with its checksum.
    let at = (0..4096).find(|at| before[*at] != after[*at]).unwrap();
    site.bed.restore(site.device);
    site.run_until(60 * SECOND, |site| site.run().outbox.is_empty());

    let checksum = u32::from_le_bytes(after[at..at + 4].try_into().unwrap());
    let torn = checksum & (checksum - 1);
    site.flash.cells().bytes[at..at + 4].copy_from_slice(&torn.to_le_bytes());
    let leave = move |offset, byte| match (at..at + 4).contains(&offset) {
        true => byte | after[offset],
        false => byte,
    };
    site.flash.cells().brown_out = Some((0, Box::new(leave)));
    site.produce(40);
    site.assert_all_arrive();
    assert_eq!(site.boots, 2);
}

#[test]
fn a_torn_removal_cannot_complete_a_torn_header_and_hide_later_records() {
    // A header for 602 bytes ends with 0xe0. This one lacks that byte, and follows a start marker.
    const TORN: [u8; 8] = [0, 0, 0, 0, 0, 0x5a, 0x02, 0x56];
    let tear_first_removal = |filler: u8| {
        let mut device = Device::<1, 4096>::blank(2, 768, 0);
        device.cells().bytes[..8].copy_from_slice(&TORN);
        device.load(SLOTS).unwrap();
        assert!((1..=2).all(|key| device.request(Work::Append(key, vec![filler; 50]))));
        let mut cells = device.cells();
        let key = 1_u128.to_be_bytes();
        let header = cells.bytes.windows(16).position(|it| it == key).unwrap() - 8;
        // A removal can only clear bits of the record's checksum.
        let can_tear = cells.bytes[header] > 0xe0;
        cells.bytes[header] = 0xe0;
        drop(cells);
        can_tear.then_some(device)
    };
    let mut site = (0..=u8::MAX).find_map(tear_first_removal).unwrap().site();
    site.run_for(SECOND);
    // The outbox has found the second record, which is no fact.
    assert_eq!(Vec::from_iter(site.lost.iter().map(|it| it.0)), [2]);
}
