//! Runs six parties in network namespaces over TLS, and applies one network fault after another.
//!
//! Each driver provides a station, a publisher and a subscriber. The test confirms that each fault
//! takes effect, and waits for full recovery before the next one. At the end, each subscriber's
//! ledger must balance. A second test, in `mesh`, partitions a mesh of stations. Those in
//! `untrusted` run a private realm through a station that has none of its keys. The one in
//! `exposure` checks what a station gives to another host.
//!
//! The test needs Linux, root and iproute2, and is skipped otherwise. It is slow, so it runs only
//! with `--ignored` or `--include-ignored`.

mod balance;
#[path = "../common/mod.rs"]
mod common;
mod exposure;
mod mesh;
mod mio;
mod net;
mod party;
#[path = "../daily_use/site.rs"]
#[allow(dead_code, reason = "the test `cli` uses the rest")]
mod site;
mod untrusted;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use net::{Net, address};
use party::{Driver, Pace, Reader, Station, Writer};

/// A test's name, its namespaces and its function.
type Test = (&'static str, &'static [&'static str], fn(&Net));

const TESTS: [Test; 6] = [
    (
        "exposure::another_host_gets_only_the_opened_realms_and_the_pages_without_names",
        &exposure::HOSTS,
        exposure::another_host_gets_only_the_opened_realms_and_the_pages_without_names,
    ),
    (
        "every_trouble_of_a_network_is_on_the_ledger",
        &PARTIES,
        every_trouble_of_a_network_is_on_the_ledger,
    ),
    (
        "mesh::partitions_end_in_a_replay_or_a_gap",
        &mesh::SITES,
        mesh::partitions_end_in_a_replay_or_a_gap,
    ),
    (
        "untrusted::the_recipes_need_no_port_at_home_and_no_secret_at_the_station",
        &untrusted::HOSTS,
        untrusted::the_recipes_need_no_port_at_home_and_no_secret_at_the_station,
    ),
    (
        "untrusted::a_restored_station_gets_a_revoked_member_no_key",
        &untrusted::HOSTS,
        untrusted::a_restored_station_gets_a_revoked_member_no_key,
    ),
    (
        "untrusted::either_host_can_be_off_for_a_day",
        &untrusted::HOSTS,
        untrusted::either_host_can_be_off_for_a_day,
    ),
];
const PACE: Pace = Pace {
    interval: Duration::from_millis(10),
    limit: u64::MAX,
};
/// The timeout for any expected event, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);
/// Longer than two probes without an answer.
const OUTAGE: Duration = Duration::from_secs(5);
/// The parties, in the order of their addresses.
const PARTIES: [&str; 6] = ["s1", "s2", "n1", "n2", "n3", "n4"];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.split_first() {
        Some((role, [topic, stations @ ..])) if role == "mio-pub" => mio::publish(topic, stations),
        Some((role, [filter, stations @ ..])) if role == "mio-sub" => {
            mio::subscribe(filter, stations);
        }
        Some((role, [listen])) if role == "mio-station" => mio::station(listen),
        _ => return as_a_test(&args),
    }
    ExitCode::SUCCESS
}

/// Behaves like the standard test harness towards test runners.
fn as_a_test(args: &[String]) -> ExitCode {
    if args.iter().any(|arg| arg == "--list") {
        for (name, ..) in TESTS {
            println!("{name}: test");
        }
        return ExitCode::SUCCESS;
    }
    balance::bites();
    let runs = (args.iter()).any(|arg| arg == "--ignored" || arg == "--include-ignored");
    let filters: Vec<_> = args.iter().filter(|arg| !arg.starts_with('-')).collect();
    for (name, parties, test) in TESTS {
        if !filters.is_empty() && !filters.iter().any(|filter| name.contains(*filter)) {
            continue;
        }
        if !runs {
            println!("test {name} ... ignored, the stage `namespaces` runs it");
            continue;
        }
        match Net::make(parties) {
            Ok(net) => {
                let began = Instant::now();
                test(&net);
                println!("test {name} ... ok, {:.0?}", began.elapsed());
            }
            Err(why) => common::skip::skip(&format!("{name} cannot make its namespaces ({why})")),
        }
    }
    ExitCode::SUCCESS
}

struct Scene<'a> {
    net: &'a Net,
    stations: [Station; 2],
    readers: [Reader; 2],
    writers: [Writer; 2],
    began: Instant,
}

impl Scene<'_> {
    fn say(&self, what: &str) {
        println!("{:5.1} s  {what}", self.began.elapsed().as_secs_f64());
    }

    fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !holds() {
            if Instant::now() > deadline {
                let words = self.readers.each_ref().map(Reader::words);
                panic!("{what}, in time: {words:?}");
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until the fault has reduced each reader's carriers to the given number.
    fn fall(&self, readers: &[usize], carriers: u64) {
        self.until("a link ends", || {
            let carried = |reader: &usize| self.readers[*reader].carried();
            readers
                .iter()
                .all(|reader| carried(reader).is_some_and(|now| now <= carriers))
        });
    }

    /// Waits until the fault has reduced a node's connections to the given number.
    fn cut(&self, node: &str, left: usize) {
        let what = format!("{node} gives its links up");
        self.until(&what, || self.net.connections(node) <= left);
    }

    /// Waits until both stations carry every subscriber and all subscribers have caught up.
    fn settle(&self) {
        let fed = self.writers.each_ref().map(Writer::fed);
        self.until("everybody is back", || {
            self.readers.iter().all(|reader| {
                let level = |(writer, fed): (&Writer, &u64)| {
                    reader.has_heard(writer.topic, fed.saturating_sub(1))
                };
                reader.carried() == Some(2) && self.writers.iter().zip(&fed).all(level)
            })
        });
        self.say("everybody is back");
    }
}

fn every_trouble_of_a_network_is_on_the_ledger(net: &Net) {
    let folder = common::folder("namespaces");
    let stations = [
        Station::start(net, "s1", Driver::Tokio, &address(1), &folder),
        Station::start(net, "s2", Driver::Mio, &address(2), &folder),
    ];
    let at = stations.each_ref().map(|station| station.address.clone());
    let readers = [
        Reader::start(net, "n2", Driver::Tokio, &at, &folder),
        Reader::start(net, "n4", Driver::Mio, &at, &folder),
    ];
    let began = Instant::now();
    while readers.iter().any(|reader| reader.carried() != Some(2)) {
        assert!(began.elapsed() < TIMEOUT, "everybody is there, in time");
        std::thread::sleep(Duration::from_millis(50));
    }
    let writers = [
        Writer::start(net, "n1", Driver::Tokio, "faults/tokio", &at, &folder, PACE),
        Writer::start(net, "n3", Driver::Mio, "faults/mio", &at, &folder, PACE),
    ];
    let mut scene = Scene {
        net,
        stations,
        readers,
        writers,
        began,
    };
    scene.settle();
    for node in PARTIES.iter().filter(|party| party.starts_with('n')) {
        assert_eq!(scene.net.connections(node), 2, "{node} has two links");
    }
    cables(&scene);
    loss_and_delay(&scene);
    another_address(&scene);
    half_open(&scene);
    narrow_path(&scene);
    scene.say("s2 is killed and started again a second later");
    scene.stations[1].crash(net, Duration::from_secs(1));
    scene.settle();

    let Scene {
        readers, writers, ..
    } = scene;
    let written = writers.map(Writer::end);
    let deadline = Instant::now() + TIMEOUT;
    while !readers.iter().all(|reader| {
        let last = |one: &party::Written| reader.has_heard(one.topic, one.published - 1);
        written.iter().all(last)
    }) {
        assert!(Instant::now() < deadline, "the last numbers come in time");
        std::thread::sleep(Duration::from_millis(50));
    }
    for heard in readers.map(Reader::end) {
        balance::check(&heard, &written);
    }
    std::fs::remove_dir_all(folder).ok();
}

/// Unplugs a station, then both subscribers at once, then a publisher.
fn cables(scene: &Scene<'_>) {
    for (parties, readers, carriers) in [
        (&["s1"][..], &[0, 1][..], 1),
        (&["n2", "n4"], &[0, 1], 0),
        (&["n3"], &[], 0),
    ] {
        scene.say(&format!("the cable of {} is pulled", parties.join(" and ")));
        for party in parties {
            scene.net.cable(party, false);
        }
        std::thread::sleep(OUTAGE);
        scene.fall(readers, carriers);
        for node in parties.iter().filter(|party| party.starts_with('n')) {
            scene.cut(node, 0);
        }
        for party in parties {
            scene.net.cable(party, true);
        }
        scene.settle();
    }
}

fn loss_and_delay(scene: &Scene<'_>) {
    let worse = ["n2", "n4", "s1"];
    for party in worse {
        let how = scene.net.worsen(party);
        scene.say(&format!("the way to {party} is bad: {how}"));
    }
    std::thread::sleep(OUTAGE);
    for party in worse {
        let lost = scene.net.better(party);
        scene.say(&format!("{lost} packets to {party} were lost"));
        assert!(lost > 0, "the trouble bites");
    }
    scene.settle();
}

/// Simulates a move to another network: the old address cannot send a goodbye.
fn another_address(scene: &Scene<'_>) {
    for (party, number, reader) in [("n4", 6, 1), ("n2", 4, 0)] {
        let (from, to) = (address(number), address(number + 20));
        scene.say(&format!("{party} has another address, {to} for {from}"));
        let said = scene.readers[reader].words().len();
        scene.net.readdress(party, &from, &to);
        // The link may recover before the next check.
        scene.until("a link ends", || scene.readers[reader].fell(said, 1));
        scene.settle();
    }
}

/// Drops traffic from a station to one party. The other direction works, and no socket closes.
fn half_open(scene: &Scene<'_>) {
    let (reader, writer) = (address(24), address(3));
    scene.say("s1 hears n1 and n2 and is not heard by them");
    scene.net.blackhole("s1", &reader, true);
    scene.net.blackhole("s1", &writer, true);
    std::thread::sleep(OUTAGE);
    scene.fall(&[0], 1);
    scene.cut("n2", 1);
    scene.cut("n1", 1);
    scene.net.blackhole("s1", &reader, false);
    scene.net.blackhole("s1", &writer, false);
    scene.settle();
}

/// Drops long packets only, so links stay up while publications stall.
fn narrow_path(scene: &Scene<'_>) {
    scene.say("packets above 400 bytes to s1 and n4 vanish");
    scene.net.narrow("s1", 400);
    scene.net.narrow("n4", 400);
    std::thread::sleep(OUTAGE);
    scene.fall(&[1], 1);
    scene.net.narrow("s1", 1500);
    scene.net.narrow("n4", 1500);
    scene.settle();
}
