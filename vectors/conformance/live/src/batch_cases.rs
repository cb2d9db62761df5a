//! Conformance cases that check that a subscriber verifies every publication in a *batch*, a set of
//! publications that share one signature (WIRE.md section 6.4).
//!
//! The cases play the server. The program under test must deliver the genuine *members* of each
//! batch, and none of the forged ones.

use tidings::wire::capability::BATCH;

use crate::raw::{self, Map};
use crate::rig::Rig;
use crate::rules::Blame;
use crate::subscription::Subscription;
use crate::wait::{Case, Checked, NotApplicable};

pub(crate) const ALL: &[Case<Rig>] = &[("batches", batches), ("forged_batch", forged_batch)];

/// The places of `index`, `count` and the path in a signature.
const INDEX: usize = 64;
const COUNT: usize = 65;
const PATH: usize = 66;

/// Changes a signature.
type Damage = fn(&mut Vec<u8>);

/// The sizes give trees with an odd node on each level, and the largest one.
fn batches(rig: &mut Rig) -> Checked {
    let (mut link, mut next) = (begin(rig)?, 2);
    for size in [2, 3, 5, 6, 7, 128] {
        let numbers = next..=next + size - 1;
        let members = rig.facts.batch(numbers.clone())?;
        if members
            .iter()
            .any(|member| member.len() > link.max_object())
        {
            break;
        }
        members.iter().for_each(|member| link.queue_event(member));
        rig.expect_facts(&mut link, numbers)
            .context(format!("in a batch of {size}:"))?;
        next += size;
    }
    rig.send(&mut link, [next - 1])?;
    rig.deliver(&mut link, next).under("batch_copies")
}

/// Each forgery follows a genuine member, whose check the subscriber may have cached.
fn forged_batch(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    let faults: [(&str, Damage); 7] = [
        ("a changed signature", |signature| signature[32] ^= 1),
        ("a changed path", |signature| signature[PATH] ^= 1),
        ("an unused node in its path", |signature| {
            signature.extend([0; 32])
        }),
        ("an unused byte in its path", |signature| signature.push(0)),
        ("no path", |signature| signature.truncate(PATH)),
        ("an index above the count", |signature| {
            signature[INDEX] += 4
        }),
        ("another count", |signature| signature[COUNT] = 3),
    ];
    let mut seq = 2;
    for (fault, change) in faults {
        // The second member has another payload than the genuine fact with its number.
        let (first, second) = (
            rig.facts.tbs(seq, None),
            rig.facts.tbs(seq + 1, Some(fault)),
        );
        let members = rig
            .facts
            .sign_batch(&[first.clone(), second, first.clone(), first])?;
        let forged = with_signature(&members[1], change)?;
        if forged.len() <= link.max_object() {
            link.queue_event(&members[0]);
            rig.expect_facts(&mut link, [seq])?;
            link.queue_event(&forged);
            rig.deliver(&mut link, seq + 1)?;
            seq += 2;
        }
    }
    let members = rig.facts.batch(seq..=seq + 1)?;
    link.queue_event(&members[0]);
    rig.expect_facts(&mut link, [seq])?;
    let tbs = raw::bytes(&rig.facts.tbs(seq + 1, Some("forged")));
    link.queue_event(&Map::parse(&members[1])?.with("tbs", tbs).encode());
    link.queue_event(&with_signature(&members[1], |signature| {
        signature[PATH] ^= 1
    })?);
    link.queue_event(&members[1]);
    rig.expect_facts(&mut link, [seq + 1])
}

fn with_signature(object: &[u8], change: Damage) -> Checked<Vec<u8>> {
    let object = Map::parse(object)?;
    let mut signature = object.get("signature").bytes().unwrap_or_default().to_vec();
    change(&mut signature);
    Ok(object.with("signature", raw::bytes(&signature)).encode())
}

fn begin(rig: &mut Rig) -> Checked<Subscription> {
    let connection = rig.connect(BATCH)?;
    match connection.supports(BATCH) {
        true => rig.begin_on(connection),
        false => Err(NotApplicable("the program does not announce batch").into()),
    }
}
