//! If the capacity suffices for the work, the work ends.

use tidings::Duration;
use tidings_sim::{Burst, Options, Outage, Workload, run};

use crate::case::sending_once;

/// The longest payload that fits a frame of 1 MiB, rounded down.
const LARGEST: u64 = 1_047_000;
/// With the first, a writer blocks. The second takes any frame at once.
const SEND_BUFFERS: [usize; 2] = [64 << 10, 4 << 20];

fn link(bits_per_second: u32, round_trip_ms: u64) -> Workload {
    let mut work = Workload::default();
    work.bits_per_second = bits_per_second;
    work.round_trip = Duration::from_millis(round_trip_ms);
    work
}

fn crowd(members: u32, call_ms: u64) -> Workload {
    let mut work = Workload::default();
    work.is_sealed = true;
    work.crowd = members;
    work.call_time = Duration::from_millis(call_ms);
    work
}

#[track_caller]
fn ends(work: &Workload) {
    let broken = work.run(0, &sending_once(Options::default())).broken;
    assert!(broken.is_empty(), "{work:?}: {broken:?}");
}

#[track_caller]
fn ends_with_any_send_buffer(mut work: Workload) {
    for bytes in SEND_BUFFERS {
        work.send_buffer = bytes;
        ends(&work);
    }
}

fn capacity() -> Options {
    let mut options = Options::default();
    options.capacity = true;
    options
}

fn passes(options: &Options, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let broken = run(seed, options).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}

#[test]
fn first_seeds_pass() {
    passes(&capacity(), 0..4);
}

#[test]
fn seeds_that_have_found_a_fault_pass() {
    passes(&sending_once(capacity()), [124, 206]);
}

#[test]
fn a_blocked_write_lasts_while_its_reports_queue_behind_a_backlog() {
    passes(&sending_once(capacity()), [362, 401]);
}

#[test]
fn short_outages_do_not_add_up_while_probes_queue_behind_a_backlog() {
    passes(&sending_once(capacity()), [405]);
}

#[test]
fn a_link_below_the_lowest_rate_breaks_the_rules() {
    let mut work = link(1000, 100);
    work.from_device = vec![Burst::photo(250_000)];
    let broken = work.run(0, &sending_once(Options::default())).broken;
    let rules: Vec<_> = broken.iter().map(|broken| broken.rule).collect();
    assert!(
        rules.contains(&"ends") && rules.contains(&"one connection"),
        "{broken:?}"
    );
}

#[test]
fn a_long_frame_and_the_readings_behind_it_leave_a_device_on_one_connection() {
    for bytes in [250_000, LARGEST] {
        let mut work = link(50_000, 100);
        work.from_device = vec![Burst::photo(bytes), Burst::readings(30)];
        ends_with_any_send_buffer(work);
    }
}

#[test]
fn a_long_frame_and_the_readings_behind_it_reach_a_device_on_one_connection() {
    for bytes in [250_000, LARGEST] {
        let mut work = link(50_000, 100);
        work.to_device = vec![Burst::photo(bytes), Burst::readings(30)];
        ends_with_any_send_buffer(work);
    }
}

#[test]
fn a_backlog_from_a_device_keeps_its_slow_link() {
    let mut work = link(16_000, 100);
    work.from_device = vec![Burst::readings(2000)];
    ends_with_any_send_buffer(work);
}

#[test]
fn a_backlog_towards_a_device_keeps_its_slow_link() {
    let mut work = link(16_000, 100);
    work.to_device = vec![Burst::readings(2000)];
    ends_with_any_send_buffer(work);
}

#[test]
fn a_publisher_waits_for_a_paced_reader_whose_link_is_slow() {
    let mut work = link(16_000, 100);
    work.ring_items = 256;
    work.to_device = vec![Burst::readings(2000)];
    ends_with_any_send_buffer(work);
}

#[test]
fn a_distant_member_gets_its_key_and_delivers() {
    for bits_per_second in [10_000_000, 50_000] {
        let mut work = link(bits_per_second, 2000);
        work.is_sealed = true;
        work.from_device = vec![Burst::readings(5)];
        work.to_device = vec![Burst::readings(5)];
        ends(&work);
    }
}

#[test]
fn a_slow_distributor_serves_a_whole_crowd() {
    ends(&crowd(200, 265));
}

/// Each call takes 1.6 ms of CPU time, and the distributor has 3 % of a core.
#[test]
#[ignore = "it simulates 1,000 hosts"]
fn a_slow_distributor_serves_a_thousand_members() {
    ends(&crowd(1000, 53));
}

fn photos(bits_per_second: u32, outage: Outage) -> [Workload; 2] {
    let mut work = link(bits_per_second, 600);
    work.send_buffer = 64 << 10;
    work.outage = Some(outage);
    let (mut up, mut down) = (work.clone(), work);
    up.from_device = vec![Burst::photo(250_000)];
    down.to_device = vec![Burst::photo(250_000)];
    [up, down]
}

#[test]
fn a_photo_crosses_a_link_that_stalls_behind_a_queue() {
    let outage = Outage::Stalls(Duration::from_secs(60));
    photos(16_000, outage).iter().for_each(ends);
}

#[test]
fn a_photo_crosses_a_link_that_works_for_a_third_of_each_minute() {
    let (up, down) = (Duration::from_secs(20), Duration::from_secs(40));
    let outage = Outage::Flaps { up, down };
    photos(50_000, outage).iter().for_each(ends);
}

#[test]
fn a_device_that_probes_rarely_delivers_after_its_link_has_vanished() {
    for is_sealed in [false, true] {
        let mut work = Workload::default();
        work.from_device = vec![Burst::readings(3)];
        work.is_sealed = is_sealed;
        work.outage = Some(Outage::Vanishes(Duration::ZERO));
        work.probe_every = Duration::from_secs(600);
        ends(&work);
    }
}
