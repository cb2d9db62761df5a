//! Stored facts arrive once and in order after each kind of outage.

use tidings::endpoint::Error;
use tidings::{ClientLimits, Endpoint, Refusal, Sources};

use super::site::{HOUR, MINUTE, SECOND, Site, TOPIC};

#[test]
fn a_full_queue_refuses_further_facts_and_is_still_sent() {
    let mut site = Site::new();
    site.flash.capacity = 10;
    site.bed.cut(site.device);
    // The outbox learns from the eleventh fact that the queue is full.
    site.produce(11);
    assert_eq!(site.stored.len(), 10);
    let refused = site.submit(TOPIC, None);
    assert_eq!(refused, Err(Error::Refused(Refusal::WouldBlock)));
    site.bed.restore(site.device);
    // The first removal makes room, so the eleventh does not wait for the next attempt.
    assert!(site.run_until(20 * SECOND, |site| site.arrivals().len() == 11));
    site.produce(1);
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), Vec::from_iter(1..=12));
}

#[test]
fn facts_outlast_a_day_offline_across_key_rotations() {
    let mut site = Site::new();
    site.produce(2);
    site.bed.cut(site.device);
    let idle = [site.desk, site.bed.distributor()];
    idle.into_iter().for_each(|host| site.bed.suspend(host));
    for _ in 0..12 {
        site.produce(2);
        site.cut_power(2 * HOUR);
    }
    idle.into_iter().for_each(|host| site.bed.wake(host));
    site.bed.restore(site.device);
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), Vec::from_iter(1..=26));
    assert!(site.bed.facts(site.desk).iter().all(|fact| fact.sealed()));
}

#[test]
fn boots_in_1970_reuse_no_number_and_sign_with_the_right_date() {
    let mut site = Site::new();
    site.firmware.boots_in_1970 = true;
    site.bed.cut(site.device);
    for _ in 0..3 {
        site.produce(2);
        // No key is needed for this topic, so nothing else keeps its fact from being signed.
        site.submit("demo/unsealed", None).unwrap();
        site.run_for(SECOND);
        site.cut_power(MINUTE);
    }
    site.bed.restore(site.device);
    site.run_for(SECOND);
    assert_eq!(site.arrivals().len(), 9);
    site.lose_answers(2, MINUTE);
    site.assert_all_arrive();
    assert_eq!((site.arrivals().len(), site.reasons()), (12, vec![]));
}

#[test]
fn a_fact_with_a_ttl_that_was_stored_in_1970_is_reported_as_lost() {
    let mut site = Site::new();
    site.firmware.boots_in_1970 = true;
    site.bed.cut(site.device);
    site.submit(TOPIC, Some(HOUR)).unwrap();
    site.produce(1);
    site.bed.restore(site.device);
    site.settle();
    let [(key, why)] = &site.lost[..] else {
        panic!("{:?}", site.lost);
    };
    assert_eq!((*key, why.reason()), (site.stored[&1], "ttl_passed"));
    assert_eq!(site.arrivals(), [2]);
    site.bed.check().unwrap();
}

#[test]
fn an_expired_fact_is_reported_to_its_publisher_and_its_readers() {
    let mut site = Site::new();
    site.produce(1);
    site.bed.cut(site.device);
    site.submit(TOPIC, Some(10 * SECOND)).unwrap();
    site.submit(TOPIC, Some(HOUR)).unwrap();
    site.run_for(MINUTE);
    site.bed.restore(site.device);
    site.settle();
    assert_eq!(
        (site.arrivals(), site.losses()),
        (vec![1, 3], vec!["skipped"])
    );
    let lost = Vec::from_iter(site.lost.iter().map(|(key, why)| (*key, why.topic())));
    assert_eq!(lost, [(site.stored[&2], Some(TOPIC))]);
    site.bed.check().unwrap();
}

#[test]
fn a_lost_answer_causes_no_repeat_however_long_the_power_is_off() {
    // A signature can be sent for 10 minutes, and expires after 15.
    for minutes in [1, 9, 12, 20] {
        let mut site = Site::new();
        site.lose_answers(6, minutes * MINUTE);
        site.produce(1);
        site.assert_all_arrive();
        assert_eq!(site.arrivals(), Vec::from_iter(1..=8));
        assert_eq!(site.reasons(), [""; 0], "after {minutes} minutes");
    }
}

#[test]
fn readings_flow_within_30_seconds_after_a_power_cut_of_the_realms_host() {
    for seconds in [300, 590, 630, 840, 1200] {
        let mut site = Site::new();
        site.produce(1);
        // The station stores three readings, but its answers never arrive.
        site.bed.delay(site.device, SECOND);
        (0..3).for_each(|_| site.submit(TOPIC, None).unwrap());
        site.run_for(SECOND * 3 / 2);
        assert_eq!(site.arrivals(), [1, 2, 3, 4]);
        site.bed.cut(site.device);
        let host = [site.bed.station(0), site.bed.distributor()];
        host.into_iter().for_each(|part| site.bed.stop(part));
        assert_eq!(site.flash.content.records.len(), 3);
        for _ in 0..10 {
            site.submit(TOPIC, None).unwrap();
            site.run_for(seconds * SECOND / 10);
        }
        host.into_iter().for_each(|part| site.bed.restart(part));
        site.bed.restore(site.device);
        site.submit(TOPIC, None).unwrap();
        let flows = site.run_until(30 * SECOND, |site| site.arrivals().len() >= 15);
        assert!(flows, "after {seconds} s: {:?}", site.reasons());
        site.assert_all_arrive();
        assert_eq!(site.arrivals(), Vec::from_iter(1..=15));
    }
}

#[test]
fn readings_without_answers_cause_no_conflict_at_a_reader_without_their_digests() {
    let mut site = Site::new();
    site.bed.restart_with(site.desk, |settings| {
        let mut limits = ClientLimits::default();
        limits.recent_facts = 1;
        settings.configure(|config| config.limits(limits))
    });
    let read = |node: &mut Endpoint, now| node.read(now, "demo/**", Sources::Invited);
    site.bed.with(site.desk, read).unwrap();
    site.produce(1);
    // The station stores three readings within 4 s, and the power fails before its first answer.
    site.bed.delay(site.device, 9 * SECOND / 2);
    for pause in [2 * SECOND, 2 * SECOND, 19 * SECOND / 4] {
        site.submit(TOPIC, None).unwrap();
        site.run_for(pause);
    }
    assert_eq!(site.arrivals(), [1, 2, 3, 4]);
    assert_eq!(site.flash.content.records.len(), 3);
    site.cut_power(SECOND);
    site.bed.restore(site.device);
    site.bed.run_for(10 * MINUTE - 9 * SECOND);
    site.submit(TOPIC, None).unwrap();
    assert!(site.run_until(MINUTE, |site| site.arrivals().len() == 5));
    site.assert_all_arrive();
}

#[test]
fn no_fact_is_sent_before_its_signature_is_stored() {
    let mut site = Site::new();
    site.produce(1);
    site.firmware.latency = 10 * SECOND;
    site.submit(TOPIC, None).unwrap();
    let earlier = site.flash.content.slots.clone();
    for _ in 0..60 {
        site.run_for(SECOND);
        let is_stored = site.flash.content.slots != earlier;
        assert!(is_stored || site.arrivals() == [1]);
    }
    assert_eq!(site.arrivals(), [1, 2]);
}

#[test]
fn finish_waits_for_the_store_and_leaves_stored_facts_stored() {
    let mut site = Site::new();
    site.firmware.latency = SECOND;
    site.bed.cut(site.device);
    (0..3).for_each(|_| site.submit(TOPIC, None).unwrap());
    let now = site.now();
    site.run().node.finish(now);
    assert_eq!(
        site.submit(TOPIC, None),
        Err(Error::Refused(Refusal::Closed))
    );
    assert!(site.run_until(MINUTE, |site| site.run().is_finished));
    assert_eq!(site.flash.content.records.len(), 3);
    site.cut_power(MINUTE);
    site.bed.restore(site.device);
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), [1, 2, 3]);
}
