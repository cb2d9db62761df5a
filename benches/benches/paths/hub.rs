//! One message through a hub topic, on one thread.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use criterion::Criterion;
use tidings_hub::{Event, Hub, Mode, Outcome, Subscription, Topic, TopicOptions, Tracking};

use crate::{Group, group};

const HOUR: Duration = Duration::from_secs(3600);

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let group = &mut group(criterion, "hub", 1);
    for count in [8, 64] {
        let topic = topic(Mode::Broadcast);
        let subscribers = (0..count).map(|_| topic.subscribe().expect("room"));
        untracked(
            group,
            &format!("broadcast/{count}"),
            &topic,
            subscribers.collect(),
        );
    }
    let topic = topic(Mode::Balanced);
    let worker = topic.join("workers").expect("room");
    untracked(group, "balanced", &topic, vec![worker]);
    for open in [1, 128, 16_384] {
        tracked(group, open);
    }
}

fn untracked(
    group: &mut Group<'_>,
    name: &str,
    topic: &Topic<Bytes>,
    mut consumers: Vec<Subscription<Bytes>>,
) {
    let body = body();
    group.bench_function(name, |bencher| {
        bencher.iter(|| {
            assert!(topic.try_publish(body.clone()).is_ok());
            for consumer in &mut consumers {
                receive(consumer, &body);
            }
        });
    });
}

/// Publishes, receives, acks and reads the receipt, with `open` messages unacknowledged.
fn tracked(group: &mut Group<'_>, open: usize) {
    let (topic, body) = (topic(Mode::Balanced), body());
    let mut worker = topic.join("workers").expect("room");
    let publisher = topic.tracked(Tracking::new(open, HOUR));
    let mut receipts = VecDeque::new();
    group.bench_function(format!("tracked/{open}"), |bencher| {
        bencher.iter(|| {
            while receipts.len() < open {
                receipts.push_back(publisher.try_publish(body.clone()).expect("room"));
                receive(&mut worker, &body);
            }
            let mut oldest = receipts.pop_front().expect("an open receipt");
            assert!(worker.ack(oldest.id()).is_ok());
            assert_eq!(oldest.blocking_wait(HOUR), Some(Outcome::Ack));
        });
    });
}

/// Checks that the next message shares the bytes of `body`.
fn receive(consumer: &mut Subscription<Bytes>, body: &Bytes) {
    let Ok(Event::Message(message)) = consumer.try_recv() else {
        panic!("no message arrived");
    };
    assert_eq!(message.payload.as_ptr(), body.as_ptr());
}

fn topic(mode: Mode) -> Topic<Bytes> {
    let topic = Hub::new().create("bench", TopicOptions::new(mode));
    topic.expect("valid options")
}

fn body() -> Bytes {
    vec![7; 256].into()
}
