//! Single rules of the line and of `finish`.

use tidings::internal::node::{CallKind, LineEvent, Offered};
use tidings::{Duration, Publish, Refusal};

use super::{Driver, RESEND, labelled};
use crate::common::{ms, secs};

fn connected(window: usize) -> Driver {
    let mut driver = Driver::new(window);
    assert!(driver.connect());
    driver
}

fn fact(label: usize) -> Publish {
    labelled(0, label)
}

fn job(topic: usize, label: usize) -> Publish {
    labelled(topic, label).one()
}

impl Driver {
    fn wait(&mut self, ms: u64) {
        self.move_to(self.ms + ms);
    }

    /// The station reads meanwhile, and so answers the client's probes.
    fn wait_with_link(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.sent();
            self.wait(1000);
        }
    }

    /// Makes a call that must not be refused, and runs the timers.
    fn call(&mut self, request: Publish, kind: CallKind) {
        self.line_up(request, kind).unwrap();
        self.wait(0);
    }

    fn finish(&mut self, within: Option<Duration>) {
        assert!(self.client.finish(self.now(), within, false));
    }

    fn failures(&mut self) -> Vec<Refusal> {
        let failure = |event| match event {
            LineEvent::Left(_, _, Err(refused)) => Some(refused.reason),
            _ => None,
        };
        self.events().into_iter().filter_map(failure).collect()
    }

    /// The cause and the limit of each new warning.
    fn warnings(&mut self) -> Vec<(Refusal, Duration)> {
        let warning = |event| match event {
            LineEvent::Stalled(cause, limit) => Some((cause, limit)),
            _ => None,
        };
        self.events().into_iter().filter_map(warning).collect()
    }
}

#[test]
fn the_oldest_call_of_all_tracks_goes_first() {
    let mut driver = connected(1);
    let requests = [fact(0), fact(1), job(0, 2), fact(3), job(1, 4), job(0, 5)];
    for request in requests {
        driver.call(request, CallKind::Send);
    }
    for label in 0..6 {
        assert_eq!(driver.sent(), [label]);
        driver.answer(label, true);
    }
}

/// The line has 32 tracks before the jobs of different topics share one.
#[test]
fn the_jobs_of_a_topic_need_only_one_track() {
    let mut driver = connected(4);
    driver.client.hold_line(true);
    (0..40).for_each(|label| driver.call(job(0, label), CallKind::Send));
    driver.call(job(1, 40), CallKind::Send);
    driver.client.hold_line(false);
    driver.wait(0);
    assert_eq!(driver.sent(), [0, 1, 40]);
}

#[test]
fn a_long_line_that_moves_fails_nobody() {
    let mut driver = connected(1);
    (0..4).for_each(|label| driver.call(fact(label), CallKind::Send));
    for label in 0..4 {
        assert_eq!(driver.sent(), [label]);
        driver.wait_with_link(60);
        driver.answer(label, true);
    }
}

#[test]
fn a_fact_waits_for_room_thirty_seconds_longer_than_the_client_resends() {
    let mut driver = connected(1);
    for request in [job(0, 0), job(0, 1), fact(2)] {
        driver.call(request, CallKind::Send);
    }
    driver.wait_with_link(60);
    // A job that replaces a refused one is no progress.
    driver.answer(0, false);
    driver.wait_with_link(39);
    driver.wait(999);
    assert_eq!(driver.failures(), []);
    driver.wait(1);
    assert_eq!(driver.failures(), [Refusal::WouldBlock]);
}

#[test]
fn a_call_that_leaves_the_line_makes_room_for_another_without_a_caller() {
    let mut driver = connected(1);
    (0..2).for_each(|label| driver.call(fact(label), CallKind::SubmitNow));
    let refused = driver.line_up(fact(2), CallKind::SubmitNow).unwrap_err();
    assert_eq!((refused, driver.sent()), (Refusal::WouldBlock, vec![0]));
    driver.answer(0, true);
    let offered = driver.line_up(fact(2), CallKind::SubmitNow);
    assert!(matches!(offered, Ok(Offered::Kept(_))), "{offered:?}");
}

#[test]
fn held_calls_leave_as_soon_as_the_driver_releases_the_line() {
    let mut driver = connected(2);
    driver.client.hold_line(true);
    (0..2).for_each(|label| driver.call(fact(label), CallKind::Send));
    assert_eq!(driver.sent(), [0; 0]);
    driver.client.hold_line(false);
    driver.wait(0);
    assert_eq!(driver.sent(), [0, 1]);
}

#[test]
fn finish_ends_at_once_if_nothing_is_open() {
    for mut driver in [Driver::new(1), connected(1)] {
        driver.finish(None);
        assert_eq!(driver.client.poll_finish(), Some(Ok(())));
    }
}

#[test]
fn finish_counts_what_is_left_at_its_deadline_as_failed() {
    let mut driver = connected(1);
    (0..2).for_each(|label| driver.call(fact(label), CallKind::SubmitNow));
    driver.finish(Some(secs(2)));
    driver.wait(1999);
    assert_eq!(driver.client.poll_finish(), None);
    driver.wait(1);
    let failed = driver.client.poll_finish().unwrap().unwrap_err();
    assert_eq!((failed.refused, failed.unknown), (1, 1));
}

#[test]
fn finish_waits_for_an_endpoints_call_in_the_line_even_without_a_link() {
    let mut driver = Driver::new(1);
    driver.call(fact(0), CallKind::Send);
    driver.call(fact(1), CallKind::Endpoint);
    driver.finish(None);
    driver.wait(10_000);
    assert_eq!(driver.client.poll_finish(), None);
    assert!(driver.connect());
    for label in 0..2 {
        assert_eq!(driver.sent(), [label]);
        driver.answer(label, true);
    }
    assert_eq!(driver.client.poll_finish(), Some(Ok(())));
}

#[test]
fn finish_warns_once_after_a_second_and_names_its_limit() {
    for (within, limit) in [(None, secs(60)), (Some(secs(20)), secs(20))] {
        let mut driver = connected(1);
        driver.call(fact(0), CallKind::Submit);
        driver.finish(within);
        driver.wait(999);
        assert_eq!(driver.warnings(), []);
        driver.wait(1);
        assert_eq!(driver.warnings(), [(Refusal::NoStation, limit)]);
        driver.wait(10_000);
        assert_eq!(driver.warnings(), []);
    }
}

#[test]
fn a_job_without_a_link_causes_its_warning_as_soon_as_a_fact_does() {
    for request in [fact(0), job(0, 0)] {
        let mut driver = Driver::new(1);
        driver.call(request, CallKind::Send);
        driver.wait(999);
        assert_eq!(driver.warnings(), []);
        driver.wait(1);
        assert_eq!(driver.warnings(), [(Refusal::NoStation, ms(RESEND))]);
    }
}
