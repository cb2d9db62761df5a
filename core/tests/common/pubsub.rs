//! Real clients and stations on a simulated network.

use tidings::{
    Item, Notice, Publish, Refusal, StationConfig, StationLimits, Subscribe, SubscriptionId,
};
use tidings_sim::Net;

use super::{TOPIC, base_config, ms, realm, secs, signer};

/// A publisher and a reader that are both connected to every station.
pub struct PubSub {
    pub net: Net,
    pub publisher: usize,
    pub reader: usize,
    /// The last number that `publish_paced` has used.
    published: u64,
}

impl PubSub {
    /// The network numbers the stations from 0.
    pub fn new(seed: u8, stations: u64, tune: impl FnOnce(&mut StationLimits)) -> Self {
        let mut limits = StationLimits::default();
        tune(&mut limits);
        let mut net = Net::new(seed);
        let stations: Vec<usize> = (0..stations)
            .map(|n| net.station(StationConfig::new(signer(100 + n)).limits(limits.clone())))
            .collect();
        let publisher = net.client(base_config(signer(1)), &stations);
        let reader = net.client(base_config(signer(2)), &stations);
        net.run_for(secs(1));
        Self {
            net,
            publisher,
            reader,
            published: 0,
        }
    }

    pub fn subscribe(&mut self, request: Subscribe) -> SubscriptionId {
        subscribe(&mut self.net, self.reader, request)
    }

    /// Publishes a number without letting time pass.
    pub fn publish(&mut self, number: u64) {
        publish(&mut self.net, self.publisher, number).expect("room");
    }

    /// Publishes the next `count` numbers, 5 ms apart.
    pub fn publish_paced(&mut self, topic: &str, count: u64) {
        for _ in 0..count {
            self.published += 1;
            publish_on(&mut self.net, self.publisher, topic, self.published).expect("room");
            self.net.run_for(ms(5));
        }
    }

    /// Cuts the reader's link to a station.
    pub fn cut(&mut self, station: usize) {
        self.net.cut(self.reader, station);
    }

    pub fn items(&mut self, stream: SubscriptionId) -> Vec<Item> {
        self.net.items(self.reader, stream)
    }
}

/// Subscribes, and gives the stations a second to answer.
pub fn subscribe(net: &mut Net, client: usize, request: Subscribe) -> SubscriptionId {
    let now = net.now();
    let id = net
        .at(client)
        .subscribe(now, request)
        .expect("accepted here");
    net.run_for(secs(1));
    id
}

pub fn publish(net: &mut Net, client: usize, number: u64) -> Result<(), Refusal> {
    publish_on(net, client, TOPIC, number)
}

pub fn publish_on(net: &mut Net, client: usize, topic: &str, number: u64) -> Result<(), Refusal> {
    let now = net.now();
    let request = Publish::new(realm(), topic, &number).expect("a number");
    net.at(client)
        .publish(now, request)
        .map(drop)
        .map_err(|refused| refused.reason)
}

/// The numbers that the facts carry.
pub fn facts(items: &[Item]) -> Vec<u64> {
    let fact = |item: &Item| match item {
        Item::Fact(delivery) => Some(delivery.decode().expect("a number")),
        _ => None,
    };
    items.iter().filter_map(fact).collect()
}

pub fn notices(items: &[Item]) -> Vec<Notice> {
    let notice = |item: &Item| match item {
        Item::Notice(notice) => Some((**notice).clone()),
        _ => None,
    };
    items.iter().filter_map(notice).collect()
}
