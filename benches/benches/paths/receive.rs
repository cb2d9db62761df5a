//! `Client::handle_input` for one read of events, up to the delivery of its facts.

use bytes::BytesMut;
use criterion::Criterion;
use tidings::code::ObjectFault;
use tidings::{Batches, Verification};
use tidings_benches::fixtures::{Facts, after, batched, key, resigned};
use tidings_benches::reader::{PER_READ, Reader, Setup};

use crate::{Group, group, stateful};

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let group = &mut group(criterion, "receive", PER_READ);
    let here = || Subscriber::new(Setup::default(), Facts::default());
    new_facts(group, "new", here, |objects| objects);

    let elsewhere = || {
        let setup = Setup {
            verification: Verification::Asked,
            ..Setup::default()
        };
        Subscriber::new(setup, Facts::default())
    };
    new_facts(group, "verified_elsewhere", elsewhere, |objects| objects);

    let publisher = key(100);
    let batches = || {
        let setup = Setup {
            batches: Batches::Accept,
            ..Setup::default()
        };
        Subscriber::new(setup, Facts::from(vec![publisher.clone()]))
    };
    new_facts(group, "batch_signed", batches, |objects| {
        batched(&publisher, &objects)
    });

    copies(group, "copy", <[u8]>::to_vec);
    copies(group, "copy_with_other_signature", resigned);
}

/// Reads arrive a second apart, so one deduplication entry expires for each new one.
fn new_facts(
    group: &mut Group<'_>,
    name: &str,
    create: impl FnOnce() -> Subscriber,
    sign: impl Fn(Vec<Vec<u8>>) -> Vec<Vec<u8>>,
) {
    let prepare = |subscriber: &mut Subscriber| {
        let objects = sign(subscriber.next_publications());
        subscriber.reader.reads(&objects).remove(0)
    };
    stateful(group, name, create, prepare, |subscriber, read| {
        assert_eq!(subscriber.read(read), PER_READ);
    });
}

fn copies(group: &mut Group<'_>, name: &str, copy: fn(&[u8]) -> Vec<u8>) {
    let create = || {
        let mut subscriber = Subscriber::new(Setup::default(), Facts::default());
        let objects = subscriber.next_publications();
        subscriber
            .reader
            .receive(after(subscriber.second), &objects);
        let copies: Vec<_> = objects.iter().map(|object| copy(object)).collect();
        subscriber.reader.receive(after(subscriber.second), &copies);
        let faults = subscriber.reader.client.status().faults;
        assert_eq!(faults.of(ObjectFault::Duplicate), PER_READ as u64);
        (subscriber, copies)
    };
    stateful(
        group,
        name,
        create,
        |(subscriber, copies)| subscriber.reader.reads(copies).remove(0),
        |(subscriber, _), read| assert_eq!(subscriber.read(read), 0),
    );
}

struct Subscriber {
    reader: Reader,
    facts: Facts,
    second: u64,
}

impl Subscriber {
    fn new(setup: Setup, mut facts: Facts) -> Self {
        let mut reader = Reader::new(setup);
        let second = reader.settle(1, &mut facts);
        Self {
            reader,
            facts,
            second,
        }
    }

    fn next_publications(&mut self) -> Vec<Vec<u8>> {
        self.second += 1;
        self.facts.many(after(self.second), PER_READ)
    }

    /// Returns the number of delivered facts, and checks that there was no notice.
    fn read(&mut self, read: &mut BytesMut) -> usize {
        let before = self.reader.taken.facts;
        self.reader.read(after(self.second), read);
        assert_eq!(self.reader.taken.notices, 0);
        self.reader.taken.facts - before
    }
}
