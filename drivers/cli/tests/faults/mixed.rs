//! Seeded faults that overlap lose no line, in each layout and under `up`.
//!
//! The ignored tests play `TIDINGS_FAULT_SEEDS` seeds (default 5) from `TIDINGS_FAULT_SEED` on.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use tidings_faults::mixed::{Backbone, Schedule};

use crate::common::{folder, setting};
use crate::faults::backbone::forget_draining;
use crate::faults::checks::{
    assert_no_loss_reported, assert_nothing_lost, assert_only_late, assert_stored, kept, losses,
    replay_at, start, station_flags,
};
use crate::faults::commands::{Commands, Targets};
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::replicated::{Cluster, assert_each_station_replays};

/// A seed, and the seconds in which its faults begin.
type Run = (u64, u64);

/// Plays a run, and checks that no line is lost. Only a killed subscriber may repeat lines.
fn play(
    (seed, seconds): Run,
    pipeline: &mut Pipeline,
    backbone: Option<&mut dyn Backbone>,
) -> Tally {
    let schedule = Schedule::draw(seed, seconds, pipeline, backbone.is_some());
    schedule.play(pipeline, backbone);
    let mut tally = forget_draining(pipeline.finish());
    let (lost, received) = (tally.lost().len(), &tally.received);
    println!(
        "seed {seed}: {} lines, {lost} lost, {} late, {} repeated, {} notices of a loss, {} outstanding\n{}",
        tally.lines,
        received.out_of_order,
        received.repeated(),
        received.losses.len(),
        received.count("outstanding"),
        losses(received),
    );
    assert_nothing_lost(&tally);
    if schedule.kills_subscriber() {
        let mut seen = std::collections::BTreeSet::new();
        tally.received.numbers.retain(|number| seen.insert(*number));
    }
    tally
}

#[track_caller]
fn assert_undisturbed(tally: &Tally) {
    assert_no_loss_reported(tally);
    assert_eq!(tally.received.repeated(), 0, "repeated");
    assert_eq!(tally.received.out_of_order, 0, "out of order");
}

fn start_kept(layout: Layout) -> Pipeline {
    let mut commands = kept();
    commands.subscriber += " --since start";
    start(&commands, layout)
}

/// Waits for the stations that the last faults have started.
fn wait_for_stations(pipeline: &mut Pipeline) {
    for station in &mut pipeline.servers {
        station.wait_for_log("listening on");
    }
}

fn one_station(run: Run) {
    let mut pipeline = start_kept(Layout::Lone);
    let tally = play(run, &mut pipeline, None);
    assert_undisturbed(&tally);
    wait_for_stations(&mut pipeline);
    assert_stored(&pipeline, tally.lines);
}

/// A line is late if the only station that has accepted it cannot pass it on.
fn mesh(run: Run) {
    let mut pipeline = start_kept(Layout::Three);
    let tally = play(run, &mut pipeline, None);
    assert_only_late(&tally);
    wait_for_stations(&mut pipeline);
    for station in 0..3 {
        let at = station_flags(&pipeline, &[station]);
        let (replayed, _) = replay_at(&pipeline, &format!("{at} --wait 5m"));
        assert_eq!(replayed.distinct, tally.received.distinct, "{station}");
        let mut notices = replayed.losses.iter();
        assert!(notices.all(|loss| loss.notice == "skipped"), "{station}");
    }
}

fn replicated(run: Run) {
    let Some((mut cluster, mut pipeline)) = Cluster::start() else {
        return;
    };
    let tally = play(run, &mut pipeline, Some(&mut cluster));
    assert_undisturbed(&tally);
    wait_for_stations(&mut pipeline);
    assert_each_station_replays(&pipeline, tally.lines);
}

/// `tidings up`, and two members that exchange sealed lines.
struct Private;

impl Private {
    /// Invites a member unless that was done, and returns its command.
    fn member(name: &str, folder: &Path, line: &str, servers: &Targets) -> Command {
        if !folder.join(name).exists() {
            let invited = kept()
                .command(folder, &format!("invite team {name}"))
                .output();
            assert!(invited.unwrap().status.success());
        }
        let own = format!("--config {name}/node.toml --station tcp://{}", servers[0].1);
        kept().command(folder, &format!("{line} demo/acme/lines {own} --wait 5m"))
    }
}

impl Commands for Private {
    fn ready(&self) -> [&'static str; 2] {
        ["invite team", "carried by "]
    }

    fn server(&self, folder: &Path, (_, at): (usize, SocketAddr), _: &Targets) -> Command {
        kept().command(
            folder,
            &format!("up team --group demo/acme --keep 7d --listen tcp://{at}"),
        )
    }

    fn publisher(&self, folder: &Path, servers: &Targets, rate: Option<u32>) -> Command {
        let mut command = Self::member("writer", folder, "pub", servers);
        command.args(rate.map(|rate| format!("--rate={rate}")));
        command
    }

    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command {
        let line = "sub --from members --json --resume positions --since start";
        Self::member("reader", folder, line, servers)
    }
}

fn up(run: Run) {
    let folder = folder("faults");
    println!("the logs are in {}", folder.display());
    let mut pipeline = Pipeline::start(Box::new(Private), folder, Layout::Lone);
    let tally = play(run, &mut pipeline, None);
    assert_undisturbed(&tally);
    assert!(tally.received.sealed >= tally.lines);
}

macro_rules! layouts {
    ($($layout:ident: $seed:literal,)*) => {$(
        mod $layout {
            #[test]
            #[ignore = "slow"]
            fn overlapping_faults_lose_nothing() {
                super::$layout(($seed, 10));
            }

            #[test]
            #[ignore = "each seed takes most of a minute"]
            fn many_overlapping_faults_lose_nothing() {
                super::seeds().for_each(|seed| super::$layout((seed, 30)));
            }
        }
    )*};
}

layouts! {
    one_station: 1,
    mesh: 2,
    replicated: 3,
    up: 4,
}

fn seeds() -> std::ops::Range<u64> {
    let first = setting("TIDINGS_FAULT_SEED", 1);
    first..first + setting("TIDINGS_FAULT_SEEDS", 5)
}
