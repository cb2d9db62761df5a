//! Runs the test vectors in `sources.json`, which check how a subscriber finds out whether it may
//! accept a publisher.
//!
//! The subscriber looks the publisher up, and caches the answer as a *verdict*. The vectors cover
//! that cache, the rate limits on lookups, and the publications that wait for an answer.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::code::SourceRefusal;
use tidings::inbound::verdicts::{
    Decision, LookupId, LookupRateLimit, LookupResult, SourceAnswer, SourceLimits, VerdictCache,
    VerdictSlot,
};
use tidings::{Now, Seed, WallMs};

use crate::entry::{Fields, Result, ensure, intern, millis, unknown};

type Cache = VerdictCache<u64, Vec<VerdictSlot<u64>>>;
type RateLimit = LookupRateLimit<usize, Vec<Option<(usize, u32)>>>;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let (config, mut owner) = (&entry["config"], Owner::default());
    let limits = &mut owner.limits;
    limits.max_publishers = config.size("max_publishers")?;
    limits.held_per_key = config.int("held_per_key")?;
    limits.lookups_per_window = config.int("lookups_per_window")?;
    limits.window_ms = config.int("window_ms")?;
    limits.cache_ttl_ms = config.int("cache_ttl_ms")?;
    limits.refresh_margin_ms = config.int("refresh_margin_ms")?;
    limits.refusal_ttl_ms = config.int("refusal_ttl_ms")?;
    limits.lookup_timeout_ms = config.int("lookup_timeout_ms")?;
    let mut cache = Cache::growing(*limits, &mut Seed::new([3; 32]).fork("sources"))?;
    entry.each_step(|step| {
        let (now, mut out) = (step.now()?, Vec::new());
        match step.kind(&["fact", "answer", "leave", "timeout"])? {
            "fact" => out = owner.fact(&mut cache, now, step)?,
            "answer" => out.push(owner.answer(&mut cache, now, step)?),
            "leave" => {
                let fact: u64 = step.int("leave")?;
                if let Some(index) = owner.waiting.iter().position(|(_, other)| *other == fact) {
                    cache.leave(owner.waiting.remove(index).0);
                }
            }
            _ => {
                while let Some((id, result)) = cache.handle_timeout(now) {
                    out.push(owner.settle(id, result)?);
                }
            }
        }
        let (held, waiting) = (cache.held(), owner.waiting.len());
        ensure!(held == waiting, "counts {held} of {waiting} waiting facts");
        step.check("out", out)?;
        step.check("deadline_ms", cache.poll_timeout().map(millis))
    })?;
    Ok(json!({
        "admitted": owner.admitted, "refused": owner.refused,
        "dropped": owner.dropped, "lookups": owner.lookups.len(),
    }))
}

/// The state that the cache leaves to its owner. Keys, links and lookups are known by their index.
#[derive(Default)]
struct Owner {
    limits: SourceLimits,
    realms: BTreeMap<String, RateLimit>,
    keys: Vec<[String; 3]>,
    links: Vec<String>,
    lookups: Vec<LookupId>,
    /// Waiting facts in order of arrival.
    waiting: Vec<(LookupId, u64)>,
    admitted: usize,
    refused: usize,
    dropped: usize,
}

impl Owner {
    fn fact(&mut self, cache: &mut Cache, now: Now, step: &Value) -> Result<Vec<Value>> {
        let name = |key| match &step[key] {
            Value::Number(number) => Ok(number.to_string()),
            _ => step.text(key).map(str::to_owned),
        };
        let key = [name("realm")?, name("source")?, name("publisher")?];
        let key = intern(&mut self.keys, key) as u64;
        let link = intern(&mut self.links, name("link")?);
        let rate_limit = self
            .realms
            .entry(name("realm")?)
            .or_insert_with(|| RateLimit::new(vec![None; 64]));
        let (fact, mut known) = (step.int("fact")?, false);
        let decision = cache.judge(now, &key, |admitted_before| {
            known = admitted_before;
            rate_limit.take(now.mono, &self.limits, known, link)
        });
        let mut ask = |id| json!({ "ask": intern(&mut self.lookups, id), "known": known });
        Ok(match decision {
            Decision::Admit(refresh) => {
                self.admitted += 1;
                let refresh = refresh.map(|lookup| ask(lookup.id));
                std::iter::once(json!("admit")).chain(refresh).collect()
            }
            Decision::Ask(lookup) => {
                self.waiting.push((lookup.id, fact));
                vec![ask(lookup.id)]
            }
            Decision::Wait(id) => {
                self.waiting.push((id, fact));
                vec![json!({ "wait": intern(&mut self.lookups, id) })]
            }
            Decision::Drop(cause) => {
                self.dropped += 1;
                vec![json!({ "drop": cause.reason().text() })]
            }
            Decision::Refuse(reason) => {
                self.refused += 1;
                vec![json!({ "refuse": reason.text() })]
            }
            other => return unknown("decision", other),
        })
    }

    fn answer(&mut self, cache: &mut Cache, now: Now, step: &Value) -> Result<Value> {
        let id = *self
            .lookups
            .get(step.size("answer")?)
            .ok_or("no such lookup")?;
        let answer = match step.optional_int("admit_until_ms")?.map(WallMs::new) {
            Some(until) => SourceAnswer::Admit { until },
            None if step.has("refuse") => {
                SourceAnswer::Refuse(step.code("refuse", SourceRefusal::from_text)?)
            }
            None => SourceAnswer::Unknown,
        };
        match cache.answer(now, id, answer) {
            Some(result) => self.settle(id, result),
            None => Ok(json!("too_late")),
        }
    }

    fn settle(&mut self, id: LookupId, result: LookupResult) -> Result<Value> {
        let facts = self.waiting.extract_if(.., |(lookup, _)| *lookup == id);
        let facts: Vec<u64> = facts.map(|(_, fact)| fact).collect();
        let (count, key, value) = match result {
            LookupResult::Admit => (&mut self.admitted, "admit", json!(true)),
            LookupResult::Drop(cause) => (&mut self.dropped, "drop", json!(cause.reason().text())),
            LookupResult::Refuse(reason) => (&mut self.refused, "refuse", json!(reason.text())),
            other => return unknown("result", other),
        };
        *count += facts.len();
        Ok(json!({ "settled": intern(&mut self.lookups, id), key: value, "facts": facts }))
    }
}
