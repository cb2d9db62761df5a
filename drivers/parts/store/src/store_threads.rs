//! Runs the store of each kept (persistent) realm on a thread of its own, outside the station's
//! lock.
//!
//! A store blocks on its disk, which must stall neither the links nor another realm. The driver
//! calls `poll` to pass the station's requests to the threads, and each result returns through
//! `handle`. The station has at most one request open for each store, so the channels need no
//! limit. A disk failure is an ordinary result, and a store answers a request that panics in the
//! same way. After `stop`, `is_closed` tells the driver when all files are closed.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::{fmt, io, thread};

use tidings::store::{Event, Request};
use tidings::{Now, RealmId, Station};

/// Works until its queue closes, and passes each answer to the function.
type Store = Box<dyn FnOnce(Queue, &dyn Fn(Event)) + Send>;

/// The work for a store's thread. It closes when the station drops its sender.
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

/// The stores of a station that has not started. The mutex keeps the settings `Sync`.
#[derive(Default)]
pub struct Stores(BTreeMap<RealmId, Mutex<Store>>);

impl Stores {
    /// Adds the store of one realm.
    #[cfg(feature = "log-store")]
    pub fn insert(&mut self, store: crate::LogStore) {
        let realm = store.realm();
        let serve: Store = Box::new(move |queue, answer| store.serve(queue, answer));
        self.0.insert(realm, Mutex::new(serve));
    }

    /// Whether the station keeps no realm.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for Stores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// What a store's thread hands to its driver, for [`StoreThreads::handle`].
#[derive(Debug)]
pub struct StoreMessage {
    realm: RealmId,
    /// `None` once the store has closed.
    event: Option<Event>,
}

/// The threads of a running station's stores. The driver keeps this value under its lock.
#[derive(Debug, Default)]
pub struct StoreThreads {
    /// A channel holds at most one request, because the station waits for each answer.
    requests: Vec<(RealmId, Arc<Sender<Work>>)>,
    open: usize,
}

impl StoreThreads {
    /// Starts one thread per store. Each thread calls `deliver`, which must take the driver's lock.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(
        &mut self,
        stores: Stores,
        deliver: impl Fn(StoreMessage) + Clone + Send + 'static,
    ) -> io::Result<()> {
        for (realm, store) in stores.0 {
            let store = store.into_inner().unwrap_or_else(PoisonError::into_inner);
            let (sender, receiver) = mpsc::channel();
            let sender = Arc::new(sender);
            let queue = Queue {
                receiver,
                sender: Arc::downgrade(&sender),
            };
            let deliver = deliver.clone();
            let run = move || {
                store(queue, &|event| {
                    let event = Some(event);
                    deliver(StoreMessage { realm, event });
                });
                deliver(StoreMessage { realm, event: None });
            };
            let started = thread::Builder::new().name("tidings-store".into());
            started.spawn(run)?;
            self.requests.push((realm, sender));
            self.open += 1;
        }
        Ok(())
    }

    /// Passes the station's requests to the threads. Call it after every call to the station, and
    /// then poll the station's actions.
    pub fn poll(&self, station: &mut Station) {
        for (realm, thread) in &self.requests {
            if let Some(request) = station.poll_store(*realm) {
                // This fails only after the thread has panicked, which the panic hook reports.
                thread.send(Work::Request(request)).ok();
            }
        }
    }

    /// Handles a message of one of the threads.
    pub fn handle(&mut self, station: &mut Station, now: Now, message: StoreMessage) {
        match message.event {
            Some(event) => station.handle_store(now, message.realm, event),
            None => self.open -= 1,
        }
    }

    /// Lets each thread finish its request and close its store.
    pub fn stop(&mut self) {
        self.requests.clear();
    }

    /// Whether no store is open.
    pub fn is_closed(&self) -> bool {
        self.open == 0
    }
}
