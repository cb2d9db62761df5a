//! A start compares the folder's bookmark with a stream whose servers may be behind.

use super::{Hosts, Nats, Site, numbers, publish, wait_until};

#[test]
#[ignore = "slow"]
fn a_lagging_replica_and_a_new_leader_give_no_gap() {
    let Some(mut servers) = Nats::cluster() else {
        return;
    };
    let urls = Vec::from_iter(servers.iter().map(Nats::url)).join(",");
    let mut hosts = Hosts::start(Site::new(), &[urls]);
    hosts.invite("team alice");
    // Every server is killed in these rounds, so the leader is among them.
    for (lagging, from) in [(0, 0), (1, 500)] {
        servers[lagging].kill();
        let before = hosts.site.read("team/streams.json");
        let publisher = publish(&hosts.site, "alice", "--wait 100s");
        publisher.feed(numbers(from, from + 500)).exits(0);
        wait_until(|| hosts.site.read("team/streams.json") != before);
        hosts.ups[0] = None;
        servers[lagging + 1].kill();
        servers[lagging].restart(|_| ());
        hosts.restart(0);
        let log = hosts.ups[0].as_ref().unwrap().err();
        assert!(!log.contains("has lost"), "{log}");
        servers[lagging + 1].restart(|_| ());
    }
    assert_eq!(hosts.replay("alice").lines().count(), 1000);
}
