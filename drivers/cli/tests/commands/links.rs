//! Measures what an idle link costs a station process.
//!
//! `TIDINGS_LINKS` (200) and `TIDINGS_LINKS_SECONDS` (3) set the size of the run. Ten thousand
//! links need `ulimit -n 20000`.
#![cfg(target_os = "linux")]

use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings_tokio::Node;

use crate::common::usage::{resident, ticks};
use crate::common::{Station, setting};

/// The most memory that a station may use per link.
const EACH_KIB: u64 = 40;
/// Links opened before the measurement, to exclude one-time allocations.
const WARM: u64 = 100;
/// Handshakes at a time.
const TOGETHER: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Connects `more` further nodes.
async fn join(nodes: &mut Vec<Node>, station: &str, more: u64) {
    for n in 0..more {
        let mut seed = [7; 32];
        seed[..8].copy_from_slice(&(nodes.len() as u64).to_le_bytes());
        let node = Node::builder(SecretKey::from_seed(seed)).verify_threads(0);
        nodes.push(node.station(station).unwrap().start().unwrap());
        if n % TOGETHER as u64 == 0 || n + 1 == more {
            for node in nodes.iter().rev().take(TOGETHER) {
                node.connected(1, TIMEOUT).await.unwrap();
            }
        }
    }
}

#[test]
fn an_idle_plain_link_takes_at_most_40_kib_of_a_station_and_next_to_no_time() {
    let links = setting("TIDINGS_LINKS", 200);
    let seconds = setting("TIDINGS_LINKS_SECONDS", 3);
    let station = Station::start(&[]);
    let process = station.process.0.id();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut nodes = Vec::new();
        join(&mut nodes, &station.address, WARM).await;
        let before = resident(process);
        join(&mut nodes, &station.address, links).await;
        let joined = resident(process);
        let began = ticks(process);
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let spent = (ticks(process) - began) * 10;
        let after = resident(process);
        let each = |resident: u64| (resident.saturating_sub(before)) as f64 / links as f64;
        println!(
            "{links} idle links: {:.1} KiB each when they came, {:.1} KiB {seconds} s later, {spent} ms of processor time in those",
            each(joined),
            each(after)
        );
        for resident in [joined, after] {
            assert!(resident - before.min(resident) <= links * EACH_KIB, "{before} {joined} {after}");
        }
        // Ten thousand links may use 5 % of a core. Each exchanges two frames every 30 s.
        assert!(spent <= 20 * seconds + links * seconds / 200, "{spent} ms");
        for node in nodes {
            assert_eq!(node.status().links.len(), 1);
        }
    });
}
