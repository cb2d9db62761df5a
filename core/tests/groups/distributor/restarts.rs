//! A distributor that restarts.

use tidings::distributor::{DistributorConfig, Restriction};
use tidings::{Group, Refusal, Token};
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, MINUTE, Member, PREFIX, READER, WRITER, site, status};

fn restart(site: &mut Deployment, configure: impl FnOnce(DistributorConfig) -> DistributorConfig) {
    site.restart(DISTRIBUTOR, DISTRIBUTOR);
    site.distribute(DISTRIBUTOR, configure);
}

pub(super) fn pin(site: &mut Deployment, node: u64) {
    let grant = site.grant(node).sign(&site.signer(Deployment::ORG_KEY));
    let group = Group::new(Deployment::realm(), PREFIX)
        .token(Token::new(grant.unwrap()))
        .pin_distributor(site.id(DISTRIBUTOR));
    site.with(node, |client, now| client.join_group(now, group))
        .unwrap();
}

/// In the later minutes, the writer holds a lost period that starts later than the new one.
#[test]
fn a_publisher_seals_with_the_new_keys_within_a_minute() {
    for (minutes, pinned) in (0..14).flat_map(|minutes| [(minutes, false), (minutes, true)]) {
        let site = &mut site(|config| config);
        let writer = Member::join(site, WRITER);
        if pinned {
            pin(site, WRITER);
        }
        writer.publish(site).unwrap();
        site.run_ms(minutes * MINUTE);
        restart(site, |config| config);
        site.delegate(DISTRIBUTOR);
        site.run_ms(46_000);
        let reader = Member::join(site, READER);
        for _ in 0..20 {
            writer.publish(site).unwrap();
            reader.read_one(site);
            site.run_ms(MINUTE);
        }
    }
}

/// The distributor starts two seconds after the links are back, as on a restored host.
#[test]
fn a_publisher_checks_its_distributor_after_a_new_link() {
    for pinned in [false, true] {
        let site = &mut site(|config| config);
        let writer = Member::join(site, WRITER);
        if pinned {
            pin(site, WRITER);
        }
        writer.publish(site).unwrap();
        site.kill(DISTRIBUTOR);
        site.net.cut(site.index(WRITER), 0);
        site.run_ms(2000);
        restart(site, |config| config);
        site.run_ms(6000);
        let reader = Member::join(site, READER);
        writer.publish(site).unwrap();
        reader.read_one(site);
    }
}

#[test]
fn watching_a_steady_distributor_costs_it_no_pull() {
    let site = &mut site(|config| config);
    let [writer, _] = [WRITER, READER].map(|node| Member::join(site, node));
    pin(site, READER);
    writer.publish(site).unwrap();
    site.run_ms(5 * MINUTE - 1000);
    assert_eq!(status(site).pulls, [("admitted", 2)].into());
}

#[test]
fn a_publisher_learns_of_a_new_restriction_within_a_minute() {
    let site = &mut site(|config| config);
    let writer = Member::join(site, WRITER);
    writer.publish(site).unwrap();
    restart(site, |config| {
        config.restrict(format!("{PREFIX}/a"), Restriction::Refusing)
    });
    site.run_ms(46_000);
    let (group, segments) = (writer.group, 4);
    let refusal = Refusal::GroupRestricted { group, segments };
    assert_eq!(writer.publish(site), Err(refusal));
}

#[test]
fn an_advertisement_from_a_clock_that_was_ahead_is_superseded_at_once() {
    let site = &mut site(|config| config);
    site.step_clock(DISTRIBUTOR, 30_000);
    restart(site, |config| config);
    site.step_clock(DISTRIBUTOR, -30_000);
    restart(site, |config| config);
    assert_eq!(status(site).ready, Ok(()));
}
