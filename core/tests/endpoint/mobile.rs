//! Devices on mobile networks: orders that wait, and links that die without a word.

use tidings::endpoint::Error;
use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Publish, RealmId, Refusal, Rng, Seed, Sources};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);
const TOPIC: &str = "demo/acme/valve";

fn office_and_valve() -> (Testbed, Host, Host) {
    let mut bed = Testbed::private("demo/acme");
    let (office, valve) = (bed.invite("office"), bed.invite("valve"));
    let reader = bed.with(valve, |node, now| node.read(now, TOPIC, Sources::Invited));
    reader.unwrap();
    (bed, office, valve)
}

/// Submits an order with a minute to live. Its payload is the true time of the call.
fn order(bed: &mut Testbed, office: Host) {
    let called_at = bed.now(bed.station(0)).wall.as_millis();
    let request = Publish::new(RealmId::of_name("demo"), TOPIC, &called_at).unwrap();
    let submitted = bed.with(office, |node, now| {
        node.submit_with(now, request.ttl(MINUTE))
    });
    submitted.unwrap();
}

/// The office has been offline for an hour, so its order must wait for keys.
fn with_waiting_order() -> (Testbed, Host, Host) {
    let (mut bed, office, valve) = office_and_valve();
    bed.cut(office);
    bed.run_for(60 * MINUTE);
    order(&mut bed, office);
    (bed, office, valve)
}

#[test]
fn an_order_that_outlives_its_ttl_while_it_waits_fails_as_expired() {
    let waits: [fn(&mut Testbed, Host); 3] = [
        |bed, _| bed.run_for(30 * MINUTE),
        |bed, office| {
            bed.suspend(office);
            bed.run_for(DAY);
            bed.wake(office);
        },
        |bed, office| {
            bed.step_clock(office, -120_000);
            bed.run_for(2 * MINUTE);
        },
    ];
    for wait in waits {
        let (mut bed, office, valve) = with_waiting_order();
        wait(&mut bed, office);
        bed.restore(office);
        bed.run_for(MINUTE);
        let results = bed.results(office);
        let is_expired = matches!(results[..], [(_, Err(Error::Refused(Refusal::Expired)))]);
        assert!(is_expired && bed.facts(valve).is_empty(), "{results:?}");
    }
}

#[test]
fn an_order_that_has_waited_expires_when_it_would_have_without_the_wait() {
    let (mut bed, office, valve) = with_waiting_order();
    bed.run_for(30 * SECOND);
    bed.restore(office);
    bed.run_for(20 * SECOND);
    let [fact] = &bed.facts(valve)[..] else {
        panic!("{:?}", bed.results(office));
    };
    let called_at: u64 = fact.decode().unwrap();
    assert!(fact.published_at().as_millis() >= called_at + 30_000);
    assert_eq!(fact.expires_at().as_millis(), called_at + 6 * 60_000);
}

/// Returns how many orders have arrived. The valve's clock stays right, and the office's is never
/// ahead, because the five minutes are the allowance for such errors.
fn play_accidents(rng: &mut Rng) -> usize {
    let (mut bed, office, valve) = office_and_valve();
    let (mut seen, mut behind_ms) = (0, 0);
    let mut check = |bed: &Testbed, lasted: Duration| {
        let now = bed.now(bed.station(0)).wall.as_millis() - lasted.as_millis() as u64;
        for fact in &bed.facts(valve)[seen..] {
            let age = now.saturating_sub(fact.decode().unwrap());
            assert!(age <= 6 * 60_000, "delivered {age} ms after the call");
            seen += 1;
        }
    };
    for _ in 0..30 {
        let host = [office, valve, bed.distributor()][rng.below(3) as usize];
        let time = [SECOND, 20 * SECOND, 7 * MINUTE, 20 * MINUTE][rng.below(4) as usize];
        match rng.below(8) {
            0..3 => order(&mut bed, office),
            3 => bed.cut(host),
            4 => [office, valve, bed.distributor()]
                .into_iter()
                .for_each(|it| bed.restore(it)),
            5 => {
                let earlier = std::mem::replace(&mut behind_ms, rng.below(3) as i64 * 200_000);
                bed.step_clock(office, earlier - behind_ms);
            }
            6 => {
                bed.suspend(host);
                for _ in 0..20 {
                    bed.run_for(time / 20);
                    check(&bed, time / 20);
                }
                bed.wake(host);
            }
            _ => {
                for _ in 0..20 {
                    bed.run_for(time / 20);
                    check(&bed, time / 20);
                }
            }
        }
        check(&bed, Duration::ZERO);
    }
    seen
}

#[test]
fn no_order_is_delivered_later_than_its_ttl_and_five_minutes_after_the_call() {
    let rng = |seed| Seed::new([seed; 32]).fork("orders");
    let arrived: usize = (0..16).map(|seed| play_accidents(&mut rng(seed))).sum();
    assert!(arrived > 30, "{arrived}");
}

#[test]
fn an_order_is_not_delivered_after_a_suspend_at_any_point_of_its_way_into_the_reader() {
    for seconds in 0..12 {
        let (mut bed, office, valve) = office_and_valve();
        bed.delay(valve, SECOND);
        order(&mut bed, office);
        bed.run_for(seconds * SECOND);
        bed.suspend(valve);
        let in_time = bed.facts(valve).len();
        bed.run_for(7 * MINUTE);
        bed.wake(valve);
        bed.run_for(2 * MINUTE);
        assert_eq!(bed.facts(valve).len(), in_time, "after {seconds} s");
        assert!(seconds < 11 || in_time == 1);
    }
}

#[test]
fn a_device_that_probes_rarely_replaces_a_dead_link_35_seconds_after_a_request() {
    let (mut bed, office, _) = office_and_valve();
    let rarely = |config: tidings::ClientConfig| config.probe_every(10 * MINUTE);
    bed.restart_with(office, |settings| settings.configure(rarely));
    order(&mut bed, office);
    bed.run_for(2 * MINUTE);
    bed.delay(office, DAY);
    // After this pause, the order waits for a check of the key, which is no publication.
    order(&mut bed, office);
    let last_end =
        |bed: &mut Testbed| bed.with(office, |it, _| it.client().status().links[0].last_end);
    bed.run_for(34 * SECOND);
    assert_eq!(last_end(&mut bed), None);
    bed.run_for(2 * SECOND);
    assert!(last_end(&mut bed).is_some());
}
