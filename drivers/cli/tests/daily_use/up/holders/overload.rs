//! Members that all start at once, while `up` is short of CPU time.
//!
//! `TIDINGS_CROWD` (1,000) sets their number, and `TIDINGS_UP_PERCENT` (3) the share of a core.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tidings_tokio::Node;
use tokio::task::block_in_place;

use super::NEWS;
use super::rig::{Throttle, allow_many_files, measured, measured_up};
use crate::common::setting;
use crate::common::usage::ticks;
use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::Site;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "it invites 1,000 members, and serves them with 3 % of a core"]
async fn a_crowd_is_served_for_at_most_twice_the_cpu_time_of_serving_it_in_turn() {
    let count = setting("TIDINGS_CROWD", 1000);
    allow_many_files();
    let site = Site::new();
    let service = measured_up(&site);
    let members = Vec::from_iter((0..count).map(|number| {
        measured(&site, &format!("invite team m{number}")).exits(0);
        site.folder.join(format!("m{number}/node.toml"))
    }));
    service.stops("-TERM", 0);

    let in_turn = serve_in_turn(&site, &members).await;
    let together = serve_together(&site, &members).await;
    let ratio = together as f64 / in_turn as f64;
    println!(
        "CPU time for {count} members: {in_turn}0 ms in turn, {together}0 ms together, ratio {ratio:.2}"
    );
    assert!(ratio <= 2.0);
}

/// Returns the CPU time of `up`, in ticks.
async fn serve_in_turn(site: &Site, members: &[PathBuf]) -> u64 {
    let service = measured_up(site);
    let process = service.running.0.id();
    let before = ticks(process);
    let mut nodes = Vec::new();
    for member in members {
        nodes.push(start_and_send(member.clone()).await);
    }
    let used = ticks(process) - before;
    drop(nodes);
    service.stops("-TERM", 0);
    used
}

/// Returns the CPU time of `up`, in ticks. Prints what `/healthz` has answered meanwhile.
async fn serve_together(site: &Site, members: &[PathBuf]) -> u64 {
    let service = measured_up(site);
    let process = service.running.0.id();
    let http = between(&service.err(), "http://", "/metrics");
    let _throttle = Throttle::start(&service, setting("TIDINGS_UP_PERCENT", 3));
    let (before, began) = (ticks(process), Instant::now());
    let start = |member: &PathBuf| tokio::spawn(start_and_send(member.clone()));
    let tasks = Vec::from_iter(members.iter().map(start));
    let mut answers = BTreeMap::<_, u32>::new();
    while !tasks.iter().all(|task| task.is_finished()) {
        let health = block_in_place(|| request(&http, "GET /healthz"));
        *answers.entry(health).or_default() += 1;
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
    let used = ticks(process) - before;
    println!("done after {:.0?}; /healthz: {answers:?}", began.elapsed());
    for task in tasks {
        assert!(task.await.is_ok(), "{}", service.err());
    }
    used
}

async fn start_and_send(config: PathBuf) -> Node {
    let node = Node::open(config).await.unwrap();
    node.send(NEWS, &1).await.unwrap();
    node
}
