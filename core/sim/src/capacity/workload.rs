//! The work of a run, the capacity that it has, and the time that follows from both.

use alloc::vec::Vec;

use tidings::link::PROBE_EVERY;
use tidings::{Duration, Rng, StationLimits};

use super::outage::Outage;

/// An upper estimate of the bytes that a fact needs besides its payload, with its answer.
const FACT_OVERHEAD: u64 = 500;
/// An upper estimate of the bytes for the handshake, the lookups and a key pull.
const START_BYTES: u64 = 12_000;
/// The round trips for connecting, subscribing, pulling a key and looking a publisher up.
const START_ROUND_TRIPS: u64 = 15;
/// A client's default publish window. Each full window costs a round trip.
const WINDOW: u64 = 256;

/// Facts of one size on a topic of their own, published as fast as the client takes them.
#[derive(Clone, Copy, Debug)]
pub struct Burst {
    pub(super) count: u64,
    pub(super) bytes: u64,
}

impl Burst {
    /// A backlog of short facts.
    pub const fn readings(count: u64) -> Self {
        Self { count, bytes: 36 }
    }

    /// One long fact.
    pub const fn photo(bytes: u64) -> Self {
        Self { count: 1, bytes }
    }

    /// Draws a burst that needs at most `budget` bytes.
    fn draw(rng: &mut Rng, budget: u64) -> Self {
        let bytes = match rng.below(3) {
            0 => 36,
            1 => rng.between(500, 20_000),
            _ => rng.between(60_000, budget.min(1_040_000) - FACT_OVERHEAD),
        };
        let count = rng.between(1, (budget / (bytes + FACT_OVERHEAD)).min(1500));
        Self { count, bytes }
    }
}

/// The work and the capacity of one run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Workload {
    /// The bandwidth of the device's link, in each direction.
    pub bits_per_second: u32,
    /// The bytes that each end of that link can write before the other end has read them.
    pub send_buffer: usize,
    /// The round trip of the device and of the crowd.
    pub round_trip: Duration,
    /// What the device publishes, in this order.
    pub from_device: Vec<Burst>,
    /// What the server publishes, in this order.
    pub to_device: Vec<Burst>,
    /// The facts of one topic that the station holds. Beyond that, a publisher must wait.
    pub ring_items: usize,
    /// Whether the facts are sealed, and the device looks their publisher up.
    pub is_sealed: bool,
    /// The number of further members, each of which publishes one reading.
    pub crowd: u32,
    /// The time that the distributor needs for each call.
    pub call_time: Duration,
    /// What strikes the device's link.
    #[doc(hidden)]
    pub outage: Option<Outage>,
    /// The device's probe interval.
    #[doc(hidden)]
    pub probe_every: Duration,
}

impl Default for Workload {
    /// A fast link and a fast distributor without work.
    fn default() -> Self {
        Self {
            bits_per_second: 10_000_000,
            send_buffer: 4 << 20,
            round_trip: Duration::ZERO,
            from_device: Vec::new(),
            to_device: Vec::new(),
            ring_items: StationLimits::default().ring_items,
            is_sealed: false,
            crowd: 0,
            call_time: Duration::ZERO,
            outage: None,
            probe_every: PROBE_EVERY,
        }
    }
}

impl Workload {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let mut work = Self {
            bits_per_second: pick(rng, &[16_000, 16_000, 50_000, 250_000, 2_000_000]),
            send_buffer: pick(rng, &[16 << 10, 64 << 10, 512 << 10, 4 << 20]),
            round_trip: Duration::from_millis(pick(rng, &[20, 200, 600, 2000, 2000, 3000])),
            is_sealed: rng.below(2) == 0,
            ..Self::default()
        };
        // A burst fills the link for at most four minutes, so no fact outlives its hour.
        let budget = (u64::from(work.bits_per_second) / 8 * 240).min(1 << 20);
        for bursts in [&mut work.from_device, &mut work.to_device] {
            bursts.extend((0..rng.below(3)).map(|_| Burst::draw(rng, budget)));
        }
        work.from_device.push(Burst::readings(rng.between(1, 30)));
        if work.is_sealed && rng.below(3) == 0 {
            work.crowd = rng.between(20, 150) as u32;
            work.call_time = Duration::from_millis(rng.between(20, 500));
        } else if rng.below(5) < 2 {
            work.outage = Some(Outage::draw(rng));
            // A subscriber that probes rarely also notices rarely that its link has vanished.
            if work.to_device.is_empty() {
                work.probe_every = pick(rng, &[PROBE_EVERY, Duration::from_secs(600)]);
            }
        }
        work
    }

    /// Twice the time of all the work done in turn, and 10 s for the applications' polling.
    pub(super) fn time_allowed(&self) -> Duration {
        let bursts = self.from_device.iter().chain(&self.to_device);
        let facts: u64 = bursts.clone().map(|burst| burst.count).sum();
        let sizes = bursts.map(|burst| burst.count * (burst.bytes + FACT_OVERHEAD));
        let bytes = START_BYTES + sizes.sum::<u64>();
        let transmission = Duration::from_millis(bytes * 8000 / u64::from(self.bits_per_second));
        let round_trips = START_ROUND_TRIPS + facts / WINDOW + bytes / self.send_buffer as u64;
        let in_turn = transmission + self.round_trip * round_trips as u32 + self.distributor_time();
        let clear = 2 * in_turn + Duration::from_secs(10);
        self.outage.map_or(clear, |it| it.time_allowed(clear))
    }

    /// The time for one call from each of the crowd, the device and the server.
    pub(super) fn distributor_time(&self) -> Duration {
        self.call_time * (self.crowd + 2)
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}
