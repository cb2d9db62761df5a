//! A station with one publisher, and subscribers that keep up.

use bytes::BytesMut;
use tidings::wire::{MAX_HEAD, Route, publish_head};
use tidings::{
    Action, ClientConfig, Intake, LinkId, OnFull, Ready, Sources, Station, StationConfig, Subscribe,
};

use crate::fixtures::{Facts, Key, TOPIC, after, realm};
use crate::node::{Node, station};
use crate::reader::PER_READ;

/// The station under test.
#[derive(Debug)]
pub struct FanOut {
    station: Station,
    publisher: LinkId,
    subscribers: usize,
    facts: Facts,
    last_id: u64,
    second: u64,
    out: Vec<u8>,
}

/// One read of the publisher's link.
#[derive(Debug)]
pub struct Read {
    frames: BytesMut,
    object_bytes: usize,
}

impl FanOut {
    /// Connects the publisher and the subscribers. `key` derives their keys from a number.
    pub fn new(subscribers: usize, key: fn(u64) -> Key) -> Self {
        Self::with_config(StationConfig::new(key(1)), subscribers, key)
    }

    /// Like [`new`](Self::new), with the station's settings. The publisher has key number 2.
    pub fn with_config(config: StationConfig, subscribers: usize, key: fn(u64) -> Key) -> Self {
        let mut station = station(config);
        let publisher = Node::connect(ClientConfig::new(key(2)), &mut station);
        for number in 1000..1000 + subscribers as u64 {
            let mut node = Node::connect(ClientConfig::new(key(number)), &mut station);
            node.subscribe(
                &mut station,
                Subscribe::new(realm(), TOPIC, Sources::Open).on_full(OnFull::Lag),
            );
        }
        Self {
            station,
            publisher: publisher.there.link(),
            subscribers,
            facts: Facts::from(vec![key(2)]),
            last_id: 0,
            second: 0,
            out: Vec::with_capacity(1 << 16),
        }
    }

    /// Advances the clock by a second, and signs [`PER_READ`] publications.
    pub fn next_read(&mut self) -> Read {
        self.second += 1;
        let (mut frames, mut object_bytes) = (Vec::new(), 0);
        for object in self.facts.many(after(self.second), PER_READ) {
            self.last_id += 1;
            publish_head(&mut frames, self.last_id, Route::All, object.len());
            frames.extend_from_slice(&object);
            object_bytes += object.len();
        }
        Read {
            frames: BytesMut::from(&frames[..]),
            object_bytes,
        }
    }

    /// Feeds a read and drains every link. Checks how many bytes the subscribers were sent.
    pub fn publish(&mut self, read: &mut Read) {
        let (now, station) = (after(self.second), &mut self.station);
        let intake = station.handle_input(now, self.publisher, &mut read.frames);
        assert_eq!(intake, Ok(Intake::Open));
        let mut sent = 0;
        while let Some(action) = station.poll_action() {
            let Action::Ready(Ready::Link(link)) = action else {
                continue;
            };
            self.out.clear();
            let mut bytes = 0;
            while let Some(transmit) = station.poll_transmit(link, &mut self.out) {
                bytes += transmit.len();
                if !transmit.more {
                    break;
                }
            }
            if link != self.publisher {
                sent += bytes;
            }
            station.handle_written(now, link, bytes);
        }
        let least = self.subscribers * read.object_bytes;
        let most = least + self.subscribers * PER_READ * MAX_HEAD;
        assert!((least..=most).contains(&sent), "{sent} bytes were sent");
    }
}
