//! `Client::publish` for a burst of publications, up to their signed frames.

use bytes::Bytes;
use criterion::Criterion;
use tidings::{Action, Batches, ClientConfig, Outcome, Publish, Station, StationConfig};
use tidings_benches::fixtures::{TOPIC, after, key, payload, realm};
use tidings_benches::node::{Node, station};

use crate::{group, stateful};

const BURST: usize = 32;

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let group = &mut group(criterion, "publish", BURST);
    for (name, batches) in [("single", Batches::Off), ("batch_signed", Batches::Sign)] {
        let create = || Publisher::new(batches);
        stateful(group, name, create, Publisher::settle, |publisher, ()| {
            publisher.publish();
        });
    }
}

struct Publisher {
    node: Node,
    station: Station,
    batches: Batches,
    payload: Bytes,
    second: u64,
}

impl Publisher {
    fn new(batches: Batches) -> Self {
        let mut station = station(StationConfig::new(key(1)));
        let config = ClientConfig::new(key(2)).batches(batches);
        let mut publisher = Self {
            node: Node::connect(config, &mut station),
            station,
            batches,
            payload: payload(9).to_vec().into(),
            second: 0,
        };
        publisher.publish();
        publisher
    }

    fn publish(&mut self) {
        let Node { client, here, .. } = &mut self.node;
        for _ in 0..BURST {
            let request = Publish::raw(realm(), TOPIC, self.payload.clone());
            assert!(client.publish(after(self.second), request).is_ok());
        }
        assert!(here.fill(client));
    }

    /// Checks that the station verifies the last burst, and advances the clock.
    fn settle(&mut self) {
        self.node.round_trip(after(self.second), &mut self.station);
        let mut settled = 0;
        while let Some(action) = self.node.client.poll_action() {
            if let Action::Settle { outcome, .. } = action {
                assert_eq!(outcome, Outcome::NoSubscriber);
                settled += 1;
            }
        }
        assert_eq!(settled, BURST);
        self.second += 1;
        let batch_signed = match self.batches {
            Batches::Sign => self.second * BURST as u64,
            _ => 0,
        };
        let counters = self.station.status().counters;
        assert!(counters.contains(&("batch_signed", batch_signed)));
    }
}
