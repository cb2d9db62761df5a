//! A conformance case that checks that a subscriber decrypts (*opens*) encrypted (*sealed*)
//! publications, and reports those that it cannot decrypt (WIRE.md section 6.1). It applies only to
//! a program that has asked for the key of the topic's group.

use serde_json::json;
use tidings::crypto::{PeriodKey, SealContext, Subkey};
use tidings::wire::{Body, Sealed};

use crate::facts::{self, Facts};
use crate::rig::Rig;
use crate::rules::Blame;
use crate::wait::{Checked, NotApplicable};
use crate::{raw, system};

type Mismatch = fn(&mut SealContext<'_>);

pub(crate) fn opened(rig: &mut Rig) -> Checked {
    let Some(group) = &rig.group else {
        return Err(NotApplicable("the arguments have no {keys} or {group_key}").into());
    };
    let key = PeriodKey::new(group.id, group.key);
    let genuine = |facts: &Facts, seq| seal(facts, &key, seq, raw::text(&facts::text(seq)), |_| {});
    let mut link = rig.begin()?;
    rig.alarms.push("unopened");
    // Each seal has its own nonce, so a copy must repeat the bytes.
    let (second, third) = (genuine(&rig.facts, 2)?, genuine(&rig.facts, 3)?);
    for object in [&third, &second, &second] {
        link.queue_event(object);
    }
    rig.expect_facts(&mut link, 2..=3)?;
    // Each publisher has its own subkey.
    link.queue_event(&genuine(&rig.facts.of_another_publisher()?, 1)?);
    rig.expect_facts(&mut link, [1])?;

    let faults: [(&str, &[u8], Mismatch); 5] = [
        ("the seal of another number", b"\x61x", |context| {
            context.seq += 1
        }),
        ("the seal of another topic", b"\x61x", |context| {
            context.topic = "conformance/other"
        }),
        ("an unknown key id", b"\x61x", |context| {
            context.key_id[7] ^= 1
        }),
        ("a byte after the plaintext", b"\x61x\0", |_| {}),
        ("a long head in the plaintext", b"\x78\x01x", |_| {}),
    ];
    for (seq, (fault, plain, mismatch)) in (4..).step_by(2).zip(faults) {
        link.queue_event(&seal(&rig.facts, &key, seq, plain.to_vec(), mismatch)?);
        link.queue_event(&genuine(&rig.facts, seq + 1)?);
        rig.expect(&mut link, &json!({ "notice": "unopened" }))
            .context(format!("with {fault}:"))
            .under("tag_invalid")?;
        rig.expect_facts(&mut link, [seq + 1])?;
    }
    Ok(())
}

fn seal(
    facts: &Facts,
    key: &PeriodKey,
    seq: u64,
    mut text: Vec<u8>,
    mismatch: Mismatch,
) -> Checked<Vec<u8>> {
    let mut draft = facts.draft(seq, &[]);
    let mut context = SealContext {
        realm: draft.realm,
        topic: draft.topic,
        publisher: draft.publisher,
        epoch: draft.epoch,
        seq,
        published_at: draft.published_at,
        key_id: *key.id(),
    };
    mismatch(&mut context);
    let subkey = Subkey::derive(key, &draft.publisher);
    let (nonce, tag) = subkey.seal(&context, &*system::seed()?, &mut text)?;
    text.extend(tag);
    draft.body = Body::Sealed(Sealed {
        ct: &text,
        nonce: &nonce,
        key_id: &context.key_id,
        scheme: 2,
    });
    facts.sign(&draft)
}
