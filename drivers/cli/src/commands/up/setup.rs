//! Locks the folder of `tidings up`, and creates the keys, settings and first membership records
//! that it lacks, so that `up` can start from an empty folder.
//!
//! A run that is killed at any point leaves the rest to the next. `operator.toml` shows how far the
//! setup has come: it gets `group` first, `trust` once all keys exist, and `stations` once the
//! station has started. If a key or `station.toml` is missing after its step, `up` refuses the
//! folder, because a new one would lock members out or lose their permissions.

use std::fs;
use std::iter::once;
use std::path::Path;
use std::time::Duration;

use tidings::record::Statement;
use tidings_common::secrets;
use tidings_store::{StateFile, StateFileError, StateFileLock};
use tidings_tokio::RemovedFile;

use super::folder::{Folder, unwritable, write};
use super::issuers::Realm;
use super::{UpArgs, ages, station_file};
use crate::commands::distributor::derive_keys;
use crate::commands::membership::{self, Issuer};
use crate::files::keyfile;
use crate::files::tomlfile::quoted;
use crate::settings::keep::KeepKeys;
use crate::settings::prepared;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use crate::values::realm;

/// Locks the folder for this run, and completes it. Gives a bare age in `args` its realm.
pub(super) fn prepare(
    folder: &Folder,
    args: &mut UpArgs,
) -> Result<(Realm, StateFileLock), Failure> {
    let group = args.group.as_deref();
    if folder.operator()?.is_none() {
        let group = check_unused(folder, group)?;
        // This comes first, so that a refusal leaves no folder behind.
        ages::resolve(folder, group, &mut args.station)?;
        ages::first_entry(folder, group, &args.station.keep)?;
        create_folder(folder)?;
    }
    let lock = StateFile::new(&folder.operator_file()).and_then(|file| file.try_lock());
    let lock = lock.map_err(|error| match error {
        StateFileError::InUse => refuse(
            folder,
            "another tidings up is using it. stop that one first",
        ),
        other => unwritable(folder.path(), other),
    })?;
    #[cfg(unix)]
    super::private_files::restore(folder);
    let operator = folder.operator()?.unwrap_or_default();
    let realm = match (operator.group.as_deref(), group) {
        (Some(own), Some(named)) if own != named => {
            let why = format!("its group is {own}. omit --group, or name a new folder for {named}");
            return Err(refuse(folder, &why));
        }
        (Some(group), _) | (None, Some(group)) if operator.trust.is_empty() => {
            create_keys(folder, group, args.keep_keys)?
        }
        _ => folder.realm(&operator)?,
    };
    folder.require(&[folder.station_key(), folder.distributor_key()])?;
    ages::resolve(folder, &realm.group, &mut args.station)?;
    let create = |file: &Path| {
        let kept = ages::first_entry(folder, &realm.group, &args.station.keep)?;
        station_file::create(file, &realm, args, &kept)
    };
    let settings = folder.station_file();
    if !settings.exists() {
        // After the first run, the file may have had permissions that a new one would lack.
        if !operator.stations.is_empty() {
            let why = "station.toml is missing. restore it. a new folder has one to start from, without your permissions";
            return Err(refuse(folder, why));
        }
        create(&settings)?;
    } else if operator.stations.is_empty() && prepared::is_read_only(&settings) {
        create(&prepared::defaults_file(&settings))?;
    }
    if args.derive_keys {
        derive_keys(&folder.distributor_key())?;
    }
    // Later runs first adopt the station's records, which may revoke these services.
    if operator.stations.is_empty() {
        endorse_services(folder, &realm)?;
    }
    Ok((realm, lock))
}

/// Fails if the folder has the files of something else. Returns the group, which a new one needs.
fn check_unused<'a>(folder: &Folder, group: Option<&'a str>) -> Result<&'a str, Failure> {
    let settings = folder.station_file();
    let own = [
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
    if settings.exists() && !prepared::is_read_only(&settings) {
        let why = format!(
            "it has {}, but no operator.toml from tidings up. name a new folder, or make that file read-only if you have prepared it for up",
            settings.display()
        );
        return Err(refuse(folder, &why));
    }
    // The log would show the password, as after a forgotten `--backbone`.
    if secrets::hide(&folder.to_string()) != folder.to_string() {
        return Err(refuse(folder, "it is an address. name a folder first"));
    }
    let why = "it has no realm yet. add a group and an age, such as --group demo/acme --keep 7d";
    group.ok_or_else(|| refuse(folder, why))
}

fn create_folder(folder: &Folder) -> Result<(), Failure> {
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

/// Creates the missing keys of a new realm. That is safe until the operator's file has `trust`,
/// because nobody relies on the keys before then.
fn create_keys(
    folder: &Folder,
    group: &str,
    keep_keys: Option<KeepKeys>,
) -> Result<Realm, Failure> {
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
    create_key(&folder.station_key())?;
    create_key(&folder.distributor_key())?;
    // A derived key cannot be erased, so a folder with a time limit on keys gets random ones.
    if !matches!(keep_keys, Some(KeepKeys::For(time)) if time < Duration::MAX) {
        derive_keys(&folder.distributor_key())?;
    }
    let removed = folder.removed_file();
    let created = RemovedFile::new(&removed).create();
    created
        .map_err(|error| Failure::usage(format!("cannot use {}: {error}", removed.display())))?;
    folder.write_operator(&realm, &[])?;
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
        membership::endorse(issuer, statement)?;
    }
    Ok(())
}

/// Puts the station's address into the operator's file, unless it is there.
///
/// It replaces the first address, which is that of the last run, and any other with the same key.
/// The rest are other hosts, untrusted stations or spare keys, so they stay. On a backbone, the
/// file may have this host's public name.
pub(super) fn save_address(
    folder: &Folder,
    realm: &Realm,
    address: &str,
    has_backbone: bool,
) -> Result<(), Failure> {
    let stations = folder.operator()?.unwrap_or_default().stations;
    let is_own = |known: &String| known.split('@').next() == address.split('@').next();
    let has_port = |known: &String| known.rsplit(':').next() == address.rsplit(':').next();
    let is_current =
        |known: &String| known == address || has_backbone && is_own(known) && has_port(known);
    if stations.iter().any(is_current) {
        return Ok(());
    }
    let others = stations.iter().skip(1);
    if let Some(spare) = others.clone().find(|it| is_own(it) && has_port(it)) {
        log(format_args!(
            "the station now has the key of {spare}. check that this address leads here, and pass its host to invite --host"
        ));
    } else if !stations.is_empty() {
        log(format_args!(
            "warning: the station's address is now {address}. change stations in the node.toml of each earlier member"
        ));
    }
    let others = others.filter(|it| !is_own(it)).cloned();
    folder.write_operator(
        realm,
        &Vec::from_iter(once(address.to_owned()).chain(others)),
    )
}

fn refuse(folder: &Folder, why: &str) -> Failure {
    Failure::usage(format!("cannot use {folder}: {why}"))
}
