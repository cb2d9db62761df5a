//! Decides how long `tidings up` keeps its own realm. A new folder needs an age, and `--keep 30d`
//! is short for `--keep REALM=30d`.
//!
//! Release 0.2.0 took that flag for the name of a realm, so a folder may have an entry `30d` in its
//! settings, and an empty log of that name. A start removes both, and gives the age to the folder's
//! realm. If anybody uses a realm with such a name, it stays a realm.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings::RealmId;
use tidings_store::internal::logs::log_file;
use toml_edit::{Value, value};

use super::folder::Folder;
use super::station_file;
use crate::commands::station::StationArgs;
use crate::settings::admission::AdmissionSettings;
use crate::settings::config::Config;
use crate::settings::keep::{KeepSettings, kept_text, parse_age, parse_kept, reads_as_age};
use crate::settings::prepared::{self, list_of, set_for_realm};
use crate::startup::new_logs;
use crate::terminal::exit::Failure;
use crate::terminal::format::program;
use crate::terminal::stderr::log;
use crate::values::realm;

/// Returns the realm's entry in `keep` for the settings of a new folder. Its age comes from the
/// flags, or else from a prepared file. It has none if that file does not keep the realm.
pub(super) fn first_entry(
    folder: &Folder,
    group: &str,
    flags: &KeepSettings,
) -> Result<String, Failure> {
    let (name, prepared) = (realm::name(None, group), prepared_keep(folder)?);
    let age = (flags.first_age(name)).or_else(|| prepared.as_ref()?.first_age(name));
    let names_it = |keep: &KeepSettings| keep.realms().contains_key(name);
    if age.is_none() && (names_it(flags) || prepared.as_ref().is_none_or(names_it)) {
        return Err(Failure::usage(format!(
            "cannot use {folder}: a new log needs an age, after which it deletes facts. add one, such as 7d or forever: {} up {folder} --group {group} --keep 7d",
            program()
        )));
    }
    Ok(kept_text(name, age))
}

/// The realms of a prepared file, if it has the key `keep`. Before the first start, the file lacks
/// the realm's key, so it may not load as a whole.
fn prepared_keep(folder: &Folder) -> Result<Option<KeepSettings>, Failure> {
    let file = folder.station_file();
    if !file.exists() {
        return Ok(None);
    }
    let document = station_file::read(folder)?;
    let Some(entries) = document.get("station").and_then(|it| it.get("keep")) else {
        return Ok(None);
    };
    let mut keep = KeepSettings::default();
    for entry in list_of(Some(entries)).iter().filter_map(Value::as_str) {
        keep.keep.push(parse_kept(entry).map_err(|why| {
            Failure::usage(format!("cannot use keep in {}: {why}", file.display()))
        })?);
    }
    Ok(Some(keep))
}

/// Gives each bare age in the flags and in `station.toml` to the realm of `group`.
pub(super) fn resolve(
    folder: &Folder,
    group: &str,
    flags: &mut StationArgs,
) -> Result<(), Failure> {
    let (name, file) = (realm::name(None, group), folder.station_file());
    // The start explains a file that does not load.
    let saved = Config::load_or_default(Some(&file)).map(|config| config.station);
    let saved = saved.unwrap_or_default();
    let data = (flags.admission.data.as_ref()).or(saved.admission.data.as_ref());
    let data = data.cloned().unwrap_or_else(|| folder.data());
    let (in_flags, in_file) = (flags.keep.without_age(), saved.keep.without_age());
    let mut words = BTreeSet::from_iter(in_flags.iter().chain(&in_file).copied());
    let is_realm = |word: &str| {
        word == name
            || saved.keep.first_age(word).is_some()
            || has_rule(word, &saved.admission)
            || has_rule(word, &flags.admission)
    };
    words.retain(|word| reads_as_age(word) && !is_realm(word));

    let (mut given, mut saved_age) = (Vec::new(), saved.keep.realms().get(name).copied());
    for word in words {
        let (age, is_saved) = (parse_age(word), in_file.contains(&word));
        let realm = RealmId::of_name(word);
        let has_log = log_file(&data, realm).exists();
        if has_log && !new_logs::is_unused(&data, realm)
            || is_saved && prepared::is_read_only(&file)
            || age.is_err() && (is_saved || has_log)
        {
            log(format_args!(
                "warning: in {folder}, {word:?} is the name of a realm, and not an age. to set an age, write --keep {name}=AGE"
            ));
            continue;
        }
        let age = age.map_err(|why| Failure::usage(format!("cannot use --keep {word}: {why}")))?;
        // The log goes first, because a station refuses a log that its settings do not name.
        new_logs::remove(&data, realm)?;
        if is_saved {
            // An entry without an age leaves it to the log, which may remember a longer one.
            let is_longer = saved_age.is_none_or(|old| old.is_some_and(|old| old < age));
            replace_entry(folder, word, is_longer.then(|| kept_text(name, Some(age))))?;
            saved_age = is_longer.then_some(Some(age)).or(saved_age);
        }
        if in_flags.contains(&word) {
            given.push((word.to_owned(), age));
        }
    }
    replace_flags(folder, name, &given, &mut flags.keep)
}

/// Whether the rules show that a realm has this name.
fn has_rule(word: &str, rules: &AdmissionSettings) -> bool {
    let mut entries = rules.entries().into_iter().flat_map(|(_, entries)| entries);
    rules.trust.iter().any(|it| it.0 == RealmId::of_name(word))
        || entries.any(|entry| entry.split(['=', '/']).next() == Some(word))
}

/// Removes `word` from the setting `keep`, and saves `entry` for its realm.
fn replace_entry(folder: &Folder, word: &str, entry: Option<String>) -> Result<(), Failure> {
    station_file::edit(folder, |station| {
        let mut list = list_of(station.get("keep"));
        list.retain(|old| old.as_str().map(str::trim) != Some(word));
        if let Some(entry) = &entry {
            set_for_realm(&mut list, entry);
        }
        list.fmt();
        station["keep"] = value(list);
    })?;
    let file = folder.station_file();
    let saved = entry.map(|entry| format!(", and saved {entry:?} in its place"));
    log(format_args!(
        "removed the unused realm {word:?} from {}{}",
        file.display(),
        saved.unwrap_or_default()
    ));
    Ok(())
}

/// Replaces the `given` words in the flags with one entry for the realm `name`.
fn replace_flags(
    folder: &Folder,
    name: &str,
    given: &[(String, Duration)],
    flags: &mut KeepSettings,
) -> Result<(), Failure> {
    if given.is_empty() {
        return Ok(());
    }
    let ages = given.iter().map(|(_, age)| *age);
    let ages = BTreeSet::from_iter(ages.chain(flags.first_age(name)));
    if ages.len() > 1 {
        let why = format!("realm {name:?} has two ages. give only one");
        // A folder that has run with these flags must go on starting.
        if folder.operator()?.is_none_or(|it| it.stations.is_empty()) {
            return Err(Failure::usage(format!("cannot use --keep: {why}")));
        }
        log(format_args!("warning: {why}. this run uses the longer"));
    }
    let is_replaced = |old: &str| old == name || given.iter().any(|(word, _)| word == old);
    flags.keep.retain(|(old, _)| !is_replaced(old));
    flags.keep.push((name.to_owned(), ages.last().copied()));
    Ok(())
}
