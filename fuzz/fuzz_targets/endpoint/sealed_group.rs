//! A writer and a reader in a sealed group, whose links, stations and clocks fail. Checks that:
//!
//! - each submission has one result, and one that the writer has refused never arrives;
//! - each fact is sealed, and its time to live counts from the call, however long that waits;
//! - the bed settles, and its checker finds no violation.
//!
//! Bit 0 of the options chooses TLS, and bit 1 a second station. Each step has two bytes.

use std::collections::BTreeMap;

use tidings::endpoint::{Error, Submission};
use tidings::internal::checker::violations;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::wire::SKEW_MS;
use tidings::{Duration, Publish, RealmId, Sources, WallMs};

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
    /// In milliseconds, in the order of `hosts`.
    clock_errors: [i64; 5],
}

pub(crate) fn run(options: u8, steps: &[u8]) {
    let mut run = Run::new(options);
    for &[kind, argument] in steps.as_chunks().0.iter().take(MAX_STEPS) {
        run.step(kind, argument.into());
    }
    run.recover();
    run.check_results(&run.check_facts());
    run.check_promise();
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
            clock_errors: [0; 5],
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
                let (index, millis) = (
                    argument % 8 % self.hosts().len(),
                    sign * CLOCK_STEPS_MS[amount % 4],
                );
                self.bed.step_clock(host, millis);
                self.clock_errors[index] += millis;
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

    /// Restores every link, corrects every clock, and waits until the bed has settled.
    fn recover(&mut self) {
        for (host, error) in self.hosts().into_iter().zip(self.clock_errors) {
            self.bed.restore(host);
            if error != 0 {
                self.bed.step_clock(host, -error);
            }
        }
        // Each submission may wait five minutes for keys, and five more for a station.
        let limit = 11 * MINUTE * (self.submitted.len() as u32 + 3);
        let is_settled = self.bed.run_until(limit, |bed| bed.is_settled());
        assert!(is_settled, "{:?}", self.bed.check());
    }

    /// Returns the numbers of the facts that have arrived.
    fn check_facts(&self) -> Vec<usize> {
        let mut arrived = Vec::new();
        for fact in self.bed.facts(self.reader) {
            assert!(fact.sealed());
            let number: usize = fact.decode().expect("a number");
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
        for (number, (id, _)) in self.submitted.iter().enumerate() {
            if let Err(Error::Refused(why)) = &results[id] {
                assert!(!arrived.contains(&number), "{number} was refused: {why}");
            }
        }
    }

    fn check_promise(&self) {
        // The bed has settled, so an error only says that no fact was sent.
        if let Some(violation) = violations(&self.bed).unwrap_or_default().first() {
            panic!("{violation}");
        }
    }
}
