//! A device that takes orders, follows a setting, answers calls and sends readings. Its loop has
//! one habit, which is either unusual or wrong.

use std::collections::BTreeMap;

use tidings::endpoint::{Endpoint, Step, Store};
use tidings::testbed::{Host, Socket, Testbed};
use tidings::{
    Action, Duration, Entropy, Instant, Item, Now, Ready, Sources, StationRef, Subscribe,
    SubscriptionId,
};

use self::Habit::*;

pub(super) const MODE: &str = "demo/acme/mode";
pub(super) const ORDERS: &str = "demo/acme/orders";
pub(super) const READINGS: &str = "demo/acme/readings";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Habit {
    // These are right.
    Plain,
    AsksAboutPowerAfterWaking,
    BlocksWhileDialling,
    BuffersWrites,
    CompletesWritesLater,
    CountsTimeFromBoot,
    DialsSlowly,
    FailsToStoreAtTimes,
    HoldsItems,
    NamesTwoReadersOfOneFilter,
    PullsEveryOtherItem,
    StoresPositionWithData,
    StoresRarely,
    StoresSlowly,
    // These are wrong.
    CallsStoredEarlyForEpochs,
    CallsStoredEarlyForPositions,
    CommitsBeforeProcessing,
    DropsNotices,
    DropsNoticesAndNeverCommits,
    FeedsOldBytes,
    ForgetsClose,
    ForgetsDisconnected,
    ForgetsEpoch,
    ForgetsFailed,
    ForgetsPosition,
    FreezesWallClock,
    IgnoresDeadline,
    IgnoresRequests,
    KeepsOutputOfClosedLink,
    NeverAnswersEpochs,
    NeverAnswersPositions,
    PassesMillisAsMicros,
    PassesStaleTime,
    RepeatsEntropy,
    SleepsInLongTicks,
    SleepsWithoutPolling,
    StoresOnlyPositionsOfFacts,
    StoresPositionBeforeProcessing,
    StoresTwoReadersUnderTheirFilter,
    TakesOneChange,
    TakesOneRequest,
    TakesShortWriteAsWhole,
}

/// What survives a power cut.
#[derive(Default)]
pub(super) struct Flash {
    pub(super) boots: u8,
    epoch: u64,
    positions: BTreeMap<&'static str, Vec<u8>>,
    /// The orders that the device has carried out.
    pub(super) orders: Vec<u32>,
    /// The most reads that have brought bytes in one turn, during which no station runs.
    pub(super) most_reads: usize,
}

/// Work that takes time, and that a power cut ends.
enum Job {
    Dial(StationRef, u16),
    /// Writes bytes that the node has been told are written.
    Flush(StationRef),
    /// Writes these bytes, and only then tells the node.
    Write(StationRef, Vec<u8>),
    Process(SubscriptionId, Item),
    /// Stores a request that has had its answer.
    Save(Store),
    Store(Store),
}

struct Connection {
    socket: Socket,
    unwritten: Vec<u8>,
    is_writing: bool,
}

/// One run of the device.
pub(super) struct Device {
    pub(super) node: Endpoint,
    host: Host,
    habit: Habit,
    booted_at: Now,
    connections: BTreeMap<StationRef, Connection>,
    jobs: Vec<(Instant, Job)>,
    /// The name under which each reader's position is stored.
    names: BTreeMap<SubscriptionId, &'static str>,
    last_read: Vec<u8>,
    /// What a link had left to write when it was closed.
    leftover: Vec<u8>,
    last_turn: Now,
    reads: usize,
    stores: usize,
}

/// The application.
impl Device {
    pub(super) fn boot(bed: &mut Testbed, host: Host, habit: Habit, flash: &mut Flash) -> Self {
        flash.boots += 1;
        let (settings, booted_at) = (bed.take_over(host), bed.now(host));
        let now = read_clock(habit, booted_at, bed.now(host));
        let entropy = Entropy::from_os(
            [if habit == RepeatsEntropy {
                1
            } else {
                flash.boots
            }; 32],
        );
        let epoch = if habit == ForgetsEpoch {
            0
        } else {
            flash.epoch
        };
        let mut node = Endpoint::new(settings, Some(epoch), now, entropy).unwrap();
        let realm = node.realm_of(ORDERS).unwrap();
        node.latest(now, MODE, Sources::Invited).unwrap();
        node.serve(now, realm, "status").unwrap();
        let readers: &[_] = match habit {
            NamesTwoReadersOfOneFilter => &["work", "log"],
            StoresTwoReadersUnderTheirFilter => &[ORDERS, ORDERS],
            _ => &["work"],
        };
        let mut names = BTreeMap::new();
        for name in readers {
            let request = Subscribe::new(realm, ORDERS, Sources::Invited);
            let request = match flash.positions.get(name) {
                Some(position) if habit != ForgetsPosition => {
                    request.resume_from(position).unwrap()
                }
                _ => request.committing(),
            };
            names.insert(node.read_with(now, request).unwrap(), *name);
        }
        Self {
            node,
            host,
            habit,
            booted_at,
            connections: BTreeMap::new(),
            jobs: Vec::new(),
            names,
            last_read: Vec::new(),
            leftover: Vec::new(),
            last_turn: now,
            reads: 0,
            stores: 0,
        }
    }

    pub(super) fn send_reading(&mut self, bed: &Testbed, value: u32) {
        self.node.submit(self.now(bed), READINGS, &value).unwrap();
    }

    fn handle_item(
        &mut self,
        bed: &mut Testbed,
        flash: &mut Flash,
        id: SubscriptionId,
        item: Item,
    ) {
        let is_first_reader = self.names.keys().next() == Some(&id);
        match self.habit {
            DropsNotices | DropsNoticesAndNeverCommits if matches!(item, Item::Notice(_)) => {}
            CommitsBeforeProcessing => {
                self.node.commit(id).unwrap();
                self.plan(bed, 2_000, Job::Process(id, item));
            }
            StoresPositionBeforeProcessing => {
                self.store_position(flash, id);
                self.plan(bed, 2_000, Job::Process(id, item));
            }
            HoldsItems | NamesTwoReadersOfOneFilter | StoresTwoReadersUnderTheirFilter
                if is_first_reader =>
            {
                self.node.hold_items(id, true);
                self.plan(bed, 3_000, Job::Process(id, item));
            }
            PullsEveryOtherItem => {
                self.process(bed, flash, id, &item);
                if let Some(pulled) = self.node.poll_item(id) {
                    self.carry_out_order(flash, id, &pulled);
                }
            }
            _ => self.process(bed, flash, id, &item),
        }
    }

    fn process(&mut self, bed: &mut Testbed, flash: &mut Flash, id: SubscriptionId, item: &Item) {
        bed.consume(self.host, id, item);
        self.node.hold_items(id, false);
        self.carry_out_order(flash, id, item);
    }

    fn carry_out_order(&mut self, flash: &mut Flash, id: SubscriptionId, item: &Item) {
        let Item::Fact(order) = item else { return };
        let number = order.decode::<&str>().unwrap().parse();
        flash.orders.push(number.unwrap());
        match self.habit {
            CommitsBeforeProcessing
            | DropsNoticesAndNeverCommits
            | StoresPositionBeforeProcessing => {}
            StoresPositionWithData | StoresOnlyPositionsOfFacts => self.store_position(flash, id),
            _ => self.node.commit(id).unwrap(),
        }
    }

    fn store_position(&mut self, flash: &mut Flash, id: SubscriptionId) {
        let position = self.node.position(id).unwrap();
        flash.positions.insert(self.names[&id], position);
    }

    fn handle_ready(&mut self, now: Now, ready: Ready) {
        match ready {
            Ready::View(view) => {
                while self.node.poll_change(view).is_some() && self.habit != TakesOneChange {}
            }
            Ready::Service(service) if self.habit != IgnoresRequests => {
                while let Some(request) = self.node.poll_request(service) {
                    _ = self.node.reply(now, request.id, Ok(b"fine"));
                    if self.habit == TakesOneRequest {
                        break;
                    }
                }
            }
            _ => {}
        }
    }
}

/// The driver.
impl Device {
    /// Works until the node must sleep, and returns its deadline by the bed's clock.
    pub(super) fn turn(&mut self, bed: &mut Testbed, flash: &mut Flash) -> Instant {
        let before_sleep = std::mem::replace(&mut self.last_turn, bed.now(self.host));
        flash.most_reads = flash.most_reads.max(std::mem::take(&mut self.reads));
        loop {
            let bed_time = bed.now(self.host).mono;
            let now = match self.habit {
                PassesStaleTime => before_sleep,
                _ => self.now(bed),
            };
            if let Some(due) = self.jobs.iter().position(|(at, _)| *at <= bed_time) {
                let (_, job) = self.jobs.remove(due);
                self.carry_out(bed, flash, job);
                continue;
            }
            match self.node.poll(now) {
                Step::Dial(station, _, port) => match self.habit {
                    DialsSlowly => self.plan(bed, 6_000, Job::Dial(station, port)),
                    _ => self.dial(bed, station, port),
                },
                Step::Write(station, bytes) => {
                    let bytes = bytes.to_vec();
                    self.write(bed, station, bytes);
                }
                Step::Close(station) => self.close(bed, station),
                Step::Store(request) => self.handle_store(bed, flash, request),
                Step::Item(reader, item) => self.handle_item(bed, flash, reader, item),
                Step::Other(Action::Ready(ready)) => self.handle_ready(now, ready),
                Step::Wait(wait) => {
                    let deadline =
                        bed_time.saturating_add(wait.deadline.saturating_since(now.mono));
                    let may_read = wait.may_read.to_vec();
                    let has_read = may_read.into_iter().any(|it| self.read(bed, now, it));
                    if !has_read || self.habit == SleepsWithoutPolling {
                        return self.jobs.iter().fold(deadline, |at, job| at.min(job.0));
                    }
                }
                _ => {}
            }
        }
    }

    fn now(&self, bed: &Testbed) -> Now {
        read_clock(self.habit, self.booted_at, bed.now(self.host))
    }

    fn plan(&mut self, bed: &Testbed, millis: u64, job: Job) {
        let now = bed.now(self.host).mono;
        let at = now.saturating_add(Duration::from_millis(millis));
        self.jobs.push((at, job));
    }

    fn carry_out(&mut self, bed: &mut Testbed, flash: &mut Flash, job: Job) {
        match job {
            Job::Dial(station, port) => self.dial(bed, station, port),
            Job::Flush(station) => {
                let connection = self.connections.get_mut(&station).unwrap();
                let count = bed.write_socket(connection.socket, &connection.unwritten);
                connection.unwritten.drain(..count);
                if !connection.unwritten.is_empty() {
                    self.plan(bed, 10, Job::Flush(station));
                }
            }
            Job::Write(station, bytes) => {
                let connection = self.connections.get_mut(&station).unwrap();
                let count = bed.write_socket(connection.socket, &bytes);
                connection.is_writing = false;
                self.node.wrote(self.now(bed), station, count);
            }
            Job::Process(reader, item) => self.process(bed, flash, reader, &item),
            Job::Save(request) => self.save(flash, &request),
            Job::Store(request) => {
                self.save(flash, &request);
                self.node.stored(request);
            }
        }
    }

    fn dial(&mut self, bed: &mut Testbed, station: StationRef, port: u16) {
        if self.habit == BlocksWhileDialling {
            bed.run_for(Duration::from_secs(3));
        }
        let now = self.now(bed);
        match bed.connect(self.host, port) {
            Ok(socket) => {
                let connection = Connection {
                    socket,
                    unwritten: std::mem::take(&mut self.leftover),
                    is_writing: false,
                };
                self.connections.insert(station, connection);
                self.node.connected(now, station).unwrap();
                if self.habit == FeedsOldBytes {
                    self.node.received(now, station, &self.last_read);
                }
            }
            Err(_) if self.habit == ForgetsFailed => {}
            Err(reason) => self.node.failed(now, station, reason),
        }
    }

    fn write(&mut self, bed: &mut Testbed, station: StationRef, bytes: Vec<u8>) {
        let (connection, len) = (self.connections.get_mut(&station).unwrap(), bytes.len());
        let count = match self.habit {
            BuffersWrites => {
                connection.unwritten.extend(bytes);
                self.plan(bed, 10, Job::Flush(station));
                len
            }
            KeepsOutputOfClosedLink => {
                connection.unwritten.extend(bytes);
                self.plan(bed, 1_000, Job::Flush(station));
                len
            }
            CompletesWritesLater => {
                if !std::mem::replace(&mut connection.is_writing, true) {
                    self.plan(bed, 10, Job::Write(station, bytes));
                }
                0
            }
            TakesShortWriteAsWhole => {
                bed.write_socket(connection.socket, &bytes);
                len
            }
            _ => bed.write_socket(connection.socket, &bytes),
        };
        self.node.wrote(self.now(bed), station, count);
    }

    /// Returns whether the node has got anything.
    fn read(&mut self, bed: &mut Testbed, now: Now, station: StationRef) -> bool {
        match bed.read_socket(self.connections[&station].socket) {
            Some(bytes) if bytes.is_empty() => return false,
            Some(bytes) => {
                self.node.received(now, station, &bytes);
                self.last_read = bytes;
                self.reads += 1;
            }
            None if self.habit == ForgetsDisconnected => return false,
            None => self.node.disconnected(now, station),
        }
        true
    }

    fn close(&mut self, bed: &mut Testbed, station: StationRef) {
        self.jobs.retain(|(_, job)| match job {
            Job::Dial(to, _) | Job::Flush(to) | Job::Write(to, _) => *to != station,
            _ => true,
        });
        let connection = self.connections.remove(&station);
        if let Some(connection) = connection.filter(|_| self.habit != ForgetsClose) {
            bed.close_socket(connection.socket);
            if self.habit == KeepsOutputOfClosedLink {
                self.leftover = connection.unwritten;
            }
        }
    }

    fn handle_store(&mut self, bed: &mut Testbed, flash: &mut Flash, request: Store) {
        self.stores += 1;
        match (self.habit, &request) {
            (NeverAnswersEpochs, Store::Epoch(_))
            | (NeverAnswersPositions, Store::Position(..)) => {}
            (CallsStoredEarlyForEpochs, Store::Epoch(_))
            | (CallsStoredEarlyForPositions, Store::Position(..)) => {
                self.node.stored(request.clone());
                self.plan(bed, 20, Job::Save(request));
            }
            (StoresOnlyPositionsOfFacts, Store::Position(..)) => self.node.stored(request),
            (FailsToStoreAtTimes, _) if self.stores % 3 == usize::from(flash.boots % 3) => {
                self.node.store_failed(request);
            }
            (StoresRarely, Store::Position(..)) if !flash.positions.is_empty() => {
                self.plan(bed, 600_000, Job::Store(request));
            }
            (StoresSlowly, _) => self.plan(bed, 12_000, Job::Store(request)),
            _ => self.carry_out(bed, flash, Job::Store(request)),
        }
    }

    fn save(&self, flash: &mut Flash, request: &Store) {
        match request {
            Store::Epoch(block) => flash.epoch = block.bound(),
            Store::Position(id, bytes) => _ = flash.positions.insert(self.names[id], bytes.clone()),
            other => panic!("{other:?}"),
        }
    }
}

fn read_clock(habit: Habit, booted_at: Now, now: Now) -> Now {
    let mono = match habit {
        CountsTimeFromBoot => {
            Instant::ORIGIN.saturating_add(now.mono.saturating_since(booted_at.mono))
        }
        PassesMillisAsMicros => Instant::from_micros(now.mono.as_micros() / 1000),
        _ => now.mono,
    };
    match habit {
        FreezesWallClock => Now::new(mono, booted_at.wall),
        _ => Now::new(mono, now.wall),
    }
}
