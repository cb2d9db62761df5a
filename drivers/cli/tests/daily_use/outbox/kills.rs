//! Publishers die at seeded moments. Each fact whose call has returned arrives once and in order.

use std::collections::BTreeMap;
use std::thread::{self, sleep};
use std::time::Duration;

use tidings::{Rng, Seed};
use tidings_faults::relay::Frozen;

use super::{Realm, kill};
use crate::common::{example, setting};
use crate::daily_use::site::Process;

/// More lines than a run stores before it is killed.
const LINES: u64 = 2000;

impl Realm {
    /// Starts the example `sensor` with lines of the form `WRITER RUN NUMBER`.
    pub(super) fn sensor(&self, environment: &str, config: &str, writer: u8, run: u64) -> Process {
        let program = example("sensor").display().to_string();
        let lines =
            String::from_iter((0..LINES).map(|number| format!("{writer} {run} {number}\n")));
        let line = format!("env {environment} {program} pump/{config}.toml");
        self.site.shell(&line).feed(lines)
    }
}

/// Asserts that `received` has each line that was `stored`, and each writer's lines in order.
#[track_caller]
pub(super) fn assert_once_and_in_order(stored: &str, received: &str) {
    let parse = |line: &str| {
        let mut words = line.split(' ').map(|word| word.parse::<u64>().unwrap());
        [(); 3].map(|()| words.next().unwrap())
    };
    let (mut last_run, mut counts) = (BTreeMap::new(), BTreeMap::new());
    for [writer, run, number] in received.lines().filter(|line| *line != "end").map(parse) {
        assert!(
            last_run.insert(writer, run) <= Some(run),
            "run {run} of {writer} is late"
        );
        let count = counts.entry((writer, run)).or_insert(0);
        assert_eq!(number, *count, "in run {run} of {writer}");
        *count += 1;
    }
    let stored = Vec::from_iter(stored.lines().map(|line| parse(&line["stored ".len()..])));
    for [writer, run, number] in &stored {
        let count = counts.get(&(*writer, *run));
        assert!(
            count > Some(number),
            "{number} of run {run} of {writer} is lost"
        );
    }
    assert!(!stored.is_empty());
    println!(
        "{} calls returned, {} lines arrived",
        stored.len(),
        received.lines().count()
    );
}

/// Runs a sensor until a seeded moment, and returns what it has reported as stored.
fn run_and_kill(realm: &Realm, rng: &mut Rng, writer: u8, run: u64) -> String {
    let config = ["node", "relayed", "relayed", "offline"][rng.below(4) as usize];
    let mut sensor = realm.sensor("", config, writer, run);
    // The others die while they open the folder.
    if rng.below(5) > 0 {
        sensor = sensor.awaits("stored");
    }
    sleep(Duration::from_millis(rng.below(80)));
    if writer == 0 {
        realm
            .relay
            .freeze([Frozen::Neither, Frozen::Answers, Frozen::Both][rng.below(3) as usize]);
    }
    sleep(Duration::from_millis(rng.below(30)));
    let out = kill(sensor).out();
    if writer == 0 {
        realm.relay.reset();
    }
    out[..out.rfind('\n').map_or(0, |end| end + 1)].to_owned()
}

fn kill_writers(writers: u8) {
    let Some(realm) = Realm::start() else { return };
    let runs = setting("TIDINGS_OUTBOX_KILLS", 40) / u64::from(writers);
    let reader = realm.read("demo/acme/**", "").awaits("carried by");
    let mut minutes = 0;
    let stored = thread::scope(|scope| {
        let mut minutes = Some(&mut minutes);
        let threads = Vec::from_iter((0..writers).map(|writer| {
            let (realm, mut minutes) = (&realm, minutes.take());
            let mut rng = Seed::new([writer; 32]).fork("kills");
            scope.spawn(move || {
                String::from_iter((0..runs).map(|run| {
                    if let Some(minutes) = minutes.as_mut().filter(|_| rng.below(4) == 0) {
                        **minutes += [4, 12, 16, 3 * 24 * 60][rng.below(4) as usize];
                        realm.site.shift(&format!("+{minutes}m"));
                    }
                    run_and_kill(realm, &mut rng, writer, run)
                }))
            })
        }));
        String::from_iter(threads.into_iter().map(|thread| thread.join().unwrap()))
    });
    // No signature is then too old to be sent and too young to be replaced.
    realm.site.shift(&format!("+{}m", minutes + 20));
    let last = realm.publish("node", "-m end --wait 1m").exits(0);
    let logs = format!("{}the log of up:\n{}", last.err(), realm.up.err());
    assert_eq!(realm.status()["waiting"], 0, "{logs}");
    let received = reader.awaits("\nend\n").stops("-TERM", 0).out();
    assert_once_and_in_order(&stored, &received);
    assert!(realm.history() == received);
}

#[test]
#[ignore = "slow"]
fn kills_outages_and_days_between_them_lose_nothing() {
    kill_writers(1);
}

#[test]
#[ignore = "slow"]
fn eight_processes_share_an_outbox_through_kills() {
    kill_writers(8);
}
