//! A job stays with its sender until a worker has it. The scripted stations hold jobs.

use tidings::code::PublishRefusal::{NoWorker, QueueFull, Unconfirmed, WorkerRefused};
use tidings::internal::node::{CallKind, LineEvent, Offered};
use tidings::wire::{Goodbye, capability};
use tidings::{Sources, Subscribe};

use super::*;

/// How long a station holds a job for which no worker asks.
const HOLD_MS: u64 = 2000;

fn job() -> Publish {
    on(TOPIC).one()
}

fn holding() -> Publisher {
    let mut sender = Publisher::new(|config| config);
    sender.connect_holding(0);
    sender
}

fn holding_worker() -> Publisher {
    let mut sender = holding();
    let worker = Subscribe::new(realm(), TOPIC, Sources::Open).worker();
    sender.client.subscribe(at(0), worker).unwrap();
    let far = sender.links[0].as_mut().unwrap();
    far.accept(&mut sender.client, at(0), 1);
    sender
}

impl Publisher {
    fn connect_holding(&mut self, station: usize) {
        let (key, station_ref) = (signer(100 + station as u64), StationRef(station as u16));
        let far = Far::answer_as(&mut self.client, at(self.ms), key, station_ref, |link| {
            link.capabilities |= capability::BATCH | capability::JOBS
        });
        self.links[station] = Some(far);
    }

    fn tell(&mut self, station: usize, frame: &Frame<'_>) {
        let far = self.links[station].as_mut().unwrap();
        _ = far.frame(&mut self.client, at(self.ms), frame).unwrap();
    }

    fn line_up(&mut self, request: Publish, kind: CallKind) -> Result<Offered, Refusal> {
        let offered = self.client.line_up(at(self.ms), request, kind);
        offered.map_err(|refused| refused.reason)
    }

    fn submit(&mut self, count: usize) {
        for _ in 0..count {
            let offered = self.line_up(job(), CallKind::Submit);
            assert!(matches!(offered, Ok(Offered::Kept(_) | Offered::Taken(..))));
        }
    }

    /// The first station holds all jobs that it gets, and then refuses them.
    fn hold(&mut self, rounds: u64) {
        for _ in 0..rounds {
            self.sent(0);
            self.wait(HOLD_MS);
            self.answer(0, self.requests[0].len(), Some(QueueFull));
            self.wait(0);
        }
    }

    /// A worker takes the oldest job. Returns its number.
    fn take(&mut self) -> u64 {
        self.sent(0);
        let (_, seq, _) = self.requests[0][0];
        self.answer(0, 1, None);
        seq
    }

    /// The first station has no worker for this time, or until a job fails.
    fn lack_workers(&mut self, ms: u64) -> Vec<Outcome> {
        for _ in 0..ms / 100 {
            self.sent(0);
            for (id, ..) in std::mem::take(&mut self.requests[0]) {
                let (limit, reason, outcome) = (None, None, OutcomeCode::NoSubscriber);
                let answer = Published {
                    id,
                    limit,
                    reason,
                    outcome,
                    subscribers: 0,
                };
                self.tell(0, &Frame::Published(answer));
            }
            match self.outcomes() {
                none if none.is_empty() => self.wait(100),
                outcomes => return outcomes,
            }
        }
        Vec::new()
    }

    fn warnings(&mut self) -> Vec<Refusal> {
        let cause = |event| match event {
            LineEvent::Stalled(cause, _) => Some(cause),
            _ => None,
        };
        let events = std::iter::from_fn(|| self.client.poll_line());
        events.filter_map(cause).collect()
    }

    /// The number of refused submissions, and of unknown ones.
    fn failures(&self) -> (u64, u64) {
        let (_, failed) = self.client.submissions();
        failed.map_or((0, 0), |it| (it.refused, it.unknown))
    }
}

fn busy(waits_for_itself: bool) -> Refusal {
    Refusal::WorkersBusy { waits_for_itself }
}

#[test]
fn a_held_job_returns_at_once_and_one_that_was_refused_at_once_after_a_pause() {
    let mut sender = holding();
    sender.request(job()).unwrap();
    sender.hold(1);
    assert_eq!(sender.sent(0), [1]);
    for refusal in [QueueFull, Draining] {
        sender.answer(0, 1, Some(refusal));
        sender.wait(499);
        assert_eq!(sender.sent(0), NONE);
        sender.wait(1);
        assert_eq!(sender.sent(0), [1]);
    }
    sender.answer(0, 1, None);
    assert_eq!(sender.outcomes(), [ROUTED]);
}

#[test]
fn a_refused_job_tries_each_station_in_turn() {
    let mut sender = holding();
    (1..3).for_each(|station| sender.connect_holding(station));
    sender.request(job()).unwrap();
    for station in [0, 1, 2, 0] {
        let sent = [0, 1, 2].map(|it| sender.sent(it).len());
        assert_eq!(sent, [0, 1, 2].map(|it| usize::from(it == station)));
        sender.answer(station, 1, Some(QueueFull));
        sender.wait(500);
    }
}

#[test]
fn a_job_that_a_worker_may_have_seen_is_never_resent() {
    let answers = [
        (Some(Unconfirmed), Outcome::Unknown),
        (Some(WorkerRefused), Outcome::Refused(WorkerRefused)),
        (None, Outcome::Unknown),
    ];
    for (answer, outcome) in answers {
        let mut sender = holding();
        sender.request(job()).unwrap();
        sender.hold(1);
        assert_eq!(sender.sent(0), [1]);
        sender.connect_holding(1);
        match answer {
            Some(_) => sender.answer(0, 1, answer),
            None => sender.cut(0),
        }
        sender.wait(1000);
        assert_eq!((sender.outcomes(), sender.sent(1)), (vec![outcome], vec![]));
    }
}

#[test]
fn only_a_draining_station_that_holds_jobs_returns_them_with_its_goodbye() {
    let (draining, other) = (CloseReason::Draining, CloseReason::Normal);
    for (holds, reason) in [(true, draining), (true, other), (false, draining)] {
        let mut sender = Publisher::new(|config| config);
        match holds {
            true => sender.connect_holding(0),
            false => sender.connect(0),
        }
        sender.request(job()).unwrap();
        assert_eq!(sender.sent(0), [1]);
        sender.tell(0, &Frame::Goodbye(Goodbye { detail: "", reason }));
        sender.cut(0);
        sender.connect_holding(0);
        sender.wait(500);
        let expected = match holds && reason == draining {
            true => (vec![1], vec![]),
            false => (vec![], vec![Outcome::Unknown]),
        };
        assert_eq!((sender.sent(0), sender.outcomes()), expected);
    }
}

#[test]
fn a_job_that_no_worker_takes_waits_for_its_last_refusal() {
    for (resend_for, rounds) in [(0, 0), (11, 5)] {
        let mut sender = Publisher::new(|config| config.resend_for(secs(resend_for)));
        sender.connect_holding(0);
        sender.request(job()).unwrap();
        sender.hold(rounds);
        assert_eq!(sender.sent(0), [1]);
        sender.wait(7000);
        assert_eq!(sender.outcomes(), []);
        sender.answer(0, 1, Some(QueueFull));
        assert_eq!(sender.outcomes(), [Outcome::Refused(QueueFull)]);
    }
}

#[test]
fn a_job_waits_ten_seconds_only_for_a_worker_that_its_sender_has_seen() {
    let refused = [Outcome::Refused(NoWorker)];
    let mut sender = holding();
    sender.request(job()).unwrap();
    assert_eq!(sender.lack_workers(100), refused);

    sender.request(job()).unwrap();
    sender.take();
    assert_eq!(sender.outcomes(), [ROUTED]);
    // Neither an idle sender nor an outage uses the time up.
    sender.wait(20_000);
    sender.request(job()).unwrap();
    assert_eq!(sender.lack_workers(4100), []);
    sender.cut(0);
    sender.wait(20_000);
    sender.connect_holding(0);
    assert_eq!(sender.lack_workers(4000), []);
    assert_eq!(sender.lack_workers(2000), refused);

    sender.request(job()).unwrap();
    assert_eq!(sender.lack_workers(100), refused);
}

#[test]
fn a_station_that_holds_no_jobs_gets_them_without_a_window_and_only_once() {
    let mut sender = Publisher::connected();
    (0..100).for_each(|_| sender.request(job()).unwrap());
    assert_eq!(sender.sent(0).len(), 100);
    sender.answer(0, 100, Some(QueueFull));
    assert_eq!(sender.outcomes(), [Outcome::Refused(QueueFull); 100]);
}

#[test]
fn a_topic_has_32_open_jobs_and_gets_further_ones_in_halves() {
    let mut sender = holding();
    sender.submit(100);
    assert_eq!(sender.sent(0), Vec::from_iter(1..=32));
    sender.answer(0, 15, None);
    assert_eq!(sender.sent(0), NONE);
    sender.answer(0, 1, None);
    assert_eq!(sender.sent(0), Vec::from_iter(33..=48));
}

#[test]
fn waiting_jobs_block_neither_other_facts_nor_the_jobs_of_another_topic() {
    let mut sender = holding();
    for pool in 0..20 {
        for _ in 0..50 {
            let job = on(&format!("jobs/{pool}")).one();
            sender.line_up(job, CallKind::Submit).unwrap();
        }
    }
    sender.hold(30);
    for request in [on("jobs/0"), on(OTHER_TOPIC), on(OTHER_TOPIC).one()] {
        let offered = sender.line_up(request, CallKind::Send);
        assert!(matches!(offered, Ok(Offered::Taken(..))), "{offered:?}");
    }
    assert_eq!(sender.failures(), (0, 0));
}

#[test]
fn the_line_keeps_a_bounded_number_of_jobs_and_more_for_a_worker() {
    for (mut sender, kept) in [(holding(), 1024), (holding_worker(), 65_536)] {
        sender.submit(32 + kept);
        let refused = sender.line_up(job(), CallKind::SubmitNow).err();
        assert_eq!(refused, Some(Refusal::WouldBlock));
        let offered = sender.line_up(job(), CallKind::Submit);
        assert!(matches!(offered, Ok(Offered::Waiting(_))));
    }
}

#[test]
fn a_worker_that_needs_twenty_seconds_for_each_job_gets_a_hundred_fresh_ones_once() {
    let mut sender = holding();
    sender.submit(100);
    sender.client.finish(at(0), None, false);
    let mut taken = Vec::new();
    for _ in 0..100 {
        sender.hold(10);
        // `wait` has just resent the jobs, and `sent` checks their dates.
        taken.push(sender.take());
    }
    taken.sort_unstable();
    assert_eq!(taken, Vec::from_iter(1..=100));
    assert_eq!(sender.client.poll_finish(), Some(Ok(())));
}

#[test]
fn a_job_with_a_time_to_live_is_not_signed_again() {
    let mut sender = Publisher::new(|config| config.resend_for(secs(3600)));
    sender.connect_holding(0);
    sender.request(job().ttl(secs(400))).unwrap();
    sender.sent(0);
    let signed = sender.requests[0][0].2.clone();
    sender.hold(199);
    sender.sent(0);
    assert_eq!(sender.requests[0][0].2, signed);
    sender.hold(1);
    assert_eq!(sender.outcomes(), [Outcome::Refused(QueueFull)]);
}

#[test]
fn all_waiting_jobs_are_refused_soon_if_no_worker_takes_any() {
    let mut sender = holding();
    sender.submit(500);
    sender.hold(49);
    assert_eq!(sender.failures(), (0, 0));
    sender.hold(2);
    assert_eq!(sender.failures(), (500, 0));
    let text = sender.client.submissions().1.unwrap().to_string();
    assert!(text.contains("all workers are busy"), "{text}");
}

#[test]
fn closing_refuses_the_jobs_that_busy_workers_have_not_taken() {
    for (within, rounds) in [(None, 30), (Some(secs(7)), 4)] {
        let mut sender = holding();
        sender.submit(100);
        sender.hold(1);
        sender.sent(0);
        sender.wait(1000);
        sender.client.finish(at(sender.ms), within, false);
        sender.answer(0, 32, Some(QueueFull));
        sender.wait(0);
        sender.hold(rounds);
        let failed = sender.client.poll_finish().unwrap().unwrap_err();
        assert_eq!((failed.refused, failed.unknown), (100, 0));
    }
}

#[test]
fn the_only_warning_names_the_busy_workers_and_advises_submit_to_one_that_waits() {
    let senders = [
        (holding(), CallKind::Send, false),
        (holding_worker(), CallKind::Submit, false),
        (holding_worker(), CallKind::Send, true),
    ];
    for (mut sender, kind, waits_for_itself) in senders {
        (0..40).for_each(|_| _ = sender.line_up(job(), kind).unwrap());
        sender.hold(10);
        sender.take();
        sender.hold(10);
        assert_eq!(sender.warnings(), [busy(waits_for_itself)]);
    }
    assert!(busy(true).to_string().contains("submit"));
}

#[test]
fn a_station_that_is_silent_about_a_job_causes_the_usual_warning() {
    let mut sender = holding();
    sender.line_up(job(), CallKind::Send).unwrap();
    sender.wait(5000);
    assert_eq!(sender.warnings(), []);
    sender.wait(1000);
    assert_eq!(sender.warnings(), [Refusal::NoStation]);
}

#[test]
fn a_job_that_needs_a_single_signature_takes_no_held_one_along() {
    let mut sender = Publisher::new(|config| config.batches(Batches::Accept));
    sender.connect_holding(0);
    sender.submit(2);
    assert_eq!(sender.sent(0), [1, 2]);
    let (id, ..) = sender.requests[0].remove(0);
    sender.tell(0, &Frame::SignSingly(id));
    assert_eq!(sender.sent(0), [1]);
}
