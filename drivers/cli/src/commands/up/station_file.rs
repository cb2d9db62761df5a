//! Creates and edits `station.toml` in the folder of `tidings up`, so that later runs keep the
//! settings of this one. Every change keeps the operator's other lines.
//!
//! `create` writes the file of a new folder. The `save_` functions add the flags that must outlast
//! this run. In them, `used` is what this run uses, and `saved` is what the file had before. A
//! *prepared* file is a read-only one that the operator has supplied.

use std::path::Path;

use toml_edit::{Array, DocumentMut, Item, value};

use super::UpArgs;
use super::folder::{Folder, write};
use super::issuers::Realm;
use crate::commands::station::StationArgs;
use crate::files::tomlfile::{self, quoted};
use crate::settings::backbone::BackboneSettings;
use crate::settings::config::Config;
use crate::settings::keep::{KeepKeys, age_text};
use crate::settings::prepared::{self, list_of, set_for_realm};
use crate::settings::station::StationPart;
use crate::settings::websocket::WebSocketSettings;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use crate::values::realm;

/// `kept` is the realm's entry in `keep`.
pub(super) fn create(file: &Path, realm: &Realm, args: &UpArgs, kept: &str) -> Result<(), Failure> {
    let name = realm::name(None, &realm.group);
    let text = format!(
        "# The station of tidings up. You may edit it; tidings config example lists all keys.\n\
         [station]\nkey = \"station.key\"\ndata = \"data\"\ntrust = [{}]\nadmit = [{}, \"none\"]\n\
         # Members need no new grant files.\nextend_grants = true\n\
         keep = [{}]\n# How long sealed facts stay readable. With log, as long as they are kept.\n\
         keep_keys = {}\n# The station refuses unencrypted publications on these topics.\n\
         sealed = {}\n",
        quoted(&realm.issuer.public_name()),
        quoted(&format!("{name}=members")),
        quoted(kept),
        quoted(&keep_keys_text(args.keep_keys)),
        Array::from_iter(sealed_filters(realm, args)),
    );
    write(file, &text)
}

/// A new folder seals its whole realm, so that a mistyped topic leaves no plaintext in a log. If
/// `--sealed` names topics of the realm, the folder seals only those and its group.
fn sealed_filters(realm: &Realm, args: &UpArgs) -> Vec<String> {
    let (group, name) = (&realm.group, realm::name(None, &realm.group));
    let mut named = args.station.admission.permissions.sealed.clone();
    named.retain(|filter| realm::name(None, filter) == name);
    let prefix = if named.is_empty() { name } else { group };
    let mut filters = vec![prefix.to_owned(), format!("{prefix}/**")];
    named.retain(|filter| !filters.contains(filter));
    filters.extend(named);
    filters
}

/// The setting `unsealed` of a new member. It lets the member publish beside its group, unless the
/// folder seals the whole realm, or its file cannot be read.
pub(crate) fn unsealed(folder: &Folder, realm: &Realm) -> Option<String> {
    let text = tomlfile::read_text(&folder.station_file()).ok()?;
    let file: DocumentMut = text.parse().ok()?;
    let sealed = file.get("station")?.get("sealed").and_then(Item::as_array);
    let whole = format!("{}/**", realm::name(None, &realm.group));
    let mut filters = sealed.into_iter().flatten().filter_map(|it| it.as_str());
    filters.all(|it| it.trim() != whole).then_some(whole)
}

pub(crate) fn save_listen(folder: &Folder, listen: &str) -> Result<(), Failure> {
    edit(folder, |station| station["listen"] = value(listen))
}

/// Saves the backbone, which takes the place of the data folder and its kept values. Its files
/// stay.
pub(crate) fn save_backbone(
    folder: &Folder,
    used: &BackboneSettings,
    saved: &BackboneSettings,
) -> Result<(), Failure> {
    if has_backbone(saved, used) {
        return Ok(());
    }
    edit(folder, |station| {
        remove(station, "data");
        remove(station, "keep_last");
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

/// Saves the flags without which a later run would open topics, hide presence, erase history or
/// lift a quota.
pub(super) fn save_flags(
    folder: &Folder,
    flags: &StationArgs,
    saved: &StationPart,
) -> Result<(), Failure> {
    let file = folder.station_file();
    let permissions = &flags.admission.permissions;
    let mut lasting = permissions.missing_from(&saved.admission.permissions);
    lasting.extend(
        flags
            .admission
            .presence
            .missing_from(&saved.admission.presence),
    );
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
            match *key {
                "keep" => set_for_realm(&mut list, entry),
                _ => list.push(entry),
            }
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

/// Saves `--keep-last` for a log that has to begin again, and `--forget-last` so that the file does
/// not bring its filter back.
pub(super) fn save_keep_last(
    folder: &Folder,
    flags: &StationArgs,
    saved: &StationPart,
) -> Result<(), Failure> {
    let filters = flags.keep.filters_after(&saved.keep);
    if filters == saved.keep.keep_last {
        return Ok(());
    }
    edit(folder, |station| match filters.is_empty() {
        true => remove(station, "keep_last"),
        false => station["keep_last"] = value(Array::from_iter(&filters)),
    })?;
    log(format_args!(
        "saved keep_last = {filters:?} in {} for later runs",
        folder.station_file().display()
    ));
    Ok(())
}

/// Saves `--keep-keys`, without which a later run would hand out older keys again, or erase some.
pub(super) fn save_keep_keys(
    folder: &Folder,
    used: Option<KeepKeys>,
    saved: &StationPart,
) -> Result<(), Failure> {
    if keeps_keys(saved, used) {
        return Ok(());
    }
    let text = keep_keys_text(used);
    edit(folder, |station| station["keep_keys"] = value(&text))?;
    log(format_args!(
        "saved keep_keys = {text:?} in {} for later runs",
        folder.station_file().display()
    ));
    Ok(())
}

/// Whether a run with the `saved` settings keeps its keys as long as `used` says. Without that
/// setting, the distributor takes the time of its last run.
pub(super) fn keeps_keys(saved: &StationPart, used: Option<KeepKeys>) -> bool {
    saved.keep_keys == used || saved.keep_keys.is_none() && used != Some(KeepKeys::Log)
}

fn keep_keys_text(setting: Option<KeepKeys>) -> String {
    match setting {
        Some(KeepKeys::For(time)) => age_text(time),
        Some(KeepKeys::Log) | None => "log".to_owned(),
    }
}

/// Whether the `saved` settings have all that [`save_backbone`] would write.
pub(super) fn has_backbone(saved: &BackboneSettings, used: &BackboneSettings) -> bool {
    let text = |of: &BackboneSettings| {
        let keys = of.lasting_keys().into_iter();
        Vec::from_iter(keys.map(|(key, value)| (key, value.to_string())))
    };
    text(used) == text(saved)
}

/// Reads the file as plain TOML. A prepared file comes with its defaults.
pub(crate) fn read(folder: &Folder) -> Result<DocumentMut, Failure> {
    let file = folder.station_file();
    let text = prepared::complete(&file, &tomlfile::read_text(&file)?);
    let text = text.map_err(|faults| tomlfile::config_error(&file, &faults))?;
    text.parse::<DocumentMut>().map_err(|error| {
        let (file, why) = (file.display(), error.message());
        Failure::usage(format!("cannot use {file}: {why}. correct it"))
    })
}

fn remove(station: &mut Item, key: &str) {
    if let Some(table) = station.as_table_like_mut() {
        table.remove(key);
    }
}

/// Changes the table `[station]`. Writes nothing if the file would then prevent a start.
pub(super) fn edit(folder: &Folder, change: impl FnOnce(&mut Item)) -> Result<(), Failure> {
    let file = folder.station_file();
    let refuse = |why: String| {
        Failure::usage(format!(
            "cannot save the flags of this run: {why}. put them into {}",
            file.display()
        ))
    };
    let mut document = read(folder)?;
    change(document.entry("station").or_insert_with(toml_edit::table));
    let text = document.to_string();
    Config::parse(&file, &text).map_err(|faults| refuse(tomlfile::first(&faults)))?;
    write(&file, &text)
}
