//! The cost of handing the next key period to every member.

use std::time::{Duration, Instant};

use tidings_sim::Deployment;

const MEMBERS: u64 = 10_000;
const DISTRIBUTOR: u64 = 0;
const PREFIX: &str = "plant/acme";
/// The last third of the default rotation, over which members spread their pulls.
const WINDOW_MS: u64 = 300_000;

/// Members, station and distributor share one thread, so the time is an upper bound for each.
/// Connecting and issuing are not timed.
pub(crate) fn rotation() {
    let mut site = Deployment::new(1, true);
    site.add_mesh(1, |config| config);
    site.add_node(DISTRIBUTOR, &[0]);
    site.delegate(DISTRIBUTOR);
    site.distribute(DISTRIBUTOR, |config| config);
    site.add_node(1, &[0]);
    site.admit(1);
    site.join(1, PREFIX);
    site.run_ms(WINDOW_MS);

    let (org, mut spent) = (site.signer(Deployment::ORG_KEY), Duration::ZERO);
    for member in 2..2 + MEMBERS {
        site.restart(member - 1, member);
        site.admit(member);
        let grant = site.grant(member).sign(&org).expect("a valid grant");
        let start = Instant::now();
        let group = site.join_with(member, PREFIX, grant);
        // The steps above take 2 ms of simulated time.
        site.run_ms(WINDOW_MS / MEMBERS - 2);
        spent += start.elapsed();
        let periods = site.with(member, |client, _| Some(client.group(group)?.periods));
        assert_eq!(periods, Some(2), "member {member}");
    }
    println!("{spent:.1?} for a rotation with 10,000 members");
}
