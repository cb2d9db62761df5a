//! Plays random scripts against a client and the model, and compares them after each step and tick.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tidings::internal::node::{CallKind, FinishPhase, LineEvent, Offered, Op};
use tidings::{Action, Ticket};

use super::model::{Call, Model, Reply, Seen};
use super::{Driver, labelled};
use crate::common::ms;

/// Every wait and every limit is a multiple of this many ms.
const TICK: u64 = 250;
/// A `finish` with the default limit ends within this many ms, even if the station is silent.
const LONGEST_FINISH: u64 = 3_600_000;

/// A number in a step picks one of the calls to which the step applies.
#[derive(Clone, Copy, Debug)]
enum Step {
    Call(Call),
    Answer {
        pick: usize,
        is_routed: bool,
    },
    Wait(u64),
    Connect,
    /// The call, if any, comes before the driver has run the timers.
    Change(Change, Option<Call>),
    Abandon(usize),
    Finish(Option<u64>, bool),
    ResumeFinish,
    Close,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Cut,
    ToggleHold,
    Withdraw(usize),
}

fn call() -> impl Strategy<Value = Call> {
    use CallKind::{Endpoint, Enqueue, Send, Submit, SubmitNow};
    let kind = prop::sample::select(&[Enqueue, Endpoint, Send, Submit, SubmitNow][..]);
    let ttl = prop::option::weighted(0.2, prop::sample::select(&[1000, 4000, 45_000][..]));
    (kind, 0..2usize, any::<bool>(), ttl).prop_map(|(kind, topic, is_job, ttl)| Call {
        kind,
        topic,
        is_job,
        ttl,
    })
}

/// The steps that may come before and during `finish`.
fn event() -> impl Strategy<Value = Step> {
    let change = prop_oneof![
        Just(Change::Cut),
        Just(Change::ToggleHold),
        (0..8usize).prop_map(Change::Withdraw),
    ];
    let waits = &[250, 1000, 3000, 4500, 20_000, 45_000, 70_000][..];
    prop_oneof![
        6 => (0..4usize, prop::bool::weighted(0.8))
            .prop_map(|(pick, is_routed)| Step::Answer { pick, is_routed }),
        5 => prop::sample::select(waits).prop_map(Step::Wait),
        3 => Just(Step::Connect),
        4 => (change, prop::option::of(call())).prop_map(|(it, call)| Step::Change(it, call)),
        1 => (0..4usize).prop_map(Step::Abandon),
    ]
}

fn finish() -> impl Strategy<Value = Step> {
    let within = prop::option::of(prop::sample::select(&[0, 2000, 30_000, 200_000][..]));
    (within, prop::bool::weighted(0.2)).prop_map(|(within, delayed)| Step::Finish(within, delayed))
}

/// Calls and events, then a `finish`, and then further events.
fn script() -> impl Strategy<Value = Vec<Step>> {
    let before = prop_oneof![call().prop_map(Step::Call), event()];
    let after = prop_oneof![
        20 => event(),
        3 => finish(),
        2 => Just(Step::ResumeFinish),
        1 => call().prop_map(Step::Call),
        1 => Just(Step::Close),
    ];
    let steps = (
        prop::collection::vec(before, 0..50),
        finish(),
        prop::collection::vec(after, 0..12),
    );
    steps.prop_map(|(before, finish, after)| [before, vec![finish], after].concat())
}

/// What the driver and the station know about a call, without the model.
#[derive(Debug)]
struct History {
    call: Call,
    op: Option<Op>,
    ticket: Option<Ticket>,
    is_kept: bool,
    /// For each result, whether the call was published. A withdrawal counts as a result.
    results: Vec<bool>,
}

struct Run {
    driver: Driver,
    model: Model,
    /// By label.
    calls: Vec<History>,
    /// The labels in the order of their first arrival.
    arrivals: Vec<usize>,
}

impl Run {
    fn step(&mut self, step: Step) {
        let (now, client) = (self.driver.now(), &mut self.driver.client);
        match step {
            Step::Call(call) => self.call(call, false),
            Step::Answer { pick, is_routed } => {
                if let Some(&(_, label)) = choose(self.driver.unanswered.iter(), pick) {
                    self.answer(label, is_routed);
                }
            }
            Step::Wait(ms) => (0..ms / TICK).for_each(|_| self.tick()),
            Step::Connect => {
                if !self.model.is_closed && self.driver.connect() {
                    self.model.connect();
                }
            }
            Step::Change(change, call) => {
                let is_due = self.change(change);
                call.into_iter().for_each(|call| self.call(call, is_due));
            }
            Step::Abandon(pick) => {
                let sends =
                    (self.model.open.iter_mut()).filter(|it| it.call.kind == CallKind::Send);
                if let Some(send) = choose(sends, pick) {
                    send.is_abandoned = true;
                    client.abandon(self.calls[send.label].ticket.unwrap());
                }
            }
            Step::Finish(within, is_delayed) => {
                // `compare` takes the result as soon as there is one.
                let shares_result = client.finish(now, within.map(ms), is_delayed);
                assert_eq!(shares_result, !self.model.has_finished());
                self.model.finish(within, is_delayed);
            }
            Step::ResumeFinish => {
                client.resume_finish(now);
                self.model.resume_finish();
            }
            Step::Close => {
                client.close(now);
                self.driver.far = None;
                self.driver.unanswered.clear();
                self.model.close();
            }
        }
        self.settle();
    }

    fn call(&mut self, call: Call, is_due: bool) {
        let label = self.calls.len();
        let mut request = labelled(call.topic, label);
        if call.is_job {
            request = request.one();
        }
        if let Some(ttl) = call.ttl {
            request = request.ttl(ms(ttl));
        }
        let (reply, op, ticket) = match self.driver.line_up(request, call.kind) {
            Ok(Offered::Taken(op, ticket)) => (Reply::Taken, Some(op), Some(ticket)),
            Ok(Offered::Waiting(op)) => (Reply::Waiting, Some(op), None),
            Ok(Offered::Kept(op)) => (Reply::Kept, Some(op), None),
            Err(reason) => (Reply::Refused(reason), None, None),
        };
        assert_eq!(reply, self.model.call(label, call, is_due), "call {label}");
        let has_result = matches!(reply, Reply::Taken | Reply::Refused(_));
        self.calls.push(History {
            call,
            op,
            ticket,
            is_kept: reply == Reply::Kept,
            results: Vec::from_iter(has_result.then_some(ticket.is_some())),
        });
    }

    /// Returns false if the change does not apply.
    fn change(&mut self, change: Change) -> bool {
        match change {
            Change::Cut if self.driver.far.is_none() => return false,
            Change::Cut => {
                self.driver.cut();
                self.model.cut();
            }
            Change::ToggleHold => {
                self.model.is_held ^= true;
                self.driver.client.hold_line(self.model.is_held);
            }
            Change::Withdraw(pick) => {
                // A caller may also give up just after its call has left the line.
                let may_withdraw =
                    |it: &History| it.op.is_some() && it.call.has_caller() && !it.is_kept;
                let newest = self.calls.iter_mut().enumerate().rev();
                let Some((label, it)) = choose(newest.filter(|(_, it)| may_withdraw(it)), pick)
                else {
                    return false;
                };
                let request = self.driver.client.withdraw(it.op.unwrap());
                assert_eq!(request.is_some(), self.model.withdraw(label));
                it.results.extend(request.map(|_| false));
            }
        }
        true
    }

    fn answer(&mut self, label: usize, is_routed: bool) {
        self.driver.answer(label, is_routed);
        self.model.answer(label, is_routed);
    }

    /// Also stops a millisecond before the tick, so that a deadline cannot come early.
    fn tick(&mut self) {
        for ms in [TICK - 1, 1] {
            self.model.now += ms;
            self.settle();
        }
    }

    /// The station answers a publication with a time to live at once, because the rules that end
    /// the wait for such an answer are not those of the line.
    fn settle(&mut self) {
        loop {
            self.driver.move_to(self.model.now);
            let phase = self.driver.client.finish_phase();
            self.model.run(phase == Some(FinishPhase::Ended));
            self.compare();
            let mut labels = self.driver.unanswered.iter().map(|(_, label)| *label);
            match labels.find(|label| self.calls[*label].call.ttl.is_some()) {
                Some(label) => self.answer(label, true),
                None => return,
            }
        }
    }

    fn compare(&mut self) {
        let (seen, now) = (self.observe(), self.driver.ms);
        assert_eq!(seen, std::mem::take(&mut self.model.seen), "at {now} ms");
        let (client, model) = (&mut self.driver.client, &self.model);
        let has_link = self.driver.far.is_some();
        assert_eq!(has_link, model.unanswered.is_some(), "at {now} ms");
        let all = model.waiting.iter().chain(&model.open);
        let open = all.filter(|it| it.call.is_submission()).count();
        assert_eq!(client.open_submissions(), open, "at {now} ms");
        let result = client.poll_finish();
        assert_eq!(result.is_some(), model.has_finished(), "at {now} ms");
        let failed = result.map_or_else(|| client.submissions().1, Result::err);
        let failed = failed.map_or((0, 0), |it| (it.refused, it.unknown));
        assert_eq!(failed, (model.refused, model.unknown), "at {now} ms");
    }

    fn observe(&mut self) -> Seen {
        let mut seen = Seen {
            sent: self.driver.sent(),
            ..Seen::default()
        };
        for label in &seen.sent {
            if !self.arrivals.contains(label) {
                self.arrivals.push(*label);
            }
        }
        for event in self.driver.events() {
            match event {
                LineEvent::Left(op, _, result) => {
                    let label = self.calls.iter().position(|it| it.op == Some(op)).unwrap();
                    let result = result.map_err(|refused| refused.reason);
                    self.calls[label].ticket = result.ok();
                    self.calls[label].results.push(result.is_ok());
                    seen.left.push((label, result.map(drop)));
                }
                LineEvent::Finished(_) => seen.finished += 1,
                LineEvent::Stalled(..) => {}
                LineEvent::Epoch(_) => panic!("the client keeps no epochs"),
            }
        }
        while let Some(action) = self.driver.client.poll_action() {
            match action {
                Action::Settle { ticket, outcome } => {
                    let label = self.calls.iter().position(|it| it.ticket == Some(ticket));
                    assert_eq!(seen.outcomes.insert(label.unwrap(), outcome), None);
                }
                Action::Close { .. } if self.driver.far.is_some() => self.driver.cut(),
                _ => {}
            }
        }
        seen
    }

    /// Checks the promises that need no model, once `finish` has ended.
    fn check_histories(&self) {
        for (label, it) in self.calls.iter().enumerate() {
            assert_eq!(it.results.len(), usize::from(!it.is_kept), "call {label}");
            let has_arrived = self.arrivals.contains(&label);
            assert!(!has_arrived || it.results != [false], "call {label}");
        }
        let mut newest = BTreeMap::new();
        for label in &self.arrivals {
            let Call { topic, is_job, .. } = self.calls[*label].call;
            assert!(newest.insert((topic, is_job), label) < Some(label));
        }
    }
}

fn choose<T>(candidates: impl Iterator<Item = T>, pick: usize) -> Option<T> {
    let mut candidates = Vec::from_iter(candidates);
    let index = pick.checked_rem(candidates.len())?;
    Some(candidates.swap_remove(index))
}

fn play(window: usize, script: &[Step]) {
    let mut run = Run {
        driver: Driver::new(window),
        model: Model::new(window),
        calls: Vec::new(),
        arrivals: Vec::new(),
    };
    run.settle();
    script.iter().for_each(|step| run.step(*step));
    if run.model.is_held {
        run.step(Step::Change(Change::ToggleHold, None));
    }
    run.step(Step::ResumeFinish);
    let limit = run.model.now + LONGEST_FINISH;
    while !run.model.has_finished() {
        assert!(run.model.now < limit, "`finish` does not end");
        run.tick();
    }
    run.check_histories();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn calls_wait_and_finish_ends_as_in_a_plain_list(window in 1..5usize, script in script()) {
        play(window, &script);
    }
}
