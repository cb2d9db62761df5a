//! Damage and firmware updates neither lose nor repeat a fact in silence.

use tidings::Duration;

use super::fixture::with_checksum;
use super::site::{MINUTE, SECOND, Site, TOPIC};

/// Loses the answers to four facts, and stores a fifth. Then `change` happens while the power is
/// off. Returns how many whole minutes the fifth needs after the next boot.
fn minutes_after(change: fn(&mut Site)) -> u64 {
    let mut site = Site::new();
    site.lose_answers(5, MINUTE);
    change(&mut site);
    let boot = site.now().mono;
    assert!(site.run_until(20 * MINUTE, |site| site.arrivals().len() == 6));
    let minutes = site.now().mono.saturating_since(boot).as_secs() / 60;
    assert_eq!(site.reasons().contains(&"slot_lost"), minutes > 0);
    // The slots have been repaired, so the next boot does not wait.
    site.lose_answers(2, SECOND);
    assert!(site.run_until(MINUTE, |site| site.run().outbox.is_empty()));
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), Vec::from_iter(1..=9));
    minutes
}

#[test]
fn a_damaged_or_missing_slot_delays_the_facts_until_its_signature_may_be_replaced() {
    assert_eq!(
        minutes_after(|site| site.flash.content.slots[1][40] ^= 1),
        10
    );
    assert_eq!(
        minutes_after(|site| site.flash.content.slots[3].clear()),
        10
    );
}

#[test]
fn fewer_slots_delay_the_facts_and_more_slots_do_not() {
    assert_eq!(minutes_after(|site| site.firmware.slots = 1), 10);
    assert_eq!(minutes_after(|site| site.firmware.slots = 9), 0);
}

#[test]
fn a_slot_that_an_update_has_added_counts_as_missing_after_a_rollback() {
    let mut site = Site::new();
    site.firmware.slots = 1;
    site.produce(1);
    site.cut_power(SECOND);
    site.firmware.slots = 4;
    site.lose_answers(4, SECOND);
    site.firmware.slots = 1;
    site.assert_all_arrive();
    assert_eq!(site.reasons(), ["slot_lost"]);
}

#[test]
fn a_device_that_never_runs_for_long_outlasts_the_wait_for_a_damaged_slot() {
    let mut site = Site::new();
    site.firmware.boots_in_1970 = true;
    site.lose_answers(5, SECOND);
    site.flash.content.slots[0].truncate(30);
    let mut arrived = Vec::new();
    for _ in 0..4 {
        site.run_for(10 * SECOND);
        arrived.push(site.arrivals().len());
        site.cut_power(4 * MINUTE);
    }
    assert_eq!(arrived, [5, 5, 5, 6]);
    site.assert_all_arrive();
}

#[test]
fn a_damaged_slot_delays_nothing_if_no_fact_is_stored() {
    let mut site = Site::new();
    site.produce(1);
    site.cut_power(SECOND);
    site.flash.content.slots[0].truncate(30);
    site.produce(1);
    assert_eq!((site.arrivals(), site.reasons()), (vec![1, 2], vec![]));
}

/// Has sent one fact, and stored three more with this padding. The device is off.
fn site_with_backlog(padding: [usize; 3]) -> Site {
    let mut site = Site::new();
    site.produce(1);
    site.bed.cut(site.device);
    for padding in padding {
        site.submit_padded(TOPIC, None, padding).unwrap();
        site.run_for(Duration::ZERO);
    }
    site.cut_power(SECOND);
    site.bed.restore(site.device);
    site
}

#[test]
fn a_damaged_record_is_reported_to_its_publisher_and_its_readers() {
    let mut site = site_with_backlog([0; 3]);
    site.flash.content.records[1].1[50] ^= 1;
    site.settle();
    assert_eq!(
        (site.arrivals(), site.losses()),
        (vec![1, 2, 4], vec!["skipped"])
    );
    let lost = Vec::from_iter(site.lost.iter().map(|(key, why)| (*key, why.reason())));
    assert_eq!(lost, [(site.stored[&3], "damaged")]);
    site.bed.check().unwrap();
}

#[test]
fn a_new_key_holds_the_facts_of_the_old_one_and_sends_its_own() {
    let mut site = site_with_backlog([0; 3]);
    let (old, epoch) = (site.device, site.flash.content.epoch);
    // The new key starts without an epoch and in 1970, so its records have lesser keys.
    (site.device, site.flash.content.epoch) = (site.bed.invite("new"), 0);
    site.firmware.boots_in_1970 = true;
    site.bed.cut(site.device);
    site.produce(2);
    site.bed.restore(site.device);
    site.run_for(MINUTE);
    assert_eq!(
        (site.arrivals(), site.reasons()),
        (vec![1, 5, 6], vec!["other_node"])
    );
    assert_eq!(site.flash.content.records.len(), 3);

    site.cut_power(SECOND);
    (site.device, site.flash.content.epoch) = (old, epoch);
    site.settle();
    assert_eq!(
        (site.arrivals(), site.losses()),
        (vec![1, 5, 6, 2, 3, 4], vec![])
    );
    site.bed.check().unwrap();
}

#[test]
fn a_record_of_a_later_version_stays_until_it_is_discarded() {
    let mut site = site_with_backlog([0; 3]);
    let (key, bytes) = site.flash.content.records.last_mut().unwrap();
    let (key, mut later) = (*key, bytes[..9].to_vec());
    later[0] = 2;
    *bytes = with_checksum(&key.to_be_bytes(), &[&later[..], b"anything"].concat());
    site.run_for(MINUTE);
    site.cut_power(SECOND);
    site.run_for(MINUTE);
    assert_eq!(
        (site.arrivals(), site.reasons()),
        (vec![1, 2, 3], vec!["other_version"])
    );
    assert_eq!((site.flash.content.records.len(), site.lost.len()), (1, 0));
    assert!(site.run().outbox.discard(key));
    site.settle();
    site.bed.check().unwrap();
}

#[test]
fn a_record_beyond_a_lower_max_len_holds_its_topic_until_that_is_raised() {
    let mut site = site_with_backlog([0, 400, 0]);
    site.firmware.max_len = 600;
    site.submit("demo/acme/other", None).unwrap();
    site.run_for(MINUTE);
    assert_eq!(
        (site.arrivals(), site.reasons()),
        (vec![1, 2, 5], vec!["max_len"])
    );
    assert_eq!(site.held[0].0, site.stored[&3]);
    site.cut_power(SECOND);
    site.firmware.max_len = 1024;
    site.assert_all_arrive();
}

#[test]
fn a_signature_beyond_a_lower_max_len_keeps_its_dates() {
    let mut site = Site::new();
    site.produce(1);
    site.bed.delay(site.device, SECOND);
    site.submit_padded(TOPIC, None, 400).unwrap();
    site.run_for(SECOND * 3 / 2);
    site.cut_power(SECOND);
    // The added slot makes the outbox write the others again.
    (site.firmware.slots, site.firmware.max_len) = (5, 600);
    site.run_for(MINUTE);
    site.cut_power(SECOND);
    site.firmware.max_len = 1024;
    site.assert_all_arrive();
    assert_eq!(site.reasons(), ["max_len", "expiring"]);
}
