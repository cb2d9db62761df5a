//! Terms. Checks that:
//!
//! - a signed `tbs` is accepted as a term exactly if it keeps the rules, and has one encoding;
//! - any change to any term gives a term that can be signed;
//! - a merge does not depend on the order, invents no membership and undoes no theft.
//!
//! Input: an even byte and then `tbs`, or an odd byte, two terms and changes of four bytes each.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::record::{Record, RecordDraft, Statement, Subject, TermDraft};
use tidings::wire::object::{RECORD_LABEL, sign_tbs, write_object};
use tidings::{NodeId, RealmId, WallMs, topic};
use tidings_fuzz::decoders::cbor::Tree;
use tidings_fuzz::decoders::fields::{Fields, are_filters, is_id, number, text};

const NODE: NodeId = NodeId::new([2; 32]);
const REALM: RealmId = RealmId::new([3; 32]);
const LIFE_MS: i64 = 30 * 86_400_000;

fuzz_target!(|data: &[u8]| {
    let signer = SecretKey::from_seed([3; 32]);
    match data.split_first() {
        Some((mode, tbs)) if mode % 2 == 0 => decode(tbs, &signer),
        Some((_, script)) => _ = change(script, &signer),
        None => {}
    }
});

fn decode(tbs: &[u8], signer: &SecretKey) {
    let (key, mut object) = (signer.public_key(), Vec::new());
    let signature = sign_tbs(signer, &key, RECORD_LABEL, tbs).unwrap();
    write_object(&mut object, &key, tbs, &signature);
    let record = Record::verify(Profile::ED25519, &object).ok();
    let record = record.filter(|record| record.term().is_some());
    assert_eq!(record.is_some(), is_term(tbs) == Some(true));
    if let Some(record) = record {
        let draft = TermDraft::of(&record).unwrap();
        let mut again = draft.to_record(record.realm(), record.issued_at());
        again.expires_at = record.expires_at();
        assert_eq!(again.sign(signer).unwrap().as_bytes(), object);
    }
}

/// The rules of WIRE.md sections 12, 12.4 and 16.1.
fn is_term(tbs: &[u8]) -> Option<bool> {
    let mut fields = Fields::parse(tbs)?;
    let mut take = |key| fields.take(key);
    let Tree::Array(ends) = take("spans")? else {
        return None;
    };
    let ends: Vec<i64> = ends.into_iter().map(number).collect::<Option<_>>()?;
    let (lasting, life) = (take("lasting"), 1..=LIFE_MS);
    let rules = [
        take("alg")? == text("Ed25519") && take("type")? == text("term"),
        is_id(take("node")?) && is_id(take("realm")?),
        number(take("version")?).is_some(),
        life.contains(&(number(take("expires_at")?)? - number(take("issued_at")?)?)),
        ends.len().is_multiple_of(2) && ends.len() <= 256,
        ends.windows(2).all(|pair| pair[0] < pair[1]),
        take("name").is_none_or(|name| matches!(name, Tree::Text(name) if is_name(&name))),
        match (take("group"), take("filters")) {
            (Some(Tree::Text(group)), Some(filters)) => {
                topic::check_topic(&group).is_ok()
                    && group.contains('/')
                    && !group.starts_with('_')
                    && are_filters(&filters, 1024 - group.len())
            }
            other => other == (None, None),
        },
        matches!(lasting, None | Some(Tree::Integer(1))),
        take("stolen_at").is_none_or(|at| {
            lasting.is_none() && number(at).is_some_and(|at| ends.iter().all(|end| *end <= at))
        }),
    ];
    Some(fields.is_empty() && !rules.contains(&false))
}

fn is_name(name: &str) -> bool {
    let is_allowed = |(at, c): (usize, char)| match u32::from(c) {
        0..0x80 => c.is_alphanumeric() || at > 0 && "-_.@".contains(c),
        point => !matches!(point, 0x80..=0xa9 | 0xad | 0x61c | 0x2000..=0x206f | 0xfeff),
    };
    !name.is_empty() && name.len() <= 128 && name.char_indices().all(is_allowed)
}

fn change(mut script: &[u8], signer: &SecretKey) -> Option<()> {
    let (mut own, mut other) = (draw(&mut script)?, draw(&mut script)?);
    for step in script.as_chunks().0.iter().take(16) {
        let [kind, version, date, life] = step.map(u64::from);
        let record = |statement| {
            let mut record = RecordDraft::new(REALM, statement, time(date));
            (record.version, record.expires_at) =
                (time(version).as_millis(), time(date + life + 1));
            record.sign(signer).unwrap()
        };
        let (before, renews) = (own.clone(), kind & 8 != 0);
        match kind % 8 {
            0 | 1 => own.reflect(&record(Statement::Member { node: NODE }), renews),
            2 => own.reflect(&record(Statement::Tombstone(Subject::Member(NODE))), renews),
            3 => own.mark_stolen(time(date)),
            _ => merge(&mut own, &other),
        }
        assert!(own.version >= before.version);
        assert!(keeps_theft(&own, &before));
        let signed = own.to_record(REALM, time(date)).sign(signer).unwrap();
        assert_eq!(TermDraft::of(&signed).as_ref(), Some(&own));
        if kind & 16 != 0 {
            std::mem::swap(&mut own, &mut other);
        }
    }
    Some(())
}

/// Spreads the values of a byte over the times that 128 short spans take.
fn time(byte: u64) -> WallMs {
    WallMs::new(4 * byte)
}

/// Reads a valid term: its flags, version and number of spans, and then a byte for each span.
fn draw(script: &mut &[u8]) -> Option<TermDraft> {
    let ([flags, version, count], rest) = script.split_first_chunk()?;
    let (spans, rest) = rest.split_at_checked(usize::from(*count).min(128))?;
    *script = rest;
    let (mut draft, mut end) = (TermDraft::new(NODE), WallMs::new(0));
    draft.version = time(u64::from(*version)).as_millis();
    for byte in spans {
        let start = end.saturating_add(1 + u64::from(byte >> 4));
        end = start.saturating_add(1 + u64::from(byte & 15));
        draft.term.spans.push(start..end);
    }
    draft.term.lasting = flags & 3 == 1;
    draft.term.stolen_at = (flags & 3 == 2).then(|| end.saturating_add(u64::from(flags >> 4)));
    draft.term.name = (flags & 4 != 0).then(|| format!("n{}", flags >> 4));
    Some(draft)
}

fn merge(own: &mut TermDraft, other: &TermDraft) {
    let (before, mut reversed) = (own.clone(), other.clone());
    reversed.merge(own);
    own.merge(other);
    assert_eq!(*own, reversed);
    reversed.merge(own);
    assert_eq!(*own, reversed, "a merge with a copy changes the term");
    assert!(keeps_theft(own, other));

    let newest = [&before, other].map(|one| (one.version == own.version).then_some(one));
    assert!(!own.term.lasting || newest.iter().flatten().all(|one| one.term.lasting));
    // A full term may have closed pauses.
    if own.term.spans.len() == 128 {
        return;
    }
    let holds = |one: &TermDraft, at| one.term.spans.iter().any(|span| span.contains(&at));
    for span in &own.term.spans {
        for at in (span.start.as_millis()..span.end.as_millis()).map(WallMs::new) {
            let is_stated = match at.as_millis() < own.version {
                true => holds(&before, at) || holds(other, at),
                false => newest.iter().flatten().any(|one| holds(one, at)),
            };
            assert!(is_stated, "nobody has stated {at:?}");
        }
    }
}

fn keeps_theft(new: &TermDraft, old: &TermDraft) -> bool {
    let is_kept = |old| new.term.stolen_at.is_some_and(|new| new <= old);
    old.term.stolen_at.is_none_or(is_kept)
}
