use tidings::call::{CallError, MAX_TIMEOUT};

use super::{SECOND, Site, TIMEOUT};

impl Site {
    /// Suspends the pump. The `call` reaches its queue before that, or else waits in its socket.
    fn sleep(&mut self, seconds: u32, is_queued: bool, call: impl FnOnce(&mut Self)) {
        if is_queued {
            call(self);
            self.bed.suspend(self.pump);
        } else {
            self.bed.suspend(self.pump);
            call(self);
        }
        self.bed.run_for(seconds * SECOND);
        self.bed.wake(self.pump);
    }
}

#[test]
fn a_service_gets_no_request_that_has_expired_during_its_sleep() {
    for (seconds, is_queued) in [(60, false), (8 * 3600, true)] {
        let mut site = Site::new();
        site.sleep(seconds, is_queued, |site| site.call(1, 2 * SECOND));
        assert!(site.take_requests().is_empty());
        assert_eq!(site.last_results(), [Err(CallError::TimedOut)]);
    }
}

#[test]
fn a_request_that_outlasts_a_sleep_has_only_the_rest_of_its_time() {
    for is_queued in [false, true] {
        let mut site = Site::new();
        site.sleep(20, is_queued, |site| site.call(1, MAX_TIMEOUT));
        let request = site.take_requests().remove(0);
        let left = request
            .deadline
            .saturating_since(site.bed.now(site.pump).mono);
        assert_eq!(left, MAX_TIMEOUT - 20 * SECOND);
        site.reply(&request, b"").unwrap();
        assert_eq!(site.last_results(), [Ok(())]);
    }
}

#[test]
fn a_caller_whose_clock_is_behind_gets_busy_after_a_sleep_and_can_retry() {
    for is_queued in [false, true] {
        let mut site = Site::new();
        site.bed.step_clock(site.desk, -120_000);
        site.sleep(12, is_queued, |site| site.call(1, TIMEOUT));
        site.call(1, TIMEOUT);
        site.answer_all();
        assert_eq!(site.last_results(), [Err(CallError::Busy), Ok(())]);
    }
}

#[test]
fn a_hosted_distributor_answers_whatever_has_arrived_during_its_sleep() {
    let mut site = Site::with_distributor();
    site.bed.step_clock(site.desk, -120_000);
    site.sleep(12, false, Site::call_distributor);
    assert!(matches!(site.results()[..], [Err(CallError::Failed(_))]));
}
