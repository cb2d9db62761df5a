//! Tests of the simulator. Each checker detects an injected bug, runs are deterministic, and a
//! range of seeds passes.

mod accidents;
mod backbone;
mod capacity;
mod case;
mod deadlines;
mod issuers;
mod kept;
mod latest;
mod mesh;
mod outbox;
mod regressions;
mod rig;
mod scripted;
mod tallies;
mod weeks;

use tidings_sim::{Fault, Habit, Options, Outcomes, Sabotage, Settings, Tally, run, shrink};

use self::case::sending_once;

/// An injected bug must be detected within this many seeds.
const SEEDS: u64 = 200;

fn with(sabotage: Sabotage) -> Options {
    let mut options = Options::default();
    options.sabotage = Some(sabotage);
    options
}

/// Returns the first seed that breaks one of `rules`.
fn caught(sabotage: Sabotage, rules: &[&str]) -> u64 {
    caught_with(&with(sabotage), rules)
}

fn caught_with(options: &Options, rules: &[&str]) -> u64 {
    let sabotage = options.sabotage;
    let breaks = |outcome: &Outcomes| {
        outcome
            .broken
            .iter()
            .any(|broken| rules.contains(&broken.rule))
    };
    let seeds = 2 * SEEDS;
    let first = (0..seeds).find(|seed| breaks(&run(*seed, options)));
    first.unwrap_or_else(|| panic!("{sabotage:?} is not seen by {rules:?} within {seeds} seeds"))
}

#[test]
fn detects_a_lost_fact() {
    caught(Sabotage::DropFact, &["ledger"]);
}

#[test]
fn detects_a_lost_job() {
    caught(Sabotage::DropJob, &["jobs"]);
}

#[test]
fn detects_a_job_at_a_watcher() {
    caught(Sabotage::WatcherWorks, &["unwanted"]);
}

#[test]
fn detects_a_client_that_stops_resending_early() {
    caught(Sabotage::GiveUpEarly, &["resending"]);
}

#[test]
fn detects_a_duplicate_delivery() {
    caught(Sabotage::DeliverTwice, &["once"]);
}

#[test]
fn detects_swapped_facts() {
    caught(Sabotage::SwapTwo, &["order"]);
}

#[test]
fn detects_a_missing_notice() {
    caught(Sabotage::SwallowNotice, &["ledger"]);
    caught(Sabotage::SwallowNotice, &["windows"]);
}

#[test]
fn detects_a_notice_without_a_cause() {
    caught(Sabotage::InventNotice, &["cause"]);
}

#[test]
fn detects_a_repeated_or_missing_unopened_notice() {
    caught(Sabotage::UnopenedTwice, &["unopened"]);
    caught(Sabotage::SwallowUnopened, &["ledger"]);
}

#[test]
fn detects_use_of_an_expired_key() {
    caught(Sabotage::OpenLate, &["sealed"]);
}

#[test]
fn detects_delivery_from_a_revoked_publisher() {
    caught(Sabotage::AdmitRevoked, &["verdict"]);
}

#[test]
fn detects_a_window_that_starts_late() {
    caught(Sabotage::NarrowWindow, &["ledger"]);
    caught(Sabotage::NarrowWindow, &["windows"]);
}

#[test]
fn detects_a_window_that_starts_early() {
    caught(Sabotage::WidenWindow, &["windows"]);
}

#[test]
fn detects_a_ticket_that_settles_twice_or_never() {
    caught(Sabotage::SettleTwice, &["tickets"]);
    caught(Sabotage::SettleNever, &["tickets"]);
}

#[test]
fn detects_a_drop_that_is_counted_twice() {
    caught(Sabotage::DropTwice, &["fates"]);
}

#[test]
fn detects_a_leak() {
    caught(Sabotage::Leak, &["memory"]);
}

#[test]
fn detects_a_stuck_deadline() {
    caught(Sabotage::StandingDeadline, &["deadlines"]);
}

#[test]
fn detects_needless_wakeups() {
    caught(Sabotage::BusyDeadlines, &["deadlines"]);
}

#[test]
fn detects_an_event_lost_by_a_station() {
    caught(Sabotage::DropEvent, &["station"]);
}

#[test]
fn detects_an_event_without_credit() {
    caught(Sabotage::Overdraw, &["credit"]);
}

#[test]
fn detects_a_stale_commit() {
    caught(Sabotage::StaleCommit, &["commits"]);
}

#[test]
fn detects_a_commit_of_unread_facts() {
    caught(Sabotage::EagerCommit, &["ledger"]);
}

#[test]
fn detects_a_commit_past_an_unreported_drop() {
    // Credit prevents most of the drops. Even without it, only about one seed in 500 has the case.
    let mut options = sending_once(with(Sabotage::CommitUntold));
    options.without_credit = true;
    let broken = run(540, &options).broken;
    assert!(broken.iter().any(|broken| broken.rule == "ledger"));
    options.sabotage = None;
    assert!(run(540, &options).broken.is_empty());
}

#[test]
fn detects_a_reused_epoch() {
    caught(Sabotage::ForgetEpoch, &["epochs"]);
}

#[test]
fn detects_nondeterminism() {
    let options = with(Sabotage::Unseeded);
    let differs = |seed| run(seed, &options).trace != run(seed, &options).trace;
    assert!((0..SEEDS).any(differs));
}

#[test]
fn detects_dependence_on_polling() {
    let options = sending_once(with(Sabotage::CountPolls));
    let mut lazily = options.clone();
    lazily.habit = Habit::Small { cut: 50, every: 3 };
    let differs = |seed| run(seed, &options).trace != run(seed, &lazily).trace;
    assert!((0..SEEDS).any(differs));
}

#[test]
fn trace_is_independent_of_habit_and_profile() {
    let options = Options::default();
    for seed in 0..20 {
        let first = run(seed, &options);
        assert_eq!(first.trace, run(seed, &options).trace, "seed {seed} again");
        let mut other = options.clone();
        other.habit = Habit::Small {
            cut: 5 + seed as usize * 7,
            every: 1 + seed as u32 % 4,
        };
        let broken = run(seed, &other).broken;
        assert!(broken.is_empty(), "seed {seed} read lazily: {broken:?}");
        // With the defaults, the size of a read can add a `received`.
        other = sending_once(other);
        other.without_credit = true;
        let lazily = run(seed, &other);
        other.habit = Habit::Prompt;
        let promptly = run(seed, &other);
        assert_eq!(promptly.streams, lazily.streams, "seed {seed} read lazily");
        assert_eq!(promptly.trace, lazily.trace, "seed {seed} read lazily");
        if seed < 4 {
            let mut real = options.clone();
            real.real_keys = true;
            assert_eq!(
                first.trace,
                run(seed, &real).trace,
                "seed {seed} with Ed25519"
            );
        }
    }
}

#[test]
fn most_seeds_draw_the_defaults_and_some_do_not() {
    let mut defaults = Options::default();
    defaults.settings = Some(Settings::Defaults);
    let has_defaults =
        |seed: &u64| run(*seed, &Options::default()).trace == run(*seed, &defaults).trace;
    let count = (0..20).filter(has_defaults).count();
    assert!((11..20).contains(&count), "{count} of 20");
}

#[test]
fn first_seeds_pass() {
    for seed in 0..150 {
        let outcome = run(seed, &Options::default());
        assert!(
            outcome.broken.is_empty(),
            "seed {seed}: {:?}",
            outcome.broken
        );
    }
}

#[test]
fn first_seeds_pass_with_batches() {
    let (mut options, mut tally) = (Options::default(), Tally::default());
    options.batches = true;
    for seed in 0..150 {
        let outcome = run(seed, &options);
        assert!(
            outcome.broken.is_empty(),
            "seed {seed}: {:?}",
            outcome.broken
        );
        tally.add(&outcome.tally);
    }
    for fault in [Fault::ForgedPath, Fault::TurnedBack] {
        let occurred = |&(_, name, count): &_| name == fault.text() && count > 0;
        assert!(tally.lines().iter().any(occurred), "{fault:?}");
    }
}

#[test]
fn a_reader_with_room_for_one_fact_pauses_its_link_inside_a_run_of_batches() {
    let mut options = sending_once(Options::default());
    options.batches = true;
    assert_eq!(run(1371, &options).broken, []);
}

#[test]
fn tracing_does_not_change_a_run() {
    let mut options = Options::default();
    options.trace = true;
    for seed in 0..60 {
        let outcome = run(seed, &options);
        assert_eq!(outcome.trace, run(seed, &Options::default()).trace);
        let lines = outcome.lines.iter();
        assert!(lines.clone().count() > 20);
        for line in lines {
            assert!(line.len() > 24 && !line.ends_with(' '), "{line:?}");
        }
        let counted = outcome.tally.lines();
        let absent = outcome.tally.absent();
        let zeros = counted.iter().filter(|(_, _, count)| *count == 0).count();
        assert!(absent.len() <= zeros && zeros < counted.len());
    }
}

#[test]
fn shrinks_a_failing_run() {
    let options = with(Sabotage::DeliverTwice);
    let seed = caught(Sabotage::DeliverTwice, &["once"]);
    let short = shrink(seed, &options, 200).expect("it fails");
    let left = short.outcome.acts - short.without.len();
    assert!(left <= 3, "{left} acts are left of {}", short.outcome.acts);
    assert!(
        short
            .outcome
            .broken
            .iter()
            .any(|broken| broken.rule == "once")
    );
    assert!(!short.outcome.lines.is_empty());
    assert!(
        shrink(seed, &Options::default(), 10).is_none(),
        "the seed passes without the bug"
    );
}
