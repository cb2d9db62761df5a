//! What a fact costs the flash, also while it is refused or the store fails.

use tidings::testbed::Setup;
use tidings::{AccessRules, Admission, Duration, RealmId, StationLimits};

use super::memory::Memory;
use super::site::{HOUR, MINUTE, SECOND, Site, TOPIC};

/// It belongs to another member.
const REFUSED: &str = "demo/sensors/valve/flow";

fn site_with_permissions() -> Site {
    let demo = RealmId::of_name("demo");
    let rules = AccessRules::default()
        .may_publish(demo, "demo/acme/**", Admission::Members)
        .may_publish(demo, "demo/sensors/*/**", Admission::Own);
    Site::private(Setup::private("demo/acme").rules(rules), Memory::new(0))
}

#[test]
fn a_fact_costs_three_writes() {
    let mut site = Site::new();
    site.produce(1);
    let before = site.flash.writes;
    site.produce(10);
    site.bed.cut(site.device);
    site.produce(10);
    site.bed.restore(site.device);
    site.assert_all_arrive();
    assert_eq!(site.flash.writes - before, 3 * 20);
}

#[test]
fn a_refused_topic_costs_at_most_30_writes_an_hour() {
    stay_refused(2);
}

#[test]
#[ignore = "slow"]
fn a_topic_that_is_refused_for_a_day_costs_at_most_30_writes_an_hour() {
    stay_refused(24);
}

fn stay_refused(hours: u32) {
    let mut site = site_with_permissions();
    site.run_for(SECOND);
    site.bed.stop(site.desk);
    let mut before = site.flash.writes;
    (0..3).for_each(|_| site.submit(REFUSED, None).unwrap());
    for hour in 0..hours {
        site.run_for(HOUR);
        let writes = site.flash.writes - std::mem::replace(&mut before, site.flash.writes);
        println!("{writes} writes in hour {hour}");
        assert!((10..=30).contains(&writes));
    }
    let [(key, why)] = &site.held[..] else {
        panic!("{:?}", site.held);
    };
    assert_eq!((*key, why.topic()), (site.stored[&1], Some(REFUSED)));
    assert_eq!((why.reason(), why.is_blocking()), ("not_permitted", false));
    assert!(why.to_string().starts_with("\"demo/sensors/valve/flow\": "));
    assert_eq!(site.flash.content.records.len(), 3);
}

#[test]
fn a_refused_topic_that_fills_the_slots_says_so_and_can_be_discarded() {
    let mut site = site_with_permissions();
    (0..3).for_each(|_| site.submit(REFUSED, None).unwrap());
    site.produce(2);
    assert_eq!(site.arrivals(), [4, 5]);
    assert!(site.held.iter().all(|(_, why)| !why.is_blocking()));

    site.submit(REFUSED, None).unwrap();
    site.submit(TOPIC, None).unwrap();
    site.run_for(MINUTE);
    assert_eq!(site.arrivals(), [4, 5]);
    let (_, why) = site.held.last().unwrap();
    assert!(why.is_blocking() && why.to_string().ends_with("the other topics wait too"));
    for value in [2, 7] {
        let key = site.stored[&value];
        assert!(!site.run().outbox.discard(key), "{value} is not held");
    }

    for value in [1, 2, 3, 6] {
        let (key, _) = *site.held.last().unwrap();
        assert!(key == site.stored[&value] && site.run().outbox.discard(key));
        site.run_for(10 * SECOND);
    }
    site.settle();
    assert_eq!((site.arrivals(), site.lost.len()), (vec![4, 5, 7], 0));
    site.bed.check().unwrap();
}

#[test]
fn a_fact_that_is_too_large_for_its_station_stays_for_a_later_run() {
    let setup = Setup::private("demo/acme").configure(|config| {
        let mut limits = StationLimits::default();
        limits.publication_bytes = 40_000;
        config.limits(limits)
    });
    let mut site = Site::private(setup, Memory::new(0));
    site.firmware.max_len = 60_000;
    site.submit_padded(TOPIC, None, 50_000).unwrap();
    site.produce(1);
    site.run_for(MINUTE);
    assert_eq!(
        (site.arrivals(), site.reasons()),
        (vec![2], vec!["too_large"])
    );
    assert_eq!((site.flash.content.records.len(), site.lost.len()), (1, 0));
}

/// Breaks the flash of a device that is about to write, and mends it after 70 minutes.
fn assert_failure_is_reported_and_slows_down(mut site: Site, task: &str) {
    site.flash.is_broken = true;
    site.run_for(7 * SECOND);
    assert_eq!(site.failing, []);
    site.run_for(MINUTE);
    let why = &site.failing[0];
    assert_eq!((why.reason(), why.topic()), ("store_failed", None));
    assert!(why.to_string().contains(task), "{why}");

    site.run_for(9 * MINUTE);
    let (writes, reports) = (site.flash.writes, site.failing.len());
    site.run_for(HOUR);
    assert_eq!(site.flash.writes - writes, 12);
    assert_eq!(site.failing.len() - reports, 12);
    site.flash.is_broken = false;
    site.assert_all_arrive();
    assert_eq!((site.arrivals(), site.reasons()), (vec![1, 2], vec![]));
    assert_eq!(
        site.failing.len() - reports,
        usize::from(task == "write the epoch") + 12
    );
}

#[test]
fn an_append_that_keeps_failing_is_reported_and_tried_12_times_an_hour() {
    let mut site = Site::new();
    site.produce(1);
    site.submit(TOPIC, None).unwrap();
    assert_failure_is_reported_and_slows_down(site, "append a record");
}

#[test]
fn a_put_that_keeps_failing_is_reported_and_tried_12_times_an_hour() {
    let mut site = Site::new();
    site.produce(1);
    site.firmware.latency = SECOND / 10;
    site.submit(TOPIC, None).unwrap();
    assert!(site.run_until(SECOND, |site| site.stored.len() == 2));
    site.firmware.latency = Duration::ZERO;
    assert_failure_is_reported_and_slows_down(site, "write a slot");
}

#[test]
fn an_epoch_that_cannot_be_stored_is_reported_and_tried_12_times_an_hour() {
    let mut site = Site::new();
    site.produce(1);
    site.cut_power(SECOND);
    site.submit(TOPIC, None).unwrap();
    assert_failure_is_reported_and_slows_down(site, "write the epoch");
}

#[test]
fn a_full_queue_is_no_failure() {
    let mut site = Site::new();
    site.flash.capacity = 2;
    site.bed.cut(site.device);
    site.produce(3);
    site.run_for(20 * MINUTE);
    site.bed.restore(site.device);
    site.assert_all_arrive();
    assert_eq!((site.arrivals(), site.failing), (vec![1, 2, 3], vec![]));
}
