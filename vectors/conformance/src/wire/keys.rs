//! Runs the test vectors in `keys.json`, which check how a client gets the keys of encrypted
//! topics. They cover the encoding of its requests, the validation of the answers, and when its
//! *keyring* asks for keys and drops them as time passes.

use serde_json::{Value, json};
use tidings::code::{SealPolicy, UnopenedReason};
use tidings::keyring::{
    self, AnswerReader, HeapKeyring, KeyLookup, KeyPeriod, KeySelector, NoKey, RequestSlot,
};
use tidings::{KeyPeriods, NodeId, Seed, WallMs};

use crate::entry::{Fields, Result, hex, millis, refused, unknown};

const STEPS: &[&str] = &[
    "want", "open", "seal", "give", "refuse", "join", "renew", "leave", "timeout",
];

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let time = |key| entry.int(key).map(WallMs::new);
    match entry.text("kind")? {
        "question" => {
            let mut cbor = Vec::new();
            keyring::write_question(selector(entry)?, entry.text("prefix")?, &mut cbor);
            Ok(json!({ "cbor": hex(&cbor) }))
        }
        "answer" => {
            let answer = KeyPeriods::read(&entry.bytes("cbor")?, entry.text("prefix")?)
                .map_err(|fault| refused(fault.text()))?;
            keyring::check_keys(selector(entry)?, &answer.periods, time("now")?)
                .map_err(|fault| refused(fault.text()))?;
            let ids = answer.periods.iter().map(|period| hex(period.key().id()));
            Ok(json!({ "policy": answer.policy.text(), "ids": Value::from_iter(ids) }))
        }
        "restricted" => {
            let cbor = entry.bytes("cbor")?;
            let answer = AnswerReader::new(&cbor, entry.text("prefix")?)
                .map_err(|fault| refused(fault.text()))?;
            Ok(json!({ "restricted": Value::from_iter(answer.restricted()) }))
        }
        "when" => {
            let period =
                KeyPeriod::new([0; 8], [0; 32], time("issued_at")?, time("publish_until")?);
            let draw = u64::from_str_radix(entry.text("draw")?, 16)?;
            Ok(json!({ "at": keyring::repull_at(&period, draw).as_millis() }))
        }
        "backoff" => {
            let (rotation, failures) = (entry.int("rotation")?, entry.size("failures")? as u32);
            let waits = (1..=failures).map(|n| keyring::backoff(n, rotation).as_millis() as u64);
            Ok(json!({ "waits": Value::from_iter(waits) }))
        }
        "schedule" => schedule(entry),
        other => unknown("kind", other),
    }
}

fn selector(value: &Value) -> Result<KeySelector> {
    match value.text("which")? {
        "current" => Ok(KeySelector::Current),
        _ => value.array("which").map(KeySelector::One),
    }
}

fn slots<T: Default>() -> Vec<T> {
    std::iter::repeat_with(T::default).take(16).collect()
}

fn schedule(entry: &Value) -> Result<Value> {
    let member = &entry["member"];
    let requests = vec![RequestSlot::EMPTY; member.size("pulls")?];
    let rng = Seed::new(member.array("seed")?).fork(member.text("label")?);
    let mut keyring = HeapKeyring::new(slots(), requests, slots(), rng);
    let mut out = Vec::new();
    entry.each_step(|step| {
        let result = apply(&mut keyring, step)?;
        let mut asks = Vec::new();
        while let Some(ask) = keyring.poll_ask() {
            asks.push(match ask.which {
                KeySelector::Current => "current".to_owned(),
                KeySelector::One(id) => hex(&id),
                other => return unknown("request", other),
            });
        }
        asks.sort();
        out.push(json!({
            "told": result, "asks": asks, "due_ms": keyring.poll_timeout().map(millis),
            "policy": keyring.policy().map(SealPolicy::text), "held": keyring.len(),
        }));
        Ok(())
    })?;
    Ok(json!({ "out": out }))
}

fn apply(keyring: &mut HeapKeyring, step: &Value) -> Result<String> {
    let (now, kind) = (step.now()?, step.kind(STEPS)?);
    let input = &step[kind];
    let publisher = || input.int("by").map(|byte| NodeId::new([byte; 32]));
    let result = match kind {
        "want" => {
            keyring.want(now, &input.array("id")?, &publisher()?);
            "wanted"
        }
        "open" => match keyring.lookup(now, &input.array("id")?, &publisher()?) {
            KeyLookup::Held { .. } => "held",
            KeyLookup::Waiting => "waiting",
            KeyLookup::Unopened(reason) => reason.text(),
            other => return unknown("result", other),
        },
        "seal" => match keyring.sealing(now, &NodeId::new([0xee; 32])) {
            Ok((id, _)) => return Ok(hex(&id)),
            Err(NoKey::Pending) => "pending",
            Err(NoKey::Failed(reason)) => reason.text(),
            Err(other) => return unknown("result", other),
        },
        "give" => {
            // A malformed answer reaches the keyring as an answer without periods.
            let (policy, periods) =
                match KeyPeriods::read(&input.bytes("cbor")?, input.text("prefix")?) {
                    Ok(answer) => (answer.policy, answer.periods),
                    Err(_) => (SealPolicy::Off, Vec::new()),
                };
            let result = keyring.handle_keys(now, selector(input)?, policy, &periods);
            result.err().map_or("given", |fault| fault.text())
        }
        "refuse" => {
            let reason = input.code("reason", UnopenedReason::from_text)?;
            let result = keyring.handle_refusal(now, selector(input)?, reason);
            result.err().map_or("refused", |fault| fault.text())
        }
        "join" => {
            keyring.join(now);
            "joined"
        }
        "renew" => {
            keyring.renew(now);
            "renewed"
        }
        "leave" => {
            keyring.leave();
            "left"
        }
        _ => {
            keyring.handle_timeout(now);
            "passed"
        }
    };
    Ok(result.to_owned())
}
