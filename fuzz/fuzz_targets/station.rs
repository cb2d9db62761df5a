//! A station connected to three hostile nodes, or to two hostile peers and a node. It may keep its
//! publications in an external log that stalls, fails and rolls back. Checks that:
//!
//! - each `routed` publication reaches every existing subscription once, or a `skipped` counts it;
//! - a peer's publication is delivered or reported, and never forwarded;
//! - each event comes from the external log, and only a position in that log resumes;
//! - timers make progress, paused links can resume and tables stay within their limits;
//! - the trace does not depend on how input is split.
//!
//! Input: an options byte, chunk lengths, then steps (`steps.rs`, `mesh_steps.rs`,
//! `backbone_steps.rs`).

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::sim::{START, entropy, fake_signer};
use tidings::{Instant, Now, Publish, Seed, Station, StationConfig, StationLimits};
use tidings_fuzz::asks::Bounds;
use tidings_fuzz::backbone::Backbone;
use tidings_fuzz::backbone_steps;
use tidings_fuzz::draft::{node, realm};
use tidings_fuzz::hostile::{DriverStyle, Harness, Options, Subject, compare};
use tidings_fuzz::mesh::{PEERS, Peers};
use tidings_fuzz::mesh_steps;
use tidings_fuzz::peer::{LINKS, key_of};
use tidings_fuzz::steps;

fuzz_target!(|data: &[u8]| compare(data, harness));

fn station(setup: Options) -> Station {
    let Options { tight, mesh, .. } = setup;
    let mut limits = StationLimits::default();
    limits.links = 4;
    limits.subscribed_realms = 2;
    limits.topics = 3;
    limits.subscriptions_per_link = 4;
    limits.filters_per_link = 2;
    limits.ring_items = if tight { 8 } else { 1024 };
    limits.publication_bytes = 2048;
    limits.ring_bytes = if tight { 4096 } else { 1 << 20 };
    limits.dedup_entries = 64;
    limits.publish_window = 8;
    limits.publishers = 4;
    limits.answers = if tight { 16 } else { 1024 };
    limits.ones_per_link = if tight { 2 } else { 1024 };
    limits.claims_per_peer = 3;
    limits.peer_ring_items = 4;
    limits.peer_ring_bytes = 2048;
    limits.dead_letters = 2;
    let mut config = StationConfig::new(fake_signer(6))
        .allow_local(true)
        .batch_signatures(true)
        .limits(limits);
    if mesh {
        let peers = (0..PEERS).map(|at| node(key_of(at)));
        config = peers.fold(config.mesh_name("fuzz"), StationConfig::peer);
    }
    if setup.backbone {
        // A log with batch signatures refuses the subscribers that cannot verify them.
        config = config.batch_signatures(setup.extended);
        config = config.backbone("fuzz", [realm()], 1024);
    }
    let config = config.build().expect("limits of this file");
    let now = Now::new(Instant::ORIGIN, START);
    Station::new(config, Seed::new([3; 32]), entropy(4), now)
}

fn harness<'a>(style: DriverStyle<'a>, data: &[u8], setup: Options) -> Harness<'a> {
    // A station has no lookups or groups.
    let setup = Options {
        guarded: false,
        answered: false,
        ..setup
    };
    let under = Subject::Station(Box::new(station(setup)));
    let mut harness = Harness::new(under, style, setup, Bounds::default());
    harness.anycast = true;
    harness.peers = setup.mesh.then(Peers::default);
    harness.backbone = setup.backbone.then(Backbone::default);
    harness.books.backbone = setup.backbone;
    for at in 0..LINKS {
        harness.connect(at);
    }
    steps::steps(data, |kind, bytes, raw| {
        if !steps::common(&mut harness, kind, bytes, raw) {
            match kind {
                0xf0.. => own(&mut harness, bytes),
                _ if mesh_steps::step(&mut harness, kind, bytes) => {}
                _ if backbone_steps::step(&mut harness, kind, bytes) => {}
                // Also send frames that only a station may send.
                _ => steps::station(&mut harness, kind, bytes),
            }
        }
        harness.settle();
    });
    if let Some(backbone) = &mut harness.backbone {
        backbone.stall = None;
    }
    harness.wait(2_000_000, 0);
    harness.balance();
    harness
}

/// The station publishes a fact of its own.
fn own(harness: &mut Harness<'_>, [_, b, c]: [u8; 3]) {
    let now = harness.now();
    let topic = steps::TOPICS[usize::from(b % 4)];
    let request = Publish::new(realm(), topic, &c).expect("a number");
    let reached = harness.under.station().map(|station| {
        station
            .publish(now, request)
            .map_err(|refused| refused.reason)
    });
    harness.say(format_args!("published: {reached:?}"));
}
