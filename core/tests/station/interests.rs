//! The filters that departed subscribers leave at a station.

use tidings::wire::Frame;
use tidings::{StationConfig, StationLimits};

use crate::common::{Far, at, move_to, signer, station};

#[test]
fn subscribers_that_come_and_go_leave_a_bounded_number_of_filters() {
    let mut limits = StationLimits::default();
    limits.topics = 100;
    let mut station = station(StationConfig::new(signer(1)).limits(limits));
    let mut far = Far::dial(&mut station, at(0), signer(2));
    let mut most = 0;
    for n in 0..5000u64 {
        let (now, id) = (at(n), n + 1);
        let filter = format!("weather/{n}/*");
        let taken = far.subscribe(&mut station, now, id, &filter);
        assert!(taken.is_ok());
        let taken = far.frame(&mut station, now, &Frame::Unsubscribe(id));
        assert!(taken.is_ok());
        far.read(&mut station, now);
        most = most.max(station.status().interests);
    }
    assert!(most <= 101, "{most}");
    let timers = station.memory().line("timers").expect("a line").used;
    assert!(timers < 10, "{timers}");
    move_to(&mut station, at(5000 + 121_000));
    assert_eq!(station.status().interests, 0);
    assert_eq!(station.status().realms, 0);
}

#[test]
fn an_interest_outlives_its_last_holder_by_two_minutes_each() {
    let mut station = station(StationConfig::new(signer(1)));
    let mut far = Far::dial(&mut station, at(0), signer(2));
    for (id, filter) in [(1, "weather/a"), (2, "weather/b")] {
        let taken = far.subscribe(&mut station, at(0), id, filter);
        assert!(taken.is_ok());
    }
    for (id, now) in [(1, at(1000)), (2, at(61_000))] {
        let taken = far.frame(&mut station, now, &Frame::Unsubscribe(id));
        assert!(taken.is_ok());
    }
    for (now, interests) in [(120_999, 2), (121_000, 1), (180_999, 1), (181_000, 0)] {
        move_to(&mut station, at(now));
        assert_eq!(station.status().interests, interests, "at {now}");
    }
}
