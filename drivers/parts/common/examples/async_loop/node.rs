use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Mutex, MutexGuard};
use std::task::{Poll, Waker};

use tidings::endpoint::{Endpoint, Step};
use tidings::{Action, Instant, Item, Notice, Ready, StationRef, SubscriptionId};

use super::system::{Files, Result, Socket, dial_failure, now, process, report};

/// An endpoint that several tasks share. No task holds its lock across an `await`.
pub(crate) struct Node(Mutex<State>);

struct State {
    endpoint: Endpoint,
    /// The readers that have pulled `None`, and wait for their `Ready`.
    readers: BTreeMap<SubscriptionId, Waker>,
    /// Whether a task has called the endpoint since the driver's last poll.
    must_poll: bool,
    driver: Option<Waker>,
}

/// A step that the driver carries out without the lock.
enum Pause {
    Dial(StationRef, String, u16),
    Wait {
        deadline: Instant,
        may_read: Option<StationRef>,
        wants_write: bool,
    },
    Finished,
}

/// The application's tasks.
impl Node {
    /// Holds the readers before the first poll, so that their items never become steps.
    pub(crate) fn new(mut endpoint: Endpoint, readers: &[SubscriptionId]) -> Self {
        for reader in readers {
            endpoint.hold_items(*reader, true);
        }
        Self(Mutex::new(State {
            endpoint,
            readers: BTreeMap::new(),
            must_poll: false,
            driver: None,
        }))
    }

    /// Processes a reader's items until it ends. While this task works on one, the others stay in
    /// the reader's queue, so the commit does not cover them.
    pub(crate) async fn read(&self, reader: SubscriptionId, commits: bool) -> Result<()> {
        loop {
            let item = self.next_item(reader).await;
            let is_last = matches!(&item, Item::Notice(it) if matches!(**it, Notice::Ended { .. }));
            process(item).await;
            if is_last {
                return Ok(());
            } else if commits {
                self.lock().call(|endpoint| endpoint.commit(reader))?;
            }
        }
    }

    /// A task may cancel this future, because the poll that takes an item also returns it.
    async fn next_item(&self, reader: SubscriptionId) -> Item {
        poll_fn(|cx| {
            let mut state = self.lock();
            // Each pull wakes the driver, so needless ones could keep both tasks awake for ever.
            if !state.readers.contains_key(&reader)
                && let Some(item) = state.call(|endpoint| endpoint.poll_item(reader))
            {
                return Poll::Ready(item);
            }
            state.readers.insert(reader, cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("another task has panicked")
    }
}

/// The driver's task.
impl Node {
    pub(crate) async fn drive(&self, mut socket: Socket, mut files: Files) -> Result<()> {
        loop {
            let pause = self.lock().turn(&mut socket, &mut files)?;
            match pause {
                Pause::Dial(station, host, port) => {
                    let result = socket.connect(&host, port).await;
                    let endpoint = &mut self.lock().endpoint;
                    match result {
                        Ok(()) => endpoint.connected(now(), station)?,
                        Err(error) => endpoint.failed(now(), station, dial_failure(&error)),
                    }
                }
                Pause::Wait {
                    deadline,
                    may_read,
                    wants_write,
                } => {
                    let work = self.until_called();
                    (socket.wait(deadline, may_read.is_some(), wants_write, work)).await?;
                    match may_read.map(|station| (station, socket.read())) {
                        Some((at, Ok(bytes))) => self.lock().endpoint.received(now(), at, bytes),
                        Some((at, Err(_))) => self.lock().endpoint.disconnected(now(), at),
                        None => {}
                    }
                }
                Pause::Finished => return Ok(()),
            }
        }
    }

    async fn until_called(&self) {
        poll_fn(|cx| {
            let mut state = self.lock();
            if state.must_poll {
                return Poll::Ready(());
            }
            state.driver = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl State {
    /// Tasks make all their calls through this, because the driver must poll after each.
    fn call<T>(&mut self, call: impl FnOnce(&mut Endpoint) -> T) -> T {
        self.must_poll = true;
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
        call(&mut self.endpoint)
    }

    /// Carries out steps until one must wait.
    fn turn(&mut self, socket: &mut Socket, files: &mut Files) -> Result<Pause> {
        (self.must_poll, self.driver) = (false, None);
        loop {
            match self.endpoint.poll(now()) {
                Step::Dial(station, host, port) => {
                    return Ok(Pause::Dial(station, host.into(), port));
                }
                Step::Write(station, bytes) => match socket.write(bytes) {
                    Ok(count) => self.endpoint.wrote(now(), station, count),
                    Err(_) => self.endpoint.disconnected(now(), station),
                },
                Step::Wait(wait) => {
                    return Ok(Pause::Wait {
                        deadline: wait.deadline,
                        may_read: wait.may_read.first().copied(),
                        wants_write: !wait.wants_write.is_empty(),
                    });
                }
                Step::Close(_) => socket.close(),
                // This blocks for the disk. If that is too slow, store the request on a thread.
                Step::Store(request) => files.store(&mut self.endpoint, request)?,
                Step::Finished => return Ok(Pause::Finished),
                Step::Other(Action::Ready(Ready::Subscription(reader))) => {
                    if let Some(task) = self.readers.remove(&reader) {
                        task.wake();
                    }
                }
                Step::Other(action) => report(action),
                _ => {}
            }
        }
    }
}
