//! Three stations on one log, with real clients.

use tidings::{Item, StationConfig, Subscribe, SubscriptionId};
use tidings_sim::{ExternalLog, LogDriver, Net};

use super::config;
use crate::common::pubsub::publish;
use crate::common::{base_config, ms, open, realm, signer};

pub(super) const PUBLISHER: usize = 0;

pub(super) struct BackboneCluster {
    pub(super) net: Net,
    pub(super) log: ExternalLog,
    /// The driver of each running station.
    pub(super) drivers: [Option<LogDriver>; 3],
    pub(super) published: u64,
}

impl BackboneCluster {
    pub(super) fn new(seed: u8, publish_at: &[usize]) -> Self {
        Self::configured(seed, publish_at, |config| config)
    }

    pub(super) fn configured(
        seed: u8,
        publish_at: &[usize],
        change: fn(StationConfig) -> StationConfig,
    ) -> Self {
        let mut net = Net::new(seed);
        let drivers = [100, 101, 102].map(|key| {
            net.station(change(config(key)));
            Some(LogDriver::default())
        });
        net.client(base_config(signer(1)), publish_at);
        Self {
            net,
            log: ExternalLog::new(realm(), seed),
            drivers,
            published: 0,
        }
    }

    pub(super) fn run(&mut self, millis: u64) {
        self.run_in_steps(millis, 10);
    }

    pub(super) fn run_in_steps(&mut self, millis: u64, step: u64) {
        for _ in 0..millis / step {
            for (index, driver) in self.drivers.iter_mut().enumerate() {
                if let Some(driver) = driver {
                    let now = self.net.now();
                    driver.step(&mut self.log, self.net.at_station(index), now);
                }
            }
            self.net.run_for(ms(step));
        }
    }

    pub(super) fn reader(
        &mut self,
        stations: &[usize],
        request: Subscribe,
    ) -> (usize, SubscriptionId) {
        let client = self.net.client(base_config(signer(2)), stations);
        let now = self.net.now();
        let stream = self.net.at(client).subscribe(now, request).unwrap();
        self.run(2000);
        (client, stream)
    }

    pub(super) fn publish(&mut self, count: u64) {
        for _ in 0..count {
            self.published += 1;
            publish(&mut self.net, PUBLISHER, self.published).unwrap();
            let pause = 10 * self.log.rng.below(3);
            self.run(pause);
        }
    }

    pub(super) fn items(&mut self, (client, stream): (usize, SubscriptionId)) -> Vec<Item> {
        self.run(2000);
        self.net.items(client, stream)
    }

    /// Reads 30 publications at station 0, and returns a request that resumes after them.
    pub(super) fn read_and_commit(&mut self) -> ((usize, SubscriptionId), Subscribe) {
        let reader = self.reader(&[0], open().committing());
        self.publish(30);
        assert_eq!(self.items(reader).len(), 30);
        let positions = self.net.at(reader.0).checkpoint(reader.1).unwrap();
        (reader, open().resume_from(&positions).unwrap())
    }
}
