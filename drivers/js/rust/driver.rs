//! The pump and its links, as the node that the steps of `tidings_common::node` need.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings::pump::{Pump, Step};
use tidings::{Action, Client, Instant, Now, Outcome, Publish, Refused, Ticket};
use tidings_common::node::{self as steps, Context};
use tidings_common::requests::{self, NodeHandle};
use tidings_common::{ClientRef, Clock, EpochFile, NodeSettings, StartError};
use tidings_tls::TlsFaults;

use crate::bridge::Sockets;
use crate::epochs::Epochs;
use crate::links::{Links, Order, index};

/// How often a link with a full socket tries again. A WebSocket has no event for that.
const WRITE_RETRY: Duration = Duration::from_millis(4);
/// The most bytes of one write, and so of one WebSocket message.
const MAX_WRITE: usize = 64 * 1024;

#[derive(Clone)]
pub(crate) struct Driver(Arc<Shared>);

struct Shared {
    /// The steps require `Sync`. JavaScript is never called under this lock, except for the clocks
    /// and for entropy.
    state: Mutex<State>,
    clock: Clock,
    context: Context,
    stations: Vec<String>,
}

pub(crate) struct State {
    pub(crate) pump: Pump,
    pub(crate) links: Links,
    pub(crate) epochs: Epochs,
    /// The publications for which a `Pending` exists.
    outcomes: BTreeMap<Ticket, Option<Outcome>>,
    is_closed: bool,
}

impl Driver {
    /// `stations` has the addresses as the program wrote them.
    pub(crate) fn start(settings: NodeSettings, stations: Vec<String>) -> Result<Self, StartError> {
        let (context, settings) = settings.split_context();
        let parts = settings.build()?;
        let state = Mutex::new(State {
            pump: Pump::new(parts.client),
            links: Links::new(parts.targets, parts.tls),
            epochs: Epochs::default(),
            outcomes: BTreeMap::new(),
            is_closed: false,
        });
        Ok(Self(Arc::new(Shared {
            state,
            clock: parts.clock,
            context,
            stations,
        })))
    }

    pub(crate) fn stations(&self) -> &[String] {
        &self.0.stations
    }

    pub(crate) fn now(&self) -> Now {
        self.0.clock.now()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn close(&self) {
        let mut state = self.lock();
        if !std::mem::replace(&mut state.is_closed, true) {
            state.pump.client_mut().close(self.now());
        }
    }

    /// Does all work that is due. Returns the time until the next turn, or `None` after the end.
    pub(crate) fn turn(&self, sockets: &Sockets) -> Option<Duration> {
        let backlogs = Vec::from_iter((0..self.stations().len()).map(|at| sockets.backlog(at)));
        let mut state = self.lock();
        let deadline = state.turn(self.now(), &backlogs);
        let orders = state.links.take_orders();
        drop(state);
        for (station, order) in orders {
            match order {
                Order::Dial => sockets.dial(station),
                Order::HangUp => sockets.hang_up(station),
                Order::Write(bytes) => {
                    let parts = bytes.chunks(MAX_WRITE);
                    parts.for_each(|part| sockets.write(station, part));
                }
            }
        }
        deadline.map(|deadline| self.0.clock.until(deadline))
    }
}

impl State {
    fn turn(&mut self, now: Now, backlogs: &[usize]) -> Option<Instant> {
        let Self { pump, links, .. } = self;
        for station in links.stations() {
            links.read(pump, now, station, backlogs[index(station)]);
        }
        let deadline = loop {
            match pump.poll(now) {
                Step::Close(station) => links.hang_up(station),
                Step::Dial(station) => links.dial(pump, now, station),
                Step::Other(Action::Settle { ticket, outcome }) => {
                    if let Some(awaited) = self.outcomes.get_mut(&ticket) {
                        *awaited = Some(outcome);
                    }
                }
                Step::Wait(wait) if wait.wants_write.is_empty() => break wait.deadline,
                Step::Wait(wait) => break wait.deadline.min(now.mono.saturating_add(WRITE_RETRY)),
                Step::Write(station, bytes) => {
                    let count = links.write(station, bytes);
                    pump.wrote(now, station, count);
                }
                // Readers hold their items, so only those of a closed reader come here.
                _ => {}
            }
        };
        if self.is_closed && !links.is_any_up() {
            links.stations().for_each(|station| links.hang_up(station));
            return None;
        }
        tidings::soonest(Some(deadline), links.deadline())
    }
}

impl NodeHandle for Driver {
    fn with_client<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        call(self.lock().pump.client_mut(), self.now())
    }
}

impl steps::Driver for Driver {
    type Pending = Pending;

    fn context(&self) -> &Context {
        &self.0.context
    }

    /// The program's store takes the place of the file.
    fn epochs(&self) -> Option<&EpochFile> {
        None
    }

    fn poll_client<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        self.with_client(call)
    }

    fn lock_client<R>(&self, call: impl FnOnce(&mut Client) -> R) -> R {
        call(self.lock().pump.client_mut())
    }

    fn detached(&self) -> ClientRef {
        self.client_ref()
    }

    fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    fn try_publish(&self, request: Publish) -> Result<Pending, Refused<Publish>> {
        let ticket =
            self.with_client(|client, now| requests::publish(client, now, request, None))?;
        self.lock().outcomes.insert(ticket, None);
        let driver = self.clone();
        Ok(Pending { driver, ticket })
    }

    fn tls_faults(&self) -> TlsFaults {
        self.lock().links.faults
    }
}

/// A publication whose outcome is awaited.
pub(crate) struct Pending {
    driver: Driver,
    ticket: Ticket,
}

impl Pending {
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        *self.driver.lock().outcomes.get(&self.ticket)?
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.driver.lock().outcomes.remove(&self.ticket);
    }
}
