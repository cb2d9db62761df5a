//! A client with the buffers of its links, behind one `poll`.

use alloc::vec::Vec;

use super::link_io::LinkIo;
use crate::code::{CloseReason, UnopenedReason};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::inbound::verdicts::SourceAnswer;
use crate::{
    Action, Answer, Binding, Client, Duration, Instant, Item, LinkEvent, Misuse, Now, Question,
    Ready, StationRef, SubscriptionId, Turn,
};

/// How long a closing link may take to write its last output.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest sleep. Timers stop during a system suspend, so this bounds how late one is detected.
const MAX_SLEEP: Duration = Duration::from_secs(5);
/// The number of bytes that a link accepts while it is paused.
const MAX_OVERRUN: usize = 1 << 20;

/// The next thing that the driver of a [`Pump`] must do.
#[derive(Debug)]
#[must_use = "the driver must carry out every step"]
#[non_exhaustive]
pub enum Step<'a> {
    /// Close the transport to this station. The link has ended, so no call follows.
    Close(StationRef),
    /// Connect to this station, and give up any earlier attempt. Then call [`Pump::connected`] or
    /// [`Pump::disconnected`].
    Dial(StationRef),
    /// Pass this fact or notice to the application.
    Item(SubscriptionId, Item),
    /// Pass this action to the application, or log it. Examples are an outcome and a diagnostic.
    Other(Action),
    /// Sleep until something happens. No other step permits sleeping.
    Wait(Wait<'a>),
    /// Write some of these bytes to this station, and call [`Pump::wrote`].
    Write(StationRef, &'a [u8]),
}

/// What ends the driver's sleep.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Wait<'a> {
    /// The time of the next `poll` at the latest. It is at most 5 s away.
    pub deadline: Instant,
    /// The stations to read from. Pass their bytes to [`Pump::received`].
    pub may_read: &'a [StationRef],
    /// The stations whose transport was full. Poll again when one of them has room.
    pub wants_write: &'a [StationRef],
}

/// A [`Client`] that tells its driver what to do next, for any number of stations.
///
/// The pump runs the timers, buffers each link, retries paused input and answers the client's
/// questions. Call [`poll`](Self::poll) again after every other call, including commands through
/// [`client_mut`](Self::client_mut). Leave the client's actions, links and timers to the pump.
///
/// ```
/// use tidings::crypto::SecretKey;
/// use tidings::pump::{Pump, Step};
/// use tidings::{Binding, Client, ClientConfig, Entropy, Instant, Now, Seed, WallMs};
///
/// // A real driver reads the system clocks, and gets its key, seed and entropy from the OS.
/// let now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));
/// let (seed, entropy) = (Seed::new([1; 32]), Entropy::from_os([2; 32]));
/// let config = ClientConfig::new(SecretKey::from_seed([3; 32])).allow_local(true).station(None);
/// let mut pump = Pump::new(Client::new(config.build()?, seed, entropy, now));
///
/// let mut socket = Vec::new();
/// loop {
///     match pump.poll(now) {
///         Step::Dial(station) => pump.connected(now, station, Binding::Local)?,
///         Step::Write(station, bytes) => {
///             socket.extend_from_slice(bytes);
///             let count = bytes.len();
///             pump.wrote(now, station, count);
///         }
///         // A real driver reads from `wait.may_read` until `wait.deadline`.
///         Step::Wait(wait) => break assert_eq!(wait.may_read.len(), 1),
///         other => println!("{other:?}"),
///     }
/// }
/// assert!(!socket.is_empty());
/// # Ok::<(), Box<dyn core::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Pump {
    client: Client,
    forwards_questions: bool,
    transports: BTreeMap<StationRef, Transport>,
    /// The subscriptions that may have items.
    ready: BTreeSet<SubscriptionId>,
    /// The subscriptions whose items stay in their queues.
    held: BTreeSet<SubscriptionId>,
    may_read: Vec<StationRef>,
    wants_write: Vec<StationRef>,
}

/// The pump's side of the transport to one station.
#[derive(Debug)]
struct Transport {
    io: LinkIo,
    /// Whether the transport has refused a write since the last wait.
    is_full: bool,
    /// The bytes that arrived during the current pause.
    overrun: usize,
    /// Why the link ends, and until when it may write.
    closing: Option<(CloseReason, Instant)>,
}

impl Pump {
    /// Takes over a client whose actions have not been polled yet.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            forwards_questions: false,
            transports: BTreeMap::new(),
            ready: BTreeSet::new(),
            held: BTreeSet::new(),
            may_read: Vec::new(),
            wants_write: Vec::new(),
        }
    }

    /// Returns each [`Action::Ask`] as [`Step::Other`], for the driver to answer.
    ///
    /// By default the pump verifies signatures itself, and declines to look up publishers or group
    /// keys. The affected subscribers then get a notice.
    #[must_use]
    pub fn forward_questions(mut self) -> Self {
        self.forwards_questions = true;
        self
    }

    /// The client, for its status.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The client, for commands such as `publish`, `subscribe`, `commit` and `close`.
    pub fn client_mut(&mut self) -> &mut Client {
        &mut self.client
    }

    /// Stops or resumes [`Step::Item`] for a subscription whose reader is busy.
    ///
    /// The items stay in the subscription's queue, where its [`OnFull`](crate::OnFull) applies.
    pub fn hold_items(&mut self, subscription: SubscriptionId, hold: bool) {
        if hold && self.client.subscription(subscription).is_some() {
            self.held.insert(subscription);
        } else {
            self.held.remove(&subscription);
        }
    }

    /// Returns the next step.
    pub fn poll(&mut self, now: Now) -> Step<'_> {
        // Looking for work can cause work, so only a second idle round permits sleeping.
        let mut idle_rounds = 0;
        while idle_rounds < 2 {
            while self.client.handle_timeout(now) == Turn::More {}
            if let Some(action) = self.client.poll_action() {
                if let Some(step) = self.handle_action(now, action) {
                    return step;
                }
                idle_rounds = 0;
            } else if let Some(station) = self.finish_closing(now) {
                return Step::Close(station);
            } else if let Some(station) = self.gather_output() {
                let mut chunk = [&[][..]];
                self.transports[&station].io.chunks(&mut chunk);
                return Step::Write(station, chunk[0]);
            } else if let Some((subscription, item)) = self.next_item() {
                return Step::Item(subscription, item);
            } else if self.retry_input(now) {
                idle_rounds = 0;
            } else {
                idle_rounds += 1;
            }
        }
        Step::Wait(self.wait(now))
    }

    /// Reports that a [`Step::Dial`] has succeeded.
    ///
    /// # Errors
    /// [`Misuse::NotDialled`] or [`Misuse::LocalNotAllowed`]. Close the new transport.
    pub fn connected(
        &mut self,
        now: Now,
        station: StationRef,
        binding: Binding,
    ) -> Result<(), Misuse> {
        let dialled = Some(station);
        let up = LinkEvent::Up { dialled, binding };
        let transport = Transport {
            io: LinkIo::new(self.client.handle_link(now, up)?),
            is_full: false,
            overrun: 0,
            closing: None,
        };
        self.transports.insert(station, transport);
        Ok(())
    }

    /// Reports that a dial has failed, or that a transport has ended. The pump dials again later.
    ///
    /// A [`Step::Close`] follows for a transport. A repeated call has no effect.
    pub fn disconnected(&mut self, now: Now, station: StationRef) {
        match self.transports.get_mut(&station) {
            Some(transport) => {
                let reason = transport.closing.map(|(reason, _)| reason);
                transport.closing = Some((reason.unwrap_or(CloseReason::Io), Instant::ORIGIN));
            }
            None => _ = self.client.handle_dial_failed(now, station, "io"),
        }
    }

    /// Passes in bytes from a station. Bytes for a link that has ended are discarded.
    ///
    /// A link that is not in [`Wait::may_read`] accepts 1 MiB more. It then ends as `slow_reader`,
    /// and its subscriptions resume on the next link.
    pub fn received(&mut self, now: Now, station: StationRef, bytes: &[u8]) {
        let transport = self.transports.get_mut(&station);
        let Some(transport) = transport.filter(|transport| transport.closing.is_none()) else {
            return;
        };
        transport.overrun = match transport.io.may_read() {
            true => 0,
            false => transport.overrun.saturating_add(bytes.len()),
        };
        if transport.overrun > MAX_OVERRUN {
            let link = transport.io.link();
            _ = self.client.close_link(now, link, CloseReason::SlowReader);
            return;
        }
        transport.io.input().extend_from_slice(bytes);
        // After an error the client reports it and closes the link.
        _ = transport.io.handle_read(&mut self.client, now);
    }

    /// Reports that the transport accepted the first `bytes` of a [`Step::Write`].
    ///
    /// Pass 0 if it is full. The pump then offers the bytes again after the next [`Step::Wait`].
    pub fn wrote(&mut self, now: Now, station: StationRef, bytes: usize) {
        if let Some(transport) = self.transports.get_mut(&station) {
            transport.is_full = bytes == 0;
            transport.io.wrote(&mut self.client, now, bytes);
        }
    }

    fn handle_action(&mut self, now: Now, action: Action) -> Option<Step<'static>> {
        match action {
            Action::Ask { ask, question, .. } if !self.forwards_questions => {
                // A question that has timed out needs no answer.
                _ = self.client.answer(now, ask, default_answer(question));
            }
            Action::Close { link, reason } => {
                let mut transports = self.transports.values_mut();
                let transport = transports.find(|transport| transport.io.link() == link)?;
                let until = now.mono.saturating_add(FLUSH_TIMEOUT);
                let until = transport.closing.map_or(until, |(_, earlier)| earlier);
                transport.closing = Some((reason, until));
            }
            Action::Dial { station } => return Some(Step::Dial(station)),
            // Every round looks at every link.
            Action::Ready(Ready::Link(_)) => {}
            Action::Ready(Ready::Subscription(id)) => _ = self.ready.insert(id),
            other => return Some(Step::Other(other)),
        }
        None
    }

    /// Removes one closing link that has written everything or has run out of time.
    fn finish_closing(&mut self, now: Now) -> Option<StationRef> {
        let (station, link, reason) = self.transports.iter_mut().find_map(|(station, one)| {
            let (reason, until) = one.closing?;
            let is_over = until <= now.mono || !one.io.fill(&mut self.client);
            is_over.then(|| (*station, one.io.link(), reason))
        })?;
        self.transports.remove(&station);
        let down = LinkEvent::Down { link, reason };
        _ = self.client.handle_link(now, down);
        Some(station)
    }

    /// Finds a station that has output and room for it.
    fn gather_output(&mut self) -> Option<StationRef> {
        self.transports.iter_mut().find_map(|(station, one)| {
            (!one.is_full && one.io.fill(&mut self.client)).then_some(*station)
        })
    }

    fn next_item(&mut self) -> Option<(SubscriptionId, Item)> {
        loop {
            let id = *self.ready.difference(&self.held).next()?;
            match self.client.poll_item(id) {
                Some(item) => return Some((id, item)),
                None => self.ready.remove(&id),
            };
        }
    }

    /// Passes the input of paused links in again. Returns whether the client took any.
    fn retry_input(&mut self, now: Now) -> bool {
        let mut progress = false;
        for Transport { io, closing, .. } in self.transports.values_mut() {
            if !io.may_read() && closing.is_none() {
                let before = io.input().len();
                _ = io.handle_read(&mut self.client, now);
                progress |= io.input().len() < before;
            }
        }
        progress
    }

    fn wait(&mut self, now: Now) -> Wait<'_> {
        let latest = now.mono.saturating_add(MAX_SLEEP);
        let mut deadline = self.client.poll_timeout().unwrap_or(latest).min(latest);
        self.may_read.clear();
        self.wants_write.clear();
        for (station, transport) in &mut self.transports {
            match transport.closing {
                Some((_, until)) => deadline = deadline.min(until),
                None if transport.io.may_read() => self.may_read.push(*station),
                None => {}
            }
            if core::mem::take(&mut transport.is_full) {
                self.wants_write.push(*station);
            }
        }
        Wait {
            deadline,
            may_read: &self.may_read,
            wants_write: &self.wants_write,
        }
    }
}

fn default_answer(question: Question) -> Answer {
    match question {
        Question::KeyPeriods(_) => Answer::KeyPeriods(Err(UnopenedReason::NoDistributor)),
        Question::Source(_) => Answer::Source(SourceAnswer::Unknown),
        Question::Verify(job) => Answer::Verified(job.run()),
    }
}
