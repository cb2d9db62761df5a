//! Finds or creates a JetStream stream when a station needs it, and applies the configured limits
//! to one that exists.

mod default_size;

use std::time::Duration;

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::{Config, Info};
use serde_json::{Value, json};

use self::default_size::create_despite_probes;
use crate::api::{Api, insist};
use crate::fault::{Attempt, Fault};
use crate::layout::Wanted;
use crate::policy;

pub(crate) async fn get_or_create(api: &Api, wanted: &Wanted) -> Attempt<Info> {
    if let Some(info) = get(api, wanted).await? {
        return Ok(info);
    }
    let others = api.streams_on(wanted.subject()).await?;
    match others.first() {
        None => create_wanted(api, wanted).await,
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

async fn create_wanted(api: &Api, wanted: &Wanted) -> Attempt<Info> {
    // A lone server may have become a cluster since the station started.
    let mut config = wanted.to_create(api.link.client().server_info().cluster.is_some());
    config.max_messages = policy::new_record(&config).unwrap_or(config.max_messages);
    match wanted.has_default_size() {
        true => wanted.layout().room.create(api, wanted, config).await,
        false => create_despite_probes(api, wanted, config).await,
    }
}

/// Creates a stream, and adapts `config` where JetStream demands that.
pub(crate) async fn create(api: &Api, wanted: &Wanted, mut config: Config) -> Attempt<Info> {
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
    Fault::permanent(match other == wanted.config.name {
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
    let (name, mut changes) = (&wanted.config.name, Vec::new());
    changes.extend(
        wanted
            .new_size(&found.config)
            .map(|bytes| ("max_bytes", json!(bytes))),
    );
    changes.extend(policy::changes(wanted, &found));
    let before = found.config.max_age;
    let age = wanted.age.map(|age| age.given(before));
    if let Some(age) = age.filter(|age| ![before, Duration::MAX].contains(age)) {
        if before.is_zero() || age < before {
            let (stream, seconds) = (name, age.as_secs());
            tracing::warn!(stream, seconds, "the shorter age removes all older entries");
        }
        changes.extend(age_fields(&found.config, age));
    }
    match changes.is_empty() && policy::new_record(&found.config).is_none() {
        true => Ok(found),
        false => update(api, name, &changes).await,
    }
}

/// The changes that give a stream this age.
pub(crate) fn age_fields(found: &Config, age: Duration) -> [(&'static str, Value); 2] {
    let nanos = |time: Duration| json!(i64::try_from(time.as_nanos()).unwrap_or(i64::MAX));
    // JetStream refuses a duplicate window that is longer than the age.
    let window = found.duplicate_window.min(age);
    [("max_age", nanos(age)), ("duplicate_window", nanos(window))]
}

/// Replaces some fields of a stream's configuration, and keeps its [record](policy) current.
pub(crate) async fn update(api: &Api, name: &str, changes: &[(&str, Value)]) -> Attempt<Info> {
    // The typed configuration would drop the fields of newer servers.
    let info = api.request::<Value>(format!("STREAM.INFO.{name}"), &Value::Null);
    let mut config = info.await?["config"].clone();
    if let Some(fields) = config.as_object_mut() {
        for (key, value) in changes {
            fields.insert((*key).to_owned(), value.clone());
        }
    }
    let changed = serde_json::from_value(config.clone()).ok();
    if let Some(record) = changed.as_ref().and_then(policy::new_record) {
        config["max_msgs"] = json!(record);
    }
    api.request(format!("STREAM.UPDATE.{name}"), &config).await
}
