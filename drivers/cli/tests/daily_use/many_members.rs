//! A replay with more members than the reader caches, or looks up in a second.

use tidings::RealmId;
use tidings::crypto::SecretKey;
use tidings::record::{RecordDraft, Statement};
use tidings_common::Clock;
use tidings_mio::Node;

use crate::common::TIMEOUT;
use crate::common::raw_publisher::Publisher;
use crate::daily_use::membership::Realm;
use crate::daily_use::monitoring::monitored_at;

/// Stores one fact of each member, and replays them with these limits.
fn replay(members: u32, limits: &str) {
    let Realm { site, trust } = Realm::new();
    let (site, _station, _) = monitored_at(site, &format!("--data data --keep demo {trust}"));
    let issuer = Node::connect(&site.station.address).unwrap();
    let realm_key = SecretKey::from_seed([7; 32]);
    for member in 0..members {
        let mut seed = [1; 32];
        seed[..4].copy_from_slice(&member.to_be_bytes());
        let mut publisher = Publisher::connect_as(&site.station, SecretKey::from_seed(seed));
        let (node, now) = (publisher.id(), Clock::start().now().wall);
        let draft = RecordDraft::new(RealmId::of_name("demo"), Statement::Member { node }, now);
        let stored = issuer.put_record(&draft.sign(&realm_key).unwrap(), TIMEOUT);
        assert_eq!(stored.unwrap()[0].1, Ok(()));
        publisher.publish(None, "here");
    }
    site.write("node.toml", format!("[node.limits.sources]\n{limits}"));
    let line = format!("sub demo/** --from members --since start --config node.toml {trust} AT");
    let ends = ["--until-now".to_owned(), format!("--count {members}")];
    for sub in ends.map(|end| site.start(&format!("{line} {end}"))) {
        assert_eq!(sub.exits(0).out(), "here\n".repeat(members as usize));
    }
}

#[test]
fn a_replay_delivers_the_facts_of_more_members_than_it_caches_and_reports_no_loss() {
    replay(100, "max_publishers = 64\nlookups_per_window = 128");
}

#[test]
#[ignore = "it connects 5,000 times"]
fn a_replay_with_the_default_limits_delivers_the_facts_of_5000_members() {
    replay(5000, "");
}
