//! Compares the hub's handles with other channels. `benches/README.md` describes the method.

use std::hint::black_box;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use rustix::time::{ClockId, clock_gettime};
use tidings_hub::{Event, Hub, Mode, Topic, TopicOptions};

const CAPACITY: usize = 1024;
const MESSAGES: usize = 4096;
const ROUNDS: usize = 101;
const FOREVER: Duration = Duration::MAX;

/// Moves `MESSAGES` messages through a channel.
type Series = Box<dyn FnMut()>;

fn main() {
    println!("CPU ns per message, and the first series divided by the others");
    for burst in [1, 64] {
        for readers in [8, 64] {
            broadcast(readers, burst);
        }
        balanced(burst);
    }
    for readers in [8, 64] {
        tasks(readers);
    }
    threads();
}

/// Samples the series in turn, so that load affects all alike, and prints their medians.
fn compare<const N: usize>(title: &str, mut series: [(&str, Series); N]) {
    let cpu = || {
        let time = clock_gettime(ClockId::ProcessCPUTime);
        time.tv_sec * 1_000_000_000 + time.tv_nsec
    };
    let mut samples = [const { Vec::new() }; N];
    for _ in 0..ROUNDS {
        for ((_, run), samples) in series.iter_mut().zip(&mut samples) {
            let start = cpu();
            run();
            samples.push(cpu() - start);
        }
    }
    let medians =
        samples.map(|mut all| *all.select_nth_unstable(ROUNDS / 2).1 as f64 / MESSAGES as f64);
    println!("{title}");
    for ((name, _), median) in series.iter().zip(medians) {
        println!("  {name:20} {median:7.0} {:6.2}", medians[0] / median);
    }
}

fn body() -> Bytes {
    vec![7; 256].into()
}

fn topic(mode: Mode) -> Topic<Bytes> {
    let options = TopicOptions::new(mode).capacity(CAPACITY);
    Hub::new().create("bench", options).unwrap()
}

fn payload(event: Event<Bytes>) -> Bytes {
    match event {
        Event::Message(message) => message.payload,
        _ => panic!("a subscriber lagged"),
    }
}

/// Sends a burst and then calls `drain` for each receiver, on one thread.
fn bursts<R: 'static>(
    burst: usize,
    mut receivers: Vec<R>,
    send: impl Fn(&Bytes) + 'static,
    mut drain: impl FnMut(&mut R) + 'static,
) -> Series {
    let body = body();
    Box::new(move || {
        for _ in 0..MESSAGES / burst {
            (0..burst).for_each(|_| send(&body));
            receivers.iter_mut().for_each(&mut drain);
        }
    })
}

fn times<R>(count: usize, recv: impl Fn(&mut R) -> Bytes) -> impl Fn(&mut R) {
    move |receiver| (0..count).for_each(|_| drop(black_box(recv(receiver))))
}

/// One queue for each reader. flume and crossbeam have the same method names.
macro_rules! queues {
    ($library:ident, $readers:expr, $burst:expr) => {{
        let (senders, receivers): (Vec<_>, Vec<_>) =
            (0..$readers).map(|_| $library::bounded(CAPACITY)).unzip();
        let send = move |body: &Bytes| {
            senders
                .iter()
                .for_each(|tx| tx.try_send(body.clone()).unwrap())
        };
        let recv = |rx: &mut $library::Receiver<Bytes>| rx.try_recv().unwrap();
        bursts($burst, receivers, send, times($burst, recv))
    }};
}

fn hub(
    mode: Mode,
    readers: usize,
    burst: usize,
    drain: impl FnMut(&mut Reader) + 'static,
) -> Series {
    let topic = topic(mode);
    let reader = |_| match mode {
        Mode::Balanced => topic.join("workers").unwrap(),
        _ => topic.subscribe().unwrap(),
    };
    let receivers = (0..readers).map(reader).collect();
    let send = move |body: &Bytes| _ = topic.try_publish(body.clone()).unwrap();
    bursts(burst, receivers, send, drain)
}

type Reader = tidings_hub::Subscription<Bytes>;

fn singly(burst: usize) -> impl Fn(&mut Reader) {
    times(burst, |rx: &mut Reader| payload(rx.try_recv().unwrap()))
}

fn broadcast(readers: usize, burst: usize) {
    let mut events = Vec::new();
    let batched = move |rx: &mut Reader| {
        assert_eq!(rx.try_recv_many(&mut events, burst), burst);
        events
            .drain(..)
            .for_each(|event| drop(black_box(payload(event))));
    };
    let lent = move |rx: &mut Reader| {
        let count = rx.try_recv_with(burst, |event| match event {
            Event::Message(message) => _ = black_box(message.payload[0]),
            _ => panic!("a subscriber lagged"),
        });
        assert_eq!(count, burst);
    };
    let tokio = {
        let tx = tokio::sync::broadcast::Sender::new(CAPACITY);
        let receivers = (0..readers).map(|_| tx.subscribe()).collect();
        let send = move |body: &Bytes| _ = tx.send(body.clone()).unwrap();
        let recv = |rx: &mut tokio::sync::broadcast::Receiver<_>| rx.try_recv().unwrap();
        bursts(burst, receivers, send, times(burst, recv))
    };
    let async_broadcast = {
        let (tx, rx) = async_broadcast::broadcast(CAPACITY);
        let send = move |body: &Bytes| _ = tx.try_broadcast(body.clone()).unwrap();
        let recv = |rx: &mut async_broadcast::Receiver<_>| rx.try_recv().unwrap();
        bursts(burst, vec![rx; readers], send, times(burst, recv))
    };
    let series = [
        ("hub", hub(Mode::Broadcast, readers, burst, singly(burst))),
        (
            "hub, try_recv_many",
            hub(Mode::Broadcast, readers, burst, batched),
        ),
        (
            "hub, try_recv_with",
            hub(Mode::Broadcast, readers, burst, lent),
        ),
        ("tokio broadcast", tokio),
        ("async-broadcast", async_broadcast),
        ("flume", queues!(flume, readers, burst)),
        ("crossbeam", queues!(crossbeam_channel, readers, burst)),
    ];
    compare(&format!("broadcast to {readers}, burst {burst}"), series);
}

fn balanced(burst: usize) {
    let series = [
        ("hub", hub(Mode::Balanced, 1, burst, singly(burst))),
        ("flume", queues!(flume, 1, burst)),
        ("crossbeam", queues!(crossbeam_channel, 1, burst)),
    ];
    compare(&format!("balanced, burst {burst}"), series);
}

/// Broadcasts to tasks that wait in `recv`. The publisher yields after every 16 messages.
fn tasks(readers: usize) {
    macro_rules! series {
        ($tx:expr, $subscribe:expr, $send:ident, $payload:expr) => {{
            let (tx, body) = ($tx, body());
            let runtime = tokio::runtime::Builder::new_current_thread()
                .event_interval(128)
                .build()
                .unwrap();
            Box::new(move || {
                runtime.block_on(async {
                    let mut tasks = tokio::task::JoinSet::new();
                    for mut rx in std::iter::repeat_n(&tx, readers).map($subscribe) {
                        tasks.spawn(async move {
                            for _ in 0..MESSAGES {
                                black_box(rx.recv().await.map($payload).unwrap());
                            }
                        });
                    }
                    for _ in 0..MESSAGES / 16 {
                        (0..16).for_each(|_| _ = tx.$send(body.clone()).unwrap());
                        tokio::task::yield_now().await;
                    }
                    tasks.join_all().await;
                });
            }) as Series
        }};
    }
    let (tx, rx) = async_broadcast::broadcast::<Bytes>(CAPACITY);
    let _open = rx.deactivate();
    let tokio = tokio::sync::broadcast::Sender::<Bytes>::new(CAPACITY);
    let series = [
        (
            "hub",
            series!(
                topic(Mode::Broadcast),
                |tx| tx.subscribe().unwrap(),
                try_publish,
                payload
            ),
        ),
        (
            "tokio broadcast",
            series!(tokio, |tx| tx.subscribe(), send, Bytes::from),
        ),
        (
            "async-broadcast",
            series!(tx, |tx| tx.new_receiver(), try_broadcast, Bytes::from),
        ),
    ];
    compare(&format!("broadcast to {readers} tasks"), series);
}

/// Shares messages among four blocking workers. The time includes starting the threads.
fn threads() {
    fn run<R: Send>(workers: [R; 4], send: impl Fn(Bytes), recv: impl Fn(&mut R) -> Bytes + Sync) {
        let (body, work) = (body(), &times(MESSAGES / 4, recv));
        thread::scope(|scope| {
            for mut worker in workers {
                scope.spawn(move || work(&mut worker));
            }
            (0..MESSAGES).for_each(|_| send(body.clone()));
        });
    }
    macro_rules! series {
        ($library:ident) => {{
            let (tx, rx) = $library::bounded(CAPACITY);
            let send = move |body| tx.send(body).unwrap();
            Box::new(move || run([&rx; 4], &send, |rx| rx.recv().unwrap()))
        }};
    }
    let topic = topic(Mode::Balanced);
    let hub: Series = Box::new(move || {
        run(
            [(); 4].map(|()| topic.join("workers").unwrap()),
            |body| _ = topic.blocking_publish(body, FOREVER).unwrap(),
            |rx| payload(rx.blocking_recv(FOREVER).unwrap()),
        );
    });
    compare(
        "balanced, 4 threads",
        [
            ("hub", hub),
            ("flume", series!(flume)),
            ("crossbeam", series!(crossbeam_channel)),
        ],
    );
}
