//! Facts expire without a link, by the monotonic clock alone, and leave their room to fresh ones.

use tidings::Duration;

use super::site::{HOUR, MINUTE, SECOND, Site, TOPIC};

const TTL: Option<Duration> = Some(Duration::from_secs(600));

/// Has sent one fact, and is cut off.
fn offline_site() -> Site {
    let mut site = Site::new();
    site.produce(1);
    site.bed.cut(site.device);
    site
}

/// The values of the lost facts, all of which must have expired.
fn expired(site: &Site) -> Vec<u32> {
    let value_of = |key| site.stored.iter().find(|it| *it.1 == key).unwrap().0;
    assert!(site.lost.iter().all(|it| it.1.reason() == "ttl_passed"));
    Vec::from_iter(site.lost.iter().map(|(key, _)| *value_of(*key)))
}

fn reconnect(site: &mut Site) {
    site.bed.restore(site.device);
    site.settle();
    site.bed.check().unwrap();
}

#[test]
fn fresh_readings_take_the_place_of_expired_ones_in_a_full_queue() {
    let mut site = offline_site();
    site.flash.capacity = 20;
    // The minute in which each value from 2 on was taken.
    let mut minutes = Vec::new();
    for step in 0..35 * 6 {
        minutes.extend(site.submit(TOPIC, TTL).ok().map(|()| step / 6));
        site.run_for(10 * SECOND);
    }
    reconnect(&mut site);
    let (arrivals, lost) = (site.arrivals(), expired(&site));
    let is_fresh = |value: &u32| minutes[*value as usize - 2] >= 25;
    println!("{} arrived, and {} expired", arrivals.len(), lost.len());
    assert!(arrivals.len() > 20 && arrivals[1..].iter().all(is_fresh));
    let mut all = [arrivals, lost].concat();
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(site.stored.into_keys()));
}

#[test]
fn a_full_queue_has_room_again_as_soon_as_its_oldest_fact_expires() {
    let mut site = offline_site();
    site.flash.capacity = 2;
    (0..3).for_each(|_| {
        site.submit(TOPIC, Some(Duration::from_millis(12_345)))
            .unwrap()
    });
    let start = site.now().mono;
    assert!(site.run_until(MINUTE, |site| site.stored.len() == 4));
    assert_eq!(site.now().mono.saturating_since(start).as_millis(), 12_345);
}

#[test]
fn a_wall_clock_that_is_wrong_without_a_link_expires_nothing() {
    let mut site = offline_site();
    site.submit(TOPIC, TTL).unwrap();
    site.run_for(SECOND);
    let error = HOUR.as_millis() as i64;
    site.bed.step_clock(site.device, error);
    site.run_for(MINUTE);
    site.cut_power(SECOND);
    site.run_for(MINUTE);
    site.bed.step_clock(site.device, -error);
    site.bed.restore(site.device);
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), [1, 2]);
}

#[test]
fn a_fact_of_an_earlier_run_counts_from_the_boot_even_in_1970() {
    let mut site = offline_site();
    for _ in 0..6 {
        site.submit(TOPIC, TTL).unwrap();
        site.run_for(SECOND);
    }
    site.cut_power(HOUR);
    site.firmware.boots_in_1970 = true;
    site.run_for(5 * MINUTE);
    site.submit(TOPIC, TTL).unwrap();
    site.run_for(5 * MINUTE - SECOND);
    assert_eq!(expired(&site), [0; 0]);
    site.run_for(10 * SECOND);
    assert_eq!(expired(&site), Vec::from_iter(2..=7));
    site.run_for(5 * MINUTE);
    assert_eq!(expired(&site), Vec::from_iter(2..=8));
}

#[test]
fn the_facts_around_an_expired_one_arrive_in_order() {
    let mut site = offline_site();
    for ttl in [None, TTL, None, TTL, Some(HOUR), TTL] {
        site.submit(TOPIC, ttl).unwrap();
        site.run_for(SECOND);
    }
    site.run_for(11 * MINUTE);
    assert_eq!(expired(&site), [3, 5, 7]);
    site.produce(1);
    reconnect(&mut site);
    assert_eq!(site.arrivals(), [1, 2, 4, 6, 8]);
}

#[test]
fn facts_expire_while_the_outbox_waits_after_a_damaged_slot() {
    let mut site = offline_site();
    site.submit(TOPIC, Some(MINUTE)).unwrap();
    site.produce(1);
    site.cut_power(SECOND);
    site.flash.content.slots[0].truncate(30);
    site.bed.restore(site.device);
    site.run_for(2 * MINUTE);
    assert_eq!((expired(&site), site.arrivals()), (vec![2], vec![1]));
    reconnect(&mut site);
    assert_eq!(site.arrivals(), [1, 3]);
}
