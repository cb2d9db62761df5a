//! Receipts, redelivery and dead letters.

use std::time::{Duration, Instant};

use tidings_hub::{AckMode, Error, Mode, NackReason, OnLag, Outcome, Receipt, Tracking};

use crate::{TIMEOUT, drain, fill, message, topic};

const FOR_AN_HOUR: Tracking = Tracking::new(8, Duration::from_secs(3600));

fn outcome(receipt: &mut Receipt<u64>) -> Option<Outcome> {
    receipt.blocking_wait(Duration::ZERO)
}

#[test]
fn ack_mode_all_waits_for_everyone_who_was_subscribed() {
    let failures = [
        NackReason::Failed("no".into()),
        NackReason::Left,
        NackReason::Lagged,
    ];
    for expected in failures
        .map(Outcome::Nack)
        .into_iter()
        .chain([Outcome::Ack])
    {
        let topic = topic(Mode::Broadcast, 1, |options| {
            (options.ack_mode, options.on_lag) = (AckMode::All, OnLag::Disconnect)
        });
        let [mut one, mut two] = [(); 2].map(|()| topic.subscribe().unwrap());
        let mut receipt = topic.tracked(FOR_AN_HOUR).try_publish(1).unwrap();
        let _late = topic.subscribe().unwrap();
        assert!(message(&mut one).tracked && message(&mut two).tracked);
        one.ack(1).unwrap();
        assert_eq!(outcome(&mut receipt), None);
        match &expected {
            Outcome::Ack => two.ack(1).unwrap(),
            Outcome::Nack(NackReason::Left) => drop(two),
            Outcome::Nack(NackReason::Lagged) => {
                fill(&topic, [2, 3]);
                drain(&mut two);
            }
            _ => two.nack(1, "no").unwrap(),
        }
        assert_eq!(one.ack(1), Err(Error::NotTracked));
        assert_eq!(outcome(&mut receipt), Some(expected));
        assert_eq!(topic.status().late_answers, 1);
    }
}

#[test]
fn a_message_without_subscribers_is_nacked_immediately() {
    for mode in [AckMode::First, AckMode::All, AckMode::AtLeast(1)] {
        let topic = topic(Mode::Mixed, 1, |options| options.ack_mode = mode);
        let mut receipt = topic.tracked(FOR_AN_HOUR).try_publish(1).unwrap();
        let expected = Outcome::Nack(NackReason::NoSubscribers);
        assert_eq!(outcome(&mut receipt), Some(expected));
    }
}

#[test]
fn a_released_message_is_retried_and_keeps_its_reason() {
    let topic = topic(Mode::Mixed, 1, |options| {
        options.redelivery_delay = Duration::from_millis(1)
    });
    let (mut worker, _silent) = (topic.join("g").unwrap(), topic.subscribe().unwrap());
    let mut receipt = topic.tracked(FOR_AN_HOUR).try_publish(1).unwrap();
    for attempt in 1..=3 {
        assert_eq!(message(&mut worker).attempt, attempt);
        worker.release(1, "offline").unwrap();
    }
    let reason = NackReason::Released("offline".into());
    assert_eq!(topic.take_dead_letter().unwrap().reason, reason);
    assert_eq!(outcome(&mut receipt), Some(Outcome::Nack(reason)));
}

#[test]
fn a_departing_workers_messages_are_redelivered_once() {
    let topic = topic(Mode::Balanced, 4, |_| ());
    let mut workers = [(); 2].map(|()| topic.join("g").unwrap());
    let publisher = topic.tracked(FOR_AN_HOUR);
    let mut receipts = [1, 2, 3, 4].map(|n| publisher.try_publish(n).unwrap());
    assert_eq!(
        [0, 1, 0, 1].map(|n| message(&mut workers[n]).id),
        [1, 2, 3, 4]
    );
    let [mut staying, leaving] = workers;
    drop(leaving);
    let mut returned = topic.join("g").unwrap();
    for id in [2, 4] {
        assert_eq!(returned.ack(id), Err(Error::NotTracked));
        let again = message(&mut staying);
        assert_eq!((again.id, again.attempt), (id, 2));
    }
    assert_eq!(drain(&mut returned), "Empty");
    let group = &topic.status().groups[0];
    assert_eq!((group.workers, group.unacked, group.redelivered), (2, 4, 2));
    for receipt in &mut receipts {
        staying.ack(receipt.id()).unwrap();
        assert_eq!(outcome(receipt), Some(Outcome::Ack));
    }
}

#[test]
fn a_nacked_message_returns_after_the_delay_and_ends_as_a_dead_letter() {
    let topic = topic(Mode::Balanced, 4, |options| {
        options.dead_letter_capacity = 1
    });
    let mut worker = topic.join("g").unwrap();
    let publisher = topic.tracked(FOR_AN_HOUR);
    let [_, mut receipt] = [1, 2].map(|n| publisher.try_publish(n).unwrap());
    message(&mut worker);
    worker.reject(1, "invalid").unwrap();
    let start = Instant::now();
    for attempt in 1..=3 {
        assert_eq!(message(&mut worker).attempt, attempt);
        worker.nack(2, "busy").unwrap();
    }
    assert!(start.elapsed() >= Duration::from_millis(199));
    let (letter, status) = (topic.take_dead_letter().unwrap(), topic.status());
    assert_eq!(letter.reason, NackReason::Failed("busy".into()));
    assert_eq!(outcome(&mut receipt), Some(Outcome::Nack(letter.reason)));
    assert_eq!((status.dead_letters, status.dead_letters_evicted), (2, 1));
}

#[test]
fn an_earlier_deadline_rearms_the_timer_and_frees_the_slot_of_a_dropped_receipt() {
    let topic = topic(Mode::Balanced, 4, |_| ());
    let mut worker = topic.join("g").unwrap();
    let mut patient = topic.tracked(FOR_AN_HOUR).try_publish(1).unwrap();
    let hasty = topic.tracked(Tracking::new(1, Duration::from_millis(10)));
    drop(hasty.try_publish(2).unwrap());
    let mut receipt = hasty.blocking_publish(3, TIMEOUT).unwrap();
    assert_eq!(receipt.blocking_wait(TIMEOUT), Some(Outcome::TimedOut));
    assert_eq!(outcome(&mut patient), None);
    assert_eq!(drain(&mut worker), "1 2 3 Empty");
}

#[test]
fn every_group_ignores_broadcast_subscribers() {
    let topic = topic(Mode::Mixed, 4, |_| ());
    let workers = ["a", "b"].map(|group| topic.join(group).unwrap());
    let mut monitor = topic.subscribe().unwrap();
    let mut tracking = FOR_AN_HOUR;
    tracking.every_group = true;
    let mut receipt = topic.tracked(tracking).try_publish(1).unwrap();
    assert!(!message(&mut monitor).tracked);
    for mut worker in workers {
        assert_eq!(outcome(&mut receipt), None);
        message(&mut worker);
        worker.ack(1).unwrap();
    }
    assert_eq!(outcome(&mut receipt), Some(Outcome::Ack));
}

#[test]
fn another_thread_answers_with_an_acker() {
    let topic = topic(Mode::Balanced, 8, |options| options.max_attempts = 1);
    let mut worker = topic.join("g").unwrap();
    let publisher = topic.tracked(FOR_AN_HOUR);
    let mut receipts = [1, 2, 3, 4, 5].map(|n| publisher.try_publish(n).unwrap());
    fill(&topic, [6]);
    let [one, two, three, four, dropped, untracked] = [(); 6].map(|()| {
        let message = message(&mut worker);
        worker.acker(&message)
    });
    let thread = std::thread::spawn(move || {
        drop((dropped, untracked));
        [
            one.ack(),
            two.nack("a"),
            three.release("b"),
            four.reject("c"),
        ]
    });
    assert!(thread.join().unwrap().iter().all(Result::is_ok));
    let expected = [
        Outcome::Ack,
        Outcome::Nack(NackReason::Failed("a".into())),
        Outcome::Nack(NackReason::Released("b".into())),
        Outcome::Nack(NackReason::Rejected("c".into())),
        Outcome::Nack(NackReason::Failed(
            "the task ended without answering".into(),
        )),
    ];
    assert_eq!(receipts.each_mut().map(outcome), expected.map(Some));
    assert_eq!(topic.status().late_answers, 0);
}

#[test]
fn an_acker_cannot_answer_after_its_subscription_has_ended() {
    let topic = topic(Mode::Balanced, 1, |_| ());
    let [mut first, mut second] = [(); 2].map(|()| topic.join("g").unwrap());
    let mut receipt = topic.tracked(FOR_AN_HOUR).try_publish(1).unwrap();
    let taken = message(&mut first);
    let acker = first.acker(&taken);
    drop(first);
    assert_eq!(message(&mut second).attempt, 2);
    assert_eq!(acker.ack(), Err(Error::NotTracked));
    assert_eq!(outcome(&mut receipt), None);
}
