use tidings::Duration;
use tidings::call::{Call, CallError, MAX_BODY, MAX_TIMEOUT};
use tidings::testbed::Testbed;

use super::{SECOND, Site, TIMEOUT, realm};

const ONE_WAY: Duration = Duration::from_millis(150);

#[test]
fn finish_delivers_every_reply_on_a_distant_link() {
    // The long replies exceed what a node would keep without a link.
    for len in [8, MAX_BODY] {
        let mut site = Site::new();
        site.call(100, TIMEOUT);
        site.bed.delay(site.pump, ONE_WAY);
        for request in site.take_requests() {
            site.reply(&request, &vec![0; len]).unwrap();
        }
        site.finish();
        assert!(site.has_finished_within(TIMEOUT / 2));
        assert_eq!(site.last_results(), vec![Ok(()); 100]);
    }
}

#[test]
fn finish_refuses_unread_requests_and_further_services() {
    let mut site = Site::new();
    site.call(50, TIMEOUT);
    site.bed.delay(site.pump, ONE_WAY);
    site.finish();
    assert!(site.take_requests().is_empty());
    let served = site
        .bed
        .with(site.pump, |node, now| node.serve(now, realm(), "other"));
    assert_eq!(served, Err(CallError::Closed));
    assert_eq!(site.last_results(), vec![Err(CallError::NoResponder); 50]);
}

#[test]
fn finish_waits_for_a_reply_that_is_given_meanwhile_and_then_fails_a_held_request() {
    let mut site = Site::new();
    site.call(3, TIMEOUT);
    let requests = site.take_requests();
    site.bed.delay(site.pump, ONE_WAY);
    site.reply(&requests[0], b"").unwrap();
    site.finish();
    site.bed.run_for(ONE_WAY);
    site.bed.cut(site.pump);
    site.reply(&requests[1], b"").unwrap();
    site.bed.restore(site.pump);
    assert!(site.has_finished_within(5 * SECOND));
    assert_eq!(site.reply(&requests[2], b""), Err(CallError::Closed));
    let failed = CallError::Failed("the node has closed before its handler replied".into());
    assert_eq!(site.last_results(), [Ok(()), Ok(()), Err(failed)]);
}

#[test]
fn finish_waits_for_a_link_until_the_deadline_of_a_reply_and_at_most_a_minute() {
    for (timeout, wait) in [(TIMEOUT, TIMEOUT), (MAX_TIMEOUT, 60 * SECOND)] {
        let mut site = Site::new();
        site.call(1, timeout);
        site.bed.cut(site.pump);
        site.answer_all();
        site.finish();
        assert!(!site.has_finished_within(wait - SECOND));
        assert!(site.has_finished_within(3 * SECOND));
        assert_eq!(site.answers_lost(), 1);
        assert_eq!(site.last_results(), [Err(CallError::TimedOut)]);
    }
}

#[test]
fn finish_does_not_wait_for_a_caller_that_has_gone() {
    let mut site = Site::new();
    site.call(1, TIMEOUT);
    site.bed.stop(site.desk);
    site.answer_all();
    site.finish();
    assert!(site.has_finished_within(SECOND));
    assert_eq!(site.answers_lost(), 1);
}

#[test]
fn close_waits_for_no_reply() {
    let mut site = Site::new();
    site.call(1, TIMEOUT);
    site.bed.cut(site.pump);
    site.answer_all();
    site.bed.with(site.pump, |node, now| node.close(now));
    assert!(site.has_finished_within(SECOND));
    site.bed.restore(site.pump);
    assert_eq!(site.last_results(), [Err(CallError::TimedOut)]);
}

impl Site {
    /// The pump also hosts the distributor.
    pub(super) fn with_distributor() -> Self {
        let mut bed = Testbed::private("demo/acme");
        let nodes = [bed.distributor(), bed.invite("desk")];
        Self::on(bed, nodes)
    }

    /// Sends an empty request for keys, which a distributor that reads it answers with `Failed`.
    pub(super) fn call_distributor(&mut self) {
        let call = Call::new(realm(), self.bed.id(self.pump), "acme/group_keys_v1", "");
        let id = self.bed.with(self.desk, |node, now| node.call(now, &call));
        self.calls.push(id.unwrap());
    }
}

#[test]
fn a_hosted_distributor_serves_during_finish() {
    let mut site = Site::with_distributor();
    site.call(1, TIMEOUT);
    site.bed.delay(site.pump, SECOND);
    site.answer_all();
    site.finish();
    site.call_distributor();
    assert!(matches!(
        site.results()[..],
        [Ok(()), Err(CallError::Failed(_))]
    ));
}

#[test]
fn the_answer_of_a_hosted_distributor_neither_waits_for_a_link_nor_delays_finish() {
    let mut site = Site::with_distributor();
    site.bed.delay(site.pump, SECOND);
    site.call_distributor();
    site.bed.run_for(SECOND + ONE_WAY);
    site.bed.cut(site.pump);
    site.finish();
    assert!(site.has_finished_within(SECOND));
    assert_eq!(site.results(), [Err(CallError::TimedOut)]);
}
