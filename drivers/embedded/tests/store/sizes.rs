//! Which sizes the store accepts, and what it does when its pages are full.

use embassy_futures::block_on;
use tidings::endpoint::flash::Work;
use tidings::{Refusal, endpoint};
use tidings_embedded::store::{SizeError, Store};

use crate::device::{Device, Error};
use crate::site::{Flash, MINUTE, SECOND, TOPIC};

pub(crate) fn needs_pages(pages: u32) -> Result<(), Error> {
    Err(Error::Sizes(SizeError::MapNeedsPages(pages)))
}

#[test]
fn blank_flash_refuses_sizes_that_cannot_fit_and_names_the_pages() {
    let mut device: Device = Device::blank(2, 1024, 0);
    assert_eq!(device.open(4), needs_pages(3));
    let message = device.open(4).unwrap_err().to_string();
    assert!(message.starts_with("the slots need 3 pages"), "{message}");
    // The markers take 8 bytes, the header 8 and the key 1.
    device.max_len = 4080;
    let too_long = Error::Sizes(SizeError::MaxLenExceeds(4079));
    assert_eq!(device.open(1), Err(too_long));
    assert_eq!(device.cells().written, 0);
}

#[test]
fn the_pages_that_it_names_hold_every_slot_at_its_longest() {
    // Four slots of 1011 bytes leave 8 bytes of a page, and four of 1007 leave 24.
    for (slots, max_len) in [(1, 4079), (7, 1007), (6, 1011), (4, 1024), (16, 768)] {
        let open = |pages| Device::<4, 4096>::blank(pages, max_len, 0).open(slots);
        let pages = (2..).find(|pages| open(*pages).is_ok()).unwrap();
        assert_eq!(open(pages - 1), needs_pages(pages as u32));

        let mut device: Device = Device::blank(pages, max_len, 0);
        device.load(slots).unwrap();
        for step in 0..60 {
            let slot = usize::from(step % slots);
            assert!(device.request(Work::Put(slot, vec![step; max_len])));
            assert!(step % 7 > 0 || device.store_epoch(step.into()));
        }
    }
}

#[test]
fn an_update_that_outgrows_the_map_is_refused_and_its_rollback_works() {
    let mut site = Device::<4, 4096>::blank(2, 768, 0).site();
    site.produce(1);
    site.bed.cut(site.device);
    site.produce(20);
    site.cut_power(MINUTE);
    let image = site.flash.cells().bytes.clone();
    assert_eq!(site.flash.open(16), needs_pages(5));
    site.flash.max_len = 1024;
    assert_eq!(site.flash.open(4), needs_pages(3));
    assert!(site.flash.cells().bytes == image);

    site.flash.max_len = 768;
    site.bed.restore(site.device);
    site.assert_all_arrive();
}

#[test]
fn an_update_to_fewer_slots_frees_the_room_of_the_others() {
    let mut device: Device = Device::blank(2, 512, 0);
    device.load(6).unwrap();
    assert!((0..6).all(|slot| device.request(Work::Put(slot, vec![1; 512]))));
    device.max_len = 1024;
    device.load(2).unwrap();
    assert!((0..10).all(|step| device.request(Work::Put(step % 2, vec![2; 1024]))));
    assert!(!device.request(Work::Put(2, vec![3])));
    assert_eq!(device.errors, [Error::UnknownSlot]);
}

#[test]
fn invalid_ranges_are_refused() {
    const PAGE: u32 = 4096;
    let device: Device = Device::blank(3, 768, 0);
    let open = |queue, map| block_on(Store::open(device.chip(), queue, map, 4, 768)).err();
    assert_eq!(open(3 * PAGE..6 * PAGE, 0..3 * PAGE), None);
    let maps = [(2, 5), (3, 4), (3, 7), (5, 3)].map(|(from, to)| from * PAGE..to * PAGE);
    let unaligned = 3 * PAGE + 4..6 * PAGE;
    for map in maps.into_iter().chain([unaligned]) {
        assert_eq!(open(0..3 * PAGE, map), Some(Error::Ranges));
    }
}

#[test]
fn a_full_queue_evicts_nothing_and_is_still_sent() {
    let mut site = Device::<4, 4096>::blank(2, 768, 0).site();
    site.bed.cut(site.device);
    while site.submit(TOPIC, None) != Err(endpoint::Error::Refused(Refusal::WouldBlock)) {
        site.run_for(SECOND);
    }
    assert!(site.stored.len() > 80);
    assert_eq!(site.flash.errors, [Error::QueueFull]);
    site.cut_power(MINUTE);
    site.bed.restore(site.device);
    site.run_for(MINUTE);
    site.produce(30);
    site.assert_all_arrive();
}
