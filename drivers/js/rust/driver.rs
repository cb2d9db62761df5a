//! Runs the core's `Endpoint`, a whole client without I/O, in the WebAssembly module, and adapts it
//! to the calls that all drivers share in `tidings_common::node`.
//!
//! JavaScript has no threads, and TypeScript owns the sockets and timers. It passes each socket
//! event to `handle_input`, and calls `turn` afterwards and at each deadline. A turn polls the
//! `Endpoint` until that must wait, collects its orders for the sockets, and carries them out after
//! unlocking. A full socket is retried after `WRITE_RETRY`. Calls such as `flush` are *steps*,
//! which TypeScript polls until they have a result.
//!
//! `line.rs` has the calls that publish. If the node renews its invitations, a turn also tells the
//! schedule of each refusal that a new one could end.

mod line;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings::code::{PublishRefusal, UnopenedReason};
use tidings::endpoint::{Endpoint, Reservation, Step};
use tidings::internal::endpoint::Plumbing as _;
use tidings::tls::TlsFaults;
use tidings::{Action, Client, Instant, Now, Outcome, Ready};
use tidings_common::internal::endpoint_settings;
use tidings_common::node::{self as steps, Context};
use tidings_common::requests::NodeHandle;
use tidings_common::{
    ClientRef, Clock, EpochFile, NodeError, NodeSettings, generate_seeds, timeouts,
};

use self::line::Calls;
use crate::bridge::Sockets;
use crate::memory;
use crate::open_view::OpenView;
use crate::renewal::Renewal;
use crate::sockets::Orders;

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
    pub(crate) endpoint: Endpoint,
    /// The epochs that `src/key.ts` is writing to the program's store.
    pub(crate) storing: Option<Reservation>,
    /// The open views. A refused one needs a new invitation, even if the program never polls it.
    views: Vec<OpenView>,
    /// Present if a function supplies the invitations.
    pub(crate) renewal: Option<Renewal>,
    pub(crate) calls: Calls,
    is_closed: bool,
}

impl Driver {
    /// `stations` has the addresses as the program wrote them.
    pub(crate) fn start(
        settings: NodeSettings,
        stations: Vec<String>,
        keeps_epochs: bool,
    ) -> Result<Self, NodeError> {
        let (context, settings) = settings.split_context();
        let settings = endpoint_settings(settings).dial_timeout(timeouts::CONNECT);
        // The stored epoch is read only for the first publication, which takes the store's lock.
        let saved_epoch = keeps_epochs.then_some(0);
        let clock = Clock::start();
        let (_, entropy) = generate_seeds().map_err(NodeError::Start)?;
        let state = Mutex::new(State {
            endpoint: Endpoint::new(settings, saved_epoch, clock.now(), entropy)?,
            storing: None,
            views: Vec::new(),
            renewal: None,
            calls: Calls::default(),
            is_closed: false,
        });
        Ok(Self(Arc::new(Shared {
            state,
            clock,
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

    pub(crate) fn register(&self, view: OpenView) {
        self.lock().views.push(view);
    }

    pub(crate) fn unregister(&self, view: OpenView) {
        self.lock().views.retain(|open| *open != view);
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn close(&self) {
        let (now, mut state) = (self.now(), self.lock());
        if !std::mem::replace(&mut state.is_closed, true) {
            state.endpoint.close(now);
        }
    }

    /// Passes the event of a socket to the endpoint. A turn must follow.
    pub(crate) fn handle_input(&self, input: impl FnOnce(&mut Endpoint, Now)) {
        let (host, state) = (self.host_now(), &mut *self.lock());
        // After a stall, the input may hold a refusal of an invitation that has ended meanwhile.
        if let Some(renewal) = &state.renewal {
            renewal.expect_token(host, state.endpoint.client_mut());
        }
        state.hold_line_for_renewal();
        let now = state.corrected(host);
        input(&mut state.endpoint, now);
    }

    /// Does all work that is due. Returns the time until the next turn, or `None` after the end.
    pub(crate) fn turn(&self, sockets: &Sockets) -> Option<Duration> {
        let mut orders = Orders::new(sockets, self.stations().len());
        let deadline = self.lock().turn(self.host_now(), &mut orders);
        orders.carry_out(sockets);
        memory::grow_ahead();
        deadline.map(|deadline| self.0.clock.until(deadline))
    }
}

impl State {
    fn corrected(&self, host: Now) -> Now {
        let renewal = self.renewal.as_ref();
        renewal.map_or(host, |renewal| renewal.correction.apply(host))
    }

    /// Lets publications wait for an invitation that is on its way.
    pub(crate) fn hold_line_for_renewal(&mut self) {
        let is_held = self.renewal.iter().any(|it| it.schedule.holds_calls());
        self.endpoint.client_mut().hold_line(is_held);
    }

    fn turn(&mut self, host: Now, orders: &mut Orders) -> Option<Instant> {
        if let Some(renewal) = &mut self.renewal {
            renewal.watch_clocks(host, self.endpoint.client_mut());
        }
        self.hold_line_for_renewal();
        let now = self.corrected(host);
        let mut is_refused = false;
        let deadline = loop {
            let step = self.endpoint.poll_links(now);
            is_refused |= matches!(&step, Step::Other(action) if refuses_membership(action));
            match step {
                Step::Close(station) => orders.hang_up(station),
                Step::Dial(station, ..) => orders.dial(station),
                Step::Finished => return None,
                Step::Other(Action::Settle { ticket, outcome }) => {
                    self.calls.handle_settled(ticket, outcome);
                }
                Step::Other(Action::Ready(Ready::Line)) => {
                    self.calls.collect(&mut self.endpoint, now);
                }
                Step::Wait(wait) => {
                    orders.read_only_from(wait.may_read);
                    break match wait.wants_write {
                        [] => wait.deadline,
                        _ => wait.deadline.min(now.mono.saturating_add(WRITE_RETRY)),
                    };
                }
                Step::Write(station, bytes) => {
                    let count = orders.write(station, bytes);
                    self.endpoint.wrote(now, station, count);
                }
                // Readers pull their items after each turn, so they need no `Ready`.
                _ => {}
            }
        };
        let Some(renewal) = self.renewal.as_mut().filter(|_| !self.is_closed) else {
            return Some(deadline);
        };
        let client = self.endpoint.client();
        if is_refused || self.views.iter().any(|view| view.lacks_membership(client)) {
            renewal.schedule.handle_refusal(now.mono);
        }
        Some(deadline.min(renewal.schedule.deadline()))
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
        call(state.endpoint.client_mut(), now)
    }

    fn warn(&self, text: std::fmt::Arguments<'_>) {
        crate::bridge::warn(&text.to_string());
    }
}

impl steps::Driver for Driver {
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
        call(self.lock().endpoint.client_mut())
    }

    fn detached(&self) -> ClientRef {
        self.client_ref()
    }

    fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    fn tls_faults(&self) -> TlsFaults {
        self.lock().endpoint.tls_faults()
    }
}
