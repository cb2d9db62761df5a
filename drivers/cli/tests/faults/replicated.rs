//! The replicated layout: three stations that keep a realm on a cluster of three NATS servers.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use futures_util::TryStreamExt;
use tidings_faults::mixed::Backbone;

use crate::backbone::nats::{Nats, shell};
use crate::common::folder;
use crate::faults::backbone::forget_draining;
use crate::faults::checks::{assert_complete, kept, replay_at};
use crate::faults::commands::{Commands, Targets};
use crate::faults::party::{Signal, comes_true};
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::relay::Relay;

/// Stations that have no file, so each start is one with an empty disk and a new node id.
struct Diskless {
    /// For each station, the addresses of the NATS servers.
    servers: Vec<Vec<SocketAddr>>,
}

fn station_flags(stations: &Targets) -> String {
    let flags = stations
        .iter()
        .map(|(_, at)| format!(" --station tcp://{at}"));
    flags.collect()
}

impl Commands for Diskless {
    fn ready(&self) -> [&'static str; 2] {
        ["listening on", "carried by "]
    }

    fn server(&self, folder: &Path, (index, at): (usize, SocketAddr), _: &Targets) -> Command {
        let line =
            format!("station --listen tcp://{at} --keep demo=7d --backbone-batch-signatures");
        let mut command = kept().command(folder, &line);
        let servers = self.servers[index].iter();
        command.args(servers.map(|server| format!("--backbone=nats://{server}")));
        command
    }

    fn publisher(&self, folder: &Path, servers: &Targets, rate: Option<u32>) -> Command {
        let mut command = kept().publisher(folder, &[], rate);
        command.args(station_flags(servers).split_whitespace());
        command
    }

    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command {
        let mut command = kept().subscriber(folder, &[]);
        command.args(station_flags(servers).split_whitespace());
        command.arg("--since=start");
        command
    }
}

pub(crate) struct Cluster {
    servers: Vec<Nats>,
    /// The relay of each station.
    links: [Relay; 3],
}

impl Cluster {
    pub(crate) fn start() -> Option<(Self, Pipeline)> {
        let servers = Nats::cluster()?;
        let addresses: Vec<_> = servers.iter().map(Nats::address).collect();
        let links = [(); 3].map(|()| Relay::start(&addresses));
        let relayed = links.iter().map(|link| link.addresses.clone()).collect();
        let (commands, folder) = (Diskless { servers: relayed }, folder("replicated"));
        println!("the logs are in {}", folder.display());
        let pipeline = Pipeline::start(Box::new(commands), folder, Layout::Three);
        Some((Self { servers, links }, pipeline))
    }

    /// Waits until each of the three streams has a leader, and this many current followers.
    fn wait_for_followers(&self, asked: usize, followers: usize) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let jetstream = runtime.block_on(self.servers[asked].jetstream());
        let is_ready = || {
            let streams = runtime.block_on(async { jetstream.streams().try_collect().await });
            let streams: Vec<_> = streams.unwrap_or_default();
            let clusters = streams.iter().filter_map(|info| info.cluster.as_ref());
            let ready = clusters.filter(|cluster| {
                let current = cluster.replicas.iter().filter(|peer| peer.current);
                cluster.leader.is_some() && current.count() == followers
            });
            sleep(Duration::from_millis(200));
            ready.count() == 3
        };
        assert!(comes_true(is_ready), "no {followers} current followers");
    }
}

impl Backbone for Cluster {
    fn link(&self, station: usize) -> &Relay {
        &self.links[station]
    }

    fn kill(&mut self, server: usize) {
        self.servers[server].kill();
    }

    fn restart(&mut self, server: usize) {
        self.servers[server].restart(|_| ());
    }
}

/// Checks that a new reader at each station gets every line once and in order.
#[track_caller]
pub(crate) fn assert_each_station_replays(pipeline: &Pipeline, lines: u64) {
    for station in pipeline.addresses.iter().copied().enumerate() {
        let (received, ended) = replay_at(pipeline, &station_flags(&[station]));
        let ends = vec![ended];
        assert_complete(&forget_draining(Tally {
            lines,
            received,
            ends,
        }));
    }
}

/// Waits for new lines, so that the next fault meets traffic.
fn wait_for_traffic(pipeline: &Pipeline) {
    let arrived = pipeline.output.received().distinct.len() as u64;
    pipeline.output.wait_for(arrived + 200);
}

#[test]
#[ignore = "replaces six disks, which takes minutes"]
fn losing_each_disk_in_turn_loses_nothing() {
    let Some((mut cluster, mut pipeline)) = Cluster::start() else {
        return;
    };
    pipeline.start_publisher(Some(100));
    let top_up = |pipeline: &mut Pipeline| {
        let arrived = pipeline.output.received().distinct.len() as u64;
        pipeline.feed(pipeline.lines..arrived + 6000);
        wait_for_traffic(pipeline);
    };
    for index in 0..3 {
        let other = (index + 1) % 3;
        top_up(&mut pipeline);
        cluster.kill(index);
        // An empty server that returns during the election could vote for a server that is behind.
        cluster.wait_for_followers(other, 1);
        top_up(&mut pipeline);
        cluster.servers[index].restart(shell("rm -r store"));
        cluster.wait_for_followers(other, 2);

        top_up(&mut pipeline);
        pipeline.servers[index].stop(Signal::KILL);
        wait_for_traffic(&pipeline);
        pipeline.start_server(index);
    }
    let tally = forget_draining(pipeline.finish());
    println!("{} lines were acknowledged", tally.lines);
    assert_complete(&tally);
    assert_each_station_replays(&pipeline, tally.lines);
}
