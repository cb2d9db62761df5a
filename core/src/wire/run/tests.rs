use alloc::vec;
use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::crypto::{Profile, SecretKey, Signer};
use crate::wire::cbor::Writer;
use crate::wire::{BatchTree, Body, Draft, FrameSplit, Publication, Via, capability, next_frame};
use crate::{NodeId, RealmId, WallMs};

const PROFILE: Profile = Profile::ED25519;
const LIMIT: u32 = 1 << 20;

/// Signs one publication for each topic and payload length.
fn batch(seed: u8, members: &[(u8, usize)]) -> Vec<Vec<u8>> {
    let key = SecretKey::from_seed([seed; 32]);
    let tbs = (1..).zip(members).map(|(seq, (topic, len))| {
        let (mut payload, mut tbs) = (Vec::new(), Vec::new());
        Writer::new(&mut payload).bytes(&vec![seed; *len]);
        let draft = Draft {
            realm: RealmId::of_name("demo"),
            topic: &alloc::format!("demo/t{topic}"),
            publisher: NodeId::of_key(key.profile().name(), &key.public_key()),
            epoch: Some(1 << 50),
            seq,
            published_at: WallMs::new((1 << 40) + seq / 50),
            ttl_ms: (*topic == 2).then_some(9),
            one: false,
            body: Body::Payload(&payload),
        };
        draft.encode_tbs(key.profile(), &mut tbs);
        tbs
    });
    let tbs: Vec<_> = tbs.collect();
    let tree = BatchTree::new(tbs.iter().map(|tbs| PublicationHash::of_tbs(tbs)));
    let signed = tree.unwrap().sign(&key).unwrap();
    let objects = tbs.iter().enumerate().map(|(index, tbs)| {
        let mut object = Vec::new();
        signed.write_object(index, tbs, &mut object);
        object
    });
    objects.collect()
}

/// Writes the events in as few frames as possible.
fn write(events: &[(u64, Vec<u8>)], max_object: usize) -> Vec<u8> {
    let (mut out, mut events) = (Vec::new(), events.iter().peekable());
    while let Some((offset, object)) = events.next() {
        let head = (7, Via::Mesh, *offset);
        let mut run = RunWriter::events(&mut out, head, object, max_object).unwrap();
        while events
            .next_if(|(at, next)| run.push(&mut out, *at, next))
            .is_some()
        {}
        run.finish(&mut out);
    }
    out
}

fn read(mut bytes: &[u8], max_frame: u32) -> Result<Vec<(u64, Vec<u8>)>, LinkError> {
    let (mut run, mut events) = (Run::default(), Vec::new());
    while let FrameSplit::Frame { body, taken } = next_frame(bytes, max_frame)? {
        run.expand(&Frame::decode_with(body, capability::RUNS)?, max_frame)?;
        for (frame, proof) in (0..).map_while(|at| run.get(at)) {
            let Frame::Event(event) = frame else {
                panic!("{frame:?}");
            };
            if let Ok(mut member) = Publication::parse(event.publication, PROFILE) {
                let alone = (member.hash(), member.signed_root(&member.hash()));
                member.proof = proof;
                assert_eq!((member.hash(), member.signed_root(&alone.0)), alone);
            }
            events.push((event.offset, event.publication.to_vec()));
        }
        bytes = bytes.get(taken..).unwrap();
    }
    Ok(events)
}

fn numbered(objects: Vec<Vec<u8>>) -> Vec<(u64, Vec<u8>)> {
    (1..).zip(objects).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn any_members_of_any_batches_are_rebuilt_exactly(
        members in prop::collection::vec(((0..3u8, 0..900usize), 0..3u64), 2..=128),
        kept in prop::collection::vec(0..8u8, 256),
        density in 1..=8u8,
        max_frame in prop_oneof![Just(2000), Just(LIMIT)],
    ) {
        let (shapes, steps): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        let objects = batch(1, &shapes).into_iter().chain(batch(2, &shapes));
        let offsets = steps.iter().cycle().scan(0, |offset, step| {
            *offset += step * step * step;
            Some(*offset)
        });
        let events = offsets.zip(objects).zip(kept).filter(|(_, kept)| *kept < density);
        let events: Vec<_> = events.map(|(event, _)| event).collect();
        let bytes = write(&events, crate::wire::max_object(max_frame));
        prop_assert_eq!(read(&bytes, max_frame), Ok(events));
    }
}

#[test]
fn the_cuts_of_an_earlier_member_are_reused_only_where_they_fit() {
    // Topics change their length or have a time to live, and the numbers outgrow one byte.
    let shapes: Vec<_> = [0, 1, 10, 2, 2].into_iter().cycle().zip(0..60).collect();
    let mut cuts = Cuts::default();
    for object in batch(1, &shapes) {
        let member = Publication::parse(&object, PROFILE).unwrap();
        let [_, seq, _, _, topic, body, ..] = cuts.cut(member.tbs);
        let mut number = Vec::new();
        Writer::new(&mut number).unsigned(member.seq);
        assert_eq!((seq, Body::Payload(body)), (&*number, member.body));
        assert!(topic.starts_with(b"\x65topic"));
    }
}

#[test]
fn a_payload_that_contains_its_own_key_stays_in_the_body() {
    let object = batch(1, &[(0, 0); 2]).remove(0);
    let member = Publication::parse(&object, PROFILE).unwrap();
    let payload = b"\xa1\x67payload\x00";
    // Each earlier member has nine more bytes before its body.
    for (topic, ttl_ms) in [("demo/a123456789", None), ("demo/a", Some(200))] {
        let mut cuts = Cuts::default();
        for (topic, ttl_ms) in [(topic, ttl_ms), ("demo/a", None)] {
            let draft = Draft {
                realm: member.realm,
                topic,
                publisher: member.publisher,
                epoch: member.epoch,
                seq: 1,
                published_at: member.published_at,
                ttl_ms,
                one: false,
                body: Body::Payload(payload),
            };
            let mut tbs = Vec::new();
            draft.encode_tbs(PROFILE, &mut tbs);
            let [.., body, _, _] = cuts.cut(&tbs);
            assert_eq!(body, payload);
        }
    }
}

#[test]
fn a_member_of_a_full_batch_costs_a_few_bytes_more_than_its_payload() {
    let events = numbered(batch(1, &[(0, 16); 128]));
    assert!(write(&events, LIMIT as usize).len() < 128 * (16 + 12));
}

#[test]
fn a_run_with_one_long_member_has_a_long_head() {
    let events = numbered(batch(1, &[(0, 70_000), (0, 0)]));
    assert_eq!(read(&write(&events, LIMIT as usize), LIMIT), Ok(events));
}

#[test]
fn a_short_frame_cannot_expand_beyond_the_limit_of_its_receiver() {
    let events = numbered(batch(1, &[(0, 0); 128]));
    let total: usize = events.iter().map(|(_, object)| object.len()).sum();
    let bytes = write(&events, LIMIT as usize);
    assert!(bytes.len() * 20 < total);
    assert_eq!(
        read(&bytes, total as u32 - 1),
        Err(LinkError::FrameTooLarge)
    );
    assert_eq!(read(&bytes, total as u32), Ok(events));
}

#[test]
fn no_changed_byte_yields_a_valid_publication_that_was_not_signed() {
    let objects = batch(1, &[(0, 3), (1, 3), (0, 3), (0, 3), (0, 3)]);
    let mut events = numbered(objects.clone());
    events.remove(2);
    let genuine = write(&events, LIMIT as usize);
    for (at, bit) in (0..genuine.len()).flat_map(|at| [(at, 1), (at, 0x20)]) {
        let mut bytes = genuine.clone();
        *bytes.get_mut(at).unwrap() ^= bit;
        for (_, object) in read(&bytes, LIMIT).unwrap_or_default() {
            let is_valid = || Publication::open(&object, PROFILE).is_ok();
            assert!(objects.contains(&object) || !is_valid(), "byte {at}");
        }
    }
}

#[test]
fn earlier_output_does_not_shorten_a_run() {
    let objects = batch(1, &[(0, 1000); 64]);
    let members_after = |earlier: usize| {
        let (mut out, mut events) = (vec![0; earlier], (1..).zip(&objects));
        let (offset, first) = events.next().unwrap();
        let head = (7, Via::Mesh, offset);
        let mut run = RunWriter::events(&mut out, head, first, LIMIT as usize).unwrap();
        let taken = events.take_while(|(offset, next)| run.push(&mut out, *offset, next));
        1 + taken.count()
    };
    // A run ends with the member that takes it to 48 KiB.
    assert_eq!([0, 100_000].map(members_after), [49; 2]);
}

#[test]
fn the_reported_memory_of_a_run_is_close_to_the_size_of_its_objects() {
    let events = numbered(batch(1, &[(0, 1000); 32]));
    let total: usize = events.iter().map(|(_, object)| object.len()).sum();
    let bytes = write(&events, LIMIT as usize);
    let body = bytes.get(crate::wire::PREFIX..).unwrap();
    let frame = Frame::decode_with(body, capability::RUNS).unwrap();
    let mut run = Run::default();
    assert_eq!(run.expand(&frame, LIMIT), Ok(true));
    assert!((total..3 * total).contains(&run.memory()));
}
