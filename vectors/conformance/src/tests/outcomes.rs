//! Which links a publication is sent on, and when and how its ticket settles.

mod publishers;

use tidings::code::PublishRefusal;
use tidings::{ClientConfig, ClientLimits, Outcome, Publish, PublisherId, Refusal, Ticket};

use crate::entry::{START, at, key};
use crate::peer;
use crate::publish_rig::{Rig, TOPIC, Written, realm, request};

impl Rig {
    fn disconnected(config: ClientConfig, stations: u8) -> Self {
        Self::new(config, stations, at(0)).unwrap()
    }

    fn connected(config: ClientConfig, stations: u8) -> Self {
        let mut rig = Self::disconnected(config, stations);
        (0..stations).for_each(|station| rig.up(station).unwrap());
        rig
    }

    fn publish(&mut self, request: Publish) -> Result<Ticket, Refusal> {
        let result = self.call(|client, now| client.publish(now, request));
        result.unwrap().map_err(|refused| refused.reason)
    }

    fn cancel(&mut self, ticket: Ticket) -> bool {
        let result = self.call(|client, now| client.cancel(now, ticket));
        result.unwrap().is_ok()
    }

    fn cancel_publisher(&mut self, id: PublisherId) -> bool {
        let result = self.call(|client, now| client.cancel_publisher(now, id));
        result.unwrap().is_ok()
    }

    fn end_publisher(&mut self, id: PublisherId) -> bool {
        let result = self.call(|client, now| client.end_publisher(now, id));
        result.unwrap().is_ok()
    }
}

fn routed(subscribers: u64) -> Outcome {
    Outcome::Routed { subscribers }
}

fn refused() -> Outcome {
    Outcome::Refused(PublishRefusal::DedupFull)
}

fn config() -> ClientConfig {
    peer::config(key(1))
}

fn limited(change: impl FnOnce(&mut ClientLimits)) -> ClientConfig {
    let mut limits = ClientLimits::default();
    change(&mut limits);
    config().limits(limits)
}

/// The station and sequence number of each write.
fn writes(written: &[Written]) -> Vec<(u8, u64)> {
    written.iter().map(|one| (one.station, one.seq)).collect()
}

#[test]
fn a_ticket_settles_once_after_every_station_has_answered() {
    let mut rig = Rig::connected(config(), 2);
    let ticket = rig.publish(request(1)).expect("room");
    let written = rig.take_written();
    assert_eq!(writes(&written), [(0, 1), (1, 1)]);
    assert_eq!(rig.progress[&ticket], 2, "both transports took it");
    rig.answer(1, written[1].id, routed(3)).unwrap();
    assert_eq!(rig.settled, [], "one has not answered");
    rig.answer(0, written[0].id, Outcome::NoSubscriber).unwrap();
    assert_eq!(rig.settled, [(ticket, routed(3))]);
    // No later event settles the ticket again.
    rig.answer(0, written[0].id, refused()).unwrap();
    assert!(!rig.cancel(ticket), "already finished");
    rig.advance_to(6000).unwrap();
    rig.down(1).unwrap();
    rig.call(tidings::Client::close).unwrap();
    assert_eq!(rig.settled.len(), 1);
}

#[test]
fn the_best_answer_wins_in_any_order() {
    let answers = [refused(), Outcome::NoSubscriber, routed(1), routed(2)];
    for (least, worse) in answers.iter().enumerate() {
        for better in &answers[least..] {
            for (first, second) in [(worse, better), (better, worse)] {
                let mut rig = Rig::connected(config(), 2);
                let ticket = rig.publish(request(1)).expect("room");
                let written = rig.take_written();
                rig.answer(0, written[0].id, *first).unwrap();
                rig.answer(1, written[1].id, *second).unwrap();
                assert_eq!(rig.settled, [(ticket, *better)], "{first:?}, {second:?}");
            }
        }
    }
}

#[test]
fn a_ticket_settles_after_five_seconds_with_the_best_answer_so_far() {
    for (known, outcome) in [
        (None, Outcome::Unknown),
        (Some(refused()), refused()),
        (Some(Outcome::NoSubscriber), Outcome::NoSubscriber),
        (Some(routed(1)), routed(1)),
    ] {
        let mut rig = Rig::connected(config(), 2);
        rig.advance_to(100).unwrap();
        let ticket = rig.publish(request(1)).expect("room");
        let written = rig.take_written();
        if let Some(known) = known {
            rig.answer(0, written[0].id, known).unwrap();
        }
        rig.advance_to(5099).unwrap();
        assert_eq!(rig.settled, [], "before the deadline");
        rig.advance_to(5100).unwrap();
        assert_eq!(rig.settled, [(ticket, outcome)]);
        // A late answer only frees the window.
        rig.answer(1, written[1].id, routed(9)).unwrap();
        assert_eq!(rig.settled.len(), 1);
    }
}

#[test]
fn a_lost_link_is_replaced_and_the_same_bytes_are_sent() {
    let mut rig = Rig::disconnected(config(), 4);
    rig.up(0).unwrap();
    rig.up(1).unwrap();
    let ticket = rig.publish(request(1)).expect("room");
    rig.advance_to(1000).unwrap();
    rig.up(2).unwrap();
    assert_eq!(writes(&rig.written), [(0, 1), (1, 1)], "two are enough");
    rig.down(0).unwrap();
    assert_eq!(writes(&rig.written), [(0, 1), (1, 1), (2, 1)]);
    // The next replacement connects one second before the deadline.
    rig.down(1).unwrap();
    rig.advance_to(4000).unwrap();
    rig.up(3).unwrap();
    assert_eq!(writes(&rig.written)[3..], [(3, 1)]);
    let first = &rig.written[0].object;
    assert!(rig.written.iter().all(|one| one.object == *first));
    let (two, three) = (rig.written[2].id, rig.written[3].id);
    rig.answer(2, two, Outcome::NoSubscriber).unwrap();
    rig.answer(3, three, routed(1)).unwrap();
    assert_eq!(rig.settled, [(ticket, routed(1))]);
    // All copies shared one sequence number.
    rig.publish(request(2)).expect("room");
    assert_eq!(rig.written.last().map(|one| one.seq), Some(2));
}

#[test]
fn a_lost_link_is_not_replaced_after_the_deadline() {
    let mut rig = Rig::disconnected(config(), 2);
    rig.up(0).unwrap();
    let ticket = rig.publish(request(1)).expect("room");
    rig.down(0).unwrap();
    rig.advance_to(5000).unwrap();
    assert_eq!(rig.settled, [(ticket, Outcome::Unknown)]);
    rig.up(1).unwrap();
    assert_eq!(writes(&rig.take_written()), [(0, 1)]);
}

#[test]
fn only_an_unaccepted_publication_waits_for_a_replacement_link() {
    for (answer, waits) in [
        (routed(1), false),
        (Outcome::NoSubscriber, false),
        (refused(), true),
    ] {
        let mut rig = Rig::connected(config(), 2);
        let ticket = rig.publish(request(1)).expect("room");
        let written = rig.take_written();
        rig.down(1).unwrap();
        rig.answer(0, written[0].id, answer).unwrap();
        assert_eq!(rig.settled.is_empty(), waits, "{answer:?}");
        rig.advance_to(5000).unwrap();
        assert_eq!(rig.settled, [(ticket, answer)]);
    }
}

#[test]
fn a_publication_is_resent_as_soon_as_a_window_has_room() {
    let small = limited(|limits| limits.publish_window = 1);
    let mut rig = Rig::connected(small.replication_factor(1), 2);
    let first = rig.publish(request(1)).expect("room at one");
    let second = rig.publish(request(2)).expect("room at the other");
    let written = rig.take_written();
    assert_eq!(writes(&written), [(0, 1), (1, 2)]);
    rig.down(0).unwrap();
    assert_eq!(rig.written, [], "the other is full");
    rig.answer(1, written[1].id, routed(1)).unwrap();
    assert_eq!(writes(&rig.written), [(1, 1)], "the same number");
    assert_eq!(rig.written[0].object, written[0].object, "the same bytes");
    let id = rig.written[0].id;
    rig.answer(1, id, routed(2)).unwrap();
    assert_eq!(rig.settled, [(second, routed(1)), (first, routed(2))]);
}

#[test]
fn no_station_means_no_link_and_would_block_means_no_room() {
    let small = limited(|limits| limits.publish_window = 2);
    let mut rig = Rig::disconnected(small, 3);
    assert_eq!(rig.publish(request(0)), Err(Refusal::NoStation));
    // One link up: one with room is enough, and none is too few.
    rig.up(0).unwrap();
    rig.publish(request(1)).expect("one of one");
    rig.publish(request(2)).expect("one of one");
    assert_eq!(rig.publish(request(0)), Err(Refusal::WouldBlock));
    // Two links up, one of them with room: two are wanted.
    rig.up(1).unwrap();
    assert_eq!(rig.publish(request(0)), Err(Refusal::WouldBlock));
    // Three up, two of them with room.
    rig.up(2).unwrap();
    rig.publish(request(3)).expect("two of three");
    assert_eq!(writes(&rig.take_written())[2..], [(1, 3), (2, 3)]);
    // Full links that end are no longer counted as up.
    rig.down(0).unwrap();
    rig.down(1).unwrap();
    let moved = rig.take_written();
    assert_eq!(writes(&moved), [(1, 1), (2, 2)], "the other two had room");
    assert_eq!(rig.publish(request(0)), Err(Refusal::WouldBlock));
    rig.answer(2, moved[1].id, routed(1)).unwrap();
    let moved = rig.take_written();
    assert_eq!(writes(&moved), [(2, 1)], "its second link ended too");
    assert_eq!(rig.publish(request(0)), Err(Refusal::WouldBlock));
    rig.answer(2, moved[0].id, routed(1)).unwrap();
    rig.publish(request(4)).expect("one of one");
    rig.down(2).unwrap();
    assert_eq!(rig.publish(request(0)), Err(Refusal::NoStation));
}

#[test]
fn a_refused_call_uses_no_number_but_a_refused_publication_does() {
    let tiny = limited(|limits| limits.publish_window = 1);
    let mut rig = Rig::connected(tiny.replication_factor(1), 1);
    rig.publish(request(1)).expect("room");
    let epoch = rig.written[0].epoch;
    let id = rig.written[0].id;
    assert_eq!(rig.publish(request(0)), Err(Refusal::WouldBlock));
    rig.answer(0, id, refused()).unwrap();
    let long = Publish::new(realm(), TOPIC, &"x".repeat(1 << 20)).expect("a payload");
    assert!(matches!(rig.publish(long), Err(Refusal::TooLarge { .. })));
    let bad = Publish::raw(realm(), TOPIC, vec![0xff]);
    assert!(matches!(rig.publish(bad), Err(Refusal::BadPayload(_))));
    let sleepy = request(0).ttl(tidings::Duration::from_secs(3601));
    assert_eq!(rig.publish(sleepy), Err(Refusal::TtlTooLong));
    rig.publish(request(2)).expect("room");
    let last = rig.written.last().expect("written");
    assert_eq!(
        (last.epoch, last.seq),
        (epoch, 2),
        "the first one's is used"
    );
}

#[test]
fn anycast_is_never_sent_on_a_second_link() {
    let mut rig = Rig::connected(config(), 3);
    let lost = rig.publish(request(1).one()).expect("room");
    assert_eq!(writes(&rig.written), [(0, 1)]);
    rig.down(0).unwrap();
    assert_eq!(rig.settled, [(lost, Outcome::Unknown)], "at once");
    assert_eq!(rig.written.len(), 1, "not tried again in silence");
    let second = rig.publish(request(2).one()).expect("room");
    let (station, id) = (rig.written[1].station, rig.written[1].id);
    rig.answer(station, id, routed(1)).unwrap();
    assert_eq!(rig.settled[1], (second, routed(1)));
}

#[test]
fn a_publication_settled_before_its_write_is_never_sent() {
    let small = limited(|limits| limits.publish_window = 1);
    let mut rig = Rig::connected(small.replication_factor(1), 1);
    rig.stall(0, true).unwrap();
    let ticket = rig.publish(request(1)).expect("room");
    assert_eq!(rig.publish(request(2)), Err(Refusal::WouldBlock));
    assert!(rig.cancel(ticket));
    let late = rig.publish(request(2)).expect("its place is free");
    rig.advance_to(5000).unwrap();
    assert_eq!(
        rig.settled,
        [(ticket, Outcome::Cancelled), (late, Outcome::Unknown)]
    );
    let third = rig.publish(request(3)).expect("room again");
    rig.stall(0, false).unwrap();
    assert_eq!(writes(&rig.written), [(0, 3)], "numbers stay used");
    assert_eq!(rig.progress.keys().copied().collect::<Vec<_>>(), [third]);
}

#[test]
fn closing_settles_each_open_ticket_once() {
    let mut rig = Rig::connected(config(), 2);
    let answered = rig.publish(request(1)).expect("room");
    let unknown = rig.publish(request(2)).expect("room");
    let written = rig.take_written();
    rig.answer(0, written[0].id, routed(1)).unwrap();
    rig.call(tidings::Client::close).unwrap();
    let mut settled = rig.settled.clone();
    settled.sort_by_key(|(ticket, _)| *ticket);
    assert_eq!(
        settled,
        [(answered, routed(1)), (unknown, Outcome::Unknown)]
    );
    assert_eq!(rig.publish(request(3)), Err(Refusal::Closed));
}

#[test]
fn publishing_waits_until_the_epoch_is_persisted() {
    let mut rig = Rig::connected(config().keep_epochs(true).last_epoch(7), 1);
    let Err(Refusal::EpochNotKept { epoch }) = rig.publish(request(1)) else {
        panic!("nothing is kept");
    };
    assert_eq!(epoch, START * 1000);
    assert_eq!(rig.client.last_epoch(), 7, "it was not used");
    rig.client.epochs_kept(epoch - 1);
    assert!(rig.publish(request(1)).is_err());
    rig.client.epochs_kept(epoch);
    rig.publish(request(1)).expect("it is kept");
    rig.advance_to(10).unwrap();
    rig.publish(request(2)).expect("the same epoch");
    let numbers: Vec<_> = rig.written.iter().map(|one| (one.epoch, one.seq)).collect();
    assert_eq!(numbers, [(epoch, 1), (epoch, 2)]);
    let other = Publish::new(realm(), "weather/acme/app/days/other_v1", &1).expect("a number");
    let Err(Refusal::EpochNotKept { epoch: next }) = rig.publish(other) else {
        panic!("another topic, another epoch");
    };
    assert!(next > epoch);
}

#[test]
fn epochs_rise_across_runs_when_the_clock_goes_back() {
    let mut rig = Rig::connected(config(), 1);
    rig.publish(request(1)).expect("room");
    let before = rig.client.last_epoch();
    assert_eq!(before, rig.written[0].epoch);
    let mut earlier = at(0);
    earlier.wall = earlier.wall.saturating_sub(86_400_000);
    let mut again = Rig::new(config().last_epoch(before), 1, earlier).unwrap();
    again.up(0).unwrap();
    again.publish(request(2)).expect("room");
    let first = &again.written[0];
    assert_eq!((first.epoch, first.seq), (before + 1, 1));
}
