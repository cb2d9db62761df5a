//! What a client does if the program chooses nothing.

use tidings::{
    ClientConfig, Duration, Item, Notice, Publish, Refusal, Sources, StationConfig, StationLimits,
    Subscribe, SubscriptionId,
};
use tidings_sim::Net;

use crate::common::pubsub::{facts, publish, subscribe};
use crate::common::{NOTHING, Node, TOPIC, at, client, items, ms, open, realm, secs, signer};

fn plain() -> Subscribe {
    Subscribe::new(realm(), TOPIC, Sources::Open)
}

#[test]
fn a_client_waits_two_seconds_for_a_missing_number() {
    let mut node = Node::with(ClientConfig::new(signer(1)), 1, open());
    node.seq(at(0), 0, 1);
    node.seq(at(0), 0, 3);
    assert_eq!(node.words(), ["1"]);
    node.time(at(1999));
    assert_eq!(node.words(), NOTHING);
    node.time(at(2000));
    assert_eq!(node.words(), ["skipped 2..2", "3"]);
}

#[test]
fn a_client_resends_for_five_minutes_unless_the_time_is_zero() {
    let config = || ClientConfig::new(signer(1)).station(None);
    let publication = || Publish::new(realm(), TOPIC, &1).unwrap();
    let mut resending = client(config());
    assert_eq!(resending.resends_for(), Some(secs(300)));
    assert!(resending.publish(at(0), publication()).is_ok());

    let mut once = client(config().resend_for(Duration::ZERO));
    assert_eq!(once.resends_for(), None);
    let refused = once.publish(at(0), publication()).unwrap_err();
    assert_eq!(refused.reason, Refusal::NoStation);
}

/// One node that publishes and subscribes, at a station that holds 200 publications in memory.
struct Alone {
    net: Net,
    node: usize,
}

impl Alone {
    fn new() -> Self {
        let mut limits = StationLimits::default();
        limits.ring_items = 200;
        let mut net = Net::new(1);
        let station = net.station(StationConfig::new(signer(100)).limits(limits));
        let node = net.client(ClientConfig::new(signer(1)), &[station]);
        net.run_for(secs(1));
        Self { net, node }
    }

    /// Publishes the numbers below `count` within `seconds`, and returns what `reader` takes
    /// meanwhile. It takes nothing during the first `pause` seconds.
    fn exchange(
        &mut self,
        count: u64,
        seconds: u64,
        reader: SubscriptionId,
        pause: u64,
    ) -> Vec<Item> {
        let (mut next, mut taken) = (0, Vec::new());
        for turn in 0..seconds * 10 {
            while next < count && publish(&mut self.net, self.node, next).is_ok() {
                next += 1;
            }
            self.net.run_for(ms(100));
            if turn >= pause * 10 {
                taken.extend(items(self.net.at(self.node), reader));
            }
        }
        taken
    }
}

#[test]
fn a_reader_that_pauses_loses_nothing_in_a_realm_that_is_not_kept() {
    let mut alone = Alone::new();
    let reader = subscribe(&mut alone.net, alone.node, plain());
    let taken = alone.exchange(2000, 8, reader, 2);
    assert_eq!(facts(&taken), Vec::from_iter(0..2000));
    assert_eq!(taken.len(), 2001, "the only notice is `CaughtUp`");
}

#[test]
fn an_unread_subscription_delays_its_node_only_once_and_learns_what_it_has_missed() {
    let mut alone = Alone::new();
    let [unread, reader] = [(); 2].map(|()| subscribe(&mut alone.net, alone.node, plain()));
    let taken = alone.exchange(3000, 20, reader, 0);
    assert_eq!(facts(&taken), Vec::from_iter(0..3000));

    let late = alone.exchange(0, 5, unread, 0);
    let missed = late.iter().map(|item| match item {
        Item::Notice(notice) => match **notice {
            Notice::Gap { count, .. } => count.unwrap(),
            _ => 0,
        },
        _ => 0,
    });
    assert_eq!(facts(&late).len() as u64 + missed.sum::<u64>(), 3000);
}
