//! A station's work for one read of publications, by the number of subscribers.
//!
//! Signatures are fake, because a verification would hide the cost of the links.

use criterion::Criterion;
use tidings_benches::fan_out::FanOut;
use tidings_benches::fixtures::Key;
use tidings_benches::reader::PER_READ;
use tidings_sim::fake_signer;

use crate::{group, stateful};

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let group = &mut group(criterion, "fan_out", PER_READ);
    for subscribers in [1, 8, 64] {
        let name = subscribers.to_string();
        let create = || FanOut::new(subscribers, |number| Key::new(fake_signer(number)));
        stateful(group, &name, create, FanOut::next_read, FanOut::publish);
    }
}
