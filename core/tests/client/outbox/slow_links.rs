//! An outbox on a slow, distant or metered link, with a real station and a reader.

use std::task::Waker;

use tidings::code::DiagnosticCode;
use tidings::code::PublishRefusal::NotYetValid;
use tidings::outbox::{Cause, Sender, Unsendable};
use tidings::{Sources, StationConfig, StationLimits, SubscriptionId};
use tidings_sim::Net;

use super::{OTHER, OTHER_TOPIC, Outbox};
use crate::common::pubsub::{facts, notices, publish_on, subscribe};
use crate::common::{base_config, id_of, lagging, ms, open, realm, secs, signer};

const READER: usize = 1;

/// Also returns the reader's subscriptions to the two topics.
fn with_reader(rows: u64, limits: StationLimits) -> (Outbox, [SubscriptionId; 2]) {
    let mut net = Net::new(1);
    net.station(StationConfig::new(signer(100)).limits(limits));
    let mut outbox = Outbox::in_net(rows, net);
    outbox.net.client(base_config(signer(2)), &[0]);
    let requests = [open(), lagging(realm(), OTHER_TOPIC, Sources::Open)];
    let streams = requests.map(|request| subscribe(&mut outbox.net, READER, request));
    (outbox, streams)
}

fn throttled(rows: u64, length: usize, bits_per_second: u32) -> Outbox {
    let (mut outbox, _) = with_reader(rows, StationLimits::default());
    outbox.net.throttle(0, 0, bits_per_second, 64 << 10);
    outbox.length = length;
    outbox
}

/// The station has room for one topic, which the other one has taken.
fn with_full_station(rows: u64) -> (Outbox, [SubscriptionId; 2]) {
    let mut limits = StationLimits::default();
    limits.topics = 1;
    let (mut outbox, streams) = with_reader(rows, limits);
    publish_on(&mut outbox.net, READER, OTHER_TOPIC, 0).unwrap();
    outbox.net.run_for(secs(1));
    (outbox, streams)
}

fn store_on_other_topic(outbox: &mut Outbox) {
    outbox.other_rows = OTHER..OTHER + 1;
    outbox.sender.handle_stored();
}

#[test]
fn the_readings_of_a_hundred_runs_share_one_round_trip() {
    let (mut outbox, [stream, _]) = with_reader(100, StationLimits::default());
    outbox.rows_per_epoch = 1;
    outbox.net.delay(0, 0, secs(1));
    outbox.run_for(3);
    assert!(outbox.rows.is_empty(), "{:?}", outbox.rows);
    let items = outbox.net.items(READER, stream);
    assert_eq!(facts(&items), Vec::from_iter(0..100));
    assert!(!notices(&items).iter().any(|notice| notice.is_loss()));
}

#[test]
fn no_later_run_overtakes_one_that_the_station_has_refused_for_a_while() {
    let (mut outbox, [stream, other]) = with_full_station(100);
    outbox.rows_per_epoch = 1;
    // The rows are still trickling in when the station gets room.
    outbox.net.throttle(0, 0, 16_000, 64 << 10);
    outbox.run_for(4);
    assert_eq!(facts(&outbox.net.items(READER, stream)), [0; 0]);
    let now = outbox.net.now();
    outbox.net.at(READER).unsubscribe(now, other).unwrap();
    outbox.run_for(180);
    let items = outbox.net.items(READER, stream);
    assert_eq!(facts(&items), Vec::from_iter(0..100));
}

#[test]
fn a_topic_that_the_station_puts_off_leaves_the_link_to_another() {
    let (mut outbox, _) = with_full_station(10);
    outbox.length = 20_000;
    outbox.run_for(2);
    store_on_other_topic(&mut outbox);
    outbox.run_for(2);
    assert!(outbox.other_rows.is_empty() && outbox.rows.start == 0);
}

#[test]
fn the_window_opens_within_a_few_round_trips_on_a_fast_link() {
    let (mut outbox, _) = with_reader(2000, StationLimits::default());
    outbox.length = 1000;
    outbox.net.delay(0, 0, ms(100));
    outbox.run_for(4);
    assert!(outbox.rows.is_empty(), "{:?}", outbox.rows);
}

#[test]
fn a_backlog_on_a_slow_link_neither_expires_nor_holds_up_another_topic() {
    // The link needs about 1,100 s, and a signature lasts 900 s.
    let mut outbox = throttled(520, 4000, 16_000);
    outbox.run_for(100);
    store_on_other_topic(&mut outbox);
    outbox.run_for(90);
    assert!(outbox.other_rows.is_empty());
    outbox.run_for(1000);
    assert!(outbox.rows.is_empty(), "{:?}", outbox.rows);
    assert_eq!(outbox.causes, []);
}

#[test]
fn a_fact_that_outlasts_resending_in_transit_is_sent_once() {
    let mut outbox = throttled(1, 1_000_000, 12_000);
    outbox.run_for(700);
    assert!(outbox.rows.is_empty());
    assert_eq!((outbox.loads.len(), &*outbox.causes), (1, &[][..]));
}

#[test]
fn a_fact_that_expires_in_transit_yields_to_other_topics_and_is_set_aside_at_the_third_attempt() {
    let mut outbox = throttled(1, 1_040_000, 8_800);
    store_on_other_topic(&mut outbox);
    for attempt in 1..=2 {
        outbox.run_for(1000);
        assert_eq!(outbox.causes, vec![Cause::TooSlow; attempt]);
        assert!(outbox.other_rows.is_empty() && outbox.set_aside.is_empty());
        // The count of attempts is in the store.
        outbox.sender = Sender::new(outbox.net.now());
        outbox.loads.clear();
        outbox.run_for(10);
        assert_eq!(outbox.loads, []);
        outbox.net.run_for(secs(3600));
    }
    outbox.run_for(1000);
    assert_eq!(outbox.set_aside, [Unsendable::TooSlow]);
    assert!(outbox.rows.is_empty());
}

fn with_clock_ahead(minutes: u32) -> Outbox {
    let mut net = Net::new(1);
    net.station(StationConfig::new(signer(100)));
    net.step_wall(-60_000 * i64::from(minutes));
    let mut outbox = Outbox::in_net(1, net);
    outbox.ahead_ms = 60_000 * u64::from(minutes);
    // The station has just reported the jump of its own clock, so its next report takes 10 s.
    outbox.run_for(11);
    outbox
}

#[test]
fn a_station_names_a_node_whose_clock_is_over_five_minutes_off() {
    let reported = |minutes| {
        let mut outbox = with_clock_ahead(minutes);
        let report = outbox
            .net
            .at_station(0)
            .reported_refusal(DiagnosticCode::NodeClock)?;
        Some((report.node, (report.clock_offset_ms? + 500) / 1000))
    };
    assert_eq!(reported(4), None);
    assert_eq!(reported(7), Some((id_of(&signer(1)), 420)));
}

#[test]
fn probes_wait_for_a_wrong_clock_and_resume_when_it_is_set() {
    let mut outbox = with_clock_ahead(7);
    outbox.run_for(1100);
    assert_eq!(outbox.causes, [Cause::Refused(NotYetValid)]);
    outbox.loads.clear();
    outbox.run_for(1200);
    assert_eq!(outbox.loads.len(), 2);
    outbox.net.step_wall(-420_000);
    outbox.run_for(31);
    assert!(outbox.loads.len() > 2);
}

#[test]
fn readings_overtake_a_photo_that_no_link_lasts_for_and_its_attempts_become_rare() {
    let mut outbox = throttled(1, 250_000, 50_000);
    let mut attempts = Vec::new();
    for link in 0..60 {
        outbox.run_for(1);
        if link == 0 {
            store_on_other_topic(&mut outbox);
        }
        outbox.run_for(19);
        assert_eq!(outbox.other_rows.is_empty(), link > 0);
        let is_in_transit = outbox.net.at(0).status().links[0].unanswered > 0;
        attempts.extend(is_in_transit.then_some(link));
        outbox.net.cut(0, 0);
    }
    assert_eq!(outbox.causes[0], Cause::Cut);
    assert_eq!(attempts[..2], [0, 1]);
    assert!(attempts.len() <= 8, "{attempts:?}");
    outbox.run_for(1200);
    assert!(outbox.rows.is_empty() && outbox.set_aside.is_empty());
}

/// A photo has been in transit for 20 s, and a reading waits behind it.
fn within_a_photo() -> Outbox {
    let mut outbox = throttled(1, 250_000, 50_000);
    outbox.run_for(1);
    store_on_other_topic(&mut outbox);
    outbox.run_for(19);
    assert!(!outbox.other_rows.is_empty());
    outbox
}

#[track_caller]
fn assert_reading_overtakes_photo(mut outbox: Outbox) {
    outbox.run_for(10);
    assert!(outbox.other_rows.is_empty() && !outbox.rows.is_empty());
    outbox.run_for(60);
    assert!(outbox.rows.is_empty());
}

#[test]
fn readings_overtake_a_photo_that_another_process_was_sending() {
    for link_age in [0, 60] {
        let mut outbox = within_a_photo();
        outbox.net.cut(0, 0);
        outbox.sender.close();
        outbox.run_for(5);
        // The other process has its link, but has had no turn yet.
        outbox.sender = Sender::new(outbox.net.now());
        let now = outbox.net.now();
        outbox.sender.drive(outbox.net.at(0), now, Waker::noop());
        outbox.net.run_for(secs(link_age));
        assert_reading_overtakes_photo(outbox);
    }
}

#[test]
fn readings_overtake_a_photo_whose_process_has_died_within_it() {
    let mut outbox = throttled(1, 250_000, 50_000);
    outbox.net.run_for(secs(30));
    outbox.signatures = within_a_photo().signatures;
    store_on_other_topic(&mut outbox);
    assert_reading_overtakes_photo(outbox);
}

#[test]
fn the_pauses_of_a_cut_photo_grow_across_processes() {
    let mut outbox = throttled(1, 250_000, 50_000);
    for _ in 0..4 {
        outbox.sender = Sender::new(outbox.net.now());
        outbox.run_for(20);
        outbox.net.cut(0, 0);
        outbox.run_for(1);
    }
    assert_eq!(outbox.loads_within(120), 0);
    outbox.run_for(60);
    assert!(outbox.rows.is_empty());
}

#[test]
fn a_process_whose_link_is_silent_leaves_the_lock_to_others_until_its_station_answers() {
    for one_way in [0, 4] {
        let (mut outbox, _) = with_reader(1, StationLimits::default());
        outbox.is_locked_out = true;
        outbox.run_for(10);
        outbox.net.delay(0, 0, secs(one_way));
        outbox.is_locked_out = false;
        for _ in 0..2 * one_way {
            outbox.run_for(1);
            assert!(!outbox.has_lock && outbox.loads.is_empty());
        }
        outbox.run_for(2 * one_way + 2);
        assert!(outbox.rows.is_empty());
    }
}
