//! `tidings invite --station`: writes the folder for a further host, so that several stations can
//! serve the same realm.
//!
//! Each such host runs `tidings up` with copies of the realm's keys, and they share one log in
//! NATS, the *backbone*. The new host gets keys of its own for its station and its *distributor*
//! (the service for encryption keys), and that distributor is admitted as a member. The operator's
//! files of both folders then list the new station. If the realm lacks a setting that several hosts
//! need, the command fails and names the flags.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tidings::NodeId;
use tidings_common::StationAddress;

use super::addresses::{Addresses, split_host};
use super::member::Member;
use crate::commands::distributor::secret_files;
use crate::commands::up::folder::{Folder, stations_line, unwritable, write};
use crate::commands::up::station_file;
use crate::commands::up::untrusted::Untrusted;
use crate::files::keyfile;
use crate::settings::config::Config;
use crate::settings::prepared;
use crate::settings::station::StationPart;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;

/// `stations` are those of the operator's file. `host` is this host's name, and `other` that of the
/// new one.
pub(super) async fn invite(
    member: &Member,
    stations: Vec<String>,
    host: Option<&str>,
    other: &str,
) -> Result<Exit, Failure> {
    let (folder, realm) = (&member.folder, &member.realm);
    let settings = Config::load_or_default(Some(&folder.station_file()))?.station;
    let own = check(folder, &settings)?;
    if host.is_none() && stations.len() == 1 && !own.ip().is_loopback() {
        return Err(refuse(
            "the new host must know this one. add --host with this host's name",
        ));
    }
    let known = match host {
        Some(_) => Addresses::new(stations, None, host)?.stations,
        None => stations,
    };
    let (name, port) = endpoint(other, own.port())?;
    let (draft, _, address) = draft_station(member, &known, &name, port)?;
    let new = Folder::new(draft.path().to_owned());
    let distributor = keyfile::create(&new.distributor_key())?.node_id();
    for file in shared_files(folder, &settings) {
        copy(folder, &new, &file)?;
    }
    write(
        &new.station_file(),
        &station_file::read(folder)?.to_string(),
    )?;
    let ip = match own.ip() {
        ip if ip.is_loopback() || ip.is_unspecified() => ip,
        _ => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    };
    station_file::save_listen(&new, &format!("tls://{}", SocketAddr::new(ip, port)))?;
    // Each host's own station comes first.
    new.write_operator(realm, &[std::slice::from_ref(&address), &known].concat())?;
    let exit = member.admit_with_folder(draft, distributor, None).await?;
    let all = [known, vec![address]].concat();
    folder.write_operator(realm, &all)?;
    // The new host must renew its distributor's membership, even if it never meets this host.
    let new = Folder::new(member.name.clone().into());
    for list in lists(folder) {
        copy(folder, &new, &list)?;
    }
    print(&format!(
        "wrote {new}/. it holds every key of the realm, so hand it over in private. then, on {name}:\n\n  \
         {} up {new}\n\nput this line into the node.toml of each earlier member:\n\n  {}\n\
         and add the last of those addresses to stations in the operator.toml of each other host\n",
        format::program(),
        stations_line(&all),
    ))
    .map(|_| exit)
}

/// Parses the value of `--station`.
pub(super) fn endpoint(text: &str, default_port: u16) -> Result<(String, u16), Failure> {
    let (host, port) = split_host(text.trim(), "--station")?;
    let port = port.map_or(Ok(default_port), str::parse::<u16>).ok();
    let port = port.filter(|port| *port != 0);
    let port = port.ok_or_else(|| refuse("a port is a number from 1 to 65535"))?;
    if !is_host(&host) {
        return Err(refuse(
            "write the name or the IP address at which members reach that host",
        ));
    }
    Ok((host, port))
}

fn is_host(text: &str) -> bool {
    let in_brackets = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    // An IPv6 address may end with its zone.
    let bare = in_brackets.and_then(|it| it.split('%').next());
    let is_plain = |c: char| c.is_alphanumeric() || "-._".contains(c);
    match bare.unwrap_or(text).parse::<IpAddr>() {
        Ok(ip) => !ip.is_unspecified(),
        Err(_) => !text.is_empty() && text.chars().all(is_plain),
    }
}

/// Creates a private folder with the key of a new station. Also returns its id and its address.
pub(super) fn draft_station(
    member: &Member,
    known: &[String],
    host: &str,
    port: u16,
) -> Result<(TempDir, NodeId, String), Failure> {
    let endpoint = format!("@{host}:{port}");
    if known.iter().any(|address| address.ends_with(&endpoint)) {
        return Err(refuse(format_args!(
            "a station already has that address. if its host is lost, first remove it from stations in {}",
            member.folder.operator_file().display()
        )));
    }
    let draft = member.draft_folder()?;
    #[cfg(unix)]
    fs::set_permissions(
        draft.path(),
        std::os::unix::fs::PermissionsExt::from_mode(0o700),
    )
    .map_err(|error| unwritable(draft.path(), error))?;
    let id = keyfile::create(&Folder::new(draft.path().to_owned()).station_key())?.node_id();
    let address = format!("tls://{id}{endpoint}");
    StationAddress::parse(&address).map_err(refuse)?;
    Ok((draft, id, address))
}

/// Checks that several hosts can share the realm. Returns where this one listens.
fn check(folder: &Folder, settings: &StationPart) -> Result<SocketAddr, Failure> {
    if !Untrusted::of(folder)?.is_empty() {
        return Err(refuse(
            "the new host would get every key, but this realm has an untrusted station. add --untrusted",
        ));
    }
    let listen = settings.listen_address().filter(|listen| listen.secure);
    let missing = [
        (listen.is_none(), "--listen tls://0.0.0.0:7400"),
        (
            !settings.backbone.is_requested(),
            "--backbone nats://HOST:PORT",
        ),
        (
            secret_files(&folder.distributor_key()).is_empty(),
            "--derive-keys",
        ),
    ];
    let missing = Vec::from_iter(missing.iter().filter(|(is, _)| *is).map(|(_, flag)| *flag));
    match listen.filter(|_| missing.is_empty()) {
        Some(listen) => Ok(listen.socket),
        None => Err(refuse(format_args!(
            "this realm cannot have several hosts yet. add --untrusted for a station without the realm's keys, or restart up with {}{}",
            missing.join(" "),
            match prepared::is_read_only(&folder.station_file()) {
                true => ", and put its listener and its backbone into the read-only station.toml",
                false => "",
            }
        ))),
    }
}

fn lists(folder: &Folder) -> [PathBuf; 3] {
    [
        folder.realm_key().with_added_extension("records"),
        folder.realm_key().with_added_extension("terms"),
        folder.org_key().with_added_extension("records"),
    ]
}

/// The files that every host has a copy of. Those of the backbone's login count if they are inside
/// the folder.
fn shared_files(folder: &Folder, settings: &StationPart) -> Vec<PathBuf> {
    let mut files = vec![folder.realm_key(), folder.org_key()];
    files.extend(lists(folder));
    files.extend(secret_files(&folder.distributor_key()));
    files.extend(Some(folder.removed_file()).filter(|file| file.exists()));
    files.extend(settings.backbone.files());
    files
}

/// Copies a file with its permissions, and waits until the copy is on disk.
fn copy(from: &Folder, to: &Folder, file: &Path) -> Result<(), Failure> {
    // A file elsewhere belongs to its host.
    let relative = file.strip_prefix(from.path()).ok();
    let Some(relative) = relative.filter(|path| !path.starts_with("..")) else {
        return Ok(());
    };
    let target = to.path().join(relative);
    let copied = fs::create_dir_all(target.with_file_name(""))
        .and_then(|()| fs::copy(file, &target))
        .and_then(|_| fs::File::open(&target)?.sync_all());
    copied.map_err(|error| unwritable(&target, error))
}

pub(super) fn refuse(why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot use --station: {why}"))
}
