//! Flash that releases have written: 0.1.8 with the store of its example `logger`, and 0.1.9 with
//! this crate's store.
//!
//! The images must never change. Each has three pages of queue and two of map, of 4096 bytes with
//! words of 4. The device was that of `Device::open_site`, and its readings count from 1.

use std::ops::RangeInclusive;

use tidings::Duration;
use tidings_embedded::store::SizeError;

use crate::device::{Device, Error};
use crate::site::{Flash, HOUR, MINUTE, SECOND, Site};
use crate::sizes::needs_pages;
use crate::wear::most_erases_in_an_hour;

/// Four slots and a `max_len` of 768. Readings 1 to 80 were sent. The power failed when 81 to 120
/// were stored, and the first four of those were signed.
const BACKLOG: &[u8] = include_bytes!("images/0.1.8-backlog.bin");
/// Four slots and a `max_len` of 1024. Readings 1 to 16, of 550 bytes, were stored during an
/// outage. After the first four were sent, the map was too full for a further signature.
const LONG_READINGS: &[u8] = include_bytes!("images/0.1.8-long-readings.bin");
/// A `max_len` of 768. An update went from 4 to 16 slots while readings 1 to 20 were waiting. The
/// map filled up before any was removed, and stayed full for 20 minutes after a rollback.
const ROLLED_BACK: &[u8] = include_bytes!("images/0.1.8-rolled-back.bin");
/// Four slots and a `max_len` of 768, with the flag that says that these sizes fit. Readings 1 to
/// 10 were sent, and 11 to 30 were stored during an outage.
const FLAGGED: &[u8] = include_bytes!("images/0.1.9-backlog.bin");

/// The bed's clock starts where it did for the image, so `age` must exceed the time of that run.
fn site(image: &[u8], max_len: usize, age: Duration) -> Site<Device> {
    let mut site = Device::with_image(image.into(), max_len, 0).open_site();
    site.bed.run_for(age);
    site
}

fn assert_arrive(site: &mut Site<Device>, readings: RangeInclusive<u32>) {
    assert!(site.run_until(HOUR, |site| site.run().outbox.is_empty()));
    site.run_for(MINUTE);
    assert_eq!(site.arrivals(), Vec::from_iter(readings));
    assert_eq!(site.lost, []);
}

#[test]
fn unsent_records_arrive_with_the_signatures_in_their_slots() {
    let mut site = site(BACKLOG, 768, 200 * SECOND);
    let (epoch, _) = site.flash.load(4).unwrap();
    assert_arrive(&mut site, 81..=120);
    let facts = site.bed.facts(site.desk);
    let is_stored = |bytes: &[u8]| BACKLOG.windows(bytes.len()).any(|it| it == bytes);
    let signed = facts.iter().take_while(|fact| is_stored(fact.bytes()));
    assert_eq!(signed.count(), 4);
    assert!(epoch >= facts[0].epoch().unwrap());
    assert_eq!((site.held, site.flash.errors), (vec![], vec![]));
}

#[test]
fn sizes_that_were_already_too_large_open_with_a_warning_but_may_not_grow() {
    let mut device: Device = Device::with_image(BACKLOG.into(), 768, 0);
    assert_eq!(device.open(16), needs_pages(5));

    let mut site = site(BACKLOG, 1024, 200 * SECOND);
    assert_arrive(&mut site, 81..=120);
    site.flash.open(4).unwrap();
    let warning = site.flash.store.unwrap().warning();
    assert_eq!(warning, Some(SizeError::MapNeedsPages(3)));
}

#[test]
fn sizes_that_have_fitted_stay_flagged_and_may_not_outgrow_the_map() {
    let mut device: Device = Device::with_image(FLAGGED.into(), 1024, 0);
    assert_eq!(device.open(4), needs_pages(3));

    let mut site = site(FLAGGED, 768, 200 * SECOND);
    assert_arrive(&mut site, 11..=30);
    assert_eq!((site.held, site.flash.errors), (vec![], vec![]));
}

#[test]
fn a_stuck_device_says_so_stops_erasing_and_works_with_fewer_slots() {
    let mut site = site(LONG_READINGS, 1024, HOUR);
    assert_eq!(most_erases_in_an_hour(&mut site), 0);
    assert_eq!(site.flash.errors.last(), Some(&Error::MapFull));

    site.cut_power(MINUTE);
    site.firmware.slots = 3;
    assert_arrive(&mut site, 5..=16);
}

#[test]
fn a_device_that_an_update_has_stopped_works_again_with_its_earlier_slots() {
    let mut site = site(ROLLED_BACK, 768, HOUR);
    assert_arrive(&mut site, 1..=20);
    assert_eq!(site.flash.errors, []);
}
