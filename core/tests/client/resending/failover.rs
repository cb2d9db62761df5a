//! With several stations, no new publication overtakes an unanswered one on any link.

use std::collections::BTreeSet;

use tidings::{Rng, Seed};

use super::*;

fn connected_to(stations: usize, copies: usize, window_size: usize) -> Publisher {
    let adjust = |config: ClientConfig| config.limits(window(window_size));
    let mut publisher = Publisher::new(|config| adjust(config).replication_factor(copies));
    (0..stations).for_each(|station| publisher.connect(station));
    publisher
}

#[test]
fn a_station_that_joins_first_gets_what_the_other_has_not_answered() {
    let mut publisher = connected_to(1, 2, 64);
    publisher.publish(3);
    assert_eq!(publisher.sent(0), [1, 2, 3]);
    publisher.answer(0, 1, None);
    publisher.connect(1);
    publisher.publish(1);
    assert_eq!(publisher.sent(1), [2, 3, 4]);
}

#[test]
fn a_burst_keeps_to_the_same_stations() {
    let mut publisher = connected_to(3, 2, 64);
    publisher.publish(4);
    let sent = [0, 1, 2].map(|station| publisher.sent(station));
    assert_eq!(sent, [vec![1, 2, 3, 4], vec![1, 2, 3, 4], vec![]]);
}

#[test]
fn a_silent_station_is_replaced_although_its_window_is_full() {
    let mut publisher = connected_to(2, 1, 2);
    publisher.publish(2);
    assert_eq!(publisher.sent(0), [1, 2]);
    publisher.wait(4999);
    assert_eq!(publisher.sent(1), NONE);
    publisher.wait(1);
    assert_eq!(publisher.sent(1), [1, 2]);
    // The first station does not regain its place by answering.
    publisher.answer(1, 2, None);
    publisher.answer(0, 2, None);
    publisher.publish(1);
    assert_eq!((publisher.sent(0), publisher.sent(1)), (vec![], vec![3]));
}

#[test]
fn stations_that_all_refuse_are_tried_in_turn() {
    let mut publisher = connected_to(2, 1, 64);
    publisher.publish(1);
    for _ in 0..3 {
        for station in 0..2 {
            assert_eq!(publisher.sent(station), [1]);
            publisher.answer(station, 1, Some(Draining));
        }
        publisher.wait(500);
    }
}

/// What the stations have of one sequence.
#[derive(Default)]
struct Stations {
    accepted: BTreeSet<u64>,
    /// Whether each station refuses what it reads next. A fence does so until the number returns.
    fences: [Option<u64>; 3],
}

impl Stations {
    /// Answers a station's oldest request, and checks that it accepts no number out of order.
    fn answer(&mut self, publisher: &mut Publisher, station: usize, is_draining: bool) {
        publisher.sent(station);
        let Some(&(_, seq, _)) = publisher.requests[station].first() else {
            return;
        };
        let refuses = is_draining || self.fences[station].is_some_and(|highest| seq > highest);
        self.fences[station] = refuses.then_some(seq);
        if !refuses {
            self.accepted.insert(seq);
            assert_eq!(self.accepted.last(), Some(&(self.accepted.len() as u64)));
        }
        publisher.answer(station, 1, refuses.then_some(Draining));
    }
}

fn play(rng: &mut Rng) {
    let copies = 1 + rng.below(2) as usize;
    let mut publisher = connected_to(1, copies, 1 + rng.below(8) as usize);
    let (mut stations, mut published) = (Stations::default(), 0);
    // The run ends long before the client stops resending.
    while publisher.ms < 24_000 {
        let station = rng.below(3) as usize;
        match (rng.below(40), publisher.links[station].is_some()) {
            (0, true) => {
                publisher.cut(station);
                stations.fences[station] = None;
            }
            (1..4, false) => publisher.connect(station),
            (4, _) => publisher.wait(rng.between(1, 6000)),
            (5..20, _) => published += u64::from(publisher.request(on(TOPIC)).is_ok()),
            (choice @ 20.., true) => stations.answer(&mut publisher, station, choice == 20),
            _ => {}
        }
    }
    assert!(published > 0);
}

#[test]
fn no_station_accepts_a_publication_before_all_earlier_ones_are_accepted() {
    (0..200).for_each(|seed| play(&mut Seed::new([seed; 32]).fork("failover")));
}
