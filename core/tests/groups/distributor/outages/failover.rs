//! Two hosts of a mesh each run a station and a distributor, and one of them fails.

use super::*;

/// The distributor at each station.
const DISTRIBUTORS: [u64; 2] = [10, 11];

/// Fails each host in turn, and asserts that a new member has a key after `millis`.
fn assert_key_after(millis: u64, fail: impl Fn(&mut Deployment, usize)) {
    for (failed, knows_both) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut site = Deployment::new(1, false);
        site.add_mesh(2, |config| config);
        site.run_ms(2000);
        for (station, node) in DISTRIBUTORS.into_iter().enumerate() {
            site.add_node(node, &[station]);
            site.admit(node);
            site.delegate(node);
            site.distribute(node, |config| config);
        }
        site.add_node(WRITER, &[1 - failed, failed][..1 + usize::from(knows_both)]);
        site.admit(WRITER);
        site.run_ms(2000);
        fail(&mut site, failed);
        let member = Member::join(&mut site, WRITER);
        site.run_ms(millis);
        assert_eq!(member.publish(&mut site), Ok(()), "{failed} {knows_both}");
    }
}

#[test]
fn the_other_distributor_answers_soon_after_a_host_has_died() {
    assert_key_after(4000, |site, host| {
        site.kill(DISTRIBUTORS[host]);
        site.net.kill(host);
    });
}

#[test]
fn the_other_distributor_answers_within_one_pull_if_a_host_freezes() {
    assert_key_after(14_000, |site, host| {
        // Stations are the first hosts, and a few nodes follow.
        site.net.tap.stalled.extend((0..16).map(|to| (host, to)));
    });
}
