//! The tasks of the example `async_loop` pass the audit, unless their items go through a channel.
//!
//! They run on a small executor, which sleeps in the bed. Each task has a waker of its own, so one
//! that the example forgets to wake stays asleep.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use tidings::testbed::CheckError;
use tidings::{Instant, Sources, Start, Subscribe};

use super::system::{Result, World, boot, load, now, with};
use crate::audit::device::{MODE, ORDERS};
use crate::audit::seeds;
use crate::audit::site::ROUNDS;

mod node {
    use super::audited as tidings;
    include!("../../../../../drivers/parts/common/examples/async_loop/node.rs");
}

#[test]
fn the_tasks_of_the_example_async_loop_pass_the_audit() {
    for seed in seeds() {
        if let Err(error) = play(seed, Style::Commits) {
            panic!("seed {seed}: {error}");
        }
        // The story may end while a task works on the last order.
        let processed = PROCESSED.take();
        let missing = (0..ROUNDS - 1).find(|order| !processed.contains(&order.to_string()));
        assert_eq!(missing, None, "seed {seed}");
        assert!(processed.contains("mode 0"), "seed {seed}");
    }
}

/// A node without positions sleeps for seconds, so the audit notices if a task does not wake it.
#[test]
fn tasks_without_positions_pass_the_audit() {
    for seed in seeds() {
        if let Err(error) = play(seed, Style::KeepsNoPosition) {
            panic!("seed {seed}: {error}");
        }
    }
}

#[test]
fn a_task_must_not_commit_while_its_items_wait_in_a_channel() {
    for seed in seeds() {
        let message = play(seed, Style::CommitsBehindChannel)
            .unwrap_err()
            .to_string();
        let duty = "breaks its duty to consume each item before its commit";
        assert!(message.contains(duty), "seed {seed}: {message}");
        assert!(message.contains("`poll_item`"), "seed {seed}: {message}");
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Style {
    Commits,
    CommitsBehindChannel,
    KeepsNoPosition,
}

thread_local! {
    /// The payloads whose work has ended, in any run.
    static PROCESSED: RefCell<BTreeSet<String>> = RefCell::default();
    /// The tasks to wake after the next sleep, and when that must end.
    static SLEEPERS: RefCell<Vec<(Instant, Waker)>> = RefCell::default();
}

fn play(seed: u64, style: Style) -> std::result::Result<(), CheckError> {
    World::run(seed, || main(style)).bed.check()
}

/// Takes the place of the example's `main`.
fn main(style: Style) -> Result<()> {
    let commits = style != Style::KeepsNoPosition;
    let mut endpoint = boot(now()).0;
    let mut readers = Vec::new();
    for topic in [ORDERS, MODE] {
        let request = Subscribe::new(endpoint.realm_of(topic)?, topic, Sources::Invited);
        let request = match load(topic)? {
            Some(position) => request.resume_from(&position)?,
            None if commits => request.history(Start::Oldest).committing(),
            None => request,
        };
        readers.push(endpoint.read_with(now(), request)?);
    }
    let endpoint = audited::endpoint::Endpoint::new(endpoint, style == Style::CommitsBehindChannel);
    let node = node::Node::new(endpoint, &readers);
    let mut tasks: Vec<Task<'_>> = vec![Box::pin(node.drive(Default::default(), system::Files))];
    for reader in readers {
        tasks.push(Box::pin(node.read(reader, commits)));
    }
    run_until_one_ends(tasks)
}

type Task<'a> = Pin<Box<dyn Future<Output = Result<()>> + 'a>>;

struct IsWoken(AtomicBool);

impl Wake for IsWoken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn run_until_one_ends(mut tasks: Vec<Task<'_>>) -> Result<()> {
    let flags = Vec::from_iter(tasks.iter().map(|_| Arc::new(IsWoken(true.into()))));
    SLEEPERS.take();
    loop {
        let is_woken = |flag: &Arc<IsWoken>| flag.0.swap(false, Ordering::Relaxed);
        let Some(index) = flags.iter().position(is_woken) else {
            let sleepers = SLEEPERS.take();
            let deadline = sleepers.iter().map(|(deadline, _)| *deadline).min();
            with(|world| world.sleep(deadline.expect("the driver sleeps without a deadline")));
            sleepers.into_iter().for_each(|(_, task)| task.wake());
            continue;
        };
        let waker = Waker::from(flags[index].clone());
        if let Poll::Ready(result) = tasks[index].as_mut().poll(&mut Context::from_waker(&waker)) {
            return result;
        }
    }
}

/// The example's `system.rs`, on the bed.
mod system {
    use std::future::poll_fn;
    use std::io;
    use std::pin::pin;
    use std::task::Poll;

    use tidings::endpoint::Store;
    use tidings::{Action, Duration, Endpoint, Instant, Item};

    use super::super::system as blocking;
    pub(super) use super::super::system::{Result, now};
    use super::{PROCESSED, SLEEPERS};

    /// The audit finds a driver that was not woken only if it then sleeps for over a second.
    pub(super) async fn process(item: Item) {
        let end = now().mono.saturating_add(Duration::from_millis(1_500));
        while now().mono < end {
            sleep(end, std::future::pending()).await;
        }
        if let Item::Fact(fact) = item {
            PROCESSED.with_borrow_mut(|all| all.insert(fact.decode().unwrap()));
        }
    }

    /// Ends with `work`, or after the executor's next sleep, which any news of a socket ends.
    async fn sleep(deadline: Instant, work: impl Future<Output = ()>) {
        let (mut work, mut has_slept) = (pin!(work), false);
        poll_fn(|cx| {
            if std::mem::replace(&mut has_slept, true) || work.as_mut().poll(cx).is_ready() {
                return Poll::Ready(());
            }
            SLEEPERS.with_borrow_mut(|all| all.push((deadline, cx.waker().clone())));
            Poll::Pending
        })
        .await;
    }

    pub(super) fn report(_: Action) {}

    pub(super) fn dial_failure(_: &io::Error) -> &'static str {
        "unreachable"
    }

    pub(crate) struct Files;

    impl Files {
        pub(super) fn store(&mut self, node: &mut Endpoint, request: Store) -> Result<()> {
            blocking::store(node, request)
        }
    }

    #[derive(Default)]
    pub(crate) struct Socket(blocking::Socket);

    impl Socket {
        pub(super) async fn connect(&mut self, host: &str, port: u16) -> io::Result<()> {
            self.0.connect(host, port)
        }

        pub(super) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
            self.0.write(bytes)
        }

        pub(super) fn read(&mut self) -> io::Result<&[u8]> {
            self.0.read_now()
        }

        pub(super) async fn wait(
            &self,
            deadline: Instant,
            _to_read: bool,
            _to_write: bool,
            work: impl Future<Output = ()>,
        ) -> io::Result<()> {
            sleep(deadline, work).await;
            Ok(())
        }

        pub(super) fn close(&mut self) {
            self.0.close();
        }
    }
}

/// Takes the place of the crate `tidings` in the example.
mod audited {
    pub(super) use tidings::{Action, Instant, Item, Notice, Ready, StationRef, SubscriptionId};

    pub(super) mod endpoint {
        use std::ops::{Deref, DerefMut};

        pub(crate) use tidings::endpoint::Step;
        use tidings::{Action, Item, Now, Ready, SubscriptionId};

        use super::super::with;

        /// Finishes when the power fails.
        pub(crate) struct Endpoint {
            node: tidings::Endpoint,
            /// If present, no reader is held, and each `Step::Item` waits here for its task.
            channel: Option<Vec<(SubscriptionId, Item)>>,
        }

        impl Endpoint {
            pub(crate) fn new(node: tidings::Endpoint, has_channel: bool) -> Self {
                let channel = has_channel.then(Vec::new);
                Self { node, channel }
            }

            pub(crate) fn hold_items(&mut self, reader: SubscriptionId, hold: bool) {
                self.node.hold_items(reader, hold && self.channel.is_none());
            }

            pub(crate) fn poll(&mut self, now: Now) -> Step<'_> {
                if with(|world| world.ends_run(&mut self.node)) {
                    return Step::Finished;
                }
                match (self.node.poll(now), &mut self.channel) {
                    (Step::Item(reader, item), Some(channel)) => {
                        channel.push((reader, item));
                        Step::Other(Action::Ready(Ready::Subscription(reader)))
                    }
                    (step, _) => step,
                }
            }

            pub(crate) fn poll_item(&mut self, reader: SubscriptionId) -> Option<Item> {
                let Some(channel) = &mut self.channel else {
                    return self.node.poll_item(reader);
                };
                let (_, item) = channel.remove(channel.iter().position(|it| it.0 == reader)?);
                with(|world| world.consume(reader, &item));
                Some(item)
            }
        }

        impl Deref for Endpoint {
            type Target = tidings::Endpoint;

            fn deref(&self) -> &Self::Target {
                &self.node
            }
        }

        impl DerefMut for Endpoint {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.node
            }
        }
    }
}
