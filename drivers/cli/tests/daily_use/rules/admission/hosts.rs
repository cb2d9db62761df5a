//! The ways to run a station, behind one trait.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener};
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings::station_endpoint::{Settings, Step};
use tidings::{NodeId, Now, Station, StationConfig, StationEndpoint};
use tidings_common::{Clock, StationSettings, generate_seeds};
use tidings_mio::{PollDriver, RecordStore, Stores};
use tokio::runtime::Runtime;

use super::Rules;
use crate::common::wait_until;
use crate::daily_use::mesh::reload::reload;
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site};

/// The loops of these tests have no waker, and look for work this often.
const TURN: Duration = Duration::from_millis(2);

pub(super) trait Host: Sized {
    /// Returns the station, or the text of its refusal.
    fn start(plan: Plan<'_>) -> Result<Self, String>;
    fn address(&self) -> String;
    fn set_rules(&self, site: &Site, rules: Rules) -> Result<(), String>;
    /// Returns once the store has closed.
    fn stop(self);
}

/// A station with the key `station.key`, which listens for TLS.
#[derive(Clone, Copy)]
pub(super) struct Plan<'a> {
    pub(super) site: &'a Site,
    pub(super) listen: &'static str,
    pub(super) rules: Rules,
    pub(super) has_store: bool,
}

impl Plan<'_> {
    fn key(self) -> SecretKey {
        tidings_common::files::load_key(self.site.folder.join("station.key")).unwrap()
    }

    fn store(self) -> Option<RecordStore> {
        (self.has_store).then(|| RecordStore::open(&self.site.folder.join("data")).unwrap())
    }

    fn settings(self) -> StationSettings {
        let settings = StationSettings::new(self.key()).listen(self.listen);
        (settings.unwrap()).configure(|config| config.rules(self.rules.build()))
    }

    fn add_store(self, stores: &mut Stores, config: StationConfig) -> StationConfig {
        match self.store() {
            Some(store) => stores.keep_records(config, store),
            None => config,
        }
    }
}

fn on_loopback(id: NodeId, bound: SocketAddr) -> String {
    format!("tls://{id}@127.0.0.1:{}", bound.port())
}

fn set_rules(station: &mut Station, now: Now, rules: Rules) -> Result<(), String> {
    let result = station.set_rules(now, rules.build());
    result.map(drop).map_err(|error| error.to_string())
}

pub(super) struct Command(Process);

impl Host for Command {
    fn start(plan: Plan<'_>) -> Result<Self, String> {
        let (site, listen) = (plan.site, plan.listen);
        site.write("t.toml", format!("[station]\n{}", plan.rules.keys()));
        let data = if plan.has_store { "--data data" } else { "" };
        let mut process = site.start(&format!(
            "station --config t.toml --reload --key station.key --listen tls://{listen} {data}"
        ));
        let is_up = |process: &Process| process.out().contains("Ctrl-C");
        wait_until(|| is_up(&process) || process.running.0.try_wait().unwrap().is_some());
        match is_up(&process) {
            true => Ok(Self(process)),
            false => Err(process.exits(2).err()),
        }
    }

    fn address(&self) -> String {
        let out = self.0.out();
        let (id, place) = (
            between(&out, "--station tls://", "@"),
            between(&out, "listening on tls://", "\n"),
        );
        on_loopback(id.parse().unwrap(), place.parse().unwrap())
    }

    fn set_rules(&self, site: &Site, rules: Rules) -> Result<(), String> {
        let log = reload(site, &self.0, ("t.toml", &rules.keys()));
        log.contains("reloaded: ").then_some(()).ok_or(log)
    }

    fn stop(self) {
        self.0.stops("-TERM", 0);
    }
}

pub(super) struct TokioServer(tidings_tokio::StationServer, Runtime);

impl Host for TokioServer {
    fn start(plan: Plan<'_>) -> Result<Self, String> {
        let runtime = Runtime::new().unwrap();
        let builder = tidings_tokio::StationServerBuilder::from(plan.settings());
        let started = match plan.store() {
            Some(store) => runtime.block_on(builder.start_with_store(store)),
            None => runtime.block_on(builder.start()),
        };
        Ok(Self(started.map_err(|error| error.to_string())?, runtime))
    }

    fn address(&self) -> String {
        on_loopback(self.0.id(), self.0.local_addr())
    }

    fn set_rules(&self, _: &Site, rules: Rules) -> Result<(), String> {
        (self.0.handle()).with(|station, now| set_rules(station, now, rules))
    }

    fn stop(self) {
        self.1.block_on(self.0.close());
    }
}

pub(super) struct MioServer(tidings_mio::StationServer);

impl Host for MioServer {
    fn start(plan: Plan<'_>) -> Result<Self, String> {
        let started = match plan.store() {
            Some(store) => tidings_mio::StationServer::start_with_store(plan.settings(), store),
            None => tidings_mio::StationServer::start(plan.settings()),
        };
        started.map(Self).map_err(|error| error.to_string())
    }

    fn address(&self) -> String {
        on_loopback(self.0.id(), self.0.local_addr())
    }

    fn set_rules(&self, _: &Site, rules: Rules) -> Result<(), String> {
        self.0.with(|station, now| set_rules(station, now, rules))
    }

    fn stop(self) {
        self.0.close();
    }
}

/// New rules, and where their result goes.
type Order = (Rules, Sender<Result<(), String>>);

/// A station in a loop of the test's own, which `L` starts.
pub(super) struct OwnLoop<L> {
    address: String,
    orders: Sender<Order>,
    thread: JoinHandle<()>,
    _kind: L,
}

pub(super) trait Loop: Default {
    /// Returns the station's address, and a thread that runs until `orders` closes.
    fn spawn(plan: Plan<'_>, orders: Receiver<Order>) -> Result<(String, JoinHandle<()>), String>;
}

impl<L: Loop> Host for OwnLoop<L> {
    fn start(plan: Plan<'_>) -> Result<Self, String> {
        let (orders, receiver) = mpsc::channel();
        let (address, thread) = L::spawn(plan, receiver)?;
        Ok(Self {
            address,
            orders,
            thread,
            _kind: L::default(),
        })
    }

    fn address(&self) -> String {
        self.address.clone()
    }

    fn set_rules(&self, _: &Site, rules: Rules) -> Result<(), String> {
        let (sender, result) = mpsc::channel();
        self.orders.send((rules, sender)).unwrap();
        result.recv().unwrap()
    }

    fn stop(self) {
        drop(self.orders);
        self.thread.join().unwrap();
    }
}

/// Carries out the next order. Returns `false` once the loop must end.
fn obey(orders: &Receiver<Order>, station: &mut Station, now: Now) -> bool {
    match orders.try_recv() {
        Ok((rules, result)) => result.send(set_rules(station, now, rules)).is_ok(),
        Err(error) => error == TryRecvError::Empty,
    }
}

pub(super) type MioLoop = OwnLoop<OnPollDriver>;

#[derive(Default)]
pub(super) struct OnPollDriver;

impl Loop for OnPollDriver {
    fn spawn(plan: Plan<'_>, orders: Receiver<Order>) -> Result<(String, JoinHandle<()>), String> {
        let (mut poll, mut stores) = (mio::Poll::new().unwrap(), Stores::default());
        let settings = (plan.settings()).configure(|config| plan.add_store(&mut stores, config));
        let started = PollDriver::station(settings, poll.registry(), mio::Token(0));
        let (mut driver, bound) = started.map_err(|error| error.to_string())?;
        let address = on_loopback(driver.machine().id(), bound);
        let run = move || {
            let mut stores = stores.start(|| {}).unwrap();
            let mut events = mio::Events::with_capacity(8);
            while driver.with(|station, now| obey(&orders, station, now)) {
                poll.poll(&mut events, Some(TURN)).ok();
                for event in &events {
                    driver.handle_event(event);
                }
                while driver.turn().is_some() {}
                driver.with(|station, now| stores.serve(station, now));
            }
            stores.close();
        };
        Ok((address, thread::spawn(run)))
    }
}

pub(super) type Endpoint = OwnLoop<OnEndpoint>;

#[derive(Default)]
pub(super) struct OnEndpoint;

impl Loop for OnEndpoint {
    fn spawn(plan: Plan<'_>, orders: Receiver<Order>) -> Result<(String, JoinHandle<()>), String> {
        let (clock, mut stores) = (Clock::start(), Stores::default());
        let settings = Settings::new(plan.key())
            .configure(|config| plan.add_store(&mut stores, config.rules(plan.rules.build())));
        let station = StationEndpoint::new(settings, clock.now(), generate_seeds().unwrap().1);
        let station = station.map_err(|error| error.to_string())?;
        let listener = TcpListener::bind(plan.listen).unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = on_loopback(station.station().id(), listener.local_addr().unwrap());
        let run = move || run_endpoint(station, clock, &listener, stores, &orders);
        Ok((address, thread::spawn(run)))
    }
}

fn run_endpoint(
    mut station: StationEndpoint,
    clock: Clock,
    listener: &TcpListener,
    stores: Stores,
    orders: &Receiver<Order>,
) {
    let mut stores = stores.start(|| {}).unwrap();
    let (mut streams, mut buffer) = (BTreeMap::<_, std::net::TcpStream>::new(), [0; 4096]);
    while obey(orders, station.station_mut(), clock.now()) {
        match station.poll(clock.now()) {
            // These few bytes never fill a socket.
            Step::Write(id, bytes) => match (&streams[&id]).write(bytes) {
                Ok(count) => station.wrote(clock.now(), id, count),
                Err(_) => station.disconnected(clock.now(), id),
            },
            Step::Wait(_) => {
                thread::sleep(TURN);
                if let Ok((stream, from)) = listener.accept() {
                    stream.set_nonblocking(true).unwrap();
                    streams.insert(station.accepted(clock.now(), from.ip()), stream);
                }
                for (id, stream) in &mut streams {
                    match stream.read(&mut buffer) {
                        Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                        Ok(0) | Err(_) => station.disconnected(clock.now(), *id),
                        Ok(count) => station.received(clock.now(), *id, &buffer[..count]),
                    }
                }
                stores.answer(&mut station, clock.now());
            }
            Step::Shutdown(id) => drop(streams[&id].shutdown(Shutdown::Write)),
            Step::Close(id) => drop(streams.remove(&id)),
            Step::Store(request) => stores.request(request),
            _ => {}
        }
    }
    stores.close();
}
