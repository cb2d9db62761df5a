//! Handles the settings that a run of `tidings up` uses, but that `station.toml` lacks.
//!
//! At its start, `up` logs the flags that a later start would not remember. It also writes
//! `last-start.toml` for `tidings invite`, which runs in another process, and can see neither those
//! flags nor the retention limits that the running station's message log remembers.

use std::fs;

use tidings::RealmId;
use tidings::store::{KeptRealm, Retention};
use toml_edit::{Array, DocumentMut, Item, Table, Value, value};

use super::folder::{Folder, unwritable, write};
use super::station_file;
use crate::files::tomlfile;
use crate::settings::config::Config;
use crate::settings::keep::kept_text;
use crate::settings::station::{DEFAULT_LISTEN, StationPart};
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

const HEAD: &str = "\
# What the last start of tidings up used beyond station.toml. It has no effect on the next start.
";

/// Compares the settings in use with those of the file. `retention` is that of the realm's log,
/// which is one of `logs`.
pub(super) fn note(
    folder: &Folder,
    used: &StationPart,
    retention: Option<Retention>,
    logs: &[KeptRealm],
) -> Result<(), Failure> {
    let next = Config::load_or_default(Some(&folder.station_file()))?.station;
    let lost = lost_flags(used, &next);
    if !lost.is_empty() {
        log(format_args!(
            "these flags apply only to this run: {}. to keep them, put them into {}",
            lost.join(", "),
            folder.station_file().display()
        ));
    }
    let in_file = for_invitations(&next, None, &[]).into_iter();
    let in_use = for_invitations(used, retention, logs).into_iter();
    let mut table = Table::new();
    for ((key, used), (_, saved)) in in_use.zip(in_file) {
        if used.to_string() != saved.to_string() {
            table.insert(key, used);
        }
    }
    let file = folder.last_start_file();
    match table.is_empty() {
        false => write(&file, &format!("{HEAD}{table}")),
        true if file.exists() => fs::remove_file(&file).map_err(|error| unwritable(&file, error)),
        true => Ok(()),
    }
}

/// Returns `station.toml` with the settings that the last start added, as TOML and validated.
pub(crate) fn read(folder: &Folder) -> Result<(DocumentMut, StationPart), Failure> {
    let (file, added) = (folder.station_file(), folder.last_start_file());
    let saved = Config::load_or_default(Some(&file))?.station;
    let mut document = station_file::read(folder)?;
    if !added.exists() {
        return Ok((document, saved));
    }
    let refuse = |why: &str| {
        let added = added.display();
        Failure::usage(format!("cannot use {added}: {why}. restart tidings up"))
    };
    let keys = tomlfile::read_text(&added)?.parse::<DocumentMut>();
    for (key, setting) in keys.map_err(|error| refuse(error.message()))?.iter() {
        document["station"][key] = setting.clone();
    }
    let config = Config::parse(&file, &document.to_string());
    let config = config.map_err(|faults| refuse(&tomlfile::first(&faults)))?;
    Ok((document, config.station))
}

fn lost_flags(used: &StationPart, next: &StationPart) -> Vec<String> {
    let changed = next.changed_keys(used);
    let changed = changed.iter().map(|key| key.trim_start_matches("station."));
    let mut keys = Vec::from_iter(changed.filter(|key| !is_retained(key, used, next)));
    let rules = used.admission.entries().into_iter();
    let rules = rules.zip(next.admission.entries());
    keys.extend(rules.filter_map(|(used, next)| (used != next).then_some(used.0)));
    let is_saved = |key| next.admission.trust.contains(key);
    keys.extend((!used.admission.trust.iter().all(is_saved)).then_some("trust"));
    keys.extend((used.peers != next.peers).then_some("peers"));
    let flag = |key: &str| match key {
        "backbone" if station_file::has_backbone(&next.backbone, &used.backbone) => {
            "--backbone-realm".to_owned()
        }
        "limits.ring_items" => "--ring".to_owned(),
        "peers" => "--peer".to_owned(),
        "probe_every" => "--probe".to_owned(),
        "trusted_proxies" => "--trusted-proxy".to_owned(),
        "websocket_origins" => "--websocket-origin".to_owned(),
        key => format!("--{}", key.replace('_', "-")),
    };
    keys.into_iter().map(flag).collect()
}

/// Whether the next start has the same setting, although the file does not say so.
fn is_retained(key: &str, used: &StationPart, next: &StationPart) -> bool {
    let has_backbone = used.backbone.is_requested();
    match key {
        "data" => has_backbone,
        // A log remembers a size only if that is above the default.
        "keep_bytes" => {
            let is_large = used.keep.bytes() >= Some(Retention::default().bytes);
            next.keep.bytes().is_none() && (is_large || has_backbone)
        }
        "keep_full" => next.keep.refuses_when_full().is_none(),
        // The log remembers its filters.
        "keep_last" => true,
        "keep_keys" => station_file::keeps_keys(next, used.keep_keys),
        "listen" => {
            used.listen_address() == next.listen_address()
                || next.listen.is_none() && used.listen.as_deref() == Some(DEFAULT_LISTEN)
        }
        _ => false,
    }
}

/// The settings that flags can change, and that a member or an untrusted station needs.
fn for_invitations(
    of: &StationPart,
    log: Option<Retention>,
    logs: &[KeptRealm],
) -> Vec<(&'static str, Item)> {
    let list = |entries: &[String]| value(Array::from_iter(entries));
    let optional = |setting: Option<Value>| setting.map(Item::Value).unwrap_or_default();
    let size = |bytes: u64| Value::from(i64::try_from(bytes).unwrap_or(i64::MAX));
    let log = log.unwrap_or_default();
    let policy = match of.keep.refuses_when_full().unwrap_or(log.refuses_when_full) {
        true => "refuse",
        false => "evict",
    };
    let listener = of.websocket.address.map(|at| at.to_string().into());
    // The log of an untrusted station is new, so it cannot remember an age that the settings omit.
    let kept = of.keep.realms().into_iter().map(|(name, age)| {
        let own = logs.iter().find(|log| log.realm == RealmId::of_name(name));
        kept_text(name, age.or_else(|| Some(own?.retention.age)))
    });
    let mut keys = vec![
        ("keep", list(&Vec::from_iter(kept))),
        (
            "keep_bytes",
            value(size(of.keep.bytes().unwrap_or(log.bytes))),
        ),
        ("keep_full", value(policy)),
        ("keep_last", list(&of.keep.keep_last)),
        ("keep_quota", optional(of.keep.quota().map(size))),
        ("websocket", optional(listener)),
        ("websocket_origins", list(&of.websocket.origins)),
        ("trusted_proxies", list(&of.websocket.proxies)),
    ];
    keys.extend(of.admission.entries().map(|(key, all)| (key, list(&all))));
    keys
}
