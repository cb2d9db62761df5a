//! The measurements on a faulty mobile network. Each returns the time until the subscriber has
//! printed everything, or `None` if that takes longer than `LIMIT`.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use super::cases::{Pair, photo_line, reading, take_turn};
use super::network::Network;
use super::site::{Party, Product, Site};
use crate::Result;
use crate::process::Process;

pub(super) const LIMIT: Duration = Duration::from_secs(600);
/// The rate of a slow link, and a queue of four seconds.
const SLOW: (u32, u32) = (50_000, 25_000);

#[derive(Clone, Copy)]
pub(super) enum Fault {
    /// The device probes every ten minutes, and a NAT has forgotten its connection.
    ForgetfulNat,
    /// A slow link works for 20 s of each minute. An outbox has a photo, and then readings.
    Flapping,
    /// A photo crosses 16 kbit/s with a queue of 64 kB, from the first party to the second.
    DeepBuffer(Party, Party),
    /// Packets above 1,400 bytes vanish, and a new process sends 4 kB.
    Tunnel,
    /// The first name server is dead, and a new process sends a reading from its outbox.
    DeadNameServer,
}

impl Fault {
    pub(super) fn measure(self, product: Product<'_>) -> Result<Option<Duration>> {
        let network = Network::new()?;
        let turn = take_turn();
        let mut site = Site::start_in(product, &network)?;
        drop(turn);
        match self {
            Self::ForgetfulNat => {
                network.forget_connections_after(20)?;
                site.set_probe(Duration::from_secs(600));
                let mut pair = Pair::connect(&site, Party::Device, Party::Desk)?;
                // This outlasts the station's first probe, which comes after 30 s.
                sleep(Duration::from_secs(70));
                pair.publisher.send(&reading(1))?;
                time_until(&site, &pair.subscriber, vec![reading(1)])
            }
            Self::Flapping => flapping(&site, &network),
            Self::DeepBuffer(from, to) => {
                let mut pair = Pair::connect(&site, from, to)?;
                network.limit(16_000, 64_000)?;
                pair.publisher.send(&photo_line())?;
                time_until(&site, &pair.subscriber, vec![photo_line()])
            }
            Self::Tunnel => {
                network.limit(SLOW.0, SLOW.1)?;
                network.drop_packets_above(1400)?;
                let (desk, message) = (
                    Pair::connect(&site, Party::Desk, Party::Desk)?,
                    "x".repeat(4000),
                );
                let _device = site.spawn(site.publisher(Party::Device, "pump", Some(&message)))?;
                time_until(&site, &desk.subscriber, vec![message])
            }
            Self::DeadNameServer => {
                let desk = site.spawn(site.subscriber(Party::Desk))?;
                let _name_server = site.use_name_servers()?;
                network.set_outage(true)?;
                let sender = site.store("pump", &reading(1))?;
                network.set_outage(false)?;
                let _device = site.spawn(sender)?;
                time_until(&site, &desk, vec![reading(1)])
            }
        }
    }
}

/// Only the readings count, because no system needs to get the photo through.
fn flapping(site: &Site<'_>, network: &Network) -> Result<Option<Duration>> {
    site.use_outbox()?;
    let readings = Vec::from_iter((1..=60).map(reading));
    let mut photos = Pair::connect(site, Party::Device, Party::Desk)?;
    network.limit(SLOW.0, SLOW.1)?;
    photos.publisher.send(&photo_line())?;
    sleep(Duration::from_secs(1));
    // Mosquitto's command takes one topic. Another would wait in the same connection.
    let mut other = site.spawn_beside("readings")?;
    let publisher = other.as_mut().unwrap_or(&mut photos.publisher);
    readings.iter().try_for_each(|line| publisher.send(line))?;
    let (running, has_ended) = channel::<()>();
    scope(|threads| {
        let flaps = threads.spawn(move || {
            for (seconds, is_down) in [(20, true), (40, false)].into_iter().cycle() {
                match has_ended.recv_timeout(Duration::from_secs(seconds)) {
                    Err(RecvTimeoutError::Timeout) => network.set_outage(is_down)?,
                    _ => break,
                }
            }
            Result::Ok(())
        });
        let time = time_until(site, &photos.subscriber, readings);
        drop(running);
        flaps.join().expect("no thread panics").and(time)
    })
}

/// Other lines do not count, because MQTT may repeat a message after a lost link.
fn time_until(
    site: &Site<'_>,
    subscriber: &Process,
    mut lines: Vec<String>,
) -> Result<Option<Duration>> {
    let started = Instant::now();
    while !lines.is_empty() {
        let Some(line) = subscriber.line(LIMIT.saturating_sub(started.elapsed()))? else {
            return site.give_up();
        };
        lines.retain(|expected| *expected != line);
    }
    Ok(Some(started.elapsed()))
}
