//! A station connected to three hostile nodes, or to two hostile peers and a node. It may keep its
//! publications in an external log that stalls, fails and rolls back, or in a store that stalls
//! and fails. Checks that:
//!
//! - each `routed` publication reaches every existing subscription once, or a `skipped` counts it;
//! - only a gateway publishes as another node;
//! - a stream is resumed from memory only if its replay is complete;
//! - a peer's publication is delivered or reported, and never forwarded;
//! - each event comes from the external log, and only a position in that log resumes;
//! - no event exceeds the credit, and a paced subscription catches up once it has enough;
//! - a kept realm answers and sends only what its store has committed, in order and without holes;
//! - a job is offered only on request, is `routed` only once it is taken, and gets an answer;
//! - a watcher gets neither a job nor another anycast;
//! - after a restore, a lost position gives a gap, and so does a stream or a value across the hole;
//! - timers make progress, paused links can resume and tables stay within their limits;
//! - the trace does not depend on how input is split.
//!
//! Input: a byte for the deployment, an options byte, chunk lengths, then steps (`src/steps`).
//! A first byte from 0xe0 on selects `connections.rs` instead.

#![no_main]

#[path = "station/connections.rs"]
mod connections;
#[path = "station/driver.rs"]
mod driver;
#[path = "station/gate.rs"]
mod gate;
#[path = "station/member.rs"]
mod member;
#[path = "station/socket.rs"]
mod socket;

use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::store::{Contents, MemoryStore, Retention};
use tidings::{Duration, Instant, Now, Publish, Seed, Station, StationConfig, StationLimits};
use tidings_fuzz::harness::disk::Disk;
use tidings_fuzz::harness::hostile::{DriverStyle, Harness, Subject, compare};
use tidings_fuzz::harness::peer::{LINKS, key_of};
use tidings_fuzz::input::deployment::Deployment;
use tidings_fuzz::input::draft::{node, realm};
use tidings_fuzz::input::options::Options;
use tidings_fuzz::models::asks::Bounds;
use tidings_fuzz::models::backbone::Backbone;
use tidings_fuzz::models::kept::Kept;
use tidings_fuzz::models::mesh::{PEERS, Peers};
use tidings_fuzz::models::restores::Restores;
use tidings_fuzz::models::resumes::Resumes;
use tidings_fuzz::models::roles::Roles;
use tidings_fuzz::models::senders::Senders;
use tidings_fuzz::steps;

fuzz_target!(|data: &[u8]| match data {
    [0xe0..=0xff, options, steps @ ..] => connections::run(*options, steps),
    [first, script @ ..] => compare(script, |style, steps, options| {
        harness(style, steps, options, Deployment::new(*first))
    }),
    [] => {}
});

// An input with old links stays in the corpus as long as none reaches more, and libFuzzer rarely
// changes a first byte. So half of the mutations of such an input also give it current links.
fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    let size = fuzzer_mutate(data, size, max_size);
    if let [first @ ..Deployment::FIRST_CURRENT, ..] = &mut data[..size]
        && seed & 4 == 0
    {
        *first = Deployment::FIRST_CURRENT + (seed % 4) as u8;
    }
    size
});

/// Longer than the life of a publication, so that the log can hold expired ones.
const KEEP_FOR: Duration = Duration::from_secs(1100);

/// The link that leads to a gateway. Only roomy scripts without peers have one.
fn gateway(setup: Options) -> Option<usize> {
    (!setup.tight && !setup.mesh).then_some(1)
}

fn limits(setup: Options, deployment: Deployment) -> StationLimits {
    let tight = setup.tight;
    let mut limits = StationLimits::default();
    if deployment.has_default_limits {
        return limits;
    }
    limits.links = 4;
    limits.subscribed_realms = 2;
    limits.topics = if setup.forgetful { 2 } else { 3 };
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
    limits
}

/// Starts a station that finds `contents` in its store. Each `run` draws other random values.
fn station(
    setup: Options,
    limits: StationLimits,
    contents: Contents,
    now: Now,
    run: u8,
) -> Subject {
    let mut config = StationConfig::new(fake_signer(6))
        .allow_local(true)
        .batch_signatures(true)
        .limits(limits);
    if setup.mesh {
        let peers = (0..PEERS).map(|at| node(key_of(at)));
        config = peers.fold(config.mesh_name("fuzz"), StationConfig::peer);
    }
    if let Some(at) = gateway(setup) {
        config = config.gateway(node(key_of(at)));
    }
    if setup.backbone {
        // A log with batch signatures refuses the subscribers that cannot verify them.
        config = config.batch_signatures(setup.extended);
        config = config.backbone("fuzz", [realm()], 1024);
    }
    if setup.kept {
        let mut retention = Retention::default();
        retention.age = KEEP_FOR;
        config = config.keep(realm(), retention, contents);
    }
    let config = config.build().expect("limits of this file");
    let station = Station::new(config, Seed::new([3; 32]), entropy(4 ^ run), now);
    Subject::Station(Box::new(station))
}

fn harness<'a>(
    style: DriverStyle<'a>,
    data: &[u8],
    options: Options,
    deployment: Deployment,
) -> Harness<'a> {
    // A station has no lookups or groups.
    let setup = Options {
        guarded: false,
        answered: false,
        ..deployment.extend(options)
    };
    let (store, limits) = (MemoryStore::new(0), limits(setup, deployment));
    let under = station(
        setup,
        limits.clone(),
        store.contents(),
        Now::new(Instant::ORIGIN, START),
        0,
    );
    let mut harness = Harness::new(under, style, setup, Bounds::default());
    harness.anycast = true;
    harness.deployment = deployment;
    harness.peers = setup.mesh.then(Peers::default);
    harness.backbone = setup.backbone.then(Backbone::default);
    harness.books.peers = if setup.mesh { PEERS } else { 0 };
    let peers = harness.books.peers;
    harness.kept = setup.kept.then(|| Kept::new(Disk::new(store), peers));
    if let Some(kept) = &mut harness.kept {
        kept.restores = deployment.is_current.then(|| Restores::new(peers));
    }
    harness.roles = Some(Roles::new(peers));
    // The driver of the backbone plays a station without `jobs`.
    harness.jobs.may_push = setup.backbone;
    harness.books.has_log = setup.backbone || setup.kept;
    harness.resumes = (!harness.books.has_log && !setup.mesh).then(Resumes::default);
    harness.senders = Some(Senders::new(peers, gateway(setup)));
    harness.books.has_copies = setup.backbone || setup.kept && setup.mesh;
    // Two commits, the tail and the pages may each exceed their share by a publication.
    let kept_bytes = limits.ring_bytes / 2 + 5 * limits.publication_bytes;
    harness.max_bytes = (limits.worst_case_bytes(setup.kept.into()), kept_bytes);
    for at in 0..LINKS {
        harness.connect(at, 0);
    }
    steps::common::steps(data, |kind, bytes, raw| {
        if !steps::common::common(&mut harness, kind, bytes, raw) {
            match kind {
                0xf0.. => own(&mut harness, bytes),
                0x7f if deployment.is_current => {
                    steps::restore::step(&mut harness, bytes, |harness| restart(harness, 0));
                }
                0x90..0xc0 if setup.jobs => _ = steps::jobs::to_station(&mut harness, kind, bytes),
                0x60.. if options.jobs => _ = steps::jobs::to_station(&mut harness, kind, bytes),
                0x60.. if setup.paced => paced(&mut harness, kind, bytes),
                _ if steps::mesh::step(&mut harness, kind, bytes) => {}
                _ if steps::backbone::step(&mut harness, kind, bytes) => {}
                // Also send frames that only a station may send.
                _ => steps::common::station(&mut harness, kind, bytes),
            }
        }
        harness.settle();
    });
    if let Some(backbone) = &mut harness.backbone {
        backbone.stall = None;
    }
    if let Some(Kept { disk, .. }) = &mut harness.kept {
        (disk.is_stalled, disk.store.is_full) = (false, false);
    }
    steps::node::grant_everything(&mut harness);
    harness.finish();
    harness
}

/// Runs a step of a script with credit. It does nothing if its subscription or store is missing.
fn paced(harness: &mut Harness<'_>, kind: u8, bytes: [u8; 3]) {
    match kind {
        _ if kind % 16 == 15 => fault(harness, bytes),
        0xc0.. => steps::history::step(harness, kind, bytes),
        _ => steps::node::step(harness, kind, bytes),
    };
}

/// Changes how the store behaves, or cuts the power.
fn fault(harness: &mut Harness<'_>, [a, b, _]: [u8; 3]) -> Option<()> {
    let now = harness.now();
    let disk = &mut harness.kept.as_mut()?.disk;
    match a % 8 {
        0 | 1 => disk.is_stalled = a % 8 == 0,
        2 | 3 => disk.store.is_full = a % 8 == 2,
        4 => disk.store.max_work = 1 + u64::from(b),
        5 | 6 => _ = disk.serve(harness.under.station()?, now),
        _ => return restart(harness, b),
    }
    Some(())
}

/// Replaces the station with a new one on the same store, which loses its unanswered request.
///
/// Among old links, `run` selects its entropy, so two starts can draw the same.
fn restart(harness: &mut Harness<'_>, run: u8) -> Option<()> {
    (0..LINKS).for_each(|at| harness.cut(at));
    let (setup, deployment, now) = (harness.setup, harness.deployment, harness.now());
    let disk = &mut harness.kept.as_mut()?.disk;
    disk.pending = None;
    disk.restarts += 1;
    let run = if deployment.is_current {
        disk.restarts
    } else {
        run
    };
    harness.under = station(
        setup,
        limits(setup, deployment),
        disk.store.contents(),
        now,
        run,
    );
    harness.books.has_copies = true;
    (0..LINKS).for_each(|at| harness.connect(at, 0));
    Some(())
}

/// The station publishes a fact of its own.
fn own(harness: &mut Harness<'_>, [_, b, c]: [u8; 3]) {
    let now = harness.now();
    let topic = steps::common::TOPICS[usize::from(b % 4)];
    let request = Publish::new(realm(), topic, &c).expect("a number");
    let reached = harness.under.station().map(|station| {
        station
            .publish(now, request)
            .map_err(|refused| refused.reason)
    });
    harness.say(format_args!("published: {reached:?}"));
}
