//! Stories: a realm's users and accidents in any order, between real processes.
//!
//! A *story* has a layout and a list of steps from the manual, which `draw` takes from a seed.
//! `world` plays the steps, and `model` says what must then hold, without any code of the product.
//! `checks` compares the two. A story that fails is shrunk, and printed as shell commands.
//!
//! | Variable | Meaning |
//! |---|---|
//! | `TIDINGS_STORY_SEED` | The first seed. By default it comes from the clock. |
//! | `TIDINGS_STORY_COUNT` | The least number of stories. Default: 1. |
//! | `TIDINGS_STORY_SECONDS` | For how long further stories begin. Default: 0. |
//! | `TIDINGS_STORY_THREADS` | How many stories run at a time. Default: 4. |
//! | `TIDINGS_STORY_SHRINK` | How often a failed story may be played again. Default: 20. |
//! | `TIDINGS_STORY_RELEASE` | The command of a release, on which some stories then begin |
//! | `TIDINGS_STORY_COMMAND` | A replacement for the command |
//! | `TIDINGS_STORY_VIEW` | A replacement for the example `settings` |

mod checks;
mod draw;
mod hosts;
mod layouts;
mod model;
mod promises;
mod shell;
mod world;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use self::draw::Step::{self, *};
use self::draw::{Aftermath, Mishap, Story};
use self::layouts::{Alone, Backbone, Layout, Mesh, RELAY};
use self::shell::Shell;
use self::world::World;
use crate::common::raw_publisher::wall;
use crate::common::setting;

/// Why a story has failed. The text begins with the name of the check, or with `step`.
type Outcome<T = ()> = Result<T, String>;

/// Returns the failure, and the commands that have led to it.
fn play(story: &Story) -> Result<(), (String, String)> {
    let Some(mut shell) = Shell::new(story.layout.has_nats()) else {
        return Ok(());
    };
    // NATS ignores a shifted clock.
    if !story.layout.has_nats() && !shell.use_shifted_clock() {
        return Ok(());
    }
    let outcome = catch_unwind(AssertUnwindSafe(|| World::play(&shell, story)));
    let outcome = outcome.unwrap_or_else(|_| Err("step: a helper has panicked".into()));
    outcome.map_err(|why| (why, shell.transcript()))
}

/// Plays a story. If it fails, this leaves out the steps without which it fails the same check.
fn tell(mut story: Story) -> Outcome {
    let Err(mut failure) = play(&story) else {
        return Ok(());
    };
    let check = |why: &str| why.split(':').next().unwrap_or_default().to_owned();
    let attempts = setting("TIDINGS_STORY_SHRINK", 20) as usize;
    for index in (0..story.steps.len()).rev().take(attempts) {
        let mut shorter = story.clone();
        shorter.steps.remove(index);
        match play(&shorter) {
            Err(again) if check(&again.0) == check(&failure.0) => {
                (story, failure) = (shorter, again)
            }
            _ => {}
        }
    }
    let (why, commands) = failure;
    Err(format!(
        "{story:?}\n{why}\n\nto replay it in an empty folder:\n\n{commands}"
    ))
}

#[track_caller]
fn holds(layout: &'static dyn Layout, steps: &[Step]) {
    let story = Story {
        layout,
        begins_on_release: false,
        steps: steps.to_vec(),
    };
    tell(story).unwrap_or_else(|failure| panic!("{failure}"));
}

const fn set(writer: usize, station: usize) -> Step {
    Write {
        writer,
        topic: 0,
        station,
        clears: false,
    }
}

const fn lose_nats(aftermath: Aftermath) -> Step {
    LoseNats {
        age: 0,
        aftermath,
        mishap: Mishap::Nothing,
    }
}

#[test]
#[ignore = "the stage `stories` plays it"]
fn a_view_reports_the_restore_of_its_one_host() {
    let restore = Restore { host: 0, age: 0 };
    holds(&Alone, &[Report(0), Check, BackUp(0), set(1, 0), restore]);
}

#[test]
#[ignore = "the stage `stories` plays it"]
fn a_restored_home_lists_all_who_get_keys_behind_its_relay() {
    let restore = Restore { host: 0, age: 0 };
    holds(&RELAY, &[Report(0), Grow, BackUp(0), Invite, restore]);
}

#[test]
#[ignore = "the stage `stories` plays it"]
fn a_mesh_agrees_on_a_setting_that_changed_while_one_station_was_away() {
    let away = |host| Stop { host, days: 0 };
    // The station of the earlier write returns last.
    let steps = [Grow, away(2), set(0, 1), set(1, 0), away(1), Start(2)];
    holds(&Mesh, &steps);
}

#[test]
#[ignore = "the stage `stories` plays it"]
fn a_backup_from_before_jetstream_leaves_a_gap() {
    let lose = lose_nats(Aftermath::Restarted);
    holds(&Backbone, &[Report(0), BackUp(0), Grow, Report(1), lose]);
}

#[test]
#[ignore = "the stage `stories` plays it"]
fn a_backup_without_nats_keeps_its_revocations() {
    let lose = lose_nats(Aftermath::Replaced);
    let steps = [
        Invite,
        Grow,
        BackUp(0),
        BackUp(1),
        Revoke(0),
        BackUpWithoutNats,
        lose,
    ];
    holds(&Backbone, &steps);
}

#[test]
#[ignore = "the stage `stories` plays it"]
fn a_sensor_that_goes_on_reporting_does_not_prevent_a_restore() {
    let lose = lose_nats(Aftermath::Running);
    holds(&Backbone, &[Grow, Report(0), BackUp(0), lose]);
}

#[test]
#[ignore = "the stage `many_stories` plays them"]
fn drawn_stories_hold() {
    let first = setting("TIDINGS_STORY_SEED", wall());
    let end = Instant::now() + Duration::from_secs(setting("TIDINGS_STORY_SECONDS", 0));
    let (next, results) = (AtomicU64::new(first), Mutex::new(BTreeMap::new()));
    let tell_next = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed - first >= setting("TIDINGS_STORY_COUNT", 1) && Instant::now() >= end {
                return;
            }
            let (story, began) = (draw::story(seed), Instant::now());
            let (layout, outcome) = (story.layout, tell(story));
            let verdict = outcome.as_ref().err().map_or("holds", String::as_str);
            println!(
                "seed {seed}, {layout:?}, {} s: {verdict}",
                began.elapsed().as_secs()
            );
            results.lock().unwrap().insert(seed, outcome.is_ok());
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..setting("TIDINGS_STORY_THREADS", 4) {
            scope.spawn(tell_next);
        }
    });
    let results = results.into_inner().unwrap();
    let failed = Vec::from_iter(results.iter().filter(|(_, holds)| !**holds).map(|it| it.0));
    println!("{} stories", results.len());
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}
