//! Runs each store of a station on a thread of its own, outside the station's lock.
//!
//! A store blocks on its disk, which must stall neither the links nor another store. The driver
//! passes the station's requests to the threads, and a thread wakes the driver when it has an
//! answer. The station has at most one request open for each store, so the channels need no limit.
//! A disk failure is an ordinary answer, and a store answers a request that panics in the same way.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::{self, JoinHandle};
use std::{fmt, io};

use tidings::station_endpoint::Store;
use tidings::store::{Event, Request};
use tidings::{Now, RealmId, RecordWrites, Station, StationEndpoint};

/// Works until its queue closes, and passes each answer to the function.
type Serve<Q, A> = Mutex<Box<dyn FnOnce(Q, &dyn Fn(A)) + Send>>;

/// The work for a log's thread. It closes when the station drops its sender.
#[cfg_attr(
    not(feature = "log-store"),
    expect(dead_code, reason = "no store reads it")
)]
pub(super) struct Queue {
    pub(super) receiver: Receiver<Work>,
    pub(super) sender: Weak<Sender<Work>>,
}

#[cfg_attr(
    not(feature = "log-store"),
    expect(dead_code, reason = "no store reads it")
)]
pub(super) enum Work {
    Request(Request),
    /// Copies the store for a backup, and sends the result.
    #[cfg(feature = "log-store")]
    Copy(super::handover::Job, Sender<Result<(), String>>),
}

enum Answer {
    Log(RealmId, Event),
    /// Whether the last changes of the records are on disk.
    Records(bool),
    Closed,
}

/// The logs and the record store of a station that runs in your own loop.
///
/// Add each store while you configure the station, and then [`start`](Self::start) their threads.
/// A `StationServer` of tokio or mio does that itself.
#[derive(Default)]
pub struct Stores {
    // The mutexes keep the settings that hold this value `Sync`.
    logs: BTreeMap<RealmId, Serve<Queue, Event>>,
    records: Option<Serve<Receiver<RecordWrites>, bool>>,
}

impl Stores {
    /// Makes the station keep the realm of `log` on disk, within `retention`.
    #[cfg(feature = "log-store")]
    #[must_use]
    pub fn keep(
        &mut self,
        config: tidings::StationConfig,
        mut log: crate::LogStore,
        retention: tidings::store::Retention,
    ) -> tidings::StationConfig {
        let realm = log.realm();
        let config = config.keep(realm, retention, log.contents());
        let config = config.keep_last(realm, log.kept_values());
        let serve = move |queue, answer: &dyn Fn(Event)| log.serve(queue, answer);
        self.logs.insert(realm, Mutex::new(Box::new(serve)));
        config
    }

    /// Makes the station start with the records in `store`, and acknowledge a record only once it
    /// is there.
    #[cfg(feature = "store")]
    #[must_use]
    pub fn keep_records(
        &mut self,
        config: tidings::StationConfig,
        mut store: crate::RecordStore,
    ) -> tidings::StationConfig {
        use std::panic::{AssertUnwindSafe, catch_unwind};

        let config = store.configure(config);
        let serve = move |queue: Receiver<RecordWrites>, answer: &dyn Fn(bool)| {
            for writes in queue {
                let written = catch_unwind(AssertUnwindSafe(|| store.write(&writes)));
                answer(matches!(written, Ok(Ok(()))));
            }
        };
        self.records = Some(Mutex::new(Box::new(serve)));
        config
    }

    /// Whether no store was added.
    pub fn is_empty(&self) -> bool {
        self.logs.is_empty() && self.records.is_none()
    }

    /// Starts one thread for each store. From now on, the stores also answer `tidings data backup`.
    ///
    /// A thread calls `wake` when it has an answer, so `wake` must end your loop's wait.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(self, wake: impl Fn() + Clone + Send + 'static) -> io::Result<StoreThreads> {
        let mut threads = StoreThreads::default();
        let (answers, receiver) = mpsc::channel();
        threads.answers = Some(receiver);
        let deliver = move |answer| {
            // This fails only after the driver has dropped its handle.
            if answers.send(answer).is_ok() {
                wake();
            }
        };
        for (realm, serve) in self.logs {
            let (sender, receiver) = mpsc::channel();
            let sender = Arc::new(sender);
            let queue = Queue {
                receiver,
                sender: Arc::downgrade(&sender),
            };
            let wrap = move |event| Answer::Log(realm, event);
            threads.spawn(serve, queue, wrap, deliver.clone())?;
            threads.logs.insert(realm, sender);
        }
        if let Some(serve) = self.records {
            let (sender, queue) = mpsc::channel();
            threads.spawn(serve, queue, Answer::Records, deliver)?;
            threads.records = Some(sender);
        }
        Ok(threads)
    }
}

impl fmt::Debug for Stores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stores")
            .field("logs", &self.logs.keys())
            .field("has_records", &self.records.is_some())
            .finish()
    }
}

/// The running [`Stores`] of a station. No method but [`close`](Self::close) blocks.
///
/// A loop on a [`StationEndpoint`] calls [`request`](Self::request) and [`answer`](Self::answer).
/// One on a [`Station`], such as mio's `PollDriver`, calls only [`serve`](Self::serve).
#[derive(Debug, Default)]
pub struct StoreThreads {
    logs: BTreeMap<RealmId, Arc<Sender<Work>>>,
    records: Option<Sender<RecordWrites>>,
    answers: Option<Receiver<Answer>>,
    threads: Vec<JoinHandle<()>>,
    /// The number of stores whose files are open.
    open: usize,
    is_writing_records: bool,
    is_stopping: bool,
}

impl StoreThreads {
    /// Passes the request of a `Step::Store` to its store. A request to a backbone is not for this
    /// value, which ignores it.
    pub fn request(&mut self, request: Store) {
        // A send fails only after the thread has panicked, which the panic hook reports.
        match request {
            Store::Log(realm, request) => {
                let thread = self.logs.get(&realm);
                thread.and_then(|thread| thread.send(Work::Request(request)).ok());
            }
            Store::Records(writes) => {
                let thread = self.records.as_ref();
                self.is_writing_records = thread.is_some_and(|thread| thread.send(writes).is_ok());
            }
            _ => {}
        }
    }

    /// Passes the answers that have arrived to an endpoint. Call it after each wait.
    pub fn answer(&mut self, station: &mut StationEndpoint, now: Now) {
        while let Some(answer) = self.next_answer() {
            match answer {
                Answer::Log(realm, event) => station.log_answered(now, realm, event),
                Answer::Records(is_stored) => station.records_stored(now, is_stored),
                Answer::Closed => {}
            }
        }
    }

    /// Passes the answers that have arrived to a station, and its requests to the stores. Call it
    /// before each wait.
    pub fn serve(&mut self, station: &mut Station, now: Now) {
        while let Some(answer) = self.next_answer() {
            match answer {
                Answer::Log(realm, event) => station.handle_store(now, realm, event),
                Answer::Records(is_stored) => station.handle_records_written(now, is_stored),
                Answer::Closed => {}
            }
        }
        self.poll(station);
    }

    /// Waits until each store has finished its request and closed its files.
    pub fn close(mut self) {
        (self.logs, self.records) = Default::default();
        for thread in self.threads {
            thread.join().ok();
        }
    }

    /// The second half of `serve`. Our drivers call it after every call to the station, and then
    /// poll the station's actions.
    #[doc(hidden)]
    pub fn poll(&mut self, station: &mut Station) {
        for (realm, thread) in &self.logs {
            if let Some(request) = station.poll_store(*realm) {
                thread.send(Work::Request(request)).ok();
            }
        }
        if self.records.is_some()
            && let Some(writes) = station.poll_record_writes()
        {
            self.request(Store::Records(writes));
        }
        self.release_records();
    }

    /// Like `close`, for a driver whose `wake` takes the lock that it holds. The record store first
    /// gets the changes that wait behind its present write, because they may be revocations.
    #[doc(hidden)]
    pub fn stop(&mut self) {
        self.is_stopping = true;
        self.logs.clear();
        self.release_records();
    }

    /// Whether no store is open.
    #[doc(hidden)]
    pub fn is_closed(&self) -> bool {
        self.open == 0
    }

    fn release_records(&mut self) {
        if self.is_stopping && !self.is_writing_records {
            self.records = None;
        }
    }

    fn next_answer(&mut self) -> Option<Answer> {
        let answer = self.answers.as_ref()?.try_recv().ok()?;
        match answer {
            Answer::Log(..) => {}
            Answer::Records(_) => self.is_writing_records = false,
            Answer::Closed => self.open -= 1,
        }
        Some(answer)
    }

    fn spawn<Q: Send + 'static, A: 'static>(
        &mut self,
        serve: Serve<Q, A>,
        queue: Q,
        wrap: impl Fn(A) -> Answer + Send + 'static,
        deliver: impl Fn(Answer) + Send + 'static,
    ) -> io::Result<()> {
        let serve = serve.into_inner().unwrap_or_else(PoisonError::into_inner);
        let run = move || {
            serve(queue, &|answer| deliver(wrap(answer)));
            deliver(Answer::Closed);
        };
        let thread = thread::Builder::new().name("tidings-store".into());
        self.threads.push(thread.spawn(run)?);
        self.open += 1;
        Ok(())
    }
}
