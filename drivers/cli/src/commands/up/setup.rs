//! Creates what a folder lacks. A run that is killed at any point leaves the rest to the next.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use tidings::record::Statement;
use tidings_common::{StateFile, StateFileError, StateFileLock};

use super::folder::{Folder, Realm, unwritable, write};
use super::station_file;
use crate::commands::membership::{self, Issuer, TermNotes, Terms};
use crate::files::keyfile;
use crate::files::tomlfile::quoted;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use crate::values::realm;

const OPERATOR_HEAD: &str = "\
# For the --config of tidings realm, org, record and distributor. Invitations copy its keys.
# tidings up rewrites this file when the station's address changes.
";

/// Locks the folder for this run, and completes it.
pub(super) fn prepare(
    folder: &Folder,
    group: Option<&str>,
) -> Result<(Realm, StateFileLock), Failure> {
    if folder.operator()?.is_none() {
        claim(folder, group)?;
    }
    let lock = StateFile::new(&folder.operator_file()).and_then(|file| file.try_lock());
    let lock = lock.map_err(|error| match error {
        StateFileError::InUse => refuse(
            folder,
            "another tidings up is using it. stop that one first",
        ),
        other => unwritable(folder.path(), other),
    })?;
    let operator = folder.operator()?.unwrap_or_default();
    let realm = match (operator.group.as_deref(), group) {
        (Some(own), Some(named)) if own != named => {
            let why = format!("its group is {own}. omit --group, or name a new folder for {named}");
            return Err(refuse(folder, &why));
        }
        (Some(group), _) | (None, Some(group)) if operator.trust.is_empty() => {
            create_keys(folder, group)?
        }
        _ => folder.realm(&operator)?,
    };
    folder.require(&[folder.station_key(), folder.distributor_key()])?;
    if !folder.station_file().exists() {
        // After the first run, the file may have had permissions that a new one would lack.
        if !operator.stations.is_empty() {
            let why = "station.toml is missing. restore it. a new folder has one to start from, without your permissions";
            return Err(refuse(folder, why));
        }
        station_file::create(folder, &realm)?;
    }
    endorse_services(folder, &realm)?;
    Ok((realm, lock))
}

/// Creates the folder, unless it has the files of something else.
fn claim(folder: &Folder, group: Option<&str>) -> Result<(), Failure> {
    let own = [
        folder.station_file(),
        folder.realm_key(),
        folder.org_key(),
        folder.station_key(),
        folder.distributor_key(),
        folder.data(),
    ];
    if let Some(file) = own.iter().find(|file| file.exists()) {
        let why = format!(
            "it has {}, but no operator.toml from tidings up. name a new folder",
            file.display()
        );
        return Err(refuse(folder, &why));
    }
    if group.is_none() {
        return Err(refuse(
            folder,
            "it has no realm yet. add a group, such as --group demo/acme",
        ));
    }
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    let created = builder.recursive(true).create(folder.path());
    created.map_err(|error| {
        refuse(
            folder,
            &format!("{error}. name a folder that you may write"),
        )
    })
}

/// Nobody knows these keys before the operator's file has `trust`.
fn create_keys(folder: &Folder, group: &str) -> Result<Realm, Failure> {
    let operator = folder.operator_file();
    write(&operator, &format!("[node]\ngroup = {}\n", quoted(group)))?;
    let (name, org) = (realm::name(None, group), group.split('/').nth(1));
    let issuer = |file: &Path, org: Option<&str>| {
        create_key(file)?;
        match file.with_added_extension("records").exists() {
            true => Issuer::open(file),
            false => Issuer::create(file, name.to_owned(), org.map(str::to_owned)),
        }
    };
    let realm = Realm {
        group: group.to_owned(),
        issuer: issuer(&folder.realm_key(), None)?,
        org_issuer: issuer(&folder.org_key(), org)?,
    };
    Terms::enable(&realm.issuer, &BTreeMap::new())?;
    create_key(&folder.station_key())?;
    create_key(&folder.distributor_key())?;
    write_operator(folder, &realm, &[])?;
    log(format_args!(
        "created realm {name} in {folder}. back that folder up, and keep it private"
    ));
    Ok(realm)
}

fn create_key(file: &Path) -> Result<(), Failure> {
    // A kill between the creation and the write leaves an empty file.
    if fs::metadata(file).is_ok_and(|found| found.len() == 0) {
        fs::remove_file(file).map_err(|error| unwritable(file, error))?;
    }
    if !file.exists() {
        keyfile::create(file)?;
    }
    Ok(())
}

/// Lists the records of the organisation and its distributor, for the renewal to send.
pub(super) fn endorse_services(folder: &Folder, realm: &Realm) -> Result<(), Failure> {
    let node = keyfile::load(folder.distributor_key())?.node_id();
    let directory = Statement::Directory {
        org: realm.org().to_owned(),
        org_key: realm.org_issuer.trust().1,
    };
    let delegation = Statement::Delegation {
        org: realm.org().to_owned(),
        node,
        distributor: true,
    };
    for (issuer, statement) in [
        (&realm.issuer, directory),
        (&realm.issuer, Statement::Member { node }),
        (&realm.org_issuer, delegation),
    ] {
        // A revocation by the operator stands.
        let listed = issuer.listed(&statement.subject())?;
        if listed.is_none_or(|listed| listed.is_too_old()) {
            membership::save(issuer, statement, None, TermNotes::default())?;
        }
    }
    Ok(())
}

/// Puts the station's address into the operator's file, unless it is there.
pub(super) fn save_address(folder: &Folder, realm: &Realm, address: &str) -> Result<(), Failure> {
    let stations = folder.operator()?.unwrap_or_default().stations;
    if stations.iter().any(|known| known == address) {
        return Ok(());
    }
    if !stations.is_empty() {
        log(format_args!(
            "warning: the station's address is now {address}. change stations in the node.toml of each earlier member"
        ));
    }
    write_operator(folder, realm, &[address.to_owned()])
}

fn write_operator(folder: &Folder, realm: &Realm, stations: &[String]) -> Result<(), Failure> {
    let table = realm.node_table(stations);
    write(&folder.operator_file(), &format!("{OPERATOR_HEAD}{table}"))
}

fn refuse(folder: &Folder, why: &str) -> Failure {
    Failure::usage(format!("cannot use {folder}: {why}"))
}
