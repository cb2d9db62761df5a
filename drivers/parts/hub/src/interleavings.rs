//! Tests that the hub's publishers and subscribers miss no wake-up, by exploring the interleavings
//! of their threads with loom. A lost wake-up fails as a deadlock.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use loom::future::block_on;
use loom::thread::spawn;

use crate::{Error, Event, Hub, Mode, Outcome, Subscription, Topic, TopicOptions, Tracking};

const ONE_SLOT: Tracking = Tracking::new(1, Duration::MAX);

/// Runs `test` on a topic with room for one message, and with one worker.
fn model(test: fn(Topic<u64>, Subscription<u64>)) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound.get_or_insert(2);
    builder.check(move || {
        let options = TopicOptions::new(Mode::Mixed).capacity(1);
        let topic = Hub::new().create("t", options).unwrap();
        let worker = topic.join("g").unwrap();
        test(topic, worker);
    });
}

fn recv(worker: &mut Subscription<u64>) -> u64 {
    match block_on(worker.recv()) {
        Some(Event::Message(message)) => message.payload,
        other => panic!("expected a message, got {other:?}"),
    }
}

#[test]
fn two_blocked_publishers_both_finish() {
    model(|topic, mut worker| {
        topic.try_publish(1).unwrap();
        for payload in [2, 4] {
            let topic = topic.clone();
            spawn(move || block_on(topic.publish(payload)).unwrap());
        }
        assert_eq!((0..3).map(|_| recv(&mut worker)).sum::<u64>(), 7);
    });
}

#[test]
fn a_cancelled_publisher_passes_its_wake_up_on() {
    model(|topic, mut worker| {
        topic.try_publish(1).unwrap();
        {
            let cancelled = pin!(topic.publish(2));
            let cx = &mut Context::from_waker(Waker::noop());
            assert!(cancelled.poll(cx).is_pending());
            let topic = topic.clone();
            spawn(move || block_on(topic.publish(3)).unwrap());
            assert_eq!(recv(&mut worker), 1);
        }
        assert_eq!(recv(&mut worker), 3);
    });
}

#[test]
fn a_publish_that_races_with_close_leaves_no_receipt_open() {
    model(|topic, _worker| {
        let publisher = topic.tracked(ONE_SLOT);
        spawn(move || topic.close());
        match block_on(publisher.publish(1)) {
            Ok(receipt) => assert_eq!(block_on(receipt), Outcome::Closed),
            Err(refused) => assert_eq!(refused.reason, Error::Closed),
        }
    });
}

#[test]
fn close_wakes_a_worker() {
    model(|topic, mut worker| {
        spawn(move || topic.close());
        assert_eq!(block_on(worker.recv()), None);
    });
}

#[test]
fn close_wakes_both_kinds_of_publisher() {
    model(|topic, _worker| {
        let publisher = topic.tracked(ONE_SLOT);
        publisher.try_publish(1).unwrap();
        let full = topic.clone();
        spawn(move || block_on(full.publish(2)).unwrap_err());
        spawn(move || block_on(publisher.publish(3)).unwrap_err());
        topic.close();
    });
}

#[test]
fn a_departure_wakes_a_worker_whose_ack_wakes_the_publisher() {
    model(|topic, mut worker| {
        let publisher = topic.tracked(ONE_SLOT);
        let receipt = publisher.try_publish(1).unwrap();
        let mut leaving = topic.join("g").unwrap();
        recv(&mut leaving);
        spawn(move || drop(leaving));
        spawn(move || block_on(publisher.publish(2)).unwrap().id());
        assert_eq!(recv(&mut worker), 1);
        worker.ack(1).unwrap();
        assert_eq!(recv(&mut worker), 2);
        assert_eq!(block_on(receipt), Outcome::Ack);
    });
}
