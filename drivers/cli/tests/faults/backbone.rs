//! With two stations on a cluster of three NATS servers, no everyday fault loses a line.
//!
//! The realm admits only its members, so a restarted station must read its records first.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use crate::backbone::nats::Nats;
use crate::common::{Station, folder};
use crate::faults::checks::{assert_complete, assert_only_repeated, faults, in_memory};
use crate::faults::commands::{Commands, Targets, Tidings};
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::relay::{Frozen, Relay};
use crate::faults::scripts::*;

/// Stations that each begin at one of these servers.
pub(crate) struct OnBackbone(pub(crate) Tidings, pub(crate) Vec<SocketAddr>);

impl Commands for OnBackbone {
    fn ready(&self) -> [&'static str; 2] {
        self.0.ready()
    }

    fn server(&self, folder: &Path, (index, at): (usize, SocketAddr), _: &Targets) -> Command {
        let (key, server) = (self.0.key(folder, index), self.1[index]);
        let backbone = format!("--backbone nats://{server} --backbone-realm demo");
        let own = format!("--listen tcp://{at} --key {key} --backbone-batch-signatures");
        let line = format!("station {own} {backbone} {}", self.0.station);
        self.0.command(folder, &line)
    }

    fn publisher(&self, folder: &Path, servers: &Targets, rate: Option<u32>) -> Command {
        self.0.publisher(folder, servers, rate)
    }

    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command {
        self.0.subscriber(folder, servers)
    }
}

/// Makes the publisher and the subscriber the only members of the realm.
fn make_private(commands: &mut Tidings, folder: &Path, server: SocketAddr) {
    let run = |line: &str| {
        let output = commands.command(folder, line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let trust = run("realm create demo realm.key");
    let backbone = format!("--backbone=nats://{server}");
    let station = Station::start(&[
        &backbone,
        "--backbone-realm=demo",
        "--backbone-batch-signatures",
    ]);
    for name in ["publisher", "subscriber"] {
        let id = run(&format!("keygen {name}.key"));
        run(&format!(
            "realm admit realm.key {id} --station {}",
            station.address
        ));
    }
    commands.station += &format!(" --trust {trust} --admit members");
    commands.publisher += " --key publisher.key";
    commands.subscriber += " --key subscriber.key";
}

fn start(mut commands: Tidings, servers: Vec<SocketAddr>, layout: Layout) -> Pipeline {
    let folder = folder("faults");
    println!("the logs are in {}", folder.display());
    make_private(&mut commands, &folder, servers[0]);
    let mut pipeline = Pipeline::start(Box::new(OnBackbone(commands, servers)), folder, layout);
    if layout == Layout::Failover {
        // A request that is still unanswered has no position, so it cannot cover for a lost link.
        pipeline.subscriber.wait_for_log("carried by 2 of 2");
    }
    pipeline
}

fn start_cluster(layout: Layout) -> Option<(Vec<Nats>, Pipeline)> {
    let cluster = Nats::cluster()?;
    let pipeline = start(
        in_memory(),
        cluster.iter().map(Nats::address).collect(),
        layout,
    );
    Some((cluster, pipeline))
}

/// A fault of a lone station hits the first of two here, and the commands know both.
fn on_cluster(fault: &Fault, divisor: u32) -> Option<Tally> {
    let layout = match fault.layout {
        Layout::Lone => Layout::Failover,
        other => other,
    };
    let (_cluster, mut pipeline) = start_cluster(layout)?;
    fault.play(&mut pipeline, divisor);
    Some(pipeline.finish())
}

faults! {
    [#[ignore = "starts a cluster, and takes up to a minute"] on_cluster,]
    killing_a_station_loses_nothing: SERVER_KILLED / 2 => assert_complete;
    stopping_a_station_loses_nothing: SERVER_STOPPED / 2 => assert_complete;
    publishing_before_a_station_starts_loses_nothing: SERVER_LATE / 1 => assert_complete;
    resetting_the_publishers_link_loses_nothing: PUBLISHER_RESET / 1 => assert_complete;
    freezing_the_publishers_link_loses_nothing: PUBLISHER_FROZEN / 1 => assert_complete;
    resetting_the_subscribers_link_loses_nothing: SUBSCRIBER_RESET / 1 => assert_complete;
    killing_the_subscriber_only_repeats_lines: SUBSCRIBER_KILLED / 1 => assert_only_repeated;
    a_long_absence_loses_nothing: LONG_ABSENCE / 3 => assert_complete;
    an_absence_under_load_loses_nothing: BUSY_ABSENCE / 1 => assert_complete;
    a_slow_reader_loses_nothing: SLOW_READER / 4 => assert_complete;
    overlapping_faults_lose_nothing: MESH / 2 => assert_complete;
    overlapping_faults_with_failover_lose_nothing: MESH_WITH_FAILOVER / 2 => assert_complete;
}

/// A station without NATS also withdraws its subscriptions, which the subscriber reports.
pub(crate) fn forget_draining(mut tally: Tally) -> Tally {
    tally.received.losses.retain(|loss| {
        loss.notice != "subscription_refused" || !loss.line.contains(r#""reason":"draining""#)
    });
    tally
}

fn publish_for(pipeline: &mut Pipeline, seconds: u64) {
    pipeline.start_publisher(Some(100));
    pipeline.feed(0..100 * seconds);
    pipeline.output.wait_for(200);
}

#[test]
#[ignore = "NATS is away for a minute"]
fn a_minute_without_nats_loses_nothing() {
    let Some((mut cluster, mut pipeline)) = start_cluster(Layout::Failover) else {
        return;
    };
    publish_for(&mut pipeline, 30);
    cluster.iter_mut().for_each(Nats::stop);
    sleep(Duration::from_secs(60));
    pipeline.servers[0].wait_for_log("backbone_unavailable");
    cluster.iter_mut().for_each(|nats| nats.restart(|_| ()));
    assert_complete(&forget_draining(pipeline.finish()));
}

#[test]
#[ignore = "waits for three elections"]
fn killing_each_nats_server_in_turn_loses_nothing() {
    let Some((mut cluster, mut pipeline)) = start_cluster(Layout::Failover) else {
        return;
    };
    publish_for(&mut pipeline, 60);
    for nats in &mut cluster {
        nats.kill();
        sleep(Duration::from_secs(10));
        nats.restart(|_| ());
        sleep(Duration::from_secs(10));
    }
    assert_complete(&forget_draining(pipeline.finish()));
}

#[test]
#[ignore = "a station declares an outage after 15 s"]
fn a_publisher_leaves_a_station_that_has_lost_nats() {
    cut_off_each_station(in_memory());
}

#[test]
#[ignore = "a station declares an outage after 15 s"]
fn a_publisher_that_uses_one_station_at_a_time_prefers_the_healthy_one() {
    let (mut commands, config) = (in_memory(), folder("publisher").join("config"));
    std::fs::write(&config, "[node]\nreplication_factor = 1\n").unwrap();
    commands.publisher += &format!(" --config {}", config.display());
    cut_off_each_station(commands);
}

fn cut_off_each_station(commands: Tidings) {
    let Some(nats) = Nats::start("") else { return };
    // Each station is cut off in turn, because either may have the publisher's oldest link.
    let relays = [(); 2].map(|()| Relay::start(&[nats.address()]));
    let servers = relays.iter().map(|relay| relay.addresses[0]);
    let mut pipeline = start(commands, servers.collect(), Layout::Failover);
    publish_for(&mut pipeline, 3);
    for (index, relay) in relays.iter().enumerate() {
        relay.freeze(Frozen::Both);
        let end = pipeline.lines + 400;
        pipeline.feed(pipeline.lines..end);
        pipeline.output.wait_for(end - 1);
        pipeline.servers[index].wait_for_log("backbone_unavailable");
        relay.reset();
        pipeline.servers[index].wait_for_log("backbone_available");
    }
    assert_complete(&forget_draining(pipeline.finish()));
}
