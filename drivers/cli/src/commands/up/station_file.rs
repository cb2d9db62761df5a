//! What `up` writes into `station.toml`. Every change keeps the operator's other lines.

use toml_edit::{Array, DocumentMut, Item, Value, value};

use super::folder::{Folder, Realm, write};
use crate::commands::station::StationArgs;
use crate::files::tomlfile::{self, quoted};
use crate::settings::backbone::BackboneSettings;
use crate::settings::config::Config;
use crate::settings::keep::{KeepSettings, age_text};
use crate::settings::station::StationPart;
use crate::settings::websocket::WebSocketSettings;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use crate::values::realm;

/// How long a new folder keeps its realm, so that a reader can be away for a weekend.
const KEEP: &str = "7d";

/// `flags` may name another age, which is saved even if it is shorter.
pub(super) fn create(folder: &Folder, realm: &Realm, flags: &KeepSettings) -> Result<(), Failure> {
    let (group, name) = (&realm.group, realm::name(None, &realm.group));
    let age = flags.realms().get(name).copied().flatten();
    let age = age.map_or_else(|| KEEP.into(), age_text);
    let text = format!(
        "# The station of tidings up. You may edit it; tidings config example lists all keys.\n\
         [station]\nkey = \"station.key\"\ndata = \"data\"\ntrust = [{}]\nadmit = [{}, \"none\"]\n\
         # Members need no new grant files.\nextend_grants = true\n\
         keep = [{}]\n# Sealed facts stay readable for as long as they are kept.\n\
         keep_keys = \"log\"\nsealed = [{}, {}]\n",
        quoted(&realm.issuer.public_name()),
        quoted(&format!("{name}=members")),
        quoted(&format!("{name}={age}")),
        quoted(group),
        quoted(&format!("{group}/**")),
    );
    write(&folder.station_file(), &text)
}

pub(crate) fn save_listen(folder: &Folder, listen: &str) -> Result<(), Failure> {
    edit(folder, |station| station["listen"] = value(listen))
}

/// Saves the backbone, which takes the place of the data folder. Its files stay.
pub(super) fn save_backbone(
    folder: &Folder,
    used: &BackboneSettings,
    saved: &BackboneSettings,
) -> Result<(), Failure> {
    let text = |of: &BackboneSettings| {
        Vec::from_iter(
            of.lasting_keys()
                .iter()
                .map(|(key, value)| (*key, value.to_string())),
        )
    };
    if text(used) == text(saved) {
        return Ok(());
    }
    edit(folder, |station| {
        station
            .as_table_like_mut()
            .and_then(|table| table.remove("data"));
        let table = station["backbone"].or_insert(toml_edit::table());
        for (key, setting) in used.lasting_keys() {
            table[key] = value(setting);
        }
    })?;
    log(format_args!(
        "saved the backbone in {} for later runs",
        folder.station_file().display()
    ));
    Ok(())
}

/// Saves the listener that invitations name, with its origins and its proxies.
pub(super) fn save_websocket(folder: &Folder, used: &WebSocketSettings) -> Result<(), Failure> {
    let Some(address) = used.address else {
        return Ok(());
    };
    edit(folder, |station| {
        station["websocket"] = value(address.to_string());
        station["websocket_origins"] = value(Array::from_iter(&used.origins));
        station["trusted_proxies"] = value(Array::from_iter(&used.proxies));
    })?;
    log(format_args!(
        "saved the WebSocket listener in {} for later runs",
        folder.station_file().display()
    ));
    Ok(())
}

/// Saves the flags without which a later run would open topics, erase history or lift a quota.
pub(super) fn save_flags(
    folder: &Folder,
    flags: &StationArgs,
    saved: &StationPart,
) -> Result<(), Failure> {
    let file = folder.station_file();
    let permissions = &flags.admission.permissions;
    let mut lasting = permissions.missing_from(&saved.admission.permissions);
    let longer = flags.keep.longer_than(&saved.keep);
    lasting.extend(longer.into_iter().map(|entry| ("keep", entry)));
    let quota = flags.keep.quota().filter(|_| saved.keep.quota().is_none());
    let quota = quota.map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
    if lasting.is_empty() && quota.is_none() {
        return Ok(());
    }
    edit(folder, |station| {
        for (key, entry) in &lasting {
            let mut list = list_of(station.get(key));
            if *key == "keep" {
                list.retain(|old| old.as_str().map(kept_realm) != Some(kept_realm(entry)));
            }
            list.push(entry);
            list.fmt();
            station[key] = value(list);
        }
        if let Some(bytes) = quota {
            station["keep_quota"] = value(bytes);
        }
    })?;
    let lines = lasting
        .iter()
        .map(|(key, entry)| format!("{key} = {entry:?}"));
    for line in lines.chain(quota.map(|bytes| format!("keep_quota = {bytes}"))) {
        log(format_args!(
            "saved {line} in {} for later runs",
            file.display()
        ));
    }
    Ok(())
}

/// A file may have a single string in place of a list.
fn list_of(item: Option<&Item>) -> Array {
    match item.and_then(Item::as_value) {
        Some(Value::Array(list)) => list.clone(),
        other => Array::from_iter(other.cloned()),
    }
}

fn kept_realm(entry: &str) -> &str {
    entry
        .rsplit_once('=')
        .map_or(entry, |(name, _)| name)
        .trim()
}

/// Changes the table `[station]`. Writes nothing if the file would then prevent a start.
fn edit(folder: &Folder, change: impl FnOnce(&mut Item)) -> Result<(), Failure> {
    let file = folder.station_file();
    let refuse = |why: String| {
        Failure::usage(format!(
            "cannot save the flags of this run: {why}. put them into {}",
            file.display()
        ))
    };
    let text = tomlfile::read_config(&file).map_err(|faults| refuse(tomlfile::first(&faults)))?;
    let mut document = text
        .parse::<DocumentMut>()
        .map_err(|error| refuse(error.message().to_owned()))?;
    change(document.entry("station").or_insert_with(toml_edit::table));
    let text = document.to_string();
    Config::parse(&file, &text).map_err(|faults| refuse(tomlfile::first(&faults)))?;
    write(&file, &text)
}
