//! Finds or creates a stream, and brings it in line with the settings.

use std::time::Duration;

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::{Config, Info};
use serde_json::{Value, json};

use crate::api::{Api, insist};
use crate::fault::{Attempt, Fault};
use crate::layout::Wanted;

pub(crate) async fn get_or_create(api: &Api, wanted: &Wanted) -> Attempt<Info> {
    if let Some(info) = get(api, wanted).await? {
        return Ok(info);
    }
    let others = api.streams_on(wanted.subject()).await?;
    match others.first() {
        None => create(api, wanted).await,
        // Another station may have created the stream meanwhile.
        Some(other) => (get(api, wanted).await?).ok_or_else(|| shared_subject(wanted, other)),
    }
}

pub(crate) async fn get(api: &Api, wanted: &Wanted) -> Attempt<Option<Info>> {
    let subject = format!("STREAM.INFO.{}", wanted.config.name);
    match insist(|| api.request(subject.clone(), &Value::Null)).await {
        Err(fault) if fault.code == Some(ErrorCode::STREAM_NOT_FOUND) => Ok(None),
        result => result.map(Some),
    }
}

async fn create(api: &Api, wanted: &Wanted) -> Attempt<Info> {
    let mut config: Config = wanted.config.clone();
    loop {
        let subject = format!("STREAM.CREATE.{}", config.name);
        let fault = match api.request(subject, &json!(config)).await {
            Ok(info) => return Ok(info),
            Err(fault) => fault,
        };
        config = (fault.code.and_then(|code| wanted.adapt(&config, code))).ok_or(fault)?;
    }
}

/// Fails if a second stream stores the subject. The two would differ after any disconnection.
pub(crate) async fn check_alone(api: &Api, wanted: &Wanted) -> Attempt<()> {
    if api.has_domain()
        && let names @ [first, _, ..] = &api.streams_on(wanted.subject()).await?[..]
    {
        let other = names.iter().find(|name| **name != wanted.config.name);
        return Err(shared_subject(wanted, other.unwrap_or(first)));
    }
    Ok(())
}

fn shared_subject(wanted: &Wanted, other: &str) -> Fault {
    let subject = wanted.subject();
    Fault::lasting(match other == wanted.config.name {
        true => format!(
            "a stream in another JetStream domain stores {subject}; give all stations the same domain, and keep the stream only there"
        ),
        false => format!(
            "the stream {other} stores {subject}; take that subject out of it, or choose another backbone name"
        ),
    })
}

/// Applies the limits that the settings name to an existing stream.
pub(crate) async fn apply_limits(api: &Api, wanted: &Wanted, found: Info) -> Attempt<Info> {
    let Config {
        name, max_bytes, ..
    } = &wanted.config;
    let max_bytes = Some(*max_bytes).filter(|bytes| *bytes > 0 && *bytes != found.config.max_bytes);
    let age = wanted.age.map(|age| age.given(found.config.max_age));
    let age = age.filter(|age| ![found.config.max_age, Duration::MAX].contains(age));
    let discard = wanted.discard();
    let discard = discard.filter(|policy| *policy != found.config.discard);
    if max_bytes.is_none() && age.is_none() && discard.is_none() {
        return Ok(found);
    }
    // The typed configuration would drop the fields of newer servers.
    let info = api.request::<Value>(format!("STREAM.INFO.{name}"), &Value::Null);
    let mut config = info.await?["config"].clone();
    if let Some(fields) = config.as_object_mut() {
        fields.extend(max_bytes.map(|bytes| ("max_bytes".into(), json!(bytes))));
        fields.extend(discard.map(|policy| ("discard".into(), json!(policy))));
        if let Some(age) = age {
            let before = found.config.max_age;
            if before.is_zero() || age < before {
                let (stream, seconds) = (name, age.as_secs());
                tracing::warn!(stream, seconds, "the shorter age removes all older entries");
            }
            let nanos = |time: Duration| json!(i64::try_from(time.as_nanos()).unwrap_or(i64::MAX));
            // JetStream refuses a duplicate window that is longer than the age.
            let window = found.config.duplicate_window.min(age);
            fields.insert("max_age".into(), nanos(age));
            fields.insert("duplicate_window".into(), nanos(window));
        }
    }
    api.request(format!("STREAM.UPDATE.{name}"), &config).await
}
