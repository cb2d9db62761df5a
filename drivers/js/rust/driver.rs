//! The pump and its links, as the node that the steps of `tidings_common::node` need.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings::code::{PublishRefusal, UnopenedReason};
use tidings::pump::{Pump, Step};
use tidings::{Action, Client, Instant, Now, Outcome, Publish, Refused, Ticket};
use tidings_common::internal::MAX_WEBSOCKET_WRITE;
use tidings_common::node::{self as steps, Context};
use tidings_common::requests::{self, NodeHandle};
use tidings_common::{ClientRef, Clock, EpochFile, NodeSettings, StartError};
use tidings_tls::TlsFaults;

use crate::bridge::Sockets;
use crate::epochs::Epochs;
use crate::links::{Links, Order, index};
use crate::renewal::Renewal;

/// How often a link with a full socket tries again. A WebSocket has no event for that.
const WRITE_RETRY: Duration = Duration::from_millis(4);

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
    /// Present if a function supplies the invitations.
    pub(crate) renewal: Option<Renewal>,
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
            renewal: None,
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

    /// The node's time, which differs from that of the host if its clock is wrong.
    pub(crate) fn now(&self) -> Now {
        self.lock().corrected(self.host_now())
    }

    pub(crate) fn host_now(&self) -> Now {
        self.0.clock.now()
    }

    /// Whether a call must wait for an invitation that is on its way.
    pub(crate) fn holds_calls(&self) -> bool {
        let state = self.lock();
        let mut renewal = state.renewal.iter();
        !state.is_closed && renewal.any(|renewal| renewal.schedule.holds_calls())
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn close(&self) {
        let (now, mut state) = (self.now(), self.lock());
        if !std::mem::replace(&mut state.is_closed, true) {
            state.pump.client_mut().close(now);
        }
    }

    /// Does all work that is due. Returns the time until the next turn, or `None` after the end.
    pub(crate) fn turn(&self, sockets: &Sockets) -> Option<Duration> {
        let backlogs = Vec::from_iter((0..self.stations().len()).map(|at| sockets.backlog(at)));
        let mut state = self.lock();
        let deadline = state.turn(self.host_now(), &backlogs);
        let orders = state.links.take_orders();
        drop(state);
        for (station, order) in orders {
            match order {
                Order::Dial => sockets.dial(station),
                Order::HangUp => sockets.hang_up(station),
                Order::Write(bytes) => {
                    let parts = bytes.chunks(MAX_WEBSOCKET_WRITE);
                    parts.for_each(|part| sockets.write(station, part));
                }
            }
        }
        deadline.map(|deadline| self.0.clock.until(deadline))
    }
}

impl State {
    fn corrected(&self, host: Now) -> Now {
        let renewal = self.renewal.as_ref();
        renewal.map_or(host, |renewal| renewal.correction.apply(host))
    }

    fn turn(&mut self, host: Now, backlogs: &[usize]) -> Option<Instant> {
        // After a stall, the input may hold a refusal of an invitation that has ended meanwhile.
        if let Some(renewal) = &self.renewal {
            renewal.expect_token(host, self.pump.client_mut());
        }
        let now = self.corrected(host);
        for station in self.links.stations() {
            let backlog = backlogs[index(station)];
            self.links.read(&mut self.pump, now, station, backlog);
        }
        if let Some(renewal) = &mut self.renewal {
            renewal.watch_clocks(host, self.pump.client_mut());
        }
        let now = self.corrected(host);
        let Self { pump, links, .. } = self;
        let deadline = loop {
            let step = pump.poll(now);
            if let (Step::Other(action), Some(renewal)) = (&step, &mut self.renewal)
                && refuses_membership(action)
            {
                renewal.schedule.handle_refusal(now.mono);
            }
            match step {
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
        let renewal = self.renewal.as_ref().filter(|_| !self.is_closed);
        let others = [links.deadline(), renewal.map(|it| it.schedule.deadline())];
        others.into_iter().fold(Some(deadline), tidings::soonest)
    }
}

/// Whether a new invitation could end this refusal.
fn refuses_membership(action: &Action) -> bool {
    matches!(
        action,
        Action::Keys {
            ready: Err(UnopenedReason::NotAMember | UnopenedReason::NotAuthorized),
            ..
        } | Action::Settle {
            outcome: Outcome::Refused(PublishRefusal::NotAllowed),
            ..
        }
    )
}

impl NodeHandle for Driver {
    fn with_client<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        let mut state = self.lock();
        let now = state.corrected(self.host_now());
        call(state.pump.client_mut(), now)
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
