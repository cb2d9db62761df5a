//! What worn bytes cost, and how the store spares its chip.

use tidings::endpoint::flash::Work;
use tidings::{Instant, Refusal, endpoint};

use crate::chip::Stuck;
use crate::device::{Device, Error, QUEUE_PAGES};
use crate::site::{Flash, HOUR, MINUTE, SECOND, Site, TOPIC};

const PAGE: usize = 4096;
const MAP: usize = QUEUE_PAGES * PAGE;
const ALL_STUCK: [Stuck; 2] = [Stuck::AtOne(0xff), Stuck::AtZero(0xff)];

/// Runs for ten minutes and then for two hours. Returns the most erases of one page within any hour
/// of those two.
pub(crate) fn most_erases_in_an_hour(site: &mut Site<Device>) -> usize {
    site.run_for(10 * MINUTE);
    site.flash.cells().erases.clear();
    site.run_for(2 * HOUR);
    busiest_hour(&site.flash.cells().erases)
}

fn busiest_hour(erases: &[(usize, Instant)]) -> usize {
    let counts = erases.iter().map(|(page, from)| {
        let hour = *from..=from.saturating_add(HOUR);
        let within = erases.iter().filter(|it| hour.contains(&it.1));
        within.filter(|it| it.0 == *page).count()
    });
    counts.max().unwrap_or(0)
}

#[test]
fn a_worn_byte_loses_no_reading() {
    for stuck in ALL_STUCK {
        let device: Device = Device::blank(2, 768, 0);
        // They hit the checksum and the length in a first header, and the data of later items.
        for at in [5, PAGE + 8, 2 * PAGE + 1000, MAP + 9, MAP + PAGE + 1000] {
            device.cells().worn.insert(at, stuck);
        }
        let mut site = device.site();
        site.produce(170);
        site.assert_all_arrive();
        assert_eq!(site.flash.errors, []);
    }
}

#[test]
fn a_page_full_of_present_values_gets_past_worn_bytes() {
    let mut device: Device = Device::blank(6, 768, 0);
    for at in [1000, 3000] {
        (device.cells().worn).insert(MAP + 5 * PAGE + at, Stuck::AtOne(0xff));
    }
    device.load(16).unwrap();
    let mut values = vec![Vec::new(); 16];
    for (step, slot) in (0..16).chain([15; 100]).enumerate() {
        values[slot] = vec![step as u8; 440];
        assert!(device.request(Work::Put(slot, values[slot].clone())));
    }
    assert_eq!(device.load(16).unwrap().1, values);
}

#[test]
fn a_worn_out_page_is_reported_and_erased_at_most_12_times_an_hour() {
    let mut site = Device::blank(2, 768, 0).site();
    // No value with a signature fits between them.
    let worn = (MAP + PAGE + 100..MAP + 2 * PAGE - 1).step_by(300);
    (site.flash.cells().worn).extend(worn.map(|at| (at, Stuck::AtOne(0xff))));
    site.produce(20);
    assert!(most_erases_in_an_hour(&mut site) <= 12);
    let worn_out = Error::WornPage((MAP + PAGE) as u32);
    assert!(site.flash.errors.contains(&worn_out));

    // Nothing is lost, as a chip with the same content shows.
    site.flash.cells().worn.clear();
    site.assert_all_arrive();
}

/// Submits readings until a worn marker has stopped the store.
fn stop_at_marker(at: usize, stuck: Stuck) -> Site<Device> {
    let mut site = Device::blank(3, 768, 0).site();
    site.produce(1);
    site.flash.cells().worn.insert(at, stuck);
    for second in 0..200 {
        // An outage builds up a backlog, which is still there when the store stops.
        match second {
            0 if at < MAP => site.bed.cut(site.device),
            80 => site.bed.restore(site.device),
            _ => {}
        }
        site.submit(TOPIC, None).ok();
        site.run_for(SECOND);
    }
    let refused = Err(endpoint::Error::Refused(Refusal::WouldBlock));
    assert_eq!(site.submit(TOPIC, None), refused);
    assert_eq!(most_erases_in_an_hour(&mut site), 0);
    let page = (at - at % PAGE) as u32;
    assert_eq!(site.flash.errors.last(), Some(&Error::WornMarker(page)));
    site
}

#[test]
fn a_worn_marker_in_the_queue_stops_new_records_but_not_the_stored_ones() {
    for at in [PAGE, 2 * PAGE - 1] {
        for stuck in ALL_STUCK {
            println!("{stuck:?} at {at}");
            let site = stop_at_marker(at, stuck);
            assert!(site.stored.len() > 25);
            assert_eq!(site.arrivals(), Vec::from_iter(site.stored.keys().copied()));
            assert_eq!(site.losses(), [""; 0]);
        }
    }
}

#[test]
fn a_worn_marker_in_the_map_stops_the_store_and_keeps_its_values() {
    for at in [MAP + PAGE, MAP + 2 * PAGE - 1] {
        for stuck in ALL_STUCK {
            println!("{stuck:?} at {at}");
            let mut site = stop_at_marker(at, stuck);
            assert!(site.stored.len() <= site.arrivals().len() + 1);
            let (epoch, slots) = site.flash.load(4).unwrap();
            assert!(epoch > 0 && slots.iter().all(|it| !it.is_empty()));
        }
    }
}

/// The retries of refused facts write slots like this, although more slowly.
#[test]
fn slots_alone_erase_a_page_12_times_an_hour_until_a_record_is_stored_or_removed() {
    let mut device: Device = Device::blank(2, 768, 0);
    device.load(4).unwrap();
    let put_for = |device: &mut Device, minutes: usize| {
        device.cells().erases.clear();
        device.errors.clear();
        for step in 0..minutes * 4 {
            device.request(Work::Put(step % 4, vec![step as u8; 768]));
            device.now.mono = device.now.mono.saturating_add(MINUTE / 4);
        }
        busiest_hour(&device.cells().erases)
    };
    for progress in [Work::Append(1, vec![1]), Work::Remove(1)] {
        assert!(put_for(&mut device, 10) > 12 && device.errors.is_empty());
        assert!((11..=12).contains(&put_for(&mut device, 120)));
        assert!(matches!(device.errors[0], Error::EraseLimit(_)));
        assert!(device.request(progress));
    }
    assert!(put_for(&mut device, 10) > 12 && device.errors.is_empty());
}

#[test]
fn a_small_fact_takes_at_most_600_bytes_of_the_chip() {
    let mut site = Device::<4, 4096>::blank(5, 768, 0).site();
    site.produce(1);
    // A backlog would be signed in batches, whose proofs take room.
    site.bed.cut(site.device);
    let before = site.flash.cells().written;
    site.produce(20);
    site.bed.restore(site.device);
    site.assert_all_arrive();
    let per_fact = (site.flash.cells().written - before) / 20;
    println!("{per_fact} bytes for each fact");
    assert!(per_fact <= 600, "{per_fact}");
}
