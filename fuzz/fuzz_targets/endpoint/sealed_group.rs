//! A writer and a reader in a sealed group, whose links, stations and clocks fail. Checks that:
//!
//! - each submission has one result, and one that the writer has refused never arrives;
//! - each fact is sealed, and arrives at most once, in order or marked late;
//! - a time to live counts from the call, however long the submission waits;
//! - an accepted fact without a time to live arrives, or the reader gets a notice of loss.
//!
//! Bit 0 of the options chooses TLS, and bit 1 a second station. Each step has two bytes.

use std::collections::BTreeMap;

use tidings::endpoint::{Error, Submission};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::wire::SKEW_MS;
use tidings::{Duration, Notice, Publish, RealmId, Sources, WallMs};

const TOPIC: &str = "demo/acme/orders";
/// Signatures and seals are real here, so a longer script would take seconds.
const MAX_STEPS: usize = 32;
const MINUTE: Duration = Duration::from_secs(60);

const TTLS_MS: [Option<u64>; 4] = [None, Some(1_000), Some(60_000), Some(3_600_000)];
const WAITS_MS: [u64; 8] = [1, 300, 2_000, 9_000, 31_000, 70_000, 310_000, 1_800_000];
const CLOCK_STEPS_MS: [i64; 4] = [5_000, 90_000, 600_000, 86_400_000];

struct Run {
    bed: Testbed,
    writer: Host,
    reader: Host,
    /// The distributor and the stations.
    services: Vec<Host>,
    /// Each submission, with the end of its time to live. Its payload is its index.
    submitted: Vec<(Submission, Option<WallMs>)>,
    has_wrong_clock: bool,
}

pub(crate) fn run(options: u8, steps: &[u8]) {
    let mut run = Run::new(options);
    for &[kind, argument] in steps.as_chunks().0.iter().take(MAX_STEPS) {
        run.step(kind, argument.into());
    }
    run.recover();
    run.check_results(&run.check_facts());
}

impl Run {
    fn new(options: u8) -> Self {
        let stations = if options & 2 == 0 { 1 } else { 2 };
        let setup = Setup::private("demo/acme").stations(stations);
        let mut bed = Testbed::new(if options & 1 == 0 {
            setup
        } else {
            crate::with_tls(setup)
        });
        let (writer, reader) = (bed.invite("writer"), bed.invite("reader"));
        let read = bed.with(reader, |node, now| node.read(now, TOPIC, Sources::Invited));
        read.expect("a member may read");
        let mut services = vec![bed.distributor()];
        services.extend((0..stations).map(|index| bed.station(index)));
        Self {
            bed,
            writer,
            reader,
            services,
            submitted: Vec::new(),
            has_wrong_clock: false,
        }
    }

    fn hosts(&self) -> Vec<Host> {
        [&[self.writer, self.reader], &self.services[..]].concat()
    }

    /// The low three bits of the argument choose a host, and the others an amount.
    fn step(&mut self, kind: u8, argument: usize) {
        let choose = |hosts: &[Host]| hosts[argument % 8 % hosts.len()];
        let (host, service) = (choose(&self.hosts()), choose(&self.services));
        let amount = argument / 8;
        let time = Duration::from_millis(WAITS_MS[amount % 8]);
        match kind % 12 {
            0 => self.bed.run_for(time),
            1 => self.bed.cut(host),
            2 => self.bed.delay(host, time),
            3 => self.bed.restore(host),
            4 => self.bed.restart(service),
            // The new run has no keys. It would not know the submissions of an earlier one.
            5 if self.submitted.is_empty() => self.bed.restart(self.writer),
            6 => {
                self.bed.suspend(host);
                self.bed.run_for(time);
                self.bed.wake(host);
            }
            7 => {
                let sign = if amount & 4 == 0 { 1 } else { -1 };
                self.bed.step_clock(host, sign * CLOCK_STEPS_MS[amount % 4]);
                self.has_wrong_clock = true;
            }
            _ => self.submit(TTLS_MS[amount % 4]),
        }
    }

    fn submit(&mut self, ttl_ms: Option<u64>) {
        let number = self.submitted.len();
        let mut request = Publish::new(RealmId::of_name("demo"), TOPIC, &number).expect("a number");
        if let Some(ms) = ttl_ms {
            request = request.ttl(Duration::from_millis(ms));
        }
        let submitted = self.bed.with(self.writer, |node, now| {
            let id = node.submit_with(now, request).ok()?;
            Some((id, ttl_ms.map(|ms| now.wall.saturating_add(ms))))
        });
        self.submitted.extend(submitted);
    }

    /// Restores every link, and waits for the writer and then for the reader.
    fn recover(&mut self) {
        for host in self.hosts() {
            self.bed.restore(host);
        }
        let count = self.submitted.len();
        // Each submission may wait five minutes for keys, and five more for a station.
        let limit = 11 * MINUTE * count as u32;
        let is_settled = |bed: &mut Testbed| bed.results(self.writer).len() >= count;
        self.bed.run_until(limit, is_settled);
        let results = self.bed.results(self.writer).into_iter();
        let sent = results.filter(|(_, result)| !matches!(result, Err(Error::Refused(_))));
        let sent = sent.count();
        let has_all = |bed: &mut Testbed| bed.facts(self.reader).len() >= sent;
        self.bed.run_until(10 * MINUTE, has_all);
        // A copy may still come from a station that the nodes have yet to dial again.
        self.bed.run_for(MINUTE);
    }

    /// Returns the numbers of the facts that have arrived.
    fn check_facts(&self) -> Vec<usize> {
        let mut arrived = Vec::new();
        for fact in self.bed.facts(self.reader) {
            assert!(fact.sealed() && fact.publisher() == self.bed.id(self.writer));
            let number: usize = fact.decode().expect("a number");
            assert!(!arrived.contains(&number), "{number} arrives twice");
            let is_in_order = arrived.iter().all(|earlier| *earlier < number);
            assert!(is_in_order || fact.late(), "{number} is not marked late");
            if let (_, Some(end)) = self.submitted[number] {
                let excess = fact.expires_at().since(end.saturating_add(SKEW_MS));
                assert!(excess <= 0, "{number} lives {excess} ms too long");
            }
            arrived.push(number);
        }
        arrived
    }

    fn check_results(&self, arrived: &[usize]) {
        let results = self.bed.results(self.writer);
        assert_eq!(results.len(), self.submitted.len(), "each has one result");
        let results = BTreeMap::from_iter(results);
        let is_told = self.bed.notices(self.reader).iter().any(Notice::is_loss);
        // A wrong clock can date a fact before its writer's membership, which gets no notice.
        let may_miss = is_told || self.has_wrong_clock;
        for (number, (id, end)) in self.submitted.iter().enumerate() {
            let has_arrived = arrived.contains(&number);
            match &results[id] {
                Ok(_) if end.is_none() => assert!(has_arrived || may_miss, "{number} is lost"),
                Err(Error::Refused(why)) => assert!(!has_arrived, "{number} was refused: {why}"),
                _ => {}
            }
        }
    }
}
