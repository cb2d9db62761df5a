//! Fairness, wake-ups, cancellation and blocking calls.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread;
use std::time::Duration;

use futures_core::Stream;
use tidings_hub::{Error, Mode, RecvError, Tracking};

use crate::{TIMEOUT, drain, fill, message, topic};

#[derive(Default)]
struct Task(AtomicUsize);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Task {
    fn poll<F: Future>(self: &Arc<Self>, future: Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(&self.clone().into()))
    }

    fn wakes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

#[test]
fn blocked_publishers_get_places_in_order_and_do_not_spin() {
    let topic = topic(Mode::Mixed, 1, |_| ());
    let [mut fast, mut slow] = ["a", "b"].map(|group| topic.join(group).unwrap());
    fill(&topic, [1]);
    let [one, two] = <[Arc<Task>; 2]>::default();
    let (mut older, mut younger) = (pin!(topic.publish(2)), pin!(topic.publish(3)));
    assert!(one.poll(older.as_mut()).is_pending() && two.poll(younger.as_mut()).is_pending());
    message(&mut fast);
    assert_eq!((one.wakes(), two.wakes()), (0, 0));
    message(&mut slow);
    assert_eq!(topic.try_publish(9).unwrap_err().reason, Error::Full);
    assert!(two.poll(younger.as_mut()).is_pending());
    assert_eq!(one.poll(older), Poll::Ready(Ok(2)));
    assert_eq!((one.wakes(), two.wakes()), (1, 0));
    assert_eq!([drain(&mut fast), drain(&mut slow)], ["2 Empty"; 2]);
    assert_eq!((one.wakes(), two.wakes()), (1, 1));
    assert_eq!(two.poll(younger), Poll::Ready(Ok(3)));
}

#[test]
fn refused_and_cancelled_publishes_use_no_id_and_no_slot() {
    let topic = topic(Mode::Balanced, 1, |_| ());
    let mut worker = topic.join("g").unwrap();
    let (tracked, task) = (
        topic.tracked(Tracking::new(1, TIMEOUT)),
        Arc::<Task>::default(),
    );
    fill(&topic, [1]);
    assert!(task.poll(pin!(topic.publish(7))).is_pending());
    assert!(task.poll(pin!(tracked.publish(8))).is_pending());
    let refused = topic
        .blocking_publish(9, Duration::from_millis(1))
        .unwrap_err();
    assert_eq!((refused.reason, refused.payload), (Error::Full, 9));
    assert_eq!(drain(&mut worker), "1 Empty");
    assert_eq!(tracked.try_publish(2).unwrap().id(), 2);
    assert_eq!(
        tracked.clone().try_publish(3).unwrap_err().reason,
        Error::MaxInFlight
    );
}

#[test]
fn a_cancelled_receive_strands_no_message_and_waking_does_not_allocate() {
    let topic = topic(Mode::Balanced, 1, |_| ());
    let [mut cancelled, mut stream] = [(); 2].map(|()| topic.join("g").unwrap());
    let [one, two] = <[Arc<Task>; 2]>::default();
    let waker = Waker::from(two.clone());
    let cx = &mut Context::from_waker(&waker);
    let mut round = |count: usize| {
        assert!(one.poll(pin!(cancelled.recv())).is_pending());
        assert!(Pin::new(&mut stream).poll_next(cx).is_pending());
        fill(&topic, [1]);
        assert_eq!(two.wakes(), count);
        let next = Pin::new(&mut stream).poll_next(cx);
        assert!(matches!(next, Poll::Ready(Some(_))));
    };
    (1..=2).for_each(&mut round);
    let steady = allocation_counter::measure(|| (3..100).for_each(round));
    assert_eq!(steady.count_total, 0);
    assert_eq!(stream.blocking_recv(Duration::ZERO), Err(RecvError::Empty));
}

#[test]
fn threads_share_a_small_queue_without_loss() {
    let topic = &topic(Mode::Mixed, 2, |_| ());
    let mut received = thread::scope(|scope| {
        let workers = [0, 200, 400].map(|start| {
            let mut worker = topic.join("g").unwrap();
            scope.spawn(move || {
                for n in start..start + 200 {
                    topic.blocking_publish(n, TIMEOUT).unwrap();
                }
            });
            scope.spawn(move || [(); 200].map(|()| message(&mut worker).payload))
        });
        workers.map(|worker| worker.join().unwrap()).concat()
    });
    received.sort_unstable();
    assert!(received.into_iter().eq(0..600));
}
