//! A client with one in-memory link and one subscription, drained after every read.

use bytes::BytesMut;
use tidings::pump::{LinkIo, Machine};
use tidings::wire::{Via, event_head};
use tidings::{
    Action, Answer, Binding, Client, ClientConfig, ClientLimits, Entropy, Intake, Item, LinkEvent,
    Now, Question, Seed, Sources, Station, StationConfig, StationRef, Subscribe, SubscriptionId,
    Turn, Verification,
};

use crate::fixtures::{Facts, Key, Keys, after, after_millis, realm};

/// Publications in one read of a link.
pub const PER_READ: usize = 32;
/// The wire id of a link's first subscription.
const WIRE_ID: u64 = 1;
/// The subscription's filter.
pub const FILTER: &str = "bench/acme/**";

/// Event frames for the first subscription of a link, from an offset on.
pub fn events<T: AsRef<[u8]>>(offset: &mut u64, objects: &[T]) -> Vec<u8> {
    let mut read = Vec::new();
    for object in objects {
        *offset += 1;
        let object = object.as_ref();
        event_head(&mut read, WIRE_ID, Via::Direct, *offset, object.len());
        read.extend_from_slice(object);
    }
    read
}

/// A reader's configuration.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The signature profile.
    pub keys: Keys,
    /// Where signatures are checked. Delegated checks pass immediately, and publisher lookups get
    /// no answer.
    pub verification: Verification,
    /// The client's limits.
    pub limits: ClientLimits,
    /// The admitted publishers.
    pub sources: Sources,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            keys: Keys::Real,
            verification: Verification::Here,
            limits: ClientLimits::default(),
            sources: Sources::Open,
        }
    }
}

/// Counts of delivered items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delivered {
    /// Facts.
    pub facts: usize,
    /// Notices.
    pub notices: usize,
}

/// A client with one subscription on one link that is up.
#[derive(Debug)]
pub struct Reader {
    /// The client under test.
    pub client: Client,
    io: LinkIo,
    subscription: SubscriptionId,
    offset: u64,
    /// Items delivered since the start or the warm-up.
    pub taken: Delivered,
}

impl Reader {
    /// Connects a client and completes its subscription.
    pub fn new(setup: Setup) -> Self {
        let now = after(0);
        let (mut station, ends) = station(setup.keys.key(1));
        let config = ClientConfig::new(setup.keys.key(2))
            .allow_local(true)
            .station(Some(station.id()))
            .verification(setup.verification)
            .limits(setup.limits);
        let config = config.build().expect("a valid configuration");
        let mut client = Client::new(config, Seed::new([2; 32]), Entropy::from_os([2; 32]), now);
        let dialled = Some(StationRef(0));
        assert!(matches!(client.poll_action(), Some(Action::Dial { .. })));
        let binding = Binding::Local;
        let up = LinkEvent::Up { dialled, binding };
        let here = client.handle_link(now, up).expect("it asked for it");
        let mut ends = (LinkIo::new(here), ends);
        let request = Subscribe::new(realm(), FILTER, setup.sources);
        let subscription = client.subscribe(now, request).expect("room");
        for _ in 0..8 {
            carry(now, (&mut ends.0, &mut client), (&mut ends.1, &mut station));
            carry(now, (&mut ends.1, &mut station), (&mut ends.0, &mut client));
        }
        let status = client.subscription(subscription).expect("it lives");
        assert_eq!(status.carriers, 1, "the station has accepted");
        let mut reader = Self {
            client,
            io: ends.0,
            subscription,
            offset: 0,
            taken: Delivered::default(),
        };
        reader.drain(now);
        reader.taken = Delivered::default();
        reader
    }

    /// Encodes objects as event frames, grouped into reads.
    pub fn reads<T: AsRef<[u8]>>(&mut self, objects: &[T]) -> Vec<BytesMut> {
        let reads = objects.chunks(PER_READ);
        let reads = reads.map(|objects| events(&mut self.offset, objects));
        reads.map(|read| BytesMut::from(&read[..])).collect()
    }

    /// Feeds one read and drains all output.
    pub fn read(&mut self, now: Now, read: &mut BytesMut) {
        let intake = self.client.handle_input(now, self.io.link(), read);
        assert!(matches!(intake, Ok(Intake::Open)), "a link that stays up");
        self.drain(now);
    }

    fn drain(&mut self, now: Now) {
        while let Some(action) = self.client.poll_action() {
            let Action::Ask { ask, question, .. } = action else {
                continue;
            };
            if matches!(question, Question::Verify(_)) {
                let told = self.client.answer(now, ask, Answer::Verified(true));
                assert!(told.is_ok(), "an open question");
            }
        }
        while let Some(item) = self.client.poll_item(self.subscription) {
            match item {
                Item::Fact(_) => self.taken.facts += 1,
                _ => self.taken.notices += 1,
            }
        }
    }

    /// Fires timers up to `until` seconds after the start.
    pub fn idle(&mut self, until: u64) {
        let end = after(until);
        while let Some(at) = self.client.poll_timeout().filter(|at| *at <= end.mono) {
            let now = after_millis(at.as_micros().div_ceil(1000));
            while self.client.handle_timeout(now) == Turn::More {}
            self.drain(now);
        }
    }

    /// Warms the tables up to their steady state at one read per second. Returns the next second.
    pub fn settle(&mut self, facts: &mut Facts) -> u64 {
        self.settle_every(1, facts)
    }

    /// Like `settle`, with `pace` seconds between reads.
    pub fn settle_every(&mut self, pace: u64, facts: &mut Facts) -> u64 {
        const SECONDS: u64 = 340;
        let reads = SECONDS / pace;
        for read in 0..reads {
            let now = after(read * pace);
            let objects = facts.many(now, PER_READ);
            for mut read in self.reads(&objects) {
                self.read(now, &mut read);
            }
        }
        let all = Delivered {
            facts: reads as usize * PER_READ,
            notices: 0,
        };
        assert_eq!(self.taken, all);
        self.taken = Delivered::default();
        reads * pace
    }
}

/// A station.
pub fn plain_station(key: Key) -> Station {
    let config = StationConfig::new(key).allow_local(true);
    let config = config.build().expect("a valid configuration");
    let (seed, entropy) = (Seed::new([1; 32]), Entropy::from_os([1; 32]));
    Station::new(config, seed, entropy, after(0))
}

fn station(key: Key) -> (Station, LinkIo) {
    let now = after(0);
    let mut station = plain_station(key);
    let up = LinkEvent::Up {
        dialled: None,
        binding: Binding::Local,
    };
    let link = station.handle_link(now, up).expect("room");
    (station, LinkIo::new(link))
}

/// Copies one end's output to the other end's input.
pub fn carry(now: Now, from: (&mut LinkIo, &mut dyn Machine), to: (&mut LinkIo, &mut dyn Machine)) {
    while from.0.fill(from.1) {
        let mut slices: [&[u8]; 8] = [&[]; 8];
        let count = from.0.chunks(&mut slices);
        let bytes = slices[..count].concat();
        from.0.wrote(from.1, now, bytes.len());
        to.0.input().extend_from_slice(&bytes);
        let intake = to.0.handle_read(to.1, now);
        assert!(matches!(intake, Ok(Intake::Open)));
    }
}
