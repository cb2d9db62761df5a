//! `tidings invite --station HOST --untrusted`: writes the folder of a station with none of the
//! realm's keys, so that it can run on a host that must not read encrypted messages or admit
//! members.
//!
//! Given the name of such a station, `--renew` writes its settings again, and `--revoke` removes
//! it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tidings_store::StateFile;

use super::host::{draft_station, endpoint, refuse};
use super::member::Member;
use crate::commands::membership;
use crate::commands::up::folder::{Folder, stations_line, unwritable, write};
use crate::commands::up::untrusted::Untrusted;
use crate::settings::config::Config;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::names::shown;
use crate::values::parse;

const DEFAULT_PORT: u16 = 7400;
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The untrusted station whose name or id the command line has.
pub(super) fn find(member: &Member) -> Result<Option<Untrusted>, Failure> {
    let id = parse::node_id(&member.name).ok();
    let mut all = Untrusted::of(&member.folder)?.into_iter();
    Ok(all.find(|station| id.map_or(station.name == member.name, |id| station.id == id)))
}

pub(super) fn name_is_taken(station: &Untrusted) -> Failure {
    Failure::usage(format!(
        "cannot invite {}: an untrusted station has this name. choose another, or add --renew or --revoke",
        station.name
    ))
}

pub(super) fn invite(member: &Member, other: &str) -> Result<Exit, Failure> {
    let (folder, realm, name) = (&member.folder, &member.realm, &member.name);
    let own = Config::load_or_default(Some(&folder.station_file()))?.station;
    if own.backbone.is_requested() {
        return Err(refuse(
            "an untrusted station keeps its own log, and cannot join a backbone. omit --untrusted, or use a folder without a backbone",
        ));
    }
    let (host, port) = endpoint(other, DEFAULT_PORT)?;
    let _lock = lock(folder)?;
    let mut stations = folder.operator()?.unwrap_or_default().stations;
    let cut_off = members_at_home(member)?;
    let (draft, id, address) = draft_station(member, &stations, &host, port)?;
    let station = Untrusted {
        name: name.clone(),
        id,
        address,
    };
    write_settings(member, &station, draft.path())?;
    save(folder, &station.id_file(folder), &format!("{id}\n"))?;
    fs::rename(draft.path(), name).map_err(|error| unwritable(name.as_ref(), error))?;
    drop(draft.keep());
    // This comes last, because it makes `up` and later invitations use the station.
    stations.push(station.address.clone());
    folder.write_operator(realm, &stations)?;

    let program = format::program();
    let mut text = format!(
        "wrote {name}/. its only secret is the station's own key. move it to {host}, and run there:\n\n  \
         {program} station --config {name}/station.toml\n\n\
         keep up running here. it connects by itself, and needs no open port. \
         back {folder} up again, because earlier backups do not know this station\n"
    );
    if !folder.names(&realm.issuer).is_empty() {
        log(format_args!(
            "warning: {name} starts without the earlier history, and exchanges no facts with other stations"
        ));
        if !cut_off.is_empty() {
            text += &format!(
                "once up has connected to {name}, its own station refuses these members: {}\n",
                cut_off.join(", ")
            );
        }
        text += &advice_for_members(folder)?;
    }
    print(&text)
}

/// The names of the present members, unless their invitations may already list an untrusted
/// station.
fn members_at_home(member: &Member) -> Result<Vec<String>, Failure> {
    let (folder, issuer) = (&member.folder, &member.realm.issuer);
    if !Untrusted::of(folder)?.is_empty() {
        return Ok(Vec::new());
    }
    let names = folder.names(issuer);
    let listed = issuer.issued()?.into_values();
    let present = listed.filter(|it| !it.record.is_tombstone() && it.lasts(membership::now()));
    let named = present.filter_map(|it| names.get(&membership::member(&it.record)?));
    let mut shown = Vec::from_iter(named.map(|name| shown(name).to_string()));
    shown.sort();
    Ok(shown)
}

/// Writes the station's settings again, from the folder's present ones.
pub(super) fn renew(member: &Member, station: &Untrusted) -> Result<Exit, Failure> {
    let name = &station.name;
    if Folder::new(name.into()).operator_file().exists() {
        return Err(Failure::usage(format!(
            "cannot renew {name}: ./{name} is a folder of tidings up. run this in another folder"
        )));
    }
    write_settings(member, station, name.as_ref())?;
    print(&format!(
        "wrote {name}/station.toml. replace the station's file with it, and restart the station\n"
    ))
}

pub(super) fn revoke(member: &Member, station: &Untrusted) -> Result<Exit, Failure> {
    let folder = &member.folder;
    let _lock = lock(folder)?;
    let mut stations = folder.operator()?.unwrap_or_default().stations;
    stations.retain(|address| *address != station.address);
    folder.write_operator(&member.realm, &stations)?;
    // Without the address, these files have no effect.
    fs::remove_file(station.id_file(folder)).ok();
    fs::remove_file(station.settings_file(folder)).ok();
    fs::remove_file(station.connected_file(folder)).ok();
    let advice = advice_for_members(folder)?;
    print(&format!(
        "removed the untrusted station {}\n{advice}",
        station.name
    ))
}

/// Keeps other commands from changing the list of stations, until the result is dropped. `up` holds
/// the lock of the operator's file itself.
fn lock(folder: &Folder) -> Result<impl Sized + use<>, Failure> {
    let name = folder.path().join("stations");
    let lock = StateFile::new(&name).and_then(|file| file.lock(LOCK_TIMEOUT));
    lock.map_err(|error| unwritable(folder.path(), error))
}

fn write_settings(member: &Member, station: &Untrusted, home: &Path) -> Result<(), Failure> {
    let folder = &member.folder;
    let text = station.settings(folder, &member.realm)?;
    for parent in [home, &folder.untrusted()] {
        fs::create_dir_all(parent).map_err(|error| unwritable(parent, error))?;
    }
    folder.hand_over(&folder.untrusted());
    write(&home.join("station.toml"), &text)?;
    save(folder, &station.settings_file(folder), &text)
}

fn save(folder: &Folder, file: &Path, text: &str) -> Result<(), Failure> {
    write(file, text).map(|()| folder.hand_over(file))
}

fn advice_for_members(folder: &Folder) -> Result<String, Failure> {
    let untrusted = Untrusted::of(folder)?;
    let stations = match untrusted.is_empty() {
        true => folder.operator()?.unwrap_or_default().stations,
        false => Vec::from_iter(untrusted.into_iter().map(|station| station.address)),
    };
    Ok(format!(
        "put this line into the node.toml of each earlier member:\n\n  {}\n",
        stations_line(&stations)
    ))
}
