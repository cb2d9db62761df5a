//! Events that outdate a distributor's advertisement, at each moment of a renewal.

use tidings::Duration;
use tidings::distributor::DistributorSecret;
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, MINUTE, Member, WRITER, set_delay, site, status};

/// The delay of the distributor's links. A renewal takes three round trips.
const DELAY: Duration = Duration::from_millis(100);

/// Times in milliseconds that cover a renewal, and the second before an idle distributor starts it.
fn moments() -> impl Iterator<Item = u64> {
    (0..2000).step_by(50)
}

/// Whether a member gets keys long before the next regular renewal, which is a minute away. Two
/// renewals over the slowest links take less than the first wait.
fn serves_soon(site: &mut Deployment) -> bool {
    site.run_ms(10_000);
    let writer = Member::join(site, WRITER);
    site.run_ms(5000);
    writer.publish(site).is_ok()
}

#[test]
fn a_jump_of_the_clock_during_a_renewal_starts_another() {
    // An advertisement lasts five minutes.
    let jump = 6 * MINUTE as i64;
    for moment in moments() {
        let site = &mut site(|config| config);
        set_delay(site, DISTRIBUTOR, DELAY);
        site.net.step_wall(jump);
        site.run_ms(moment);
        site.net.step_wall(jump);
        assert!(serves_soon(site), "after {moment} ms");
    }
}

#[test]
fn a_station_that_connects_during_a_renewal_gets_the_advertisement() {
    for delay in (100..600).step_by(25).map(Duration::from_millis) {
        let site = &mut Deployment::new(1, false);
        (0..2).for_each(|_| site.add_mesh(1, |config| config));
        site.add_node(DISTRIBUTOR, &[0, 1]);
        site.add_node(WRITER, &[1]);
        site.admit(WRITER);
        site.delegate(DISTRIBUTOR);
        site.net.delay(site.index(DISTRIBUTOR), 0, DELAY);
        site.net.delay(site.index(DISTRIBUTOR), 1, delay);
        site.restart(DISTRIBUTOR, DISTRIBUTOR);
        site.distribute(DISTRIBUTOR, |config| config);
        assert!(serves_soon(site), "with a delay of {delay:?}");
    }
}

#[test]
fn a_station_that_learns_of_the_organisation_late_gets_the_advertisement() {
    let site = &mut Deployment::new(1, false);
    site.add_mesh(1, |config| config);
    site.delegate(DISTRIBUTOR);
    site.add_mesh(1, |config| config);
    site.add_node(DISTRIBUTOR, &[0, 1]);
    site.add_node(WRITER, &[1]);
    site.admit(WRITER);
    site.distribute(DISTRIBUTOR, |config| config);
    site.run_ms(8000);
    assert_eq!(status(site).ready, Ok(()));
    site.delegate(DISTRIBUTOR);
    assert!(serves_soon(site));
}

#[test]
fn members_follow_a_rekey_during_a_renewal_within_a_minute() {
    let secret = |byte| DistributorSecret::new(&[byte; 32], Duration::from_secs(86_400)).unwrap();
    for moment in moments() {
        let site = &mut site(|config| config.secrets(vec![secret(1)]));
        let writer = Member::join(site, WRITER);
        writer.publish(site).unwrap();
        let old = writer.read_one(site).seal_key_id();
        set_delay(site, DISTRIBUTOR, DELAY);
        // This starts the renewal.
        site.step_clock(DISTRIBUTOR, 20_000);
        site.run_ms(moment);
        site.with(DISTRIBUTOR, |client, now| {
            client.set_distributor_secrets(now, vec![secret(2), secret(1)])
        })
        .unwrap();
        site.run_ms(50_000);
        writer.publish(site).unwrap();
        let new = writer.read_one(site).seal_key_id();
        assert_ne!(new, old, "after {moment} ms");
    }
}
