//! Falsifies records that pass. A fact that is owed never vanishes unnoticed, and no invented
//! notice of a limit can take its place.

use tidings::code::DropReason;
use tidings::endpoint::Step;
use tidings::internal::checker::{Fact, Forgery, falsify};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Item, Notice, Publish, RealmId, SubscriptionId};

use super::excuses::{dropped, lagged, resynced};
use super::{MINUTE, SECOND, TOPIC, request};

type Forge = fn(&Fact) -> Option<Notice>;

const VANISHES: Forge = |_| None;
const FORGES: [(&str, Forge); 6] = [
    ("nothing", VANISHES),
    ("bytes_full", |it| Some(dropped(it, DropReason::BytesFull))),
    ("dedup_full", |it| Some(dropped(it, DropReason::DedupFull))),
    ("lanes_full", |it| Some(dropped(it, DropReason::LanesFull))),
    ("lagged", |it| Some(lagged(it))),
    ("resynced", |it| Some(resynced(it))),
];

/// A pump, and a desk whose reader keeps a position.
struct Plant {
    bed: Testbed,
    pump: Host,
    desk: Host,
    reader: SubscriptionId,
}

impl Plant {
    fn new(stations: usize) -> Self {
        let mut bed = Testbed::new(Setup::private("demo/acme").stations(stations));
        let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
        let read = bed.with(desk, |node, now| {
            node.read_with(now, request(TOPIC).committing())
        });
        bed.run_for(SECOND);
        Self {
            bed,
            pump,
            desk,
            reader: read.unwrap(),
        }
    }

    fn publish(&mut self, ttl: Option<Duration>) {
        let mut request = Publish::new(RealmId::of_name("demo"), TOPIC, &0).unwrap();
        if let Some(ttl) = ttl {
            request = request.ttl(ttl);
        }
        let submitted = (self.bed).with(self.pump, |node, now| node.submit_with(now, request));
        submitted.unwrap();
    }

    fn commit(&mut self) {
        let committed = self.bed.with(self.desk, |node, _| node.commit(self.reader));
        committed.unwrap();
    }

    fn restart_desk(&mut self, keeps_position: bool) {
        self.bed.restart(self.desk);
        let mut request = request(TOPIC).committing();
        if keeps_position {
            let position = self.bed.position(self.desk, self.reader).unwrap();
            request = request.resume_from(&position).unwrap();
        }
        let read = (self.bed).with(self.desk, |node, now| node.read_with(now, request));
        self.reader = read.unwrap();
    }

    fn falsify(&mut self, forge: Forge) -> Vec<Forgery> {
        self.bed.run_until(20 * MINUTE, |bed| bed.is_settled());
        falsify(&mut self.bed, &forge).unwrap()
    }

    /// The rules that are broken if the only fact vanishes.
    fn rules_without_its_fact(mut self) -> Vec<u8> {
        let [forgery] = self.falsify(VANISHES).try_into().unwrap();
        forgery.rules
    }
}

#[test]
fn every_forgery_of_a_run_with_faults_and_crashes_fails() {
    for seed in 0..4 {
        let mut plant = Plant::new(1 + seed as usize % 2);
        plant.bed.start_faults(seed);
        for round in 1..=16 {
            plant.publish(None);
            plant.bed.run_for(4 * SECOND);
            match round % 8 {
                2 | 7 => plant.commit(),
                4 => plant.restart_desk(true),
                6 => plant.bed.restart(plant.pump),
                _ => {}
            }
        }
        plant.bed.stop_faults();
        for (name, forge) in FORGES {
            let forgeries = plant.falsify(forge);
            assert!(
                forgeries.len() >= 8,
                "too few facts arrive with seed {seed}"
            );
            let mut passed = forgeries.iter().filter(|it| it.rules.is_empty());
            let unnoticed = passed.find(|it| is_owed(&plant, &it.fact));
            assert!(unnoticed.is_none(), "seed {seed}, {name}: {unnoticed:?}");
        }
    }
}

/// A fact is not owed if the desk has got a gap for its time.
fn is_owed(plant: &Plant, fact: &Fact) -> bool {
    let is_in_gap = |step: &Step<'_>| match step {
        Step::Item(_, Item::Notice(notice)) => {
            matches!(**notice, Notice::Gap { from, to, .. } if (from..=to).contains(&fact.date))
        }
        _ => false,
    };
    !plant.bed.steps(plant.desk).iter().any(is_in_gap)
}

#[test]
fn a_fact_is_owed_to_a_live_reader_even_if_it_has_expired_by_the_check() {
    let rules = |is_live: bool| {
        let mut plant = Plant::new(1);
        plant.publish(Some(10 * SECOND));
        if !is_live {
            plant.bed.cut(plant.desk);
        }
        plant.bed.run_for(6 * MINUTE);
        plant.bed.restore(plant.desk);
        plant.rules_without_its_fact()
    };
    assert_eq!((rules(true), rules(false)), (vec![6], vec![]));
}

#[test]
fn a_reader_that_ends_was_owed_what_was_overdue_by_then() {
    let ends: [fn(&mut Plant); 3] = [
        |plant| plant.bed.revoke(plant.desk),
        |plant| plant.restart_desk(false),
        |plant| (plant.bed).with(plant.desk, |node, now| node.stop_reading(now, plant.reader)),
    ];
    for end in ends {
        let rules = |time| {
            let mut plant = Plant::new(1);
            plant.publish(None);
            plant.bed.run_for(time);
            end(&mut plant);
            plant.rules_without_its_fact()
        };
        assert_eq!((rules(MINUTE), rules(SECOND)), (vec![6], vec![]));
    }
}
