//! What the bed offers to a user's driver: sockets, sleeps, power cuts and an audit.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::audit::{Observation, SocketEvent};
use super::clock::true_date;
use super::driver_faults::DriverFaults;
use super::watch::Outage;
use super::{Host, Socket, Testbed};
use crate::endpoint::Settings;
#[cfg(doc)]
use crate::endpoint::Step;
use crate::{Endpoint, Instant, Item, SubscriptionId};

/// Sockets for a driver of your own.
impl Testbed {
    /// Stops the bed's endpoint of a node, and returns its settings, so that you can run the node
    /// in your own loop. Call it again for the settings of each further run.
    ///
    /// Your driver then uses the bed's sockets and the node's clocks, so cuts, delays and steps of
    /// the clock still apply. It keeps the node's steps and stored values itself. For
    /// [`check`](Self::check), it also calls [`take_journal`](Self::take_journal) and
    /// [`consume`](Self::consume). To have the driver itself judged, call [`audit`](Self::audit)
    /// first.
    ///
    /// A single driver sleeps in [`wait`](Self::wait), as the [module](super) shows. Several
    /// drivers take turns, and then sleep together in [`wait_any`](Self::wait_any):
    ///
    /// ```
    /// use tidings::endpoint::Step;
    /// use tidings::testbed::{Host, Socket, Testbed};
    /// use tidings::{Duration, Endpoint, Entropy, Instant, Sources};
    ///
    /// struct Driver {
    ///     host: Host,
    ///     node: Endpoint,
    ///     socket: Option<Socket>,
    /// }
    ///
    /// impl Driver {
    ///     /// Carries out steps until the node must sleep, and returns its deadline.
    ///     fn turn(&mut self, bed: &mut Testbed) -> (Host, Instant) {
    ///         let (now, Self { host, node, socket }) = (bed.now(self.host), self);
    ///         loop {
    ///             match node.poll(now) {
    ///                 Step::Dial(station, _name, port) => match bed.connect(*host, port) {
    ///                     Ok(new) => {
    ///                         *socket = Some(new);
    ///                         node.connected(now, station).unwrap();
    ///                     }
    ///                     Err(reason) => node.failed(now, station, reason),
    ///                 },
    ///                 Step::Write(station, bytes) => {
    ///                     let count = bed.write_socket(socket.unwrap(), bytes);
    ///                     node.wrote(now, station, count);
    ///                 }
    ///                 Step::Close(_) => {
    ///                     if let Some(old) = socket.take() {
    ///                         bed.close_socket(old);
    ///                     }
    ///                 }
    ///                 Step::Wait(wait) => {
    ///                     let deadline = wait.deadline;
    ///                     let readable = wait.may_read.first().copied();
    ///                     match readable.map(|it| (it, bed.read_socket(socket.unwrap()))) {
    ///                         Some((station, None)) => node.disconnected(now, station),
    ///                         Some((station, Some(bytes))) if !bytes.is_empty() => {
    ///                             node.received(now, station, &bytes);
    ///                         }
    ///                         _ => {
    ///                             bed.take_journal(*host, node);
    ///                             return (*host, deadline);
    ///                         }
    ///                     }
    ///                 }
    ///                 // Your application goes here. These nodes store nothing, and never finish.
    ///                 Step::Item(reader, item) => bed.consume(*host, reader, &item),
    ///                 _ => {}
    ///             }
    ///         }
    ///     }
    /// }
    ///
    /// let mut bed = Testbed::private("demo/acme");
    /// // Each run of each node needs other entropy.
    /// let [mut pump, mut desk] = [("pump", 1), ("desk", 2)].map(|(name, run)| {
    ///     let (host, entropy) = (bed.invite(name), Entropy::from_os([run; 32]));
    ///     let node = Endpoint::new(bed.take_over(host), None, bed.now(host), entropy).unwrap();
    ///     Driver { host, node, socket: None }
    /// });
    /// desk.node.read(bed.now(desk.host), "demo/acme/**", Sources::Invited)?;
    ///
    /// bed.start_faults(1);
    /// for round in 0..120 {
    ///     let now = bed.now(pump.host);
    ///     if round < 12 {
    ///         pump.node.submit(now, "demo/acme/litres", &round)?;
    ///     } else if round == 12 {
    ///         bed.stop_faults();
    ///     } else if bed.is_settled() {
    ///         break;
    ///     }
    ///     let end = now.mono.saturating_add(Duration::from_secs(5));
    ///     while bed.now(pump.host).mono < end {
    ///         let sleeps = [pump.turn(&mut bed), desk.turn(&mut bed), (pump.host, end)];
    ///         bed.wait_any(&sleeps);
    ///     }
    /// }
    /// bed.check()?;
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    #[track_caller]
    pub fn take_over(&mut self, node: Host) -> Settings {
        let settings = self.network.settings(node);
        let mut settings = self.network.begin_run(node, settings);
        let (now, date) = (self.now(node), true_date(self.network.time()));
        let audit = self.audits.get_mut(&node);
        settings.observations = audit.map(|audit| audit.begin_run(now, date));
        self.end_outages(&|it| it == Outage::Stopped(node) || it == Outage::Suspended(node));
        self.settle();
        // That news concerns the sockets of the stopped run.
        self.network.take_news(node);
        settings
    }

    /// Connects a node that you have [taken over](Self::take_over) to the station at the port of a
    /// [`Step::Dial`].
    ///
    /// # Errors
    /// The reason for [`Endpoint::failed`]: `unreachable` if the link is cut, and
    /// `connection_refused` if no station runs at that port.
    pub fn connect(&mut self, node: Host, port: u16) -> Result<Socket, &'static str> {
        let socket = self.network.wires.connect(node, port)?;
        self.observe_socket(socket, || SocketEvent::Connected(port));
        Ok(socket)
    }

    /// Writes a prefix of `bytes` and returns its length, which is 0 if the socket is full. The
    /// station reads them during the next [`wait`](Self::wait) or `run_for`.
    pub fn write_socket(&mut self, socket: Socket, bytes: &[u8]) -> usize {
        let faults = self.faults_of(socket);
        let room = faults.map_or(bytes.len(), |faults| faults.shorten(bytes.len(), 0));
        if room < bytes.len() {
            self.network.wires.announce_room(socket);
        }
        let count = self.network.wires.write(socket, &bytes[..room]);
        if count > 0 {
            self.observe_socket(socket, || SocketEvent::Wrote(bytes[..count].into()));
        }
        count
    }

    /// Takes the bytes that have arrived, which may be none. Returns `None` once the connection has
    /// ended.
    pub fn read_socket(&mut self, socket: Socket) -> Option<Vec<u8>> {
        let Some(mut bytes) = self.network.wires.read(socket) else {
            self.observe_socket(socket, || SocketEvent::Ended);
            return None;
        };
        if let Some(faults) = self.faults_of(socket) {
            let rest = bytes.split_off(faults.shorten(bytes.len(), 1));
            self.network.wires.unread(socket, rest);
        }
        if !bytes.is_empty() {
            self.observe_socket(socket, || SocketEvent::Read(bytes.clone()));
        }
        Some(bytes)
    }

    /// Closes a socket. The station still gets the bytes that were written.
    pub fn close_socket(&mut self, socket: Socket) {
        self.observe_socket(socket, || SocketEvent::Closed);
        self.network.wires.close(socket);
    }

    /// Takes the place of a driver's sleep. The bed runs until the node's monotonic clock reaches
    /// `deadline`, or until one of its sockets gets bytes, gets room or ends.
    pub fn wait(&mut self, node: Host, deadline: Instant) {
        self.wait_any(&[(node, deadline)]);
    }

    /// Like [`wait`](Self::wait) for several drivers, each with its node and its deadline. It
    /// returns when the first of them must wake. Give all of them a turn then, because a needless
    /// poll does no harm. [`take_over`](Self::take_over) has an example.
    pub fn wait_any(&mut self, sleeps: &[(Host, Instant)]) {
        let limits = sleeps
            .iter()
            .map(|(node, deadline)| deadline.saturating_since(self.now(*node).mono));
        let limit = limits.min().unwrap_or_default();
        for (node, _) in sleeps {
            self.observe(*node, || Observation::Sleep(limit));
        }
        self.run_until(limit, |bed| {
            let mut has_news = false;
            for (node, _) in sleeps {
                has_news |= bed.network.take_news(*node);
            }
            has_news
        });
    }
}

/// Judging a driver of your own.
impl Testbed {
    /// Takes the journal of a node that you have [taken over](Self::take_over). It has the node's
    /// requests, results and commits, which [`check`](Self::check) needs.
    ///
    /// Call this before each [`wait`](Self::wait) or `is_settled`, and before you drop `endpoint`.
    ///
    /// # Panics
    /// The endpoint's settings did not come from `take_over` for this node.
    #[track_caller]
    pub fn take_journal(&mut self, node: Host, endpoint: &mut Endpoint) {
        let is_taken = self.network.read_handed_journal(node, endpoint);
        assert!(
            is_taken,
            "start the endpoint with the settings from `take_over` for this node"
        );
        self.read_driver_log(node, endpoint);
    }

    /// Reports that the application of a node that you have [taken over](Self::take_over) has got
    /// an item. Call this for facts and notices, at the place where your application handles them.
    /// [`check`](Self::check) then also finds what is lost on the way there.
    ///
    /// Do not pass an item of [`poll_item`](Endpoint::poll_item). The bed counts that as consumed
    /// when it is pulled, so it would report a repeat.
    ///
    /// # Panics
    /// The node is stopped.
    #[track_caller]
    pub fn consume(&mut self, node: Host, reader: SubscriptionId, item: &Item) {
        let time = (self.network.time(), self.now(node));
        let is_running = self.network.watch.consume(node, time, reader, item);
        assert!(is_running, "this node is stopped; take it over again first");
        self.observe_consumed(node, reader, item);
    }

    /// Makes [`check`](Self::check) judge this node's driver too. Call it once, before
    /// [`take_over`](Self::take_over). The [module](super) opens with an example.
    ///
    /// While the [random faults](Self::start_faults) run, one in four of the node's reads and
    /// writes is short, and a write may take nothing. `check` reports the first of these duties
    /// that the driver breaks, even if nothing was lost:
    ///
    /// | Duty | Limit |
    /// |---|---|
    /// | Write each offered byte once, and pass on each byte of a link's own socket. | |
    /// | Answer `Dial`. | 30 s |
    /// | Report the end of a stream, and close after `Close`. | 2 s |
    /// | Answer the `Store` of an epoch or a first position. Later positions may wait, to spare flash. | 60 s |
    /// | [`consume`](Self::consume) each [`Step::Item`], and do so before its commit. A [pulled](Endpoint::poll_item) item counts as consumed. | 60 s |
    /// | Take changes and requests until `None`. A view's changes may also be ignored altogether. | 10 s |
    /// | Pass the present time, poll before each sleep, and wake by the deadline. | 1 s |
    /// | Start each run with new entropy, and with the epoch and the positions that were last called `stored`. | |
    /// | Answer each request of an [outbox](crate::endpoint::flash), even one that has failed. | 60 s |
    /// | Keep each record under its whole key from its `Append` to its `Remove`, and no longer. Answer `Next` with the following one. | |
    /// | Start each run with the value of each slot that was last called `done`. | |
    ///
    /// A reader whose application stores the results of [`position`](Endpoint::position) may resume
    /// from any of its own positions. The audit does not compare the bytes of a link that the
    /// driver secures itself.
    ///
    /// An outbox is built for damaged values and for updates that change the number of slots, so
    /// those break no duty. An empty slot does so the second time in a row. The audit sees a store
    /// only through its answers, so if several mistakes explain one, the message names them all.
    ///
    /// If the bed drives the node, this call only makes [`take_steps`](Self::take_steps) give one
    /// item at a time.
    #[track_caller]
    pub fn audit(&mut self, node: Host) {
        self.network.node_mut(node).is_audited = true;
        self.audits.entry(node).or_default();
    }

    /// [Takes the journal](Self::take_journal), and returns whether the
    /// [random faults](Self::start_faults) cut the node's power now. Ask before each sleep.
    ///
    /// After a cut, drop the endpoint and all that your program has not stored. Then
    /// [take the node over](Self::take_over) again, and start it from your own storage. No time
    /// passes in between, but the node's links stay cut for up to 6 s.
    ///
    /// A cut comes about twice a minute. For an [audited](Self::audit) node, most of them come
    /// directly after a store or an item, when a wrong driver would lose something.
    ///
    /// # Panics
    /// As for `take_journal`.
    #[track_caller]
    #[must_use = "restart the node if this is true"]
    pub fn cuts_power(&mut self, node: Host, endpoint: &mut Endpoint) -> bool {
        self.take_journal(node, endpoint);
        let is_running = self.network.watch.runs().any(|(host, ..)| host == node);
        let exposures = match self.audits.get_mut(&node) {
            Some(audit) => audit.take_exposures(),
            None => Some(Vec::new()),
        };
        let (Some(faults), Some(exposures), true) = (&mut self.faults, exposures, is_running)
        else {
            return false;
        };
        let time = self.network.time();
        let Some(until) = faults.drivers.poll_power_cut(time, node, &exposures) else {
            return false;
        };
        faults.plan_fault(node.into(), None, time, until);
        self.stop_because(node, "loses its power");
        self.cause_random_faults();
        true
    }

    #[track_caller]
    pub(super) fn read_driver_log(&mut self, node: Host, endpoint: &mut Endpoint) {
        if let Some(audit) = self.audits.get_mut(&node) {
            let log = endpoint.driver_log();
            audit.read_log(log.expect("call `audit` before `take_over`"));
        }
    }

    pub(super) fn observe_consumed(&mut self, node: Host, reader: SubscriptionId, item: &Item) {
        self.observe(node, || Observation::Consumed(reader, item.into()));
    }

    pub(super) fn observe_time(&mut self) {
        let date = true_date(self.network.time());
        for (node, audit) in &mut self.audits {
            audit.observe_time(self.network.now(*node), date);
        }
    }

    /// The message for the earliest breach of any driver, with the faults before it.
    pub(super) fn first_breach(&self) -> Option<String> {
        let breaches = self.audits.iter().filter_map(|(node, audit)| {
            let (date, breach) = audit.breach.as_ref()?;
            Some((*date, *node, breach))
        });
        let (date, node, breach) = breaches.min_by_key(|it| it.0)?;
        let world = &self.network.watch.checker.world;
        let (time, name, faults) = (world.time(date), self.name(node), world.list_faults(date));
        Some(format!(
            "at {time}, the driver of {name} {breach}.\n{faults}"
        ))
    }

    /// Fails with the reason if the bed must wait to see whether a driver pays a debt.
    pub(super) fn check_no_debt_is_doubtful(&self) -> Result<(), String> {
        for (node, audit) in &self.audits {
            if let Some(doubt) = audit.doubtful_debt() {
                return Err(format!("the driver of {} {doubt}", self.name(*node)));
            }
        }
        Ok(())
    }

    fn observe(&mut self, node: Host, observation: impl FnOnce() -> Observation) {
        if let Some(audit) = self.audits.get_mut(&node) {
            audit.observe(observation());
        }
    }

    fn observe_socket(&mut self, socket: Socket, event: impl FnOnce() -> SocketEvent) {
        if let Some(node) = self.network.wires.owner(socket) {
            self.observe(node, || Observation::Socket(socket, event()));
        }
    }

    /// The faults that shorten the reads and writes of this socket, if any do.
    fn faults_of(&mut self, socket: Socket) -> Option<&mut DriverFaults> {
        self.audits.get(&self.network.wires.owner(socket)?)?;
        Some(&mut self.faults.as_mut()?.drivers)
    }
}
