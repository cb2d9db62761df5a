//! A member gets the keys of history although a whole range of them is too large for its way.

use tidings::testbed::{Setup, Testbed};
use tidings::wire::{DEFAULT_MAX_FRAME, MAX_HEAD};
use tidings::{Duration, Sources, StationLimits};

const HOUR: Duration = Duration::from_secs(3_600);
const TOPICS: [&str; 3] = ["demo/acme/a", "demo/acme/b", "demo/acme/c"];

/// Opens a view of values that were written an hour apart, and whose keys have expired.
#[track_caller]
fn assert_loads(limit: fn(&mut StationLimits), station_frame: u32, member_frame: u32) {
    let mut bed = Testbed::new(Setup::private("demo/acme").configure(move |config| {
        let mut limits = StationLimits::default();
        limit(&mut limits);
        config.limits(limits).max_frame(station_frame)
    }));
    let office = bed.invite("office");
    for topic in TOPICS {
        let sent = bed.with(office, |node, now| node.submit(now, topic, &1));
        sent.unwrap();
        bed.run_for(HOUR);
    }
    bed.run_for(HOUR);

    let desk = bed.invite("desk");
    bed.restart_with(desk, |settings| {
        settings.configure(|config| config.max_frame(member_frame))
    });
    let view = bed.with(desk, |node, now| {
        node.latest(now, "demo/acme/*", Sources::Invited).unwrap()
    });
    bed.run_for(Duration::from_secs(1));
    let values = bed.with(desk, |node, _| {
        node.client().view(view).unwrap().values().count()
    });
    assert_eq!(values, TOPICS.len());
    bed.run_until(HOUR, |bed| bed.is_settled());
    bed.check().unwrap();
}

#[test]
fn old_keys_pass_a_station_that_takes_only_small_publications() {
    assert_loads(
        |it| it.publication_bytes = 2_560,
        DEFAULT_MAX_FRAME,
        DEFAULT_MAX_FRAME,
    );
}

#[test]
fn old_keys_pass_a_station_that_takes_only_small_frames() {
    assert_loads(
        |it| it.publication_bytes = 4_096 - MAX_HEAD,
        4_096,
        DEFAULT_MAX_FRAME,
    );
}

/// A reply is an anycast, and those may take an eighth of `ring_bytes`.
#[test]
fn old_keys_pass_a_station_with_little_room_for_anycasts() {
    assert_loads(
        |it| (it.ring_bytes, it.publication_bytes) = (32_768, 16_384),
        DEFAULT_MAX_FRAME,
        DEFAULT_MAX_FRAME,
    );
}

#[test]
fn old_keys_reach_a_member_that_takes_only_small_frames() {
    assert_loads(|_| {}, DEFAULT_MAX_FRAME, 4_096);
}
