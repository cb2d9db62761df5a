//! A kept mesh never calls a history complete that is not, and raises no false alarm.

use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tidings::crypto::SecretKey;
use tidings::{Outcome, Publish, RealmId, Sources, Start};
use tidings_tokio::{Node, NodeError};

use crate::common::{folder, wait_until};
use crate::faults::checks::{assert_complete, kept, losses, replay, station_flags};
use crate::faults::commands::{Commands, Targets};
use crate::faults::output::{Output, Received};
use crate::faults::party::{Ended, Party, Signal};
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::relay::{Frozen, Gate};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

/// Stations with their peers in a file. The first ones, up to this count, list only each other.
struct Listing(usize);

impl Commands for Listing {
    fn ready(&self) -> [&'static str; 2] {
        kept().ready()
    }

    fn server(&self, folder: &Path, own: (usize, SocketAddr), peers: &Targets) -> Command {
        let file = format!("server{}.toml", own.0);
        if !folder.join(&file).exists() {
            let mut peers = peers.to_vec();
            peers.retain(|(peer, _)| own.0 >= self.0 || *peer < self.0);
            write_peers(folder, own.0, &peers);
        }
        let mut command = kept().server(folder, own, &[]);
        command.args(["--mesh-name", "demo", "--reload", "--config", &file]);
        command
    }

    fn publisher(&self, folder: &Path, servers: &Targets, rate: Option<u32>) -> Command {
        kept().publisher(folder, servers, rate)
    }

    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command {
        let mut command = kept().subscriber(folder, servers);
        command.args(["--since", "start"]);
        command
    }
}

fn write_peers(folder: &Path, station: usize, peers: &Targets) {
    let addresses = kept().each(folder, "", peers);
    let addresses = Vec::from_iter(addresses.split_whitespace());
    let file = folder.join(format!("server{station}.toml"));
    fs::write(file, format!("[station]\npeers = {addresses:?}")).unwrap();
}

/// Starts three stations, of which the first `members` form the mesh.
fn start(members: usize) -> Pipeline {
    let folder = folder("faults");
    println!("the logs are in {}", folder.display());
    let mut mesh = Pipeline::start(Box::new(Listing(members)), folder, Layout::Three);
    for station in &mut mesh.servers[..members] {
        station.wait_for_log(&format!("connected to {0} of {0} peers", members - 1));
    }
    mesh
}

/// Rewrites a station's list of peers.
fn list(mesh: &Pipeline, station: usize, peers: &[usize]) {
    let peers = peers.iter().map(|peer| (*peer, mesh.addresses[*peer]));
    write_peers(&mesh.folder, station, &Vec::from_iter(peers));
}

/// Gives a running station another list of peers.
fn reload(mesh: &mut Pipeline, station: usize, peers: &[usize]) {
    list(mesh, station, peers);
    let reloads = |station: &Party| station.log().matches("reloaded: ").count();
    let station = &mut mesh.servers[station];
    let before = reloads(station);
    station.signal(Signal::HUP);
    wait_until(|| reloads(station) > before);
}

#[track_caller]
fn publish_at(mesh: &Pipeline, stations: &[usize], flags: &str, mut lines: Range<u64>) {
    let line = format!("pub demo/lines {} {flags}", station_flags(mesh, stations));
    let mut publisher = Party::new(mesh.folder.join("publisher.log"));
    let mut input = publisher.start(kept().command(&mesh.folder, &line));
    let written = lines.try_for_each(|number| writeln!(input, "{number}"));
    drop(input);
    let Ended { code, log } = publisher.wait();
    assert_eq!((code, written.is_ok()), (Some(0), true), "{log}");
}

/// Checks that a replay has exactly these lines, and either ends well or reports only gaps.
#[track_caller]
fn assert_replays(mesh: &Pipeline, station: usize, lines: Range<u64>, has_gap: bool) {
    let (mut received, Ended { code, log }) = replay(mesh, &[station]);
    received.numbers.sort_unstable();
    assert_eq!(received.numbers, Vec::from_iter(lines), "{log}");
    let notices = received.losses.iter().map(|loss| &*loss.notice);
    let mut notices = Vec::from_iter(notices);
    notices.dedup();
    let expected = if has_gap { &["gap"][..] } else { &[] };
    assert_eq!(notices, expected, "{}", losses(&received));
    assert_eq!(code, Some(has_gap.into()), "{log}");
}

/// A subscriber of one station, with a position.
struct Resuming {
    process: Party,
    output: Output,
    station: usize,
}

impl Resuming {
    fn start(mesh: &Pipeline, station: usize) -> Self {
        let mut reader = Self {
            process: Party::new(mesh.folder.join("resuming.log")),
            output: Output::default(),
            station,
        };
        reader.resume(mesh);
        reader
    }

    fn resume(&mut self, mesh: &Pipeline) {
        let at = station_flags(mesh, &[self.station]);
        let line = format!("sub demo/lines --from open --json --since start --resume place {at}");
        let command = kept().command(&mesh.folder, &line);
        self.output.follow(self.process.start_piped(command));
        self.process.wait_for_log("carried by ");
    }

    fn wait_until(&self, condition: impl Fn(&Received) -> bool) {
        wait_until(|| condition(&self.output.received()));
    }

    fn stop(&mut self) -> Ended {
        let ended = self.process.stop(Signal::TERM);
        self.output.drain();
        ended
    }
}

#[test]
#[ignore = "slow"]
fn a_station_that_returns_with_an_empty_folder_reports_a_gap() {
    let mut mesh = start(3);
    publish_at(&mesh, &[A], "", 0..100);
    publish_at(&mesh, &[B], "", 100..150);
    for station in [A, B, C] {
        assert_replays(&mesh, station, 0..150, false);
    }
    mesh.servers[A].stop(Signal::KILL);
    fs::remove_dir_all(mesh.folder.join("data0")).unwrap();
    mesh.start_server(A);
    assert_replays(&mesh, A, 100..150, true);
    mesh.servers[A].wait_for_log("log_lost_entries");

    mesh.servers[A].stop(Signal::TERM);
    mesh.start_server(A);
    assert_replays(&mesh, A, 100..150, true);
}

#[test]
#[ignore = "slow"]
fn an_added_station_that_can_copy_everything_reports_no_gap() {
    let mut mesh = start(2);
    publish_at(&mesh, &[A], "", 0..100);
    publish_at(&mesh, &[B], "", 100..150);
    reload(&mut mesh, A, &[B, C]);
    reload(&mut mesh, B, &[A, C]);
    for station in [C, A, B] {
        assert_replays(&mesh, station, 0..150, false);
    }
}

#[test]
#[ignore = "slow"]
fn readers_are_told_of_an_outstanding_part_and_get_it_when_its_station_returns() {
    let mut mesh = start(3);
    let mut reader = Resuming::start(&mesh, C);
    publish_at(&mesh, &[A], "", 0..50);
    reader.output.wait_for(49);
    assert_eq!(reader.stop().code, Some(0));
    mesh.servers[C].stop(Signal::KILL);
    publish_at(&mesh, &[A], "", 50..100);
    mesh.servers[A].stop(Signal::KILL);
    mesh.start_server(C);

    let before = reader.output.received().count("caught_up");
    let started = Instant::now();
    reader.resume(&mesh);
    let (received, Ended { code, log }) = replay(&mesh, &[C]);
    assert!(started.elapsed() >= Duration::from_secs(10), "{log}");
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("outstanding for 10.0 s"), "{log}");
    assert_eq!(received.numbers, Vec::from_iter(0..50));
    assert_eq!(received.count("caught_up"), 0);
    assert!(received.count("outstanding") > 0);
    assert!(reader.output.received().count("outstanding") > 0);
    assert_eq!(reader.output.received().count("caught_up"), before);

    mesh.start_server(A);
    reader.wait_until(|received| received.count("caught_up") > before);
    let ends = vec![reader.stop()];
    let received = reader.output.received().clone();
    assert_complete(&Tally {
        lines: 100,
        received,
        ends,
    });
    assert_replays(&mesh, C, 0..100, false);
}

#[test]
#[ignore = "slow"]
fn a_reader_of_the_library_is_delayed_by_an_outstanding_part_and_can_read_on() {
    let mut mesh = start(3);
    mesh.servers[C].stop(Signal::KILL);
    publish_at(&mesh, &[A], "", 0..1);
    mesh.servers[A].stop(Signal::KILL);
    mesh.start_server(C);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let address = format!("tcp://{}", mesh.addresses[C]);
        let node = Node::open(&*address).await.unwrap();
        let read = node.read("demo/lines", Sources::Open);
        let mut reader = read.since(Start::Oldest).until_now().await.unwrap();
        let error = reader.next_fact().await.unwrap_err();
        assert!(
            matches!(error, NodeError::Delayed("outstanding")),
            "{error}"
        );

        mesh.start_server(A);
        assert_eq!(reader.next_fact().await.unwrap().unwrap().seq(), 1);
        assert!(reader.next_fact().await.unwrap().is_none());
    });
}

#[test]
#[ignore = "slow"]
fn a_healthy_mesh_and_a_rolling_restart_raise_no_alarm() {
    let mut mesh = start(3);
    mesh.start_publisher(Some(100));
    mesh.feed(0..600);
    mesh.output.wait_for(300);
    let (received, ended) = replay(&mesh, &[C]);
    assert_eq!((ended.code, received.count("outstanding")), (Some(0), 0));
    assert_eq!(mesh.output.received().count("outstanding"), 0);
    let mut slow_restarts = 0;
    for station in [A, B, C] {
        let started = Instant::now();
        mesh.servers[station].stop(Signal::TERM);
        mesh.start_server(station);
        mesh.servers[station].wait_for_log("connected to 2 of 2 peers");
        slow_restarts += usize::from(started.elapsed() > Duration::from_millis(1800));
        sleep(Duration::from_millis(500));
    }
    let tally = mesh.finish();
    assert_complete(&tally);
    assert!(tally.received.count("outstanding") <= slow_restarts);
    assert_replays(&mesh, A, 0..600, false);
}

/// Cuts C off from its peers while `publish` sends 300 lines to all stations, and restarts C's
/// reader before the partition ends. Returns how many holes the reader has reported.
fn restart_a_reader_in_a_partition(publish: impl FnOnce(&Pipeline)) -> usize {
    let mesh = start(3);
    let mut reader = Resuming::start(&mesh, C);
    reader.wait_until(|received| received.count("caught_up") > 0);
    let gates = || mesh.peer_gates(C);
    gates().for_each(|gate| gate.freeze(Frozen::Both));
    publish(&mesh);
    // The reader reports a hole after its order timeout of 2 s.
    sleep(Duration::from_secs(3));
    let first = reader.stop();
    reader.resume(&mesh);
    gates().for_each(Gate::reset);
    reader.wait_until(|received| received.count("caught_up") > 1);
    let second = reader.stop();
    assert_eq!(second.code, Some(0), "{}", second.log);
    for Ended { log, .. } in [first, second] {
        assert!(log.contains("silently lost: 0"), "{log}");
    }
    let mut received = reader.output.received().clone();
    received.numbers.sort_unstable();
    assert_eq!(received.numbers, Vec::from_iter(0..300));
    assert_eq!(received.unmarked, 0);
    let mut notices = received.losses.iter();
    assert!(notices.all(|loss| loss.notice == "skipped"));
    received.losses.len()
}

#[test]
#[ignore = "slow"]
fn a_publisher_that_lists_all_stations_leaves_no_holes_at_one_that_is_cut_off() {
    for stations in [[A, B, C], [C, A, B]] {
        let publish = |mesh: &Pipeline| publish_at(mesh, &stations, "--rate 300", 0..300);
        // The publisher may start before its last link is up.
        assert!(restart_a_reader_in_a_partition(publish) <= 1);
    }
}

#[test]
#[ignore = "slow"]
fn a_position_keeps_every_hole_of_a_publisher_that_changes_its_stations() {
    // Without resending, a node sends each publication on the links with the least load.
    let publish = async |mesh: &Pipeline| {
        let mut builder = Node::builder(SecretKey::from_seed([7; 32])).resend_for(Duration::ZERO);
        for address in &mesh.addresses {
            builder = builder.station(&format!("tcp://{address}")).unwrap();
        }
        let node = builder.start().unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        for burst in (0..300).step_by(6) {
            let tickets = (burst..burst + 6).map(|number: u64| {
                let line =
                    Publish::new(RealmId::of_name("demo"), "demo/lines", &number.to_string());
                node.try_publish(line.unwrap()).unwrap()
            });
            for outcome in join_all(tickets).await {
                assert!(matches!(outcome, Outcome::Routed { .. }), "{outcome:?}");
            }
        }
        node.abort().await;
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let holes = restart_a_reader_in_a_partition(|mesh| runtime.block_on(publish(mesh)));
    assert!(holes > 16, "{holes}");
}

/// Publishes at each station, lets `retire` take C out, and checks the replays of the others.
fn retire(has_gap: bool, retire: impl FnOnce(&mut Pipeline)) {
    let mut mesh = start(3);
    for (station, first) in [(A, 0), (B, 50), (C, 100)] {
        publish_at(&mesh, &[station], "", first..first + 50);
    }
    for station in [A, B] {
        assert_replays(&mesh, station, 0..150, false);
    }
    retire(&mut mesh);
    for station in [A, B] {
        assert_replays(&mesh, station, 0..150, has_gap);
    }
}

fn remove_c(mesh: &mut Pipeline) {
    reload(mesh, A, &[B]);
    reload(mesh, B, &[A]);
}

#[test]
#[ignore = "slow"]
fn removing_a_running_peer_leaves_no_gap() {
    retire(false, |mesh| {
        remove_c(mesh);
        mesh.servers[C].stop(Signal::TERM);
    });
}

#[test]
#[ignore = "slow"]
fn removing_a_peer_that_has_stopped_in_order_leaves_no_gap() {
    retire(false, |mesh| {
        mesh.servers[C].stop(Signal::TERM);
        reload(mesh, A, &[B]);
        mesh.servers[B].stop(Signal::TERM);
        list(mesh, B, &[A]);
        mesh.start_server(B);
    });
}

#[test]
#[ignore = "slow"]
fn removing_a_peer_that_has_died_leaves_a_gap() {
    retire(true, |mesh| {
        mesh.servers[C].stop(Signal::KILL);
        remove_c(mesh);
    });
}
