//! Random runs of endpoints on the bed, which the checker judges.
//!
//! A seed draws a `Plan`. If its run fails, the test shrinks the plan, and prints the seed, the
//! remaining steps and the violation. `TIDINGS_RANDOM_SEEDS` selects the seeds, as a count such as
//! `5000` or as a range such as `17..18`.
//!
//! The random runs of the tokio driver share all modules but `application`, `jobs`, `outbox`,
//! `run` and `situations`.

mod application;
mod basic;
pub(crate) mod campaign;
mod dice;
mod hosts;
mod jobs;
mod limits;
mod outbox;
mod plan;
mod run;
mod situations;
mod wide;

use self::plan::{Commits, Plan, Realm, Role, Step, TOPICS, Who};
use self::run::run;

const SEEDS_VARIABLE: &str = "TIDINGS_RANDOM_SEEDS";
const DEFAULT_SEEDS: u64 = 10;

#[test]
fn random_runs_keep_the_promise() {
    let draw = |seed| wide::add_watchers(seed, wide::draw(seed));
    all_pass(draw, crate::seeds(SEEDS_VARIABLE, DEFAULT_SEEDS));
}

#[test]
fn random_runs_of_rare_situations_keep_the_promise() {
    use situations::{READER, WRITER};
    let run = |_, plan: &Plan| run::run_with_last_entries(plan, WRITER, READER);
    let seeds = crate::seeds(SEEDS_VARIABLE, DEFAULT_SEEDS);
    campaign::assert_all_pass(situations::draw, run, seeds);
}

#[test]
fn random_runs_of_jobs_keep_the_promise() {
    all_pass(
        jobs::draw_with_watchers,
        crate::seeds(SEEDS_VARIABLE, DEFAULT_SEEDS),
    );
}

#[test]
fn a_worker_confirms_its_own_jobs_although_they_would_fill_its_publish_window() {
    all_pass(jobs::draw, [379]);
}

#[test]
fn a_full_table_of_copies_at_a_peer_explains_the_refusal_of_a_job() {
    all_pass(jobs::draw, [420]);
}

#[test]
fn views_outlast_a_clock_that_is_behind_and_its_correction() {
    all_pass(basic::draw, [24, 157]);
}

#[test]
fn a_view_keeps_its_value_when_it_moves_to_a_station_whose_clock_has_jumped() {
    all_pass(basic::draw, [705]);
}

#[test]
fn facts_that_wait_for_their_key_neither_outlive_their_ttl_nor_get_lost() {
    all_pass(basic::draw, [66, 99, 248]);
}

#[test]
fn a_fact_that_a_wrong_clock_has_dropped_arrives_late_after_the_correction() {
    all_pass(basic::draw, [2329]);
}

#[test]
fn a_view_may_keep_its_value_if_a_refused_fact_has_replaced_a_newer_one() {
    all_pass(wide::draw, [495]);
}

#[test]
fn a_forgotten_sequence_that_is_replayed_skips_no_delivered_number() {
    all_pass(wide::draw, [4148]);
}

/// Few seeds let a restored log grow beyond a reader's position before that reader returns.
#[test]
fn a_reader_beyond_a_backup_gets_a_gap_although_the_log_has_grown_again() {
    let reader = Role {
        reads: Some(TOPICS[0]),
        commits: Commits::EachFact,
        ..Role::default()
    };
    let mut plan = Plan::new(Realm::Open(Some(3_600)), 1, vec![reader, Role::default()]);
    plan.steps = vec![
        Step::BackUp(0),
        Step::Wait(1),
        Step::Burst(1, 2, &[TOPICS[0]]),
        Step::Wait(1),
        Step::Cut(Who::Node(0)),
        Step::Restore(0),
        Step::Burst(1, 3, &[TOPICS[0]]),
        Step::Wait(12),
    ];
    let failures = run(&plan);
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn a_fact_may_expire_while_its_station_restarts_from_a_backup() {
    let reader = Role {
        reads: Some(TOPICS[0]),
        ..Role::default()
    };
    let mut plan = Plan::new(Realm::Open(Some(3_600)), 1, vec![reader, Role::default()]);
    plan.steps = vec![Step::Wait(330)];
    // Each early end of a link lengthens the node's next pause.
    let publish = Step::Publish(1, TOPICS[2], Some(1));
    (plan.steps).extend([[Step::Restore(0), publish, Step::Wait(1)]; 12].concat());
    let failures = run(&plan);
    assert!(failures.is_empty(), "{failures:?}");
}

fn all_pass(draw: fn(u64) -> Plan, seeds: impl IntoIterator<Item = u64>) {
    campaign::assert_all_pass(draw, |_, plan| run(plan), seeds);
}
