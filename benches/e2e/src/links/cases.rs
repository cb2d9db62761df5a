//! The measurements of the table. Each fails unless a subscriber prints what was published.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tidings_faults::party::comes_true;
use tidings_faults::relay::Line;

use super::clock::Clock;
use super::site::{Party, Product, Site};
use crate::Result;
use crate::process::Process;

/// The round trip of a geostationary satellite.
const ROUND_TRIP: Duration = Duration::from_millis(600);
/// Round trips are counted by the clock, so the quickest of these runs has the smallest error.
const RUNS: u32 = 3;
const TOPIC: &str = "pump";

/// The time from the publisher's input to the subscriber's output, once both are connected.
pub(super) fn photo(product: Product<'_>, from: Party, to: Party) -> Result<Duration> {
    let site = start_in_turn(product, Line::slow(50_000, ROUND_TRIP))?;
    let mut pair = Pair::connect(&site, from, to)?;
    let started = Instant::now();
    pair.exchange(photo_line())?;
    Ok(started.elapsed())
}

/// The round trips from a new process's dial until it has the server's answer.
pub(super) fn first_reading(product: Product<'_>) -> Result<f64> {
    let site = start_in_turn(product, Line::distant(ROUND_TRIP))?;
    let desk = Pair::connect(&site, Party::Desk, Party::Desk)?;
    let until_arrival = fewest_round_trips(
        &site,
        |run| {
            site.spawn(site.publisher(Party::Device, &format!("{TOPIC}{run}"), Some(&reading(run))))
        },
        |run, _| site.expect(&desk.subscriber, vec![reading(run)]),
    )?;
    // The answer leaves when the desk gets the reading.
    Ok(until_arrival + 0.5)
}

/// The round trips from a new process's dial until it has printed values that are three days apart.
pub(super) fn last_values(product: Product<'_>) -> Result<f64> {
    let ages = (0..=10).rev().map(|step| 3 * step);
    let turn = take_turn();
    let mut site = Site::start(product, Line::distant(ROUND_TRIP), Clock::DaysAgo(30))?;
    for days in ages.clone() {
        site.restart(Clock::DaysAgo(days))?;
        site.run(site.publisher(Party::Desk, &format!("{TOPIC}{days}"), Some(&reading(days))))?;
    }
    drop(turn);
    fewest_round_trips(
        &site,
        |_| site.spawn(site.subscriber(Party::Device)),
        |_, device| site.expect(device, ages.clone().map(reading).collect()),
    )
}

fn fewest_round_trips(
    site: &Site<'_>,
    start_device: impl Fn(u32) -> Result<Process>,
    await_result: impl Fn(u32, &Process) -> Result<()>,
) -> Result<f64> {
    let mut shortest = Duration::MAX;
    for run in 1..=RUNS {
        let connections = site.traffic().connections;
        let device = start_device(run)?;
        if !comes_true(|| site.traffic().connections > connections) {
            return site.fail("the device has not dialled");
        }
        let dialled = Instant::now();
        await_result(run, &device)?;
        shortest = shortest.min(dialled.elapsed());
    }
    Ok(shortest.div_duration_f64(ROUND_TRIP))
}

/// The bytes of a process that publishes one reading and ends.
pub(super) fn single_run(product: Product<'_>) -> Result<u64> {
    let site = start_in_turn(product, Line::DIRECT)?;
    site.run(site.publisher(Party::Device, TOPIC, Some(&reading(0))))?;
    site.expect(&site.spawn(site.subscriber(Party::Desk))?, vec![reading(0)])?;
    Ok(site.traffic().bytes)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// The device has published once, and stays connected.
    Idle,
    /// The device subscribes, and nothing is published.
    AwaitsCommands,
    /// The device publishes a reading each minute.
    Reports,
}

/// A device that stays connected.
pub(super) struct Day {
    pub(super) activity: Activity,
    pub(super) probe: Option<Duration>,
    pub(super) speed: u32,
    /// The measured time. It must be a multiple of the probe interval and of the key rotation.
    pub(super) minutes: u32,
}

impl Day {
    /// Outlasts the first key, so that the measurement has no cost that occurs only once.
    const SETTLING_MINUTES: u32 = 22;

    /// The bytes of the measured time, scaled to 24 hours.
    pub(super) fn bytes(&self, product: Product<'_>) -> Result<u64> {
        let turn = take_turn();
        let mut site = Site::start(product, Line::DIRECT, Clock::Real)?;
        site.restart(Clock::Fast {
            speed: self.speed,
            since: Instant::now(),
        })?;
        if let Some(interval) = self.probe {
            site.set_probe(interval);
        }
        let mut pair = match self.activity {
            Activity::AwaitsCommands => Pair::connect(&site, Party::Desk, Party::Device)?,
            _ => Pair::connect(&site, Party::Device, Party::Desk)?,
        };
        drop(turn);

        self.pass(&mut pair, Self::SETTLING_MINUTES)?;
        let before = site.traffic();
        self.pass(&mut pair, self.minutes)?;
        let after = site.traffic();
        // A link that has died in silence would be the cheapest of all.
        pair.exchange(reading(0))?;
        if site.traffic().connections != before.connections {
            return site.fail("the device has reconnected. on a busy machine, lower --speed");
        }
        Ok((after.bytes - before.bytes) * 24 * 60 / u64::from(self.minutes))
    }

    fn pass(&self, pair: &mut Pair<'_>, minutes: u32) -> Result<()> {
        let started = Instant::now();
        for minute in 1..=minutes {
            if self.activity == Activity::Reports {
                pair.exchange(reading(minute))?;
            }
            let end = started + Duration::from_secs(60) * minute / self.speed;
            sleep(end.saturating_duration_since(Instant::now()));
        }
        Ok(())
    }
}

/// A running publisher and its subscriber.
pub(super) struct Pair<'a> {
    site: &'a Site<'a>,
    pub(super) publisher: Process,
    pub(super) subscriber: Process,
}

impl<'a> Pair<'a> {
    /// Returns once a first message has arrived.
    pub(super) fn connect(site: &'a Site<'a>, from: Party, to: Party) -> Result<Self> {
        let mut pair = Self {
            site,
            subscriber: site.spawn(site.subscriber(to))?,
            publisher: site.spawn(site.publisher(from, TOPIC, None))?,
        };
        pair.exchange(reading(0))?;
        Ok(pair)
    }

    fn exchange(&mut self, line: String) -> Result<()> {
        self.publisher.send(&line)?;
        self.site.expect(&self.subscriber, vec![line])
    }
}

/// A payload of 36 bytes.
pub(super) fn reading(number: u32) -> String {
    format!("{number:036}")
}

pub(super) fn photo_line() -> String {
    "x".repeat(250_000)
}

fn start_in_turn(product: Product<'_>, line: Line) -> Result<Site<'_>> {
    let _turn = take_turn();
    Site::start(product, line, Clock::Real)
}

/// Cases start one at a time, so that they leave CPU time to those that are already measuring.
pub(super) fn take_turn() -> MutexGuard<'static, ()> {
    static STARTING: Mutex<()> = Mutex::new(());
    STARTING.lock().unwrap_or_else(PoisonError::into_inner)
}
