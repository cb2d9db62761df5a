//! A device with an outbox, whose loop runs on the bed, and a desk that reads its facts.

use std::collections::BTreeMap;

use tidings::endpoint::flash::{FactId, Outbox, Why, Work};
use tidings::endpoint::{Error, Settings, Step, Store};
use tidings::testbed::{Host, Setup, Socket, Testbed};
use tidings::{
    Duration, Endpoint, Entropy, Instant, Now, Publish, RealmId, Rng, Seed, Sources, StationRef,
};

use super::memory::Memory;

pub(crate) const TOPIC: &str = "demo/acme/litres";
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MINUTE: Duration = Duration::from_secs(60);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

/// What outlasts the device's power.
pub(crate) trait Flash {
    fn faults(&mut self) -> &mut Faults;
    /// The epoch and the slots, or `None` if a read has failed.
    fn load(&mut self, slots: u8) -> Option<(u64, Vec<Vec<u8>>)>;
    fn store_epoch(&mut self, bound: u64) -> bool;
    fn serve(&mut self, outbox: &mut Outbox, now: Now, request: Work<'_>);
}

/// Decides which operations of a flash are interrupted.
pub(crate) struct Faults {
    pub(crate) rng: Rng,
    /// One operation in this many is interrupted, or with 0 none.
    pub(crate) one_in: u64,
    pub(crate) failures: usize,
    pub(crate) has_lost_power: bool,
}

impl Faults {
    pub(crate) fn new(seed: u64) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        Self {
            rng: Seed::new(bytes).fork("flash"),
            one_in: 0,
            failures: 0,
            has_lost_power: false,
        }
    }

    /// If an operation on `len` bytes is interrupted, returns how many of them it still changes.
    /// A third of the interruptions are power cuts.
    pub(crate) fn interrupt(&mut self, len: usize) -> Option<usize> {
        if self.has_lost_power {
            return Some(0);
        } else if self.one_in == 0 || self.rng.below(self.one_in) > 0 {
            return None;
        }
        self.has_lost_power = self.rng.below(3) == 0;
        self.failures += usize::from(!self.has_lost_power);
        Some(match self.rng.below(4) {
            0 => 0,
            1 => len,
            _ => self.rng.below(len as u64 + 1) as usize,
        })
    }
}

/// What an update can change.
pub(crate) struct Firmware {
    pub(crate) slots: u8,
    pub(crate) max_len: usize,
    /// Whether the clock starts in 1970, until the first link sets it.
    pub(crate) boots_in_1970: bool,
    /// How long the flash takes for each request.
    pub(crate) latency: Duration,
    /// Whether the device stands still for that time, instead of polling on.
    pub(crate) blocks: bool,
    /// Replaces the settings from the bed, which then neither watches the device nor checks it.
    pub(crate) settings: Option<fn() -> Settings>,
}

/// The time from one boot to the next power cut.
pub(crate) struct Run {
    pub(crate) node: Endpoint,
    pub(crate) outbox: Outbox,
    sockets: BTreeMap<StationRef, Socket>,
    /// The open request, and when the flash carries it out.
    request: Option<(Instant, Work<'static>)>,
    unstored: BTreeMap<FactId, u32>,
    must_set_clock: bool,
    pub(crate) is_finished: bool,
}

pub(crate) struct Site<F = Memory> {
    pub(crate) bed: Testbed,
    pub(crate) desk: Host,
    pub(crate) device: Host,
    pub(crate) firmware: Firmware,
    pub(crate) flash: F,
    run: Option<Run>,
    pub(crate) boots: u64,
    /// The value of the last fact. They count from 1.
    values: u32,
    /// The key of each value for which `Work::Stored` has come.
    pub(crate) stored: BTreeMap<u32, u128>,
    pub(crate) held: Vec<(u128, Why)>,
    pub(crate) lost: Vec<(u128, Why)>,
    pub(crate) failing: Vec<Why>,
}

impl Site {
    /// A private realm, whose device is off and has a flash without faults.
    pub(crate) fn new() -> Self {
        Self::private(Setup::private("demo/acme"), Memory::new(0))
    }
}

impl<F: Flash> Site<F> {
    pub(crate) fn private(setup: Setup, flash: F) -> Self {
        let mut bed = Testbed::new(setup);
        let hosts = [bed.invite("desk"), bed.invite("pump")];
        let mut site = Self::on(bed, hosts, Sources::Invited, flash);
        site.bed.audit(site.device);
        site
    }

    pub(crate) fn on(mut bed: Testbed, hosts: [Host; 2], sources: Sources, flash: F) -> Self {
        let [desk, device] = hosts;
        let reader = bed.with(desk, |node, now| node.read(now, "demo/**", sources));
        reader.unwrap();
        bed.stop(device);
        bed.run_for(SECOND);
        Self {
            bed,
            desk,
            device,
            firmware: Firmware {
                slots: 4,
                max_len: 1024,
                boots_in_1970: false,
                latency: Duration::ZERO,
                blocks: false,
                settings: None,
            },
            flash,
            run: None,
            boots: 0,
            values: 0,
            stored: BTreeMap::new(),
            held: Vec::new(),
            lost: Vec::new(),
            failing: Vec::new(),
        }
    }

    pub(crate) fn now(&self) -> Now {
        self.bed.now(self.device)
    }

    /// Boots the device if it is off.
    pub(crate) fn run(&mut self) -> &mut Run {
        if self.run.is_none() {
            self.run = Some(self.boot());
        }
        self.run.as_mut().unwrap()
    }

    fn boot(&mut self) -> Run {
        let (epoch, slots) = loop {
            self.flash.faults().has_lost_power = false;
            if let Some(loaded) = self.flash.load(self.firmware.slots) {
                break loaded;
            }
        };
        if self.firmware.boots_in_1970 {
            let error = 1000 - self.now().wall.as_millis() as i64;
            self.bed.step_clock(self.device, error);
        }
        let settings = match self.firmware.settings {
            Some(own) => own(),
            None => self.bed.take_over(self.device),
        };
        self.boots += 1;
        let (now, mut entropy) = (self.now(), Entropy::from_os([7; 32]));
        entropy.top_up(&self.boots.to_le_bytes());
        let mut node = Endpoint::new(settings, Some(epoch), now, entropy).unwrap();
        Run {
            outbox: Outbox::new(&mut node, now, slots, self.firmware.max_len).unwrap(),
            node,
            sockets: BTreeMap::new(),
            request: None,
            unstored: BTreeMap::new(),
            must_set_clock: self.firmware.boots_in_1970,
            is_finished: false,
        }
    }

    /// Leaves the device without power for this long.
    pub(crate) fn cut_power(&mut self, time: Duration) {
        if let Some(run) = self
            .run
            .as_mut()
            .filter(|_| self.firmware.settings.is_none())
        {
            self.bed.take_journal(self.device, &mut run.node);
        }
        self.run = None;
        self.bed.stop(self.device);
        self.bed.run_for(time);
    }

    /// Whether the bed's random faults cut the power now.
    fn bed_cuts_power(&mut self) -> bool {
        let run = self
            .run
            .as_mut()
            .filter(|_| self.firmware.settings.is_none());
        run.is_some_and(|run| self.bed.cuts_power(self.device, &mut run.node))
    }

    /// Submits the next value, without polling.
    pub(crate) fn submit(&mut self, topic: &str, ttl: Option<Duration>) -> Result<(), Error> {
        self.submit_padded(topic, ttl, 0)
    }

    /// Like `submit`, with a payload that is about `padding` bytes longer.
    pub(crate) fn submit_padded(
        &mut self,
        topic: &str,
        ttl: Option<Duration>,
        padding: usize,
    ) -> Result<(), Error> {
        self.run();
        let (now, value) = (self.now(), self.values + 1);
        let payload = (value, " ".repeat(padding));
        let request = Publish::new(RealmId::of_name("demo"), topic, &payload).unwrap();
        let request = ttl.into_iter().fold(request, Publish::ttl);
        let run = self.run();
        let id = run.outbox.submit(&run.node, now, request)?;
        run.unstored.insert(id, value);
        self.values = value;
        Ok(())
    }

    /// Submits this many facts on `TOPIC`, a second apart.
    pub(crate) fn produce(&mut self, count: usize) {
        for _ in 0..count {
            self.submit(TOPIC, None).unwrap();
            self.run_for(SECOND);
        }
    }

    /// Stores this many facts, and cuts the power after the station has accepted the first ones,
    /// but before its answers have arrived.
    pub(crate) fn lose_answers(&mut self, count: usize, time_without_power: Duration) {
        self.produce(1);
        let arrived = self.arrivals().len();
        self.bed.delay(self.device, SECOND);
        for _ in 0..count {
            self.submit(TOPIC, None).unwrap();
            self.run_for(Duration::ZERO);
        }
        self.run_for(SECOND * 3 / 2);
        assert!(self.arrivals().len() > arrived && !self.run().outbox.is_empty());
        self.cut_power(Duration::ZERO);
        self.bed.restore(self.device);
        self.bed.run_for(time_without_power);
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Drives the device until `is_done` holds at one of its sleeps. Returns whether it did.
    pub(crate) fn run_until(&mut self, limit: Duration, is_done: fn(&mut Self) -> bool) -> bool {
        let end = self.now().mono.saturating_add(limit);
        loop {
            let deadline = self.step();
            if self.flash.faults().has_lost_power {
                self.cut_power(Duration::ZERO);
            } else if let Some(deadline) = deadline {
                if self.bed_cuts_power() {
                    self.run = None;
                    continue;
                } else if is_done(self) {
                    return true;
                } else if end <= self.now().mono {
                    return false;
                }
                self.bed.wait(self.device, deadline.min(end));
            }
        }
    }

    /// Carries out one piece of work. Returns a deadline if the device must sleep.
    fn step(&mut self) -> Option<Instant> {
        self.run();
        let (now, host, bed) = (self.now(), self.device, &mut self.bed);
        let run = self.run.as_mut().unwrap();
        if let Some((_, request)) = run.request.take_if(|(at, _)| *at <= now.mono) {
            self.flash.serve(&mut run.outbox, now, request);
            return None;
        }
        let request = match run.outbox.poll(&mut run.node, now) {
            Work::Append(key, bytes) => Work::Append(key, bytes),
            Work::Next(after) => Work::Next(after),
            Work::Put(slot, bytes) => Work::Put(slot, bytes),
            Work::Remove(key) => Work::Remove(key),
            other => {
                match other {
                    Work::Stored(id, key) => {
                        self.stored.insert(run.unstored.remove(&id).unwrap(), key);
                    }
                    Work::Held(key, why) => self.held.push((key, why)),
                    Work::Lost(key, why) => self.lost.push((key, why)),
                    Work::Failing(why) => self.failing.push(why),
                    Work::Step(Step::Store(request @ Store::Epoch(block))) => {
                        match self.flash.store_epoch(block.bound()) {
                            true => run.node.stored(request),
                            false => run.node.store_failed(request),
                        }
                    }
                    Work::Step(Step::Dial(station, _, port)) => run.dial(bed, host, station, port),
                    Work::Step(Step::Write(station, bytes)) => {
                        let count = bed.write_socket(run.sockets[&station], bytes);
                        run.node.wrote(now, station, count);
                    }
                    Work::Step(Step::Close(station)) => {
                        let socket = run.sockets.remove(&station);
                        socket.into_iter().for_each(|it| bed.close_socket(it));
                    }
                    Work::Step(Step::Linked(_)) => run.set_clock(bed, host),
                    Work::Step(Step::Wait(wait)) => {
                        assert!(wait.deadline > now.mono, "the driver would spin");
                        let (deadline, may_read) = (wait.deadline, wait.may_read.to_vec());
                        let served_at = run.request.as_ref().map_or(deadline, |(at, _)| *at);
                        return (!run.read(bed, now, &may_read)).then(|| deadline.min(served_at));
                    }
                    Work::Step(Step::Finished) => {
                        run.is_finished = true;
                        return Some(now.mono.saturating_add(HOUR));
                    }
                    _ => {}
                }
                return None;
            }
        };
        if let Work::Append(_, bytes) | Work::Put(_, bytes) = &request {
            assert!(bytes.len() <= self.firmware.max_len);
        }
        let earlier =
            (run.request).replace((now.mono.saturating_add(self.firmware.latency), request));
        assert!(earlier.is_none(), "two requests are open");
        if self.firmware.blocks {
            bed.run_for(self.firmware.latency);
        }
        None
    }

    /// Ends all faults, and waits until the outbox is empty and the bed has settled.
    pub(crate) fn settle(&mut self) {
        self.flash.faults().one_in = 0;
        self.bed.stop_faults();
        let is_empty = self.run_until(HOUR, |site| site.run().outbox.is_empty());
        assert!(is_empty, "the outbox keeps facts: {:?}", self.held.last());
        self.run_until(10 * MINUTE, |site| site.bed.is_settled());
    }

    /// The values that the desk has got.
    pub(crate) fn arrivals(&self) -> Vec<u32> {
        let facts = self.bed.facts(self.desk);
        Vec::from_iter(facts.iter().map(|it| it.decode::<(u32, &str)>().unwrap().0))
    }

    /// The codes of the desk's notices of loss.
    pub(crate) fn losses(&self) -> Vec<&'static str> {
        let notices = self.bed.notices(self.desk);
        Vec::from_iter(
            notices
                .iter()
                .filter(|it| it.is_loss())
                .map(|it| it.code().text()),
        )
    }

    /// The reasons of `Work::Held` so far, without repeats.
    pub(crate) fn reasons(&self) -> Vec<&'static str> {
        let mut reasons = Vec::from_iter(self.held.iter().map(|(_, why)| why.reason()));
        reasons.dedup();
        reasons
    }

    /// Settles. Every stored fact must then have arrived once and in order, without a notice of
    /// loss, both by our own count and by the bed's check.
    #[track_caller]
    pub(crate) fn assert_all_arrive(&mut self) {
        self.settle();
        assert_eq!(self.losses(), [""; 0]);
        let arrivals = self.arrivals();
        let mut last_of_topic = BTreeMap::new();
        for (fact, value) in self.bed.facts(self.desk).iter().zip(&arrivals) {
            let last = last_of_topic.insert(fact.topic().to_owned(), value);
            assert!(
                last < Some(value) && !fact.late(),
                "{value} in {arrivals:?}"
            );
        }
        for (value, key) in &self.stored {
            assert!(arrivals.contains(value), "{value} is not in {arrivals:?}");
            assert!(self.lost.iter().all(|(lost, _)| lost != key));
        }
        self.bed.check().unwrap();
    }
}

impl Run {
    fn dial(&mut self, bed: &mut Testbed, host: Host, station: StationRef, port: u16) {
        match bed.connect(host, port) {
            Ok(socket) => {
                self.sockets.insert(station, socket);
                self.node.connected(bed.now(host), station).unwrap();
            }
            Err(reason) => self.node.failed(bed.now(host), station, reason),
        }
    }

    /// Returns whether a socket had bytes, or has ended.
    fn read(&mut self, bed: &mut Testbed, now: Now, stations: &[StationRef]) -> bool {
        let mut has_read = false;
        for &station in stations {
            match bed.read_socket(self.sockets[&station]) {
                Some(bytes) if bytes.is_empty() => continue,
                Some(bytes) => self.node.received(now, station, &bytes),
                None => self.node.disconnected(now, station),
            }
            has_read = true;
        }
        has_read
    }

    /// Takes the time from the test bed's station, as from a time server that is reached with it.
    fn set_clock(&mut self, bed: &mut Testbed, host: Host) {
        if std::mem::take(&mut self.must_set_clock) {
            let behind = bed.now(bed.station(0)).wall.since(bed.now(host).wall);
            bed.step_clock(host, behind);
        }
    }
}
