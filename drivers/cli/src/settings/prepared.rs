//! Completes a read-only `station.toml` that an operator has prepared before the first run of
//! `tidings up` in its folder.
//!
//! Such a file cannot name the realm's key, which that run creates, and `up` cannot add that. `up`
//! therefore writes its own settings to `station.toml.defaults`, from where they fill the keys that
//! the prepared file lacks.

use std::fs::File;
use std::path::{Path, PathBuf};

use toml_edit::{Array, DocumentMut, Item, Value, value};

use crate::files::tomlfile::{self, Fault};

/// Whether a file exists that this process cannot write, or is not meant to.
pub(crate) fn is_read_only(file: &Path) -> bool {
    file.metadata().is_ok_and(|found| {
        let cannot_write = || File::options().write(true).open(file).is_err();
        found.is_file() && (found.permissions().readonly() || cannot_write())
    })
}

pub(crate) fn defaults_file(file: &Path) -> PathBuf {
    file.with_added_extension("defaults")
}

/// Passes the completed `text` of `file` to `parse`. The faults refer to the lines of `text`.
pub(super) fn parse<T>(
    file: &Path,
    text: &str,
    parse: impl Fn(&str) -> Result<T, Vec<Fault>>,
) -> Result<T, Vec<Fault>> {
    let completed = complete(file, text)?;
    if completed == text {
        return parse(text);
    }
    parse(&completed).map_err(|mut faults| {
        let in_text = parse(text).err().unwrap_or_default();
        for fault in &mut faults {
            let same = in_text.iter().find(|other| other.key == fault.key);
            fault.line = same.map_or(0, |other| other.line);
        }
        faults
    })
}

/// Returns `text` with the defaults of `file`, if that has any.
pub(crate) fn complete(file: &Path, text: &str) -> Result<String, Vec<Fault>> {
    let file = defaults_file(file);
    if !file.exists() {
        return Ok(text.to_owned());
    }
    let defaults = tomlfile::read_config(&file)?.parse::<DocumentMut>();
    let defaults = defaults.map_err(|error| {
        vec![Fault {
            file,
            line: 0,
            key: String::new(),
            what: error.message().to_owned(),
        }]
    })?;
    Ok(merge(text, &defaults).unwrap_or_else(|| text.to_owned()))
}

/// Returns `None` if `text` has no valid `[station]`. A file that was emptied by accident has lost
/// its permissions, so it must not start with the defaults.
fn merge(text: &str, defaults: &DocumentMut) -> Option<String> {
    let mut document = text.parse::<DocumentMut>().ok()?;
    let station = document.as_table_mut().get_mut("station")?;
    let station = station.as_table_like_mut()?;
    let servers = station.get("backbone").and_then(|it| it.get("servers"));
    let has_backbone = !list_of(servers).is_empty();
    for (key, default) in defaults.get("station")?.as_table_like()?.iter() {
        if key == "trust" {
            // A file that was copied from another folder names the key of that folder.
            let mut trust = list_of(station.get(key));
            for entry in list_of(Some(default)).iter().filter_map(Value::as_str) {
                set_for_realm(&mut trust, entry);
            }
            station.insert(key, value(trust));
        } else if !(station.contains_key(key) || key == "data" && has_backbone) {
            station.insert(key, default.clone());
        }
    }
    Some(document.to_string())
}

/// A file may have a single string in place of a list.
pub(crate) fn list_of(item: Option<&Item>) -> Array {
    match item.and_then(Item::as_value) {
        Some(Value::Array(list)) => list.clone(),
        other => Array::from_iter(other.cloned()),
    }
}

/// Adds an entry of the form `REALM[=VALUE]` in place of the others for that realm.
pub(crate) fn set_for_realm(list: &mut Array, entry: &str) {
    fn realm(entry: &str) -> &str {
        let name = entry.rsplit_once('=').map_or(entry, |(name, _)| name);
        name.trim()
    }
    list.retain(|old| old.as_str().map(realm) != Some(realm(entry)));
    list.push(entry);
}
