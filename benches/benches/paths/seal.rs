//! Sealing and opening a payload of 1 KiB. Each iteration also copies and compares it.

use std::hint::black_box;

use criterion::Criterion;
use tidings::crypto::{PeriodKey, Subkey};
use tidings_benches::fixtures::{after, draft, key};

use crate::group;

const PLAIN: [u8; 1024] = [7; 1024];
const ENTROPY: [u8; 32] = [1; 32];

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let period = PeriodKey::new(*b"period 1", [3; 32]);
    let draft = draft(&key(6), after(0), &PLAIN);
    let subkey = Subkey::derive(&period, &draft.publisher);
    let place = draft.place(*period.id());
    let seal = || {
        let mut text = black_box(PLAIN);
        let (nonce, tag) = subkey
            .seal(&place, &ENTROPY, &mut text)
            .expect("a short text");
        (nonce, text, tag)
    };
    let expected = seal();
    let (nonce, text, tag) = &expected;
    let sealed = [&text[..], &tag[..]].concat();

    let mut group = group(criterion, "seal", 1);
    group.bench_function("seal", |bencher| {
        bencher.iter(|| assert_eq!(seal(), expected));
    });
    group.bench_function("open", |bencher| {
        let mut buffer = sealed.clone();
        bencher.iter(|| {
            buffer.copy_from_slice(black_box(&sealed));
            assert!(subkey.open(&place, nonce, &mut buffer).is_ok());
            assert_eq!(buffer[..PLAIN.len()], PLAIN);
        });
    });
}
