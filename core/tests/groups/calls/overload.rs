//! Calls to a target that serves them more slowly than they come.

use tidings::call::{CallError, CallId, Suite};
use tidings::code::PublishRefusal;
use tidings::{Duration, StationLimits};
use tidings_sim::Deployment;

use super::{CallerAndTarget, TARGET};
use crate::common::secs;

/// Without its `key_request`, a call takes four fifths of this.
const CALL_TIME: Duration = Duration::from_millis(250);
/// The requests that a target lets one station send ahead.
const WINDOW: usize = 32;

impl CallerAndTarget {
    /// Lets the caller learn the target's key. The target then serves five requests a second.
    fn overloaded(mut self) -> Self {
        self.succeeds(Suite::X25519);
        self.site.slow_down(TARGET, CALL_TIME);
        self
    }

    fn start_many(&mut self, count: usize, timeout: Duration) -> Vec<CallId> {
        let call = self
            .request("reverse", b"")
            .suite(Suite::X25519)
            .timeout(timeout);
        (0..count).map(|_| self.start(&call).unwrap()).collect()
    }

    /// Returns the number of requests that have reached the target.
    fn serve_for(&mut self, seconds: u64) -> usize {
        (0..seconds * 5 / 2).map(|_| self.answer()).sum()
    }

    fn successes(&mut self, calls: &[CallId]) -> usize {
        calls
            .iter()
            .filter(|call| matches!(self.result(**call), Some(Ok(_))))
            .count()
    }

    fn is_slow(&mut self) -> bool {
        let (now, target) = (self.site.net.now(), self.site.id(TARGET));
        tidings::internal::is_slow_responder(self.site.net.at_station(0), now, target)
    }

    fn held_bytes(&mut self) -> usize {
        self.site
            .net
            .at_station(0)
            .memory()
            .line("request_bytes")
            .unwrap()
            .bytes
    }

    fn counter(&mut self, name: &str) -> u64 {
        let counters = self.site.net.at_station(0).status().counters;
        counters.iter().find(|(own, _)| *own == name).unwrap().1
    }
}

#[test]
fn requests_wait_at_the_station_of_a_slow_target_which_it_names_meanwhile() {
    for caller_at in [0, 1] {
        let mut pair = CallerAndTarget::new(2, &[caller_at], &[0]).overloaded();
        let calls = pair.start_many(150, secs(60));
        pair.serve_for(14);
        assert!(pair.held_bytes() > 0 && !pair.is_slow());
        pair.serve_for(2);
        assert!(pair.is_slow());
        pair.serve_for(24);
        assert_eq!(pair.successes(&calls), 150);
        assert_eq!((pair.held_bytes(), pair.is_slow()), (0, false));
        assert_eq!(pair.counter("publications_refused"), 0);
        assert!(pair.site.net.tap.reports.contains(&(0, "slow_responder")));
    }
}

#[test]
fn a_request_that_expires_at_the_station_costs_its_target_nothing() {
    let mut pair = CallerAndTarget::new(1, &[0], &[0]).overloaded();
    pair.start_many(100, secs(2));
    let served = pair.serve_for(30);
    assert!(served <= WINDOW, "{served}");
    assert_eq!(pair.counter("dead_letters"), 100 - served as u64);
    assert_eq!(pair.held_bytes(), 0);
}

#[test]
fn the_request_with_the_earliest_deadline_goes_first() {
    let mut pair = CallerAndTarget::new(1, &[0], &[0]).overloaded();
    pair.start_many(150, secs(300));
    let urgent = pair.start_many(1, secs(60));
    pair.serve_for(10);
    assert_eq!(pair.successes(&urgent), 1);
}

#[test]
fn a_target_with_twice_its_load_still_answers_in_time() {
    let mut pair = CallerAndTarget::new(1, &[0], &[0]).overloaded();
    let mut calls = Vec::new();
    for _ in 0..30 {
        calls.extend(pair.start_many(20, secs(20)));
        pair.serve_for(2);
    }
    // The target has had time for 300.
    let successes = pair.successes(&calls);
    assert!(successes >= 270, "{successes}");
}

#[test]
fn held_requests_have_a_limit_and_end_with_their_target() {
    let mut site = Deployment::new(1, false);
    let mut limits = StationLimits::default();
    (limits.ring_bytes, limits.publication_bytes) = (8 * 30_000, 10_000);
    site.add_mesh(1, |config| config.limits(limits.clone()));
    let mut pair = CallerAndTarget::on(site, &[0], &[0]).overloaded();
    let calls = pair.start_many(150, secs(60));
    pair.site.run_ms(2800);
    let full = CallError::PublishRefused(PublishRefusal::QueueFull);
    assert_eq!(pair.result(calls[149]), Some(Err(full)));
    assert!((1..=30_000).contains(&pair.held_bytes()));
    pair.site.kill(TARGET);
    pair.site.run_ms(100);
    assert_eq!(pair.held_bytes(), 0);
}

#[test]
fn a_target_answers_one_of_the_copies_of_a_key_request() {
    let mut site = Deployment::new(1, false);
    (0..2).for_each(|_| site.add_mesh(1, |config| config));
    let mut pair = CallerAndTarget::on(site, &[0, 1], &[0, 1]);
    pair.succeeds(Suite::X25519);
    // Each station has carried `key_request`, `key`, `request` and `reply`.
    assert_eq!(pair.counter("admitted"), 4);
}
