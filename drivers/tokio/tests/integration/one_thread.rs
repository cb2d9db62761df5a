//! Calls and `finish` on a runtime with one thread, where the node runs only while the test waits.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake};
use std::time::Duration;

use tidings::ClientLimits;
use tidings::call::{Call, CallError};
use tidings_common::requests::NodeHandle;
use tidings_tokio::{Node, Service, StationServer};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout};

use crate::common::{TIMEOUT, closed_address, id, key, node, numbered, realm, station, up};

const TOPIC: &str = "suite/a";

/// A station and a caller, which have threads of their own.
struct Remote {
    station: StationServer,
    caller: Node,
    runtime: Runtime,
}

type Results = mpsc::Receiver<Result<Vec<u8>, CallError>>;

fn echo() -> Call {
    Call::new(realm(), id(2), "echo", "")
}

impl Remote {
    /// Returns a service on the present runtime, once it has this many unread requests.
    async fn call(&self, count: usize, within: Duration) -> (Node, Service, Results) {
        let node = up(node(2, &self.station)).await;
        let service = node.serve(realm(), "echo", TIMEOUT).await.unwrap();
        let results = self.start_calls(count, &echo().timeout(within));
        while node.memory().line("calls").unwrap().used < count {
            assert!(results.try_recv().is_err(), "a call has ended early");
            sleep(Duration::from_millis(1)).await;
        }
        (node, service, results)
    }

    fn start_calls(&self, count: usize, call: &Call) -> Results {
        let (sender, results) = mpsc::channel();
        for _ in 0..count {
            let (caller, sender, call) = (self.caller.clone(), sender.clone(), call.clone());
            self.runtime
                .spawn(async move { sender.send(caller.call(&call).await) });
        }
        results
    }
}

fn start_remote() -> Arc<Remote> {
    let runtime = Runtime::new().unwrap();
    let station = runtime.block_on(station().start()).unwrap();
    let caller = runtime.block_on(up(node(3, &station)));
    Arc::new(Remote {
        station,
        caller,
        runtime,
    })
}

/// Runs a test as a task, as the loop of a service usually runs.
fn with_remote<F: Future<Output = ()> + Send + 'static>(test: impl FnOnce(Arc<Remote>) -> F) {
    let remote = start_remote();
    let own = Builder::new_current_thread().enable_all().build().unwrap();
    own.block_on(own.spawn(test(Arc::clone(&remote)))).unwrap();
}

async fn begin(mut call: Pin<&mut impl Future>) {
    assert!(poll_fn(|context| Poll::Ready(call.as_mut().poll(context).is_pending())).await);
}

/// Answers requests, and blocks the thread at each until the reply to the one before has arrived.
async fn answer_in_lockstep(service: &Service, results: Results, count: usize) {
    service.next().await.unwrap().reply("").unwrap();
    for _ in 1..count {
        let request = service.next().await.unwrap();
        assert_eq!(results.recv().unwrap(), Ok(Vec::new()));
        request.reply("").unwrap();
    }
}

#[test]
fn a_reply_just_before_finish_arrives() {
    with_remote(|remote| async move {
        let (node, service, results) = remote.call(1, TIMEOUT).await;
        service.next().await.unwrap().reply("").unwrap();
        node.finish().await.unwrap();
        assert_eq!(results.recv().unwrap(), Ok(Vec::new()));
    });
}

#[test]
fn each_reply_leaves_before_the_work_on_the_next_request_blocks_the_thread() {
    with_remote(|remote| async move {
        let (_node, service, results) = remote.call(100, TIMEOUT).await;
        answer_in_lockstep(&service, results, 100).await;
    });
}

#[test]
fn each_reply_leaves_although_the_blocking_pool_is_full() {
    let (remote, mut builder) = (start_remote(), Builder::new_current_thread());
    let own = builder
        .max_blocking_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let (_node, service, results) = own.block_on(remote.call(20, TIMEOUT));
    let (_release, released) = mpsc::channel::<()>();
    own.spawn_blocking(move || released.recv());
    own.block_on(answer_in_lockstep(&service, results, 20));
}

#[test]
fn a_service_on_one_thread_takes_a_queued_request_without_yielding() {
    with_remote(|remote| async move {
        let (_node, service, _results) = remote.call(2, TIMEOUT).await;
        service.next().await.unwrap().reply("").unwrap();
        let mut next = pin!(service.next());
        let first_poll = poll_fn(|context| Poll::Ready(next.as_mut().poll(context))).await;
        assert!(matches!(first_poll, Poll::Ready(Some(_))));
    });
}

/// Counts how often it is woken.
#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn a_call_is_woken_only_by_its_end_and_leaves_no_waker_if_it_is_cancelled() {
    with_remote(|remote| async move {
        let (_node, service, _results) = remote.call(1, TIMEOUT).await;
        service.next().await.unwrap().reply("").unwrap();
        let (caller, call) = (up(node(4, &remote.station)).await, echo());
        let wakes = [(); 2].map(|()| Arc::new(Wakes::default()));
        let [cancelled, _open] = wakes.each_ref().map(|wakes| {
            let (mut waiting, waker) = (Box::pin(caller.call(&call)), Arc::clone(wakes).into());
            let poll = waiting.as_mut().poll(&mut Context::from_waker(&waker));
            assert!(poll.is_pending());
            waiting
        });
        let _unanswered = [service.next().await, service.next().await];
        let answer = async { service.next().await.unwrap().reply("").unwrap() };
        tokio::join!(caller.call(&call), answer).0.unwrap();
        drop(cancelled);
        assert_eq!(Arc::strong_count(&wakes[0]), 1);
        let counts = || wakes.each_ref().map(|it| it.0.load(Ordering::Relaxed));
        assert_eq!(counts(), [0, 0]);
        caller.close().await.unwrap();
        assert_eq!(counts(), [0, 1]);
    });
}

#[test]
fn each_reply_leaves_beside_one_worker_thread_whether_or_not_the_service_is_a_task() {
    for is_task in [false, true] {
        let (remote, mut builder) = (start_remote(), Builder::new_multi_thread());
        let own = builder.worker_threads(1).enable_all().build().unwrap();
        let (_node, service, results) = own.block_on(remote.call(100, TIMEOUT));
        let serve = async move { answer_in_lockstep(&service, results, 100).await };
        match is_task {
            true => own.block_on(own.spawn(serve)).unwrap(),
            false => own.block_on(serve),
        }
    }
}

#[test]
fn a_service_beside_worker_threads_takes_queued_requests_without_yielding() {
    let (remote, own) = (start_remote(), Runtime::new().unwrap());
    let (_node, service, _results) = own.block_on(remote.call(10, TIMEOUT));
    for _ in 0..10 {
        let mut next = pin!(service.next());
        let first_poll = poll_fn(|context| Poll::Ready(next.as_mut().poll(context)));
        assert!(matches!(own.block_on(first_poll), Poll::Ready(Some(_))));
    }
}

#[test]
fn a_reply_leaves_although_its_link_has_yielded_during_a_long_read() {
    with_remote(|remote| async move {
        // After this call, the caller has the key for its further requests.
        let (_node, service, _results) = remote.call(1, TIMEOUT).await;
        service.next().await.unwrap().reply("").unwrap();
        let large = Call::new(realm(), id(2), "echo", vec![0; 20_000]).timeout(TIMEOUT);
        let results = remote.start_calls(30, &large);
        std::thread::sleep(Duration::from_millis(300)); // The requests fill the socket meanwhile.
        answer_in_lockstep(&service, results, 30).await;
    });
}

#[test]
fn a_service_gets_no_request_that_has_expired_before_the_timers_could_run() {
    with_remote(|remote| async move {
        let within = Duration::from_secs(2);
        let (_node, service, _results) = remote.call(1, within).await;
        std::thread::sleep(within);
        assert!(timeout(within / 20, service.next()).await.is_err());
    });
}

#[test]
fn finish_waits_for_the_outcome_of_a_send_but_not_for_its_task() {
    with_remote(|remote| async move {
        let node = up(node(2, &remote.station)).await;
        let mut send = pin!(node.send(TOPIC, &1));
        begin(send.as_mut()).await;
        timeout(TIMEOUT, node.finish()).await.unwrap().unwrap();
        send.await.unwrap();
    });
}

#[test]
fn finish_waits_for_a_send_that_has_no_room_yet() {
    with_remote(|remote| async move {
        let mut limits = ClientLimits::default();
        limits.tickets = 2;
        let node = up(node(2, &remote.station).configure(|it| it.limits(limits))).await;
        let mut tasks = Vec::new();
        for number in 0..20 {
            let node = node.clone();
            let mut send = Box::pin(async move { node.send(TOPIC, &number).await });
            begin(send.as_mut()).await;
            tasks.push(tokio::spawn(send));
        }
        node.finish().await.unwrap();
        for task in tasks {
            task.await.unwrap().unwrap();
        }
    });
}

#[test]
fn a_node_reconnects_while_a_loop_repeats_its_failed_call() {
    with_remote(|remote| async move {
        let (node, began) = (up(node(4, &remote.station)).await, Instant::now());
        node.with_client(|client, now| client.reconnect(now));
        while node.call(&echo()).await != Err(CallError::NoResponder) {
            assert!(began.elapsed() < TIMEOUT);
        }
    });
}

#[test]
fn a_loop_of_waits_that_end_at_once_lets_other_tasks_run() {
    with_remote(|remote| async move {
        let node = up(node(2, &remote.station)).await;
        for method in ["flush", "connected", "ready_to_publish"] {
            let other = tokio::spawn(async {});
            for _ in 0..1000 {
                match method {
                    "flush" => node.flush().await.unwrap(),
                    "connected" => _ = node.connected(1, TIMEOUT).await.unwrap(),
                    _ => node.ready_to_publish().await,
                }
            }
            assert!(other.is_finished(), "{method}");
        }
    });
}

#[tokio::test]
async fn finish_refuses_a_later_send_and_does_not_wait_for_a_cancelled_one() {
    let builder = Node::builder(key(2)).station(&closed_address()).unwrap();
    let node = builder.resend_for(10 * TIMEOUT).start().unwrap();
    let mut earlier = Box::pin(node.send(TOPIC, &1));
    let mut finish = pin!(node.finish());
    begin(earlier.as_mut()).await;
    assert!(
        timeout(Duration::from_millis(300), finish.as_mut())
            .await
            .is_err()
    );
    let later = node.send(TOPIC, &2).await;
    assert!(matches!(
        later,
        Err(tidings_tokio::NodeError::Refused(tidings::Refusal::Closed))
    ));
    drop(earlier);
    timeout(TIMEOUT, finish).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_call_that_fails_at_once_lets_time_pass_and_on_a_closed_node_only_yields() {
    let builder = Node::builder(key(2)).station(&closed_address()).unwrap();
    let node = builder.resend_for(Duration::ZERO).start().unwrap();
    for is_closed in [false, true] {
        let gives_way = async |fails: Pin<&mut dyn Future<Output = bool>>| {
            let (began, mut fails) = (Instant::now(), fails);
            begin(Pin::new(&mut fails)).await;
            assert!(fails.await);
            assert_eq!(began.elapsed().is_zero(), is_closed);
        };
        gives_way(pin!(async { node.call(&echo()).await.is_err() })).await;
        gives_way(pin!(async {
            node.serve(realm(), "*", TIMEOUT).await.is_err()
        }))
        .await;
        gives_way(pin!(async {
            node.publish(numbered(TOPIC, 1)).await.is_err()
        }))
        .await;
        node.abort().await;
    }
}
