use tidings::call::{CallError, MAX_BODY, MAX_TIMEOUT};
use tidings::endpoint::Endpoint;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{ClientLimits, LinkState};

use super::{SECOND, Site, TIMEOUT};

fn has_link(bed: &mut Testbed, node: Host) -> bool {
    bed.with(node, |node, _| node.client().status().links[0].state) == LinkState::Up
}

#[test]
fn a_reply_waits_for_a_link() {
    let mut site = Site::new();
    site.call(1, TIMEOUT);
    site.bed.cut(site.pump);
    site.answer_all();
    site.bed.run_for(SECOND * 3 / 2);
    site.bed.restore(site.pump);
    assert_eq!(site.last_results(), [Ok(())]);
}

#[test]
fn replies_that_no_station_has_answered_are_sent_on_the_next_link() {
    // The link ends before the station has the first replies, or before its answers return.
    for lasts in [SECOND / 2, SECOND * 3 / 2] {
        let mut site = Site::new();
        site.call(40, TIMEOUT);
        site.bed.delay(site.pump, SECOND);
        site.answer_all();
        site.bed.run_for(lasts);
        site.bed.cut(site.pump);
        site.bed.restore(site.pump);
        assert_eq!(site.answers_lost(), 0);
        assert_eq!(site.last_results(), vec![Ok(()); 40]);
    }
}

#[test]
fn a_request_is_not_sent_on_the_next_link() {
    let mut site = Site::new();
    site.bed.delay(site.desk, SECOND);
    site.call(1, TIMEOUT);
    site.bed.cut(site.desk);
    site.bed.restore(site.desk);
    site.bed.run_for(TIMEOUT / 2);
    assert!(site.take_requests().is_empty());
    assert_eq!(site.last_results(), [Err(CallError::TimedOut)]);
}

#[test]
fn a_reply_that_one_station_refuses_waits_for_the_other() {
    let mut bed = Testbed::new(Setup::open().stations(2));
    let nodes @ [pump, desk] = [bed.add_node(), bed.add_node()];
    let (near, far) = (bed.station(0), bed.station(1));
    let mut site = Site::on(bed, nodes);
    site.call(1, TIMEOUT);
    site.bed.cut((near, far));
    site.bed.cut((desk, far));
    site.bed.run_for(5 * SECOND);
    site.bed.cut((pump, near));
    site.answer_all();
    site.bed.run_for(SECOND);
    assert_eq!(site.answers_lost(), 1);
    site.bed.restore((pump, near));
    assert_eq!(site.last_results(), [Ok(())]);
}

#[test]
fn a_reply_beyond_the_limit_is_refused_without_a_link_and_its_request_stays_open() {
    // The limit is 4 MiB, or a sixteenth of `held_bytes`. A reply is a little longer than its body.
    for (held_bytes, room) in [(1 << 30, 63), (8 << 20, 7)] {
        let (mut bed, mut limits) = (Testbed::open(), ClientLimits::default());
        let nodes @ [pump, _] = [bed.add_node(), bed.add_node()];
        limits.held_bytes = held_bytes;
        bed.restart_with(pump, |it| it.configure(|config| config.limits(limits)));
        let mut site = Site::on(bed, nodes);
        site.call(room + 1, TIMEOUT);
        site.bed.cut(pump);
        let (requests, body) = (site.take_requests(), vec![0; MAX_BODY]);
        for request in &requests[..room] {
            site.reply(request, &body).unwrap();
        }
        assert_eq!(
            site.reply(&requests[room], &body),
            Err(CallError::NoStation)
        );
        site.reply(&requests[room], b"short").unwrap();
        site.bed.restore(pump);
        assert_eq!(site.last_results(), vec![Ok(()); room + 1]);
    }
}

#[test]
fn replies_beyond_the_limit_end_with_their_link_and_are_counted() {
    let mut site = Site::new();
    site.call(70, TIMEOUT);
    site.bed.delay(site.pump, SECOND);
    for request in site.take_requests() {
        site.reply(&request, &vec![0; MAX_BODY]).unwrap();
    }
    site.bed.cut(site.pump);
    site.bed.restore(site.pump);
    assert_eq!(site.answers_lost(), 7);
    assert_eq!(site.last_results().iter().flatten().count(), 63);
}

#[test]
fn a_reply_waits_for_a_caller_that_reconnects_after_its_service() {
    let mut site = Site::new();
    site.call(1, TIMEOUT);
    site.bed.cut(site.pump);
    site.bed.cut(site.desk);
    site.answer_all();
    site.bed.run_for(3 * SECOND);
    site.bed.restore(site.pump);
    site.finish();
    let pump = site.pump;
    let is_linked = |bed: &mut Testbed| has_link(bed, pump);
    assert!(site.bed.run_until(TIMEOUT, is_linked));
    site.bed.restore(site.desk);
    assert_eq!(site.last_results(), [Ok(())]);
}

#[test]
fn a_reply_waits_only_briefly_for_a_caller_that_does_not_return() {
    let mut site = Site::new();
    site.call(1, TIMEOUT);
    site.bed.stop(site.desk);
    site.bed.restart(site.bed.station(0));
    site.answer_all();
    site.finish();
    // The outage lasts for at most 750 ms.
    assert!(!site.has_finished_within(SECOND));
    assert!(site.has_finished_within(4 * SECOND));
}

#[test]
fn finish_does_not_wait_for_a_station_that_was_absent_when_the_request_came() {
    let mut bed = Testbed::new(Setup::open().stations(3));
    let nodes = [bed.add_node(), bed.add_node()];
    let mut site = Site::on(bed, nodes);
    site.bed.stop(site.bed.station(2));
    site.bed.run_for(5 * SECOND);
    site.call(1, TIMEOUT);
    site.bed.stop(site.desk);
    site.answer_all();
    site.finish();
    assert!(site.has_finished_within(SECOND));
}

#[test]
fn a_link_that_leaves_a_reply_unanswered_ends_after_35_seconds() {
    // In the second case, the answer to a publication comes after the reply has left.
    for brings_more in [false, true] {
        let mut site = Site::new();
        site.call(1, MAX_TIMEOUT);
        let request = site.take_requests().remove(0);
        site.bed.delay(site.pump, SECOND);
        if brings_more {
            let submit = |node: &mut Endpoint, now| node.submit(now, "demo/a", &1);
            site.bed.with(site.pump, submit).unwrap();
        }
        site.bed.run_for(SECOND);
        site.reply(&request, b"").unwrap();
        site.bed.run_for(SECOND * 3 / 2);
        site.bed.delay(site.pump, MAX_TIMEOUT);
        let pump = site.pump;
        let has_ended = |bed: &mut Testbed| !has_link(bed, pump);
        assert!(!site.bed.run_until(30 * SECOND, has_ended));
        assert!(site.bed.run_until(7 * SECOND, has_ended));
        site.bed.cut(pump);
        site.bed.restore(pump);
        assert_eq!(site.results(), [Ok(())]);
    }
}
