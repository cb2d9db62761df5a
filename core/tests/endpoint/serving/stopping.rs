//! A service that stops while requests are on their way to it.

use tidings::Duration;
use tidings::call::CallError;
use tidings::testbed::{Setup, Testbed};

use super::{PROCEDURE, SECOND, Site, TIMEOUT, realm};

const ONE_WAY: Duration = Duration::from_millis(150);

impl Site {
    fn stop_serving(&mut self) {
        let service = self.service;
        self.bed
            .with(self.pump, |node, now| node.stop_serving(now, service));
    }

    fn station_uses(&mut self, line: &str) -> usize {
        let memory = (self.bed).with_station(self.bed.station(0), |station, _| station.memory());
        memory.line(line).unwrap().used
    }

    /// Makes a call every 10 ms until the pump has finished.
    fn call_during_finish(&mut self) {
        self.finish();
        for _ in 0..1000 {
            self.call(1, TIMEOUT);
            if self.has_finished_within(SECOND / 100) {
                return;
            }
        }
        panic!("finish has not ended");
    }

    #[track_caller]
    fn assert_all_are_refused(self) {
        let results = self.last_results();
        let is_other = |result: &&Result<(), _>| **result != Err(CallError::NoResponder);
        assert_eq!(results.iter().find(is_other), None);
    }
}

#[test]
fn the_requests_that_a_station_holds_or_has_sent_are_refused() {
    let mut site = Site::new();
    site.bed.delay(site.pump, ONE_WAY);
    site.call(200, TIMEOUT);
    assert!(site.station_uses("request_bytes") > 0);
    site.stop_serving();
    site.assert_all_are_refused();
}

#[test]
fn finish_takes_at_most_five_round_trips_if_no_caller_waits() {
    let mut site = Site::new();
    site.bed.delay(site.pump, ONE_WAY);
    site.finish();
    assert!(site.has_finished_within(5 * 2 * ONE_WAY));
}

#[test]
fn finish_drains_a_mailbox_that_a_distributor_shares() {
    let mut site = Site::with_distributor();
    site.bed.delay(site.pump, ONE_WAY);
    site.call_during_finish();
    site.assert_all_are_refused();
}

#[test]
fn a_request_that_a_peer_forwards_before_it_hears_of_the_stop_is_refused() {
    let mut bed = Testbed::new(Setup::open().stations(2));
    let nodes @ [pump, desk] = [bed.add_node(), bed.add_node()];
    let (near, far) = (bed.station(0), bed.station(1));
    bed.cut((pump, far));
    bed.cut((desk, near));
    let mut site = Site::on(bed, nodes);
    site.bed.delay((near, far), ONE_WAY);
    site.call_during_finish();
    site.assert_all_are_refused();
}

#[test]
fn a_silent_peer_delays_a_stop_by_one_second() {
    let mut bed = Testbed::new(Setup::open().stations(2));
    let nodes = [bed.add_node(), bed.add_node()];
    let mut site = Site::on(bed, nodes);
    site.bed
        .delay((site.bed.station(0), site.bed.station(1)), TIMEOUT);
    site.finish();
    assert!(!site.has_finished_within(SECOND * 9 / 10));
    assert!(site.has_finished_within(SECOND / 5));
}

#[test]
fn a_stop_gives_up_on_a_silent_link_after_two_seconds() {
    let mut site = Site::new();
    site.bed.delay(site.pump, 10 * TIMEOUT);
    site.finish();
    assert!(!site.has_finished_within(SECOND * 19 / 10));
    assert!(site.has_finished_within(SECOND * 3 / 2));
}

#[test]
fn a_service_that_begins_during_a_stop_takes_the_requests_on_their_way() {
    let mut site = Site::new();
    site.bed.delay(site.pump, ONE_WAY);
    site.call(100, TIMEOUT);
    site.stop_serving();
    let service = (site.bed).with(site.pump, |node, now| node.serve(now, realm(), PROCEDURE));
    site.service = service.unwrap();
    site.bed.run_for(5 * SECOND);
    site.answer_all();
    assert_eq!(site.last_results(), vec![Ok(()); 100]);
}
