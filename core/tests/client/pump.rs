//! A pump with real stations, and the dial timeout below it.

use tidings::code::{CloseReason, DiagnosticCode, UnopenedReason};
use tidings::pump::{LinkIo, Pump, Step};
use tidings::{
    Action, Binding, Client, ClientConfig, Group, Item, LinkEvent, LinkState, Misuse, Now, OnFull,
    Publish, Rng, Seed, Sources, Station, StationConfig, StationRef, Subscribe, SubscriptionId,
    Turn, Verification,
};

use crate::common::{
    self, NOTHING, TOPIC, at, base_config, lagging, move_to, open, realm, secs, signer, words,
};

const FIRST: StationRef = StationRef(0);

/// A driver whose transports are buffers, and which moves a random number of bytes at a time.
struct Driver {
    pump: Pump,
    stations: Vec<(Station, Option<LinkIo>)>,
    millis: u64,
    rng: Rng,
    /// Whether the transports accept bytes.
    writes: bool,
    items: Vec<Item>,
    others: Vec<Action>,
    closed: Vec<(StationRef, u64)>,
}

fn config(stations: u64) -> ClientConfig {
    let config = base_config(signer(1)).resend_for(secs(300));
    (0..stations).fold(config, |config, _| config.station(None))
}

impl Driver {
    fn new(client: Client, seed: u8) -> Self {
        let station = |n| (common::station(StationConfig::new(signer(90 + n))), None);
        Self {
            stations: (0..client.status().links.len() as u64)
                .map(station)
                .collect(),
            pump: Pump::new(client),
            millis: 0,
            rng: Seed::new([seed; 32]).fork("driver"),
            writes: true,
            items: Vec::new(),
            others: Vec::new(),
            closed: Vec::new(),
        }
    }

    fn subscribe(&mut self, request: Subscribe) -> SubscriptionId {
        let id = self.pump.client_mut().subscribe(at(self.millis), request);
        self.run(1000);
        id.unwrap()
    }

    fn publish(&mut self, count: usize, len: usize) {
        for _ in 0..count {
            let request = Publish::new(realm(), TOPIC, &"x".repeat(len)).unwrap();
            let client = self.pump.client_mut();
            client.publish(at(self.millis), request).unwrap();
        }
    }

    /// Lets time pass, and returns the new items as text.
    fn run(&mut self, millis: u64) -> Vec<String> {
        let end = self.millis + millis;
        while self.millis < end {
            self.step(at(self.millis));
        }
        words(&std::mem::take(&mut self.items))
    }

    fn step(&mut self, now: Now) {
        match self.pump.poll(now) {
            Step::Dial(to) => {
                let (station, end) = &mut self.stations[usize::from(to.0)];
                let (dialled, binding) = (None, Binding::Local);
                let link = station.handle_link(now, LinkEvent::Up { dialled, binding });
                *end = Some(LinkIo::new(link.unwrap()));
                self.pump.connected(now, to, Binding::Local).unwrap();
            }
            Step::Write(to, bytes) => {
                assert!(!bytes.is_empty());
                let room = self.rng.below(8) * 300 * u64::from(self.writes);
                let count = bytes.len().min(room as usize);
                let end = self.stations[usize::from(to.0)].1.as_mut().unwrap();
                end.input().extend_from_slice(&bytes[..count]);
                self.pump.wrote(now, to, count);
            }
            Step::Close(to) => {
                let (station, end) = &mut self.stations[usize::from(to.0)];
                let (link, reason) = (end.take().unwrap().link(), CloseReason::Io);
                let down = LinkEvent::Down { link, reason };
                station.handle_link(now, down).unwrap();
                self.closed.push((to, self.millis));
            }
            Step::Item(_, item) => self.items.push(item),
            Step::Other(action) => self.others.push(action),
            Step::Wait(wait) => {
                assert!(wait.deadline > now.mono, "the driver would spin");
                let may_read = wait.may_read.to_vec();
                if !self.read(now, &may_read) {
                    self.millis += 10;
                }
            }
            other => panic!("{other:?}"),
        }
    }

    /// Runs the stations, and passes on one piece of their output. Returns whether there was any.
    fn read(&mut self, now: Now, may_read: &[StationRef]) -> bool {
        for (from, (station, end)) in (0..).map(StationRef).zip(&mut self.stations) {
            while station.handle_timeout(now) == Turn::More || station.poll_action().is_some() {}
            let Some(end) = end else { continue };
            let _intake = end.handle_read(station, now).unwrap();
            if may_read.contains(&from) && end.fill(station) {
                let mut chunk = [&[][..]];
                end.chunks(&mut chunk);
                let count = chunk[0].len().min(self.rng.between(1, 4000) as usize);
                self.pump.received(now, from, &chunk[0][..count]);
                end.wrote(station, now, count);
                return true;
            }
        }
        false
    }

    fn outcomes(&self) -> usize {
        let is_outcome = |action: &&Action| matches!(action, Action::Settle { .. });
        self.others.iter().filter(is_outcome).count()
    }
}

fn numbers(last: u64) -> Vec<String> {
    (1..=last).map(|seq| seq.to_string()).collect()
}

#[test]
fn every_fact_arrives_once_through_partial_writes_and_lost_links() {
    for seed in 0..12 {
        let stations = 1 + u64::from(seed) % 3;
        let verification = [Verification::Here, Verification::Asked][usize::from(seed % 2)];
        let config = config(stations).verification(verification);
        let mut driver = Driver::new(common::client(config), seed);
        driver.subscribe(open());
        let mut seen = Vec::new();
        for _ in 0..6 {
            let len = driver.rng.below(3000) as usize;
            driver.publish(5, len);
            for _ in 0..driver.rng.below(20) {
                driver.step(at(driver.millis));
            }
            let station = StationRef(driver.rng.below(stations) as u16);
            driver.pump.disconnected(at(driver.millis), station);
            seen.extend(driver.run(3000));
        }
        seen.retain(|word| word != "interrupted" && word != "resumed");
        assert_eq!(seen, numbers(30), "seed {seed}");
        assert_eq!((driver.outcomes(), driver.closed.len()), (30, 6));
    }
}

#[test]
fn an_idle_link_stays_up() {
    let mut driver = Driver::new(common::probing_client(config(1)), 0);
    driver.subscribe(open());
    assert_eq!(driver.run(200_000), NOTHING);
    assert_eq!(driver.closed, []);
}

#[test]
fn held_items_follow_when_the_reader_returns() {
    let mut driver = Driver::new(common::client(config(1)), 0);
    let id = driver.subscribe(open().on_full(OnFull::Pause).queue_capacity(2));
    driver.pump.hold_items(id, true);
    driver.publish(40, 10);
    assert_eq!(driver.run(1000), NOTHING);
    driver.pump.hold_items(id, false);
    let mut words = driver.run(1000);
    words.retain(|word| word != "caught_up");
    assert_eq!(words, numbers(40));
}

/// Passes in more pings than the client answers before it pauses. The transport is full.
fn paused_driver() -> Driver {
    let mut driver = Driver::new(common::client(config(1)), 0);
    driver.run(1000);
    let mut pings = Vec::new();
    for _ in 0..5000 {
        tidings::wire::Frame::Ping(&[0; 16]).encode_framed(&mut pings);
    }
    driver.writes = false;
    driver.pump.received(at(1000), FIRST, &pings);
    driver.run(100);
    driver
}

#[test]
fn a_paused_link_is_read_again_after_its_output_is_written() {
    let mut driver = paused_driver();
    assert!(matches!(driver.pump.poll(at(1100)), Step::Write(..)));
    driver.pump.wrote(at(1100), FIRST, 0);
    let Step::Wait(wait) = driver.pump.poll(at(1100)) else {
        panic!("the transport is full");
    };
    assert_eq!((wait.may_read, wait.wants_write), (&[][..], &[FIRST][..]));
    driver.writes = true;
    driver.run(2000);
    let stray_pongs = common::counter(&driver.stations[0].0.status().counters, "stray_pongs");
    assert_eq!(stray_pongs, 5000);
}

#[test]
fn reading_a_paused_link_ends_it_at_a_limit() {
    let mut driver = paused_driver();
    driver.pump.received(at(1100), FIRST, &vec![0; 1 << 20]);
    driver.run(2000);
    assert_eq!(driver.closed, []);
    driver.pump.received(at(3100), FIRST, &[0]);
    driver.run(1100);
    // The transport is still full, so the goodbye gets one second.
    assert_eq!(driver.closed, [(FIRST, 4100)]);
    let last_end = driver.pump.client().status().links[0].last_end;
    assert_eq!(last_end, Some(CloseReason::SlowReader));
}

#[test]
fn closing_ends_every_link_and_stream_at_once() {
    let mut driver = Driver::new(common::client(config(2)), 0);
    driver.subscribe(open());
    driver.pump.client_mut().close(at(1000));
    assert_eq!(driver.run(100), ["ended"]);
    assert_eq!(driver.closed.len(), 2);
}

#[test]
fn lookups_are_declined_unless_the_driver_takes_them() {
    let ask = |pump: fn(Pump) -> Pump| {
        let mut driver = Driver::new(common::client(config(1).unsealed(TOPIC)), 0);
        driver.pump = pump(driver.pump);
        let (client, group) = (driver.pump.client_mut(), Group::new(realm(), "weather/x"));
        client.join_group(at(0), group).unwrap();
        driver.subscribe(lagging(realm(), TOPIC, Sources::Members));
        driver.publish(1, 1);
        (driver.run(2000), driver.others)
    };
    let is_question = |action: &&Action| matches!(action, Action::Ask { .. });
    let (items, others) = ask(|pump| pump);
    assert_eq!(items, ["dropped undecided_source 1"]);
    let declined = Err(UnopenedReason::NoDistributor);
    let is_declined =
        |action: &_| matches!(action, Action::Keys { ready, .. } if *ready == declined);
    assert!(others.iter().any(is_declined), "{others:?}");
    let (items, others) = ask(Pump::forward_questions);
    assert_eq!(items, NOTHING);
    assert_eq!(others.iter().filter(is_question).count(), 2);
}

/// A client whose first dial has just timed out.
fn unanswered_dial() -> Client {
    let mut client = common::client(config(1));
    assert!(matches!(client.poll_action(), Some(Action::Dial { .. })));
    move_to(&mut client, at(59_999));
    assert!(client.poll_action().is_none());
    move_to(&mut client, at(60_000));
    let Some(Action::Report(report)) = client.poll_action() else {
        panic!("the timeout is reported");
    };
    assert_eq!(
        report.to_string(),
        "connect_failed at station 0: dial_unanswered"
    );
    client
}

#[test]
fn an_unanswered_dial_is_reported_and_repeated() {
    let mut client = unanswered_dial();
    move_to(&mut client, at(61_000));
    assert!(matches!(client.poll_action(), Some(Action::Dial { .. })));
}

#[test]
fn the_late_result_of_a_dial_is_accepted_once() {
    let mut client = unanswered_dial();
    let failed = |client: &mut Client| client.handle_dial_failed(at(60_001), FIRST, "io");
    assert_eq!(failed(&mut client), Ok(()));
    assert_eq!(failed(&mut client), Err(Misuse::NotDialled));

    let mut pump = Pump::new(unanswered_dial());
    assert_eq!(pump.connected(at(60_001), FIRST, Binding::Local), Ok(()));
    move_to(pump.client_mut(), at(70_000));
    let state = pump.client().status().links[0].state;
    assert_eq!(state, LinkState::Handshaking);
    let again = pump.connected(at(70_000), FIRST, Binding::Local);
    assert_eq!(again, Err(Misuse::NotDialled));
}

#[test]
fn a_dial_that_was_never_polled_is_queued_once() {
    let mut client = common::client(config(1));
    move_to(&mut client, at(600_000));
    assert!(matches!(client.poll_action(), Some(Action::Dial { .. })));
    assert!(client.poll_action().is_none());
    assert_eq!(client.reported(DiagnosticCode::ConnectFailed), 0);
}

#[test]
fn a_job_follows_the_write_of_its_confirmation_even_if_its_worker_stops() {
    let mut driver = Driver::new(common::client(config(1)), 1);
    let worker = driver.subscribe(open().worker());
    let job = Publish::new(realm(), TOPIC, &1).unwrap().one();
    let now = at(driver.millis);
    driver.pump.client_mut().publish(now, job).unwrap();
    while driver.pump.client().subscription(worker).unwrap().queued == 0 {
        assert!(driver.millis < 1500, "no offer");
        driver.step(at(driver.millis));
    }
    driver.writes = false;
    assert_eq!(driver.run(100), NOTHING);
    let now = at(driver.millis);
    driver.pump.client_mut().unsubscribe(now, worker).unwrap();
    driver.writes = true;
    assert_eq!(driver.run(500), ["1", "ended"]);
    let is_routed =
        |it: &Action| matches!(it, Action::Settle { outcome, .. } if outcome.accepted().is_ok());
    assert!(driver.others.iter().any(is_routed));
}
