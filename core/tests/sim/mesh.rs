//! Tests of the mesh runs.

use tidings_sim::{Habit, Options, Sabotage, Tally, run};

use crate::case::{ALL, passes_through, sending_once};
use crate::caught_with;

fn mesh(sabotage: Option<Sabotage>) -> Options {
    let mut options = Options::default();
    options.mesh = true;
    options.sabotage = sabotage;
    options
}

/// These stations push jobs to their peers, as all stations push calls.
fn pushing(sabotage: Option<Sabotage>) -> Options {
    let mut options = mesh(sabotage);
    options.without_jobs = true;
    options
}

#[test]
fn first_seeds_pass_and_contain_every_mesh_fault() {
    let mut tally = Tally::default();
    for seed in 0..100 {
        let outcome = run(seed, &mesh(None));
        assert_eq!(outcome.broken, [], "seed {seed}");
        tally.add(&outcome.tally);
    }
    assert_eq!(tally.absent(), []);
    assert!(
        tally.owed > 2000,
        "only {} deliveries were owed",
        tally.owed
    );
}

#[test]
fn first_seeds_pass_with_batches_and_readers_that_cannot_verify_them() {
    let mut options = mesh(None);
    options.batches = true;
    let mut tally = Tally::default();
    for seed in 0..40 {
        let outcome = run(seed, &options);
        assert_eq!(outcome.broken, [], "seed {seed}");
        tally.add(&outcome.tally);
    }
    let turned_back = |(_, name, count)| name == "single signature demanded" && count > 0;
    assert!(tally.lines().into_iter().any(turned_back));
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::DropFact, "liveness"),
        (Sabotage::SwallowNotice, "ledger"),
        (Sabotage::NarrowWindow, "ledger"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::SwapTwo, "order"),
        // An event that is lost between connected peers causes a gap that no fault explains.
        (Sabotage::DropEvent, "cause"),
        (Sabotage::DropJob, "jobs"),
        (Sabotage::WatcherWorks, "unwanted"),
        (Sabotage::SettleNever, "tickets"),
        (Sabotage::Leak, "memory"),
        (Sabotage::StandingDeadline, "deadlines"),
    ] {
        let seed = caught_with(&mesh(Some(sabotage)), &[rule]);
        assert_eq!(run(seed, &mesh(None)).broken, [], "seed {seed}");
    }
}

#[test]
fn the_loss_of_a_pushed_job_is_detected() {
    let seed = caught_with(&pushing(Some(Sabotage::DropEvent)), &["anycast"]);
    assert_eq!(run(seed, &pushing(None)).broken, [], "seed {seed}");
}

#[test]
fn trace_is_independent_of_read_sizes_and_tracing() {
    for seed in 0..10 {
        let mut other = sending_once(mesh(None));
        other.habit = Habit::Small { cut: 23, every: 1 };
        other.trace = true;
        assert_eq!(
            run(seed, &other).trace,
            run(seed, &sending_once(mesh(None))).trace,
            "seed {seed}"
        );
    }
}

#[test]
fn an_anycast_waits_until_all_peers_know_a_new_worker() {
    // A frame appears in the trace when its station consumes it, which a waiting anycast delays.
    let steps = [
        "s0 < n0 subscribe",
        "s0 < s2 interest_ack",
        "!s0 < s2 event",
        "s0 < s1 interest_ack",
        "s0 < s2 event 1: #1 ",
        "n0 < s0 subscribed",
        "q0 #1 ",
    ];
    passes_through(sending_once(pushing(None)), 1153, &[7, 13], &steps);
}

#[test]
fn an_anycast_does_not_block_the_ack_of_a_changed_claim() {
    let steps = [
        "s1 < n3 unsubscribe",
        "s1 < n2 subscribe",
        "!s1 < s0 interest_ack",
        "s1 < s0 event 1: #4 ",
        "q1 #4 ",
        "s1 < s0 interest_ack",
    ];
    passes_through(sending_once(pushing(None)), 11085, &[3, 4, 8], &steps);
}

#[test]
fn an_anycast_for_a_departed_worker_does_not_block_the_ack_of_a_new_claim() {
    let steps = [
        "s2 link to n2 is down",
        "s2 < n1 subscribe",
        "!s2 < s1 interest_ack",
        "s2 < s1 event 1: #0 ",
        "s2 < s1 interest_ack",
        "n1 < s2 subscribed",
    ];
    passes_through(sending_once(pushing(None)), 20807, &[1, 4, 5, 8], &steps);
}

#[test]
fn a_station_that_accepted_later_does_not_shorten_anothers_gap() {
    let steps = [
        "n0 < s1 subscribed",
        "- Set([1, 2], OneWay)",
        "- Publish",
        "n0 < s0 subscribed",
        "n0 link to s0 is down",
        "n0 link to s1 is down",
        "q0 gap expired from 0.",
    ];
    passes_through(sending_once(mesh(None)), 12926, &[0, 4, 7, 9, 15], &steps);
}

#[test]
fn the_window_of_a_delayed_skip_begins_before_the_loss() {
    let steps = [
        "- Set([1, 3], OneWay)",
        "- Publish",
        "- Set([1, 3], Normal)",
        "n1 < s1 skipped * ages 66 to 0 ms",
        "q0 gap peer_interrupted from 0.",
    ];
    passes_through(sending_once(mesh(None)), 10290, &[0, 1, 2, 7], &steps);
}

#[test]
fn a_station_that_accepted_after_the_loss_does_not_cover_a_delayed_skip() {
    let steps = [
        "- Set([1, 2], OneWay)",
        "n0 < s0 subscribed",
        "- Set([1, 2], Normal)",
        "n0 < s1 skipped",
        "q0 gap peer_interrupted",
    ];
    passes_through(sending_once(mesh(None)), 17799, &[1, 2, 3, 4, 7], &steps);
}

#[test]
fn the_gap_after_a_delayed_acceptance_begins_at_the_request() {
    // The reader subscribes at 0.680 s, and the answer takes almost a second.
    let steps = [
        "s1 < n0 subscribe",
        "n0 < s1 subscribed",
        "- Crash(1",
        "q0 gap lost from 0.680 ",
    ];
    passes_through(sending_once(mesh(None)), 99557, ALL, &steps);
}
