//! A member on a slow link gets its keys although their answers queue behind long facts.

use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Notice, RealmId, Sources, Start, Subscribe};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const PHOTOS: &str = "demo/acme/camera";
const READINGS: &str = "demo/acme/pump";

/// A new member has begun to read this many facts of this length at 16 kbit/s.
fn reading_history(count: usize, bytes: usize, age: Duration) -> (Testbed, Host) {
    let mut bed = Testbed::private("demo/acme");
    let (camera, desk) = (bed.invite("camera"), bed.invite("desk"));
    for _ in 0..count {
        let sent = bed.with(camera, |node, now| {
            node.submit(now, PHOTOS, &"x".repeat(bytes))
        });
        sent.unwrap();
    }
    bed.stop(desk);
    bed.run_for(age);
    bed.throttle(desk, 16_000);
    bed.restart(desk);
    let request = Subscribe::new(RealmId::of_name("demo"), PHOTOS, Sources::Invited);
    let reader = bed.with(desk, |node, now| {
        node.read_with(now, request.history(Start::Oldest))
    });
    reader.unwrap();
    (bed, desk)
}

#[test]
fn no_distributor_is_blamed_for_keys_that_queue_behind_a_history() {
    for (count, bytes) in [(1, 250_000), (8, 250_000), (3, 1_000_000), (500, 4000)] {
        for age in [SECOND, 3 * HOUR] {
            let (mut bed, desk) = reading_history(count, bytes, age);
            // The link carries two bytes in a millisecond.
            let transfer = Duration::from_millis((count * bytes / 2) as u64);
            bed.run_for(transfer + transfer / 10 + 30 * SECOND);
            let case = format!("{count} facts of {bytes} bytes, {age:?} old");
            assert_eq!(bed.notices(desk), [Notice::CaughtUp], "{case}");
            assert_eq!(bed.facts(desk).len(), count, "{case}");
            bed.run_until(HOUR, |bed| bed.is_settled());
            bed.check().unwrap();
        }
    }
}

#[test]
fn a_submission_waits_for_keys_that_queue_behind_a_history() {
    let (mut bed, desk) = reading_history(2, 1_000_000, SECOND);
    let sent = bed.with(desk, |node, now| node.submit(now, READINGS, &1));
    sent.unwrap();
    bed.run_for(HOUR);
    let results = bed.results(desk);
    assert!(matches!(results[..], [(_, Ok(_))]), "{results:?}");
    bed.check().unwrap();
}

/// A new member reads a steady stream of 32 kbit/s, and submits a reading. Its distributor is
/// frozen. Returns when the member `has_learnt` that.
fn time_until(bits_per_second: u32, has_learnt: fn(&Testbed, Host) -> bool) -> Duration {
    let mut bed = Testbed::private("demo/acme");
    let (camera, desk) = (bed.invite("camera"), bed.invite("desk"));
    let send = |bed: &mut Testbed| {
        let sent = bed.with(camera, |node, now| {
            node.submit(now, PHOTOS, &"x".repeat(1000))
        });
        sent.unwrap();
        bed.run_for(SECOND / 4);
    };
    send(&mut bed);
    bed.suspend(bed.distributor());
    bed.throttle(desk, bits_per_second);
    bed.restart_with(desk, |settings| {
        settings.configure(|config| config.resend_for(40 * SECOND))
    });
    bed.with(desk, |node, now| {
        node.read(now, PHOTOS, Sources::Invited).unwrap();
        node.submit(now, READINGS, &1).unwrap();
    });
    let quarters = (1..1000).find(|_| {
        send(&mut bed);
        has_learnt(&bed, desk)
    });
    SECOND / 4 * quarters.expect("the member has not been told")
}

#[test]
fn a_busy_link_without_a_backlog_does_not_hide_a_frozen_distributor() {
    for rate in [0, 100_000] {
        // The request fails after 15 s, and the reader hears of a delay 30 s later.
        let delayed = time_until(rate, |bed, desk| {
            let is_delay = |notice: &Notice| matches!(notice, Notice::Delayed { .. });
            bed.notices(desk).iter().any(is_delay)
        });
        assert!(delayed <= 50 * SECOND, "{delayed:?} at {rate} bit/s");
        let failed = time_until(rate, |bed, desk| {
            matches!(bed.results(desk)[..], [(_, Err(_))])
        });
        assert!(failed <= 42 * SECOND, "{failed:?} at {rate} bit/s");
    }
}
