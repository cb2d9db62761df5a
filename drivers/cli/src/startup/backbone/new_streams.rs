//! Applies the rule that [a new log needs an age](crate::startup::new_logs) to the streams of a
//! backbone.

use tidings::RealmId;
use tidings_nats::internal::{AbsentLogs, Past, absent_logs};
use tidings_nats::{Backbone, BackboneError};

use crate::settings::keep::KeepSettings;
use crate::startup::new_logs;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::station_log;

/// Looks for the streams of the realms whose age is left to their log.
pub(super) async fn find(
    backbone: &Backbone,
    keep: &KeepSettings,
) -> Result<AbsentLogs, BackboneError> {
    let mut realms = keep.realms();
    realms.retain(|_, age| age.is_none());
    let realms = Vec::from_iter(realms.into_keys().map(RealmId::of_name));
    absent_logs(backbone, &realms).await
}

/// Gives each absent stream the age of the configuration file, or fails if a new one has none.
pub(super) fn check(
    mut backbone: Backbone,
    absent: &AbsentLogs,
    keep: &KeepSettings,
    past: &Past,
) -> Result<Backbone, Failure> {
    let mut without_age = Vec::new();
    for name in keep.realms().into_keys() {
        let realm = RealmId::of_name(name);
        match keep.first_age(name) {
            _ if !absent.realms.contains(&realm) => {}
            Some(age) => backbone = backbone.keep_at_least(realm, age),
            None => without_age.push(name),
        }
    }
    new_logs::check(&without_age, &station_log(), |name| {
        let past = past.realms.get(&RealmId::of_name(name));
        absent.are_lost || past.is_some_and(|past| past.bookmark.is_some() || past.local.is_some())
    })?;
    Ok(backbone)
}
