//! Receipts that wait for workers, on the core's state machine with a simulated clock.

use tidings::hub::{
    Event, Hub, NackReason, Outcome, PublisherId, SubscriberId, Topic, TopicOptions, Tracking,
};
use tidings::{Duration, Instant};

/// A topic whose publisher has a timeout of 800 ms. Each message's token is its id.
struct Rig<'a> {
    topic: &'a mut Topic<()>,
    publisher: PublisherId,
    now: Instant,
}

impl<'a> Rig<'a> {
    fn new(hub: &'a mut Hub<()>, options: TopicOptions) -> Self {
        let mut tracking = Tracking::new(1024, Duration::from_millis(800));
        (tracking.every_group, tracking.wait_for_workers) = (true, true);
        let topic = hub.create("t", options).unwrap();
        Self {
            publisher: topic.open_publisher(tracking),
            topic,
            now: Instant::ORIGIN,
        }
    }

    fn publish(&mut self, count: usize) {
        for token in 1..=count {
            let published = self
                .topic
                .publish_tracked(self.now, self.publisher, token, ());
            published.unwrap();
        }
    }

    fn wait(&mut self, millis: u64) {
        self.now = self.now.saturating_add(Duration::from_millis(millis));
        while let Some(due) = self.topic.poll_timeout().filter(|due| *due <= self.now) {
            self.topic.handle_timeout(due);
        }
    }

    fn take(&mut self, worker: SubscriberId) -> Option<u64> {
        match self.topic.recv(worker) {
            Ok(Event::Message(message)) => Some(message.id),
            _ => None,
        }
    }

    fn release(&mut self, worker: SubscriberId, id: u64) {
        self.topic.release(self.now, worker, id, "offline").unwrap();
    }

    /// Checks that the next delivery is `id`, after exactly `millis`.
    fn expect_after(&mut self, millis: u64, worker: SubscriberId, id: u64) {
        self.wait(millis - 1);
        assert_eq!(self.take(worker), None, "before {millis} ms");
        self.wait(1);
        assert_eq!(self.take(worker), Some(id), "after {millis} ms");
    }
}

#[test]
fn waiting_in_the_queue_is_no_failure() {
    let mut hub = Hub::default();
    let mut rig = Rig::new(&mut hub, TopicOptions::default());
    let worker = rig.topic.join("g").unwrap();
    rig.publish(200);
    rig.wait(60_000);
    for id in 1..=200 {
        assert_eq!(rig.take(worker), Some(id));
        rig.wait(799);
        rig.topic.ack(worker, id).unwrap();
        assert_eq!(rig.topic.poll_outcome(), Some((id as usize, Outcome::Ack)));
    }
    assert_eq!(rig.topic.poll_timeout(), None);
}

#[test]
fn a_hung_worker_times_out_the_oldest_receipt_at_most_a_quarter_late() {
    for queued in [0, 1, 99, 100, 5_050] {
        let mut hub = Hub::default();
        let mut rig = Rig::new(&mut hub, TopicOptions::default());
        let [_idle, hung] = ["a", "b"].map(|group| rig.topic.join(group).unwrap());
        rig.publish(2);
        rig.wait(queued);
        assert_eq!([rig.take(hung), rig.take(hung)], [Some(1), Some(2)]);
        rig.wait(799);
        assert_eq!(rig.topic.poll_outcome(), None);
        rig.wait(201);
        assert_eq!(rig.topic.poll_outcome(), Some((1, Outcome::TimedOut)));
        assert_eq!(rig.topic.poll_outcome(), None);
    }
}

#[test]
fn a_silent_broadcast_subscriber_still_times_out() {
    let mut hub = Hub::default();
    let mut rig = Rig::new(&mut hub, TopicOptions::default());
    rig.topic.subscribe().unwrap();
    rig.publish(1);
    rig.wait(1000);
    assert_eq!(rig.topic.poll_outcome(), Some((1, Outcome::TimedOut)));
}

#[test]
fn each_attempt_has_the_whole_timeout() {
    let mut hub = Hub::default();
    let mut options = TopicOptions::default();
    options.redelivery_delay = Duration::ZERO;
    let mut rig = Rig::new(&mut hub, options);
    let worker = rig.topic.join("g").unwrap();
    rig.publish(1);
    for _ in 0..3 {
        assert_eq!(rig.take(worker), Some(1));
        rig.wait(799);
        rig.topic.nack(rig.now, worker, 1, "slow").unwrap();
    }
    let failed = Outcome::Nack(NackReason::Failed("slow".into()));
    assert_eq!(rig.topic.poll_outcome(), Some((1, failed)));
}

#[test]
fn a_released_message_returns_after_a_growing_delay_and_keeps_its_attempts() {
    let mut hub = Hub::default();
    let mut rig = Rig::new(&mut hub, TopicOptions::default());
    let worker = rig.topic.join("g").unwrap();
    rig.publish(1);
    rig.take(worker);
    for delay in [100, 200, 400, 800, 1600, 3200, 6400]
        .into_iter()
        .chain([10_000; 40])
    {
        rig.release(worker, 1);
        rig.expect_after(delay, worker, 1);
    }
    for _ in 0..2 {
        rig.topic.nack(rig.now, worker, 1, "bad").unwrap();
        rig.expect_after(100, worker, 1);
    }
    assert_eq!(rig.topic.poll_outcome(), None);
    rig.topic.nack(rig.now, worker, 1, "bad").unwrap();
    assert_eq!(rig.topic.poll_dead_letter().unwrap().message.attempt, 50);
}

#[test]
fn a_short_delay_overtakes_a_long_one_and_no_delay_is_zero() {
    let mut hub = Hub::default();
    let mut options = TopicOptions::default();
    options.redelivery_delay = Duration::ZERO;
    let mut rig = Rig::new(&mut hub, options);
    let worker = rig.topic.join("g").unwrap();
    rig.publish(2);
    rig.take(worker);
    rig.take(worker);
    for delay in [1, 2] {
        rig.release(worker, 1);
        rig.expect_after(delay, worker, 1);
    }
    rig.release(worker, 1);
    rig.release(worker, 2);
    rig.expect_after(1, worker, 2);
    rig.expect_after(3, worker, 1);
}

#[test]
fn releases_count_once_the_receipt_has_settled() {
    let mut hub = Hub::default();
    let mut rig = Rig::new(&mut hub, TopicOptions::default());
    let worker = rig.topic.join("g").unwrap();
    rig.publish(1);
    rig.topic.close();
    for _ in 0..3 {
        assert_eq!(rig.take(worker), Some(1));
        rig.release(worker, 1);
    }
    assert_eq!(rig.take(worker), None);
    assert!(rig.topic.poll_dead_letter().is_some());
}
