//! The rules about views over time, submissions, refusals, calls and jobs. A driver cannot break
//! them, so each test forges the journals of a faulty node or station, and of a right one.

mod calls;
mod jobs;
mod refusals;
mod submissions;
mod views;

use tidings::crypto::SecretKey;
use tidings::internal::checker::{Checker, Entry, Fact, Fault, Journal, Run, World};
use tidings::{Duration, Instant, NodeId, Now, RealmId, SequenceId, WallMs};

const TOPIC: &str = "demo/litres";

/// A checker for a station and two members of a kept realm. Times are seconds since the start.
struct Scene {
    checker: Checker,
    station: Run,
    pump: Run,
    desk: Run,
}

fn id(name: &str) -> NodeId {
    SecretKey::from_seed([name.as_bytes()[0]; 32]).node_id()
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

fn date(seconds: u64) -> WallMs {
    WallMs::new(1_790_000_000_000 + 1000 * seconds)
}

/// The fact of the pump with this number, whose payload is that number too.
fn fact(seq: u64, seconds: u64) -> Fact {
    Fact {
        realm: realm(),
        of: SequenceId {
            publisher: id("pump"),
            topic: TOPIC.into(),
            epoch: date(0).as_millis(),
        },
        seq,
        date: date(seconds),
        ttl_ms: None,
        is_anycast: false,
        payload: seq,
    }
}

impl Scene {
    fn new() -> Self {
        let mut world = World::new(date(0));
        for name in ["station", "pump", "desk", "guest"] {
            world.set_name(id(name), name);
        }
        world.add_station(id("station"));
        world.keep(realm(), Duration::MAX);
        world.invite(date(0), realm(), id("pump"));
        world.invite(date(0), realm(), id("desk"));
        let mut checker = Checker::new(world);
        let [station, pump, desk] = ["station", "pump", "desk"].map(|it| checker.start_run(id(it)));
        Self {
            checker,
            station,
            pump,
            desk,
        }
    }

    fn write(&mut self, run: Run, seconds: u64, entries: impl IntoIterator<Item = Entry>) {
        let now = Now::new(Instant::ORIGIN, date(seconds));
        let journal = Journal {
            run: Some(run),
            entries: entries.into_iter().map(|entry| (now, entry)).collect(),
        };
        self.checker.read_journal(journal, &|now| now.wall);
    }

    fn outage(&mut self, from: u64, to: u64) {
        let world = &mut self.checker.world;
        let outage = world.begin_fault(date(from), Fault::Outage, "a link is cut".into());
        world.end_fault(date(to), outage);
    }

    /// The messages about one rule, after a day.
    fn verdict(&self, rule: u8) -> String {
        let found = self.checker.check_settled(date(86_400), &[]).into_iter();
        found
            .filter(|it| it.rule == rule)
            .map(|it| it.text)
            .collect()
    }
}

#[track_caller]
fn assert_says(message: &str, part: &str) {
    assert!(message.contains(part), "{part:?} is not in {message:?}");
}
