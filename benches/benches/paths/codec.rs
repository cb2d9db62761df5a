//! Encoding, strict decoding and hashing of one publication.

use std::hint::black_box;

use criterion::Criterion;
use tidings::PublicationHash;
use tidings::crypto::Profile;
use tidings::wire::cbor::SliceSink;
use tidings_benches::fixtures::{after, draft, key, payload, view};

use crate::group;

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let (signer, payload) = (key(3), payload(7));
    let draft = draft(&signer, after(0), &payload);
    let mut object = Vec::new();
    draft.sign(&signer, &mut object).expect("a key in memory");
    let (tbs, hash) = (view(&object).tbs, view(&object).hash());

    let mut group = group(criterion, "codec", 1);
    group.bench_function("encode", |bencher| {
        let mut buffer = [0; 1024];
        bencher.iter(|| {
            let mut sink = SliceSink::new(&mut buffer);
            black_box(&draft).encode_tbs(Profile::ED25519, &mut sink);
            let length = sink.finish().expect("room");
            assert_eq!(&buffer[..length], tbs);
        });
    });
    group.bench_function("decode", |bencher| {
        bencher.iter(|| {
            let publication = black_box(view(black_box(&object)));
            assert_eq!(publication.publisher, draft.publisher);
        });
    });
    group.bench_function("hash", |bencher| {
        bencher.iter(|| assert_eq!(PublicationHash::of_tbs(black_box(tbs)), hash));
    });
}
