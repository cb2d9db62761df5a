//! Runs a client or station against peers that complete the handshake and then follow the fuzz
//! input. The last peer also answers requests correctly.
//!
//! All output goes into a trace, so that two runs can be compared. `models::accounts` checks that
//! nothing is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::hash::BuildHasher;
use std::sync::LazyLock;

use tidings::code::CloseReason;
use tidings::internal::fakes::START;
use tidings::pump::Machine;
use tidings::wire::{
    Frame, FrameSplit, MAX_MAX_FRAME, NUMBER_LIMIT, Phase, Position, Role, next_frame,
};
use tidings::{
    Action, Answer, Binding, Client, Instant, Intake, Item, LinkEvent, LinkId, MemoryReport, Now,
    Question, Station, StationRef, SubscriptionId, Turn, WallMs,
};

use crate::harness::application::Application;
use crate::harness::peer::{LINKS, ONES, PeerLink, honest, stream_of};
use crate::harness::trace::Trace;
use crate::input::cuts;
use crate::input::deployment::Deployment;
use crate::input::draft::{PublicationSpec, Repeatable};
use crate::input::options::Options;
use crate::models::accounts::Books;
use crate::models::asks::{Asks, Bounds};
use crate::models::backbone::Backbone;
use crate::models::credit::Credits;
use crate::models::jobs::Jobs;
use crate::models::kept::Kept;
use crate::models::mesh::{FEED_ID, PEERS, Peers};
use crate::models::promise::Promise;
use crate::models::reader::Reader;
use crate::models::resumes::Resumes;
use crate::models::roles::Roles;
use crate::models::senders::Senders;
use crate::models::trust::is_under_a_group;

/// The machine under test.
#[derive(Debug)]
pub enum Subject {
    Client(Box<Client>),
    Station(Box<Station>),
}

impl Subject {
    pub fn machine(&mut self) -> &mut dyn Machine {
        match self {
            Self::Client(client) => client.as_mut(),
            Self::Station(station) => station.as_mut(),
        }
    }

    fn memory(&self) -> MemoryReport {
        match self {
            Self::Client(client) => client.memory(),
            Self::Station(station) => station.memory(),
        }
    }

    pub fn client(&mut self) -> Option<&mut Client> {
        match self {
            Self::Client(client) => Some(client),
            Self::Station(_) => None,
        }
    }

    pub fn station(&mut self) -> Option<&mut Station> {
        match self {
            Self::Client(_) => None,
            Self::Station(station) => Some(station),
        }
    }
}

/// Driver behaviour that must not affect the result.
#[derive(Clone, Copy, Debug, Default)]
pub struct DriverStyle<'a> {
    /// Chunk lengths for incoming bytes. Empty means no splitting.
    pub cuts: &'a [u8],
    /// Drains output only before time advances or a link changes.
    pub lazy: bool,
}

#[derive(Debug)]
pub struct Harness<'a> {
    pub under: Subject,
    pub books: Books,
    /// Allows anycast, whose recipient depends on slot allocation.
    pub anycast: bool,
    pub setup: Options,
    pub asks: Asks,
    /// Present for a client.
    pub promise: Option<Promise>,
    /// Present for a client with the default settings.
    pub application: Option<Application>,
    /// The bits that the peers announce beside those of the options.
    pub capabilities: u64,
    /// Present for a station with peers.
    pub peers: Option<Peers>,
    /// Present for a station with an external log.
    pub backbone: Option<Backbone>,
    /// Present for a station that keeps the realm.
    pub kept: Option<Kept>,
    /// Present for a station that has neither peers nor a log.
    pub resumes: Option<Resumes>,
    /// Present for a station.
    pub senders: Option<Senders>,
    /// Present for a station.
    pub roles: Option<Roles>,
    /// It concerns only a station.
    pub deployment: Deployment,
    pub credits: Credits,
    pub jobs: Jobs,
    /// The positions in a station's acceptances, without consecutive ones of the same run.
    pub positions: Vec<Position>,
    /// The most bytes that the machine may report in all, and for its kept realm.
    pub max_bytes: (usize, usize),
    style: DriverStyle<'a>,
    mono_us: u64,
    wall_ms: i64,
    links: [Option<PeerLink>; LINKS],
    wanted: BTreeSet<StationRef>,
    readers: Vec<SubscriptionId>,
    trace: Trace,
    streams: Streams,
    /// For each restart, the positions that it resumes and the streams until then.
    restarts: Vec<(Vec<Vec<u8>>, Streams)>,
    /// Connections so far, and which of them the machine ended.
    connections: u32,
    failed: BTreeSet<u32>,
    /// Streams whose reader left.
    left: BTreeSet<(u32, u64)>,
    /// A link is closing. Even a lazy driver reports that immediately.
    ending: bool,
    drains: u32,
    /// Whether every lookup now gets a verdict.
    pub(super) has_recovered: bool,
    /// Whether a client's application has published.
    pub has_published: bool,
}

/// By connection (0: the readers) and id. Empty unless the streams are compared.
type Streams = BTreeMap<(u32, u64), String>;

/// Runs an input. A thorough check runs it twice and compares the results.
///
/// With tight limits or with credit, the trace must not depend on how bytes are split. Otherwise
/// each stream must be the same for an eager and a lazy driver. The first byte selects the options
/// and the number of chunk lengths that follow.
pub fn compare(
    data: &[u8],
    harness: impl for<'a> Fn(DriverStyle<'a>, &[u8], Options) -> Harness<'a>,
) {
    let Some((&first, rest)) = data.split_first() else {
        return;
    };
    let (cuts, steps) = rest.split_at(usize::from(first % 8).min(rest.len()));
    let eager = DriverStyle::default();
    let setup = Options::new(first, is_thorough(data));
    let whole = harness(eager, steps, setup);
    if whole.setup.compares_traces() {
        let cut = harness(DriverStyle { cuts, ..eager }, steps, setup);
        whole.trace.assert_same(&cut.trace);
    } else if whole.setup.compares_streams() {
        let lazy = harness(DriverStyle { cuts, lazy: true }, steps, setup);
        whole.assert_same_streams(&lazy);
    }
}

/// Selects one input in eight, or every input if `TIDINGS_THOROUGH` is set.
fn is_thorough(data: &[u8]) -> bool {
    static IS_SET: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("TIDINGS_THOROUGH").is_some());
    *IS_SET || Repeatable::default().hash_one(data).is_multiple_of(8)
}

impl<'a> Harness<'a> {
    pub fn new(under: Subject, style: DriverStyle<'a>, setup: Options, asked: Bounds) -> Self {
        let jobs = Jobs::new(matches!(under, Subject::Client(_)));
        let mut books = Books::default();
        books.at_once = !style.lazy;
        books.roomy = !setup.tight;
        books.forgets_digests = setup.forgetful;
        Self {
            under,
            books,
            anycast: setup.tight || setup.paced,
            setup,
            asks: Asks::new(asked),
            promise: None,
            application: None,
            capabilities: 0,
            peers: None,
            backbone: None,
            kept: None,
            resumes: None,
            senders: None,
            roles: None,
            deployment: Deployment::default(),
            credits: Credits::default(),
            jobs,
            positions: Vec::new(),
            max_bytes: (0, 0),
            style,
            mono_us: 0,
            wall_ms: START.as_millis() as i64,
            links: [const { None }; LINKS],
            wanted: BTreeSet::new(),
            readers: Vec::new(),
            trace: Trace::new(setup.compares_traces()),
            streams: Streams::new(),
            restarts: Vec::new(),
            connections: 0,
            failed: BTreeSet::new(),
            left: BTreeSet::new(),
            ending: false,
            drains: 0,
            has_recovered: false,
            has_published: false,
        }
    }

    pub fn now(&self) -> Now {
        Now::new(
            Instant::from_micros(self.mono_us),
            WallMs::new(self.wall_ms.max(0) as u64),
        )
    }

    /// Compares this eager run with a lazy one, per reader or per link and id. A stream may end
    /// early if its link closed or its reader left.
    ///
    /// A client notes checkpoints as its queues run empty, so the lazy run may save an older one.
    /// The comparison ends at the first restart from different positions.
    pub fn assert_same_streams(&self, lazy: &Self) {
        let none = String::new();
        let mut restarts = self.restarts.iter().zip(&lazy.restarts);
        let (streams, lazy_streams) = match restarts.find(|(one, other)| one.0 != other.0) {
            Some((one, other)) => (&one.1, &other.1),
            None => (&self.streams, &lazy.streams),
        };
        let names: BTreeSet<_> = streams.keys().chain(lazy_streams.keys()).collect();
        for name in names {
            let eager = streams.get(name).unwrap_or(&none);
            let late = lazy_streams.get(name).unwrap_or(&none);
            let ended =
                lazy.failed.contains(&name.0) || lazy.left.contains(&(name.0, name.1 & !ONES));
            let cut_short = ended && eager.starts_with(late.as_str());
            assert!(
                eager == late || cut_short,
                "the drain habit shows in {name:?}\neager: {eager}\nlazy: {late}"
            );
        }
    }

    pub fn say(&mut self, what: std::fmt::Arguments<'_>) {
        self.trace.say(self.mono_us / 1000, what);
    }

    pub fn reads(&mut self, id: SubscriptionId, reader: Reader) {
        self.readers.push(id);
        self.books.readers.push(reader);
    }

    /// The client, and the models of its program.
    pub fn program(&mut self) -> Option<(&mut Application, &mut Client)> {
        self.application.as_mut().zip(self.under.client())
    }

    /// The number of subscriptions that the application has made in this run of the client.
    pub fn reader_count(&self) -> usize {
        self.readers.len()
    }

    /// Commits the items that a reader has taken. Returns its position, and its next run's reader.
    pub fn commit(&mut self, index: usize) -> Option<(Vec<u8>, Reader)> {
        self.drain();
        let position = self.under.client()?.checkpoint(self.readers[index]);
        self.say(format_args!("{index} commits {position:02x?}"));
        if position.is_ok() {
            self.books.readers[index].uncommitted.clear();
        }
        let next = self.books.successor(index);
        // The call can queue notices.
        self.drain();
        Some((position.ok()?, next))
    }

    /// Commits the items that a reader has taken, as the drivers' `read` does.
    pub fn mark(&mut self, index: usize) -> Option<()> {
        self.drain();
        let id = *self.readers.get(index)?;
        let (application, client) = self.program()?;
        let is_marked = application.reads.reader(id).commit(client).is_ok();
        self.books.readers[index].mark(is_marked);
        Some(())
    }

    /// Returns the position of a reader's last [`mark`](Self::mark), and its next run's reader.
    pub fn marked(&mut self, index: usize) -> Option<(Vec<u8>, Reader)> {
        self.drain();
        let id = *self.readers.get(index)?;
        let (application, client) = self.program()?;
        let position = application.reads.reader(id).committed(client);
        self.say(format_args!("{index} has committed {position:02x?}"));
        Some((position.ok()?, self.books.successor(index)))
    }

    /// Replaces the client without a warning, as a crash does. The new one has no links or readers.
    pub fn restart(
        &mut self,
        positions: Vec<Vec<u8>>,
        start: impl FnOnce(&mut Promise, Now) -> Client,
    ) {
        self.drain();
        self.restarts.push((positions, self.streams.clone()));
        let now = self.now();
        let Some((promise, client)) = self.promise.as_mut().zip(self.under.client()) else {
            return;
        };
        promise.stop_run(client);
        *client = start(promise, now);
        (0..LINKS).for_each(|at| self.credits.ended(at));
        (0..LINKS).for_each(|at| self.jobs.ended(at));
        self.links = [const { None }; LINKS];
        self.asks = Asks::new(self.asks.bounds);
        self.books.restart();
        self.application = self.application.take().map(|_| Application::default());
        self.wanted.clear();
        self.readers.clear();
    }

    /// Unsubscribes as the application.
    ///
    /// Until its reader takes `Ended`, a subscription keeps its slot and its part of the shared
    /// limits. Slots order the timers of one instant, and so decide who meets such a limit first.
    /// Even a lazy driver therefore reads this one stream to its end.
    pub fn unsubscribe(&mut self, index: usize) {
        let now = self.now();
        let id = self.readers.get(index).copied();
        if let (Some(id), Some(client)) = (id, self.under.client()) {
            let _known = client.unsubscribe(now, id);
            self.left.insert((0, index as u64));
            self.books.leaves(index);
            if self.style.lazy {
                self.items(index);
            }
        }
    }

    /// The next request id that the peer on a link may use.
    pub fn next_id(&self, at: usize) -> u64 {
        let last = self.links[at].as_ref().map_or(0, |wire| wire.last_id);
        (last + 1).clamp(FEED_ID + 1, NUMBER_LIMIT - 1)
    }

    /// Opens a link if the machine wants one. See [`Options::capabilities`] for `flips`.
    pub fn connect(&mut self, at: usize, flips: u8) {
        self.drain();
        if self.links[at].is_some() {
            return;
        }
        let dialled = match self.under {
            Subject::Station(_) => None,
            Subject::Client(_) => match self.wanted.take(&StationRef(at as u16)) {
                Some(station) => Some(station),
                None => return,
            },
        };
        let now = self.now();
        let event = LinkEvent::Up {
            dialled,
            binding: Binding::Local,
        };
        let Ok(id) = self.under.machine().handle_link(now, event) else {
            return;
        };
        self.connections += 1;
        let is_station = dialled.is_some() || (self.peers.is_some() && at < PEERS);
        let role = if is_station {
            Role::Station
        } else {
            Role::Node
        };
        let bits = self.deployment.capabilities(self.setup, is_station, flips) | self.capabilities;
        self.jobs.opened(bits);
        self.kept.iter_mut().for_each(|it| it.opened(at, bits));
        self.roles.iter_mut().for_each(|it| it.opened(at, bits));
        let wire = PeerLink::new(id, self.connections, at, role, bits, dialled.is_some(), now);
        self.links[at] = Some(wire);
        for round in 0..6 {
            let mut bytes = Vec::new();
            if let Some(wire) = &mut self.links[at] {
                while wire.peer.poll_transmit(&mut bytes) {}
            }
            if bytes.is_empty() && round > 0 {
                break;
            }
            self.feed(at, &bytes);
            self.drain();
        }
    }

    /// Feeds bytes from a peer. Returns whether all were consumed on a link that has carried only
    /// whole frames.
    pub fn feed(&mut self, at: usize, bytes: &[u8]) -> bool {
        // The bytes may end the link. Its unwritten publications would then move to another, and
        // change which ids a station may name there. So even a lazy driver writes them first.
        if self.style.lazy && self.has_published {
            (0..LINKS).for_each(|link| _ = self.transmit(link));
        }
        let now = self.now();
        let cuts = self.style.cuts;
        let Some(wire) = &mut self.links[at] else {
            return false;
        };
        let mut fault = None;
        // Any input lets a client run its line, and renew its credit and its requests for jobs, so
        // both runs begin with an incomplete frame. A view takes one step with each read, and can
        // try every link.
        let reads = match &self.application {
            Some(application) if application.views.is_open() => LINKS + 1,
            Some(_) => 1,
            None => usize::from(self.setup.paced || self.setup.jobs),
        };
        let (head, tail) = bytes.split_at(bytes.len().min(reads));
        for piece in head.chunks(1).chain(cuts::pieces(tail, cuts)) {
            wire.io.input().extend_from_slice(piece);
            match wire.io.handle_read(self.under.machine(), now) {
                Ok(intake) => wire.intake = intake,
                Err(error) => {
                    fault = Some(error);
                    self.failed.insert(wire.connection);
                    break;
                }
            }
        }
        wire.clean &= fault.is_none() && wire.io.input().is_empty();
        let taken = wire.clean;
        wire.read_fed(bytes, |frame| {
            self.books.record_arrival(at, frame, now, taken);
            if let Some(application) = &mut self.application {
                application.arrived(at, frame);
            }
            self.credits.arrived(at, frame);
            if self.setup.jobs {
                self.jobs
                    .arrived(at, frame, |object| self.books.is_genuine(object));
            }
            if let Some(kept) = &mut self.kept {
                kept.arrived(at, frame, |object| self.books.is_genuine(object));
            }
            if let Some(resumes) = &mut self.resumes {
                resumes.arrived(at, frame, taken.then_some(now.wall));
            }
            if let Some(senders) = &mut self.senders {
                senders.arrived(at, frame);
            }
            if let Some(roles) = &mut self.roles {
                roles.arrived(at, frame);
            }
        });
        if let Some(error) = fault {
            self.ending = true;
            self.say(format_args!("{at} ends for {error:?}"));
        }
        taken
    }

    /// Whether a link is open and the machine has consumed all its input as whole frames.
    pub fn is_clean(&self, at: usize) -> bool {
        self.links[at].as_ref().is_some_and(|wire| wire.clean)
    }

    /// A frame from the other end arrives.
    pub fn frame(&mut self, at: usize, frame: &Frame<'_>) {
        let mut framed = Vec::new();
        frame.encode_framed(&mut framed);
        if let (Frame::Unsubscribe(id), Some(wire)) = (frame, &self.links[at]) {
            self.left.insert((wire.connection, *id));
        }
        self.feed_frame(at, frame, &framed);
        if let Some(peers) = &mut self.peers {
            peers.record_arrival(frame);
        }
        if matches!(frame, Frame::Goodbye(_)) {
            // Later frames are not read.
            self.ending = true;
            self.links[at]
                .iter_mut()
                .for_each(|wire| wire.clean = false);
        }
        self.settle();
    }

    /// Feeds one frame, and records it if the machine reads it at once.
    fn feed_frame(&mut self, at: usize, frame: &Frame<'_>, framed: &[u8]) {
        let before = matches!(frame, Frame::Subscribed(_)).then(|| self.carriers());
        let bits = self.links[at].as_ref().map(|wire| wire.peer.capabilities());
        let decoded = Frame::decode_with(&framed[4..], bits.unwrap_or(0));
        // The machine skips a frame whose capability the link lacks.
        if !self.feed(at, framed) || matches!(decoded, Ok(Frame::Unknown(_))) {
            return;
        }
        self.books.record_input(at, frame, self.now());
        // Equal filters look alike on the wire, but an acceptance shows in its readers' status.
        if let (Frame::Subscribed(answer), Some(before)) = (frame, before) {
            let after = self.carriers();
            let gained = (0..after.len()).filter(|index| after[*index] > before[*index]);
            self.books.record_owners(at, answer.id, gained.collect());
        }
    }

    /// The number of stations that serve each reader.
    fn carriers(&mut self) -> Vec<usize> {
        let count = |id: &_| Some(self.under.client()?.subscription(*id)?.carriers);
        let counts = self.readers.iter().map(count);
        counts.map(Option::unwrap_or_default).collect()
    }

    /// Builds an authentic or forged publication.
    pub fn publication(&mut self, spec: &PublicationSpec) -> Vec<u8> {
        let one = spec.one && self.anycast;
        let (object, sent) = PublicationSpec { one, ..*spec }.sign();
        if let Some(sent) = sent {
            let (now, is_unsealed) = (self.now(), sent.seal.is_none());
            self.books.signed(&object, sent, now);
            let may_need_seal = self.setup.guarded && is_unsealed && is_under_a_group(sent.topic);
            if let Some(promise) = &mut self.promise {
                promise.signed(now, &sent, may_need_seal);
            }
            if let Some(application) = &mut self.application {
                application.views.signed(sent);
            }
        } else {
            self.books.forged.insert(object.clone());
        }
        object
    }

    /// Steps the wall clock and advances time. Fires each timer at its deadline and limits the
    /// number of wake-ups.
    pub fn wait(&mut self, ms: u64, wall_step: i64) {
        self.drain();
        self.answer_honestly();
        let before = self.now();
        self.wall_ms += wall_step;
        let to = self.now().wall;
        if let Some(promise) = self.promise.as_mut().filter(|_| wall_step != 0) {
            promise.handle_clock_jump(before, to);
        }
        self.books.expiry.was_set_back |= wall_step < 0;
        if let Some(kept) = &mut self.kept {
            kept.set_back_ms += wall_step.min(0).unsigned_abs();
        }
        let until = self.mono_us + ms * 1000;
        let mut wakes = 0;
        loop {
            let due = self.under.machine().poll_timeout();
            let next = due.map_or(until, |due| due.as_micros().clamp(self.mono_us, until));
            self.wall_ms += (next / 1000) as i64 - (self.mono_us / 1000) as i64;
            self.mono_us = next;
            let now = self.now();
            self.books.latest = self.books.latest.max(now.wall);
            let mut turns = 0;
            while self.under.machine().handle_timeout(now) == Turn::More {
                turns += 1;
                assert!(turns < 100_000, "work that does not end");
            }
            let links = self.links.iter().flatten().count();
            self.drain();
            // The end of a link is an input, after which a client's line is due at once.
            if self.links.iter().flatten().count() < links
                && (self.application.as_ref()).is_some_and(|it| it.line.calls() > 0)
            {
                continue;
            }
            let due = self.under.machine().poll_timeout();
            assert!(
                due.is_none_or(|due| due > now.mono),
                "still due after its time"
            );
            if let Some((application, client)) = self.program() {
                application.balance(client, now);
            }
            self.answer_honestly();
            if next == until {
                return;
            }
            wakes += 1;
            assert!(wakes < 2_000 + ms / 100, "woken without end");
        }
    }

    /// The transport ends.
    pub fn cut(&mut self, at: usize) {
        self.drain();
        if let Some(wire) = self.links[at].take() {
            self.down(at, wire.io.link());
            self.drain();
        }
    }

    fn down(&mut self, at: usize, link: LinkId) {
        let now = self.now();
        self.books.ended(at);
        if let Some(application) = &mut self.application {
            application.ended(at);
        }
        self.jobs.ended(at);
        self.credits.ended(at);
        if let Some(kept) = &mut self.kept {
            kept.ended(at);
        }
        if let Some(resumes) = &mut self.resumes {
            resumes.ended(at);
        }
        if let Some(senders) = &mut self.senders {
            senders.ended(at);
        }
        let event = LinkEvent::Down {
            link,
            reason: CloseReason::Io,
        };
        if let Err(misuse) = self.under.machine().handle_link(now, event) {
            self.say(format_args!("{at} down: {misuse:?}"));
        }
    }

    /// The application ends a link.
    pub fn close(&mut self, at: usize) {
        let now = self.now();
        if let Some(wire) = &mut self.links[at] {
            let link = wire.io.link();
            wire.clean = false;
            let _known = self
                .under
                .machine()
                .close_link(now, link, CloseReason::Normal);
            self.settle();
        }
    }

    /// Drains the output unless the driver is lazy.
    pub fn settle(&mut self) {
        if !self.style.lazy || core::mem::take(&mut self.ending) {
            self.drain();
        }
    }

    /// Drains all output.
    pub fn drain(&mut self) {
        let mut was_quiet = false;
        loop {
            let mut moved = false;
            for at in 0..LINKS {
                moved |= self.transmit(at);
            }
            while let Some(action) = self.under.machine().poll_action() {
                moved = true;
                self.act(action);
            }
            for index in 0..self.readers.len() {
                moved |= self.items(index);
            }
            let now = self.now();
            if let (Some(backbone), Some(station)) = (&mut self.backbone, self.under.station()) {
                moved |= backbone.drive(station, now);
            }
            if let (Some(kept), Some(station)) = (&mut self.kept, self.under.station()) {
                moved |= kept.disk.drive(station, now);
            }
            for at in 0..LINKS {
                moved |= self.read_on(at);
            }
            // A read of half a frame can update a view, which then announces its changes.
            if !moved && let Some(action) = self.under.machine().poll_action() {
                moved = true;
                self.act(action);
            }
            // A read that takes nothing can still admit parked publications, and so cause output.
            let is_paused = |wire: &PeerLink| wire.intake != Intake::Open;
            if !moved && (was_quiet || !self.links.iter().flatten().any(is_paused)) {
                break;
            }
            was_quiet = !moved;
        }
        self.drains += 1;
        if self.setup.thorough || self.drains.is_multiple_of(16) {
            self.check_idle();
        }
    }

    /// Checks the pauses and the memory of a machine that has nothing left to drain.
    fn check_idle(&mut self) {
        let memory = self.under.memory();
        let awaits_store = self.kept.iter().any(|kept| kept.disk.is_stalled);
        let readers = &self.books.readers;
        let may_pause = || {
            self.backbone.iter().any(|log| log.stall.is_some())
                || awaits_store
                || readers.iter().any(|reader| reader.appetite.is_some())
                // Delayed answers and parked publications can fill the publish window.
                || self.credits.holds_publishers()
                || memory.line("parked_bytes").is_some_and(|line| line.used > 0)
        };
        for wire in self.links.iter().flatten() {
            assert!(
                wire.intake != Intake::Paused || may_pause(),
                "paused, and nothing is left to drain"
            );
        }
        let later = |wire: &PeerLink| wire.intake == Intake::Later;
        // The answer of a store ends its wait with `Ready`.
        if self.links.iter().flatten().any(later) && !awaits_store {
            let due = self.under.machine().poll_timeout();
            assert!(due.is_some(), "later, and no deadline tells when");
        }
        for line in &memory.lines {
            assert!(line.used <= line.capacity, "{line:?}");
        }
        let kept = memory.line("kept_realms").map_or(0, |line| line.bytes);
        assert!(
            memory.bytes() <= self.max_bytes.0,
            "over budget: {memory:?}"
        );
        assert!(kept <= self.max_bytes.1, "the kept realm uses {kept} bytes");
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Ask {
                ask,
                question: Question::Verify(job),
                ..
            } => {
                let (now, answer) = (self.now(), Answer::Verified(job.run()));
                if let Some(client) = self.under.client() {
                    client.answer(now, ask, answer).expect("it was asked");
                }
            }
            Action::Close { link, reason } => {
                let found = (0..LINKS).find(|at| {
                    self.links[*at]
                        .as_ref()
                        .is_some_and(|wire| wire.io.link() == link)
                });
                if let Some(at) = found {
                    self.say(format_args!("{at} close {reason:?}"));
                    self.transmit(at);
                    if let Some(wire) = self.links[at].take() {
                        self.failed.insert(wire.connection);
                    }
                    self.down(at, link);
                }
            }
            Action::Dial { station } => {
                self.wanted.insert(station);
            }
            Action::Ready(ready) => {
                let now = self.now();
                if let Some((application, client)) = self.program() {
                    application.handle_ready(client, ready, now);
                }
            }
            other => {
                self.say(format_args!("{other:?}"));
                match &other {
                    Action::Ask {
                        ask,
                        question,
                        deadline,
                    } => self.asks(*ask, question, deadline.as_micros()),
                    Action::Keys { group, ready } => self.keys(*group, *ready),
                    _ => {}
                }
            }
        }
    }

    /// Retries input that a pause left in the buffer.
    fn read_on(&mut self, at: usize) -> bool {
        let now = self.now();
        let Some(wire) = &mut self.links[at] else {
            return false;
        };
        let (before, paused) = (wire.io.input().len(), wire.intake);
        if before == 0 && paused == Intake::Open {
            return false;
        }
        match wire.io.handle_read(self.under.machine(), now) {
            Ok(intake) => {
                wire.intake = intake;
                wire.io.input().len() < before || intake != paused
            }
            Err(error) => {
                (wire.intake, wire.clean) = (Intake::Open, false);
                self.failed.insert(wire.connection);
                self.say(format_args!("{at} ends for {error:?}"));
                false
            }
        }
    }

    /// Passes the machine's output to the peer.
    fn transmit(&mut self, at: usize) -> bool {
        let now = self.now();
        let Some(wire) = &mut self.links[at] else {
            return false;
        };
        let bytes = wire.take_written(self.under.machine(), now);
        if bytes.is_empty() {
            return false;
        }
        let (connection, is_station) = (wire.connection, self.under.client().is_some());
        let (books, streams) = (&mut self.books, &mut self.streams);
        wire.read_written(now, at, |frame, replies| {
            self.credits.wrote(at, frame);
            if self.setup.jobs {
                self.jobs.wrote(at, frame);
            }
            if let Some(kept) = &mut self.kept {
                kept.wrote(at, frame);
            }
            if let Some(resumes) = &mut self.resumes {
                resumes.wrote(at, frame);
            }
            if let Some(senders) = &mut self.senders {
                senders.wrote(at, frame);
            }
            if let Some(roles) = &self.roles {
                roles.wrote(at, frame);
            }
            if !(self.application.as_mut()).is_some_and(|it| it.wrote(at, frame)) {
                books.wrote(at, frame);
            }
            if let Frame::Subscribed(answer) = frame {
                self.positions.push(answer.position);
                self.positions.dedup_by_key(|position| position.run);
            }
            if let Some(peers) = &mut self.peers {
                peers.wrote(at, frame);
            }
            if let Some(backbone) = &mut self.backbone {
                backbone.wrote(frame);
            }
            if let Some(name) = stream_of(frame).filter(|_| self.setup.compares_streams()) {
                let stream = streams.entry((connection, name)).or_default();
                match frame {
                    Frame::Event(event) => {
                        let hash = Repeatable::default().hash_one(event.publication);
                        writeln!(stream, "event {} {hash}", event.offset)
                    }
                    other => writeln!(stream, "{other:?}"),
                }
                .expect("text grows");
            }
            honest(frame, is_station, replies);
        });
        self.trace.wrote(self.mono_us / 1000, at, bytes);
        true
    }

    /// Sends the honest peer's replies.
    fn answer_honestly(&mut self) {
        if self.setup.answered || self.has_recovered {
            self.answer_all();
        }
        let at = LINKS - 1;
        while let Some(wire) = &mut self.links[at] {
            let replies = core::mem::take(&mut wire.replies);
            if replies.is_empty() {
                break;
            }
            let mut rest = &replies[..];
            while let Ok(FrameSplit::Frame { body, taken }) = next_frame(rest, MAX_MAX_FRAME) {
                let frame = Frame::decode(body, Phase::Established).expect("our own frame");
                self.feed_frame(at, &frame, &rest[..taken]);
                rest = &rest[taken..];
            }
            self.drain();
        }
        for wire in self.links.iter_mut().flatten() {
            wire.replies.clear();
        }
    }

    /// Lets a reader take what it has appetite for. Returns whether there was an item.
    fn items(&mut self, index: usize) -> bool {
        let (id, mut moved) = (self.readers[index], false);
        while self.books.readers[index].appetite != Some(0)
            && let Some(item) = self.poll_item(id)
        {
            moved = true;
            self.item(index, &item);
        }
        moved
    }

    fn poll_item(&mut self, id: SubscriptionId) -> Option<Item> {
        match self.program() {
            Some((application, client)) => application.reads.poll_item(client, id),
            None => self.under.client()?.poll_item(id),
        }
    }

    fn item(&mut self, index: usize, item: &Item) {
        self.say(format_args!("{index}: {item:?}"));
        if self.setup.compares_streams() {
            let stream = self.streams.entry((0, index as u64)).or_default();
            writeln!(stream, "{item:?}").expect("text grows");
        }
        let now = self.now();
        if let Some(promise) = &mut self.promise {
            promise.consume(now, self.readers[index], item);
        }
        self.books.item(index, item, now);
        self.jobs.item(item);
        if let Some(application) = &mut self.application {
            application.restores.item(index, item);
        }
    }

    /// Lets the machine become idle, and checks that every loss was reported.
    ///
    /// A patient reader keeps its facts while their lookups fail. It therefore owes them, or a
    /// notice, only once the resolver has recovered.
    pub fn finish(&mut self) {
        let waits_ms = self.setup.last_waits_ms();
        for wait_ms in waits_ms {
            self.wait(*wait_ms, 0);
            self.balance();
        }
        if self.books.readers.iter().any(|reader| reader.is_patient) {
            self.has_recovered = true;
            self.wait(waits_ms[0], 0);
            self.balance();
        }
    }

    fn balance(&mut self) {
        if let Some((promise, client)) = self.promise.as_mut().zip(self.under.client()) {
            promise.check(client);
        }
        let clear = self.under.client().map_or(0, |client| {
            let counters = client.status().counters;
            let found = counters.iter().find(|(name, _)| *name == "clear_refused");
            found.map_or(0, |(_, count)| *count)
        });
        for index in 0..self.readers.len() {
            if self.books.readers[index].is_patient && !self.has_recovered {
                continue;
            }
            let id = self.readers[index];
            let client = self.under.client();
            let status = client.and_then(|client| client.subscription(id));
            self.books.balance_reader(index, status, clear, self.now());
        }
        self.books.balance_routes();
        self.credits.balance();
        if self.setup.jobs {
            self.jobs.balance();
        }
        let parked = self.under.memory().line("parked_bytes").copied();
        assert!(parked.is_none_or(|line| line.used == 0), "parked for ever");
    }
}
