//! `tidings invite`: admits, renews and revokes the members of a folder from `tidings up` by name.

mod grant_file;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tidings::NodeId;
use tidings::record::{Record, Statement, Subject};
use tidings_common::files::NodeConfig;
use tidings_common::{StateFile, StationAddress};
use tokio::time::{Instant, sleep};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::membership;
use super::up::folder::{Folder, Realm, unwritable, write};
use crate::files::{keyfile, textfile};
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::parse;

/// How long to wait for a first `up` that has only just been started.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const KEY: &str = "node.key";
const GRANT: &str = "node.grant";
const CONFIG: &str = "node.toml";

#[derive(Debug, Args)]
pub(crate) struct InviteArgs {
    /// The folder of tidings up
    #[arg(value_parser = parse::path_flag())]
    dir: PathBuf,
    /// The member's name; its files go into a new folder of this name
    #[arg(value_parser = parse_name)]
    name: String,
    /// Admit this node, whose key stays with its owner [default: create a key]
    #[arg(long, value_name = "NODEID", value_parser = parse::node)]
    id: Option<NodeId>,
    /// The name or IP address at which the member reaches this host [default: where up listens]
    #[arg(long, value_name = "HOST[:PORT]")]
    host: Option<String>,
    /// Write a new NAME/node.grant for a member; a grant lasts 30 days
    #[arg(long, conflicts_with_all = ["id", "host", "revoke"])]
    renew: bool,
    /// Remove the member
    #[arg(long, conflicts_with_all = ["id", "host"])]
    revoke: bool,
}

/// Runs `tidings invite`.
pub(crate) async fn run(args: InviteArgs) -> Result<Exit, Failure> {
    let folder = Folder::new(args.dir);
    let operator = await_address(&folder).await?;
    let id_file = |name: &str| folder.members().join(format!("{name}.id"));
    // Keyboards and file systems differ in how they compose accents. An existing name stays.
    let name = match id_file(&args.name).exists() {
        true => args.name,
        false => args.name.nfc().collect(),
    };
    let member = Member {
        realm: folder.realm(&operator)?,
        id_file: id_file(&name),
        name,
        folder,
    };
    let members = member.folder.members();
    fs::create_dir_all(&members).map_err(|error| unwritable(&members, error))?;
    // A revocation must also work on a full disk, where no lock file can be created.
    if args.revoke {
        return member.revoke().await;
    }
    let lock = StateFile::new(&member.id_file).and_then(|file| file.try_lock());
    let _lock = lock.map_err(|error| unwritable(&member.id_file, error))?;
    if args.renew {
        return member.renew().await;
    }
    let stations = addresses(operator.stations, args.host.as_deref())?;
    member.invite(args.id, &stations).await
}

async fn await_address(folder: &Folder) -> Result<NodeConfig, Failure> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        match folder.operator()? {
            Some(operator) if !operator.stations.is_empty() => return Ok(operator),
            _ if Instant::now() < deadline => sleep(Duration::from_millis(50)).await,
            _ => {
                return Err(Failure::usage(format!(
                    "cannot use {folder}: no station has run there. check the name, or start {} up {folder} --group PREFIX",
                    format::program()
                )));
            }
        }
    }
}

/// The stations for a member's file. `host` replaces the host of the first, which is that of `up`.
fn addresses(mut stations: Vec<String>, host: Option<&str>) -> Result<Vec<String>, Failure> {
    let refuse = |why: &dyn std::fmt::Display| Failure::usage(format!("cannot use --host: {why}"));
    let own = &mut stations[0];
    let Ok(parsed) = StationAddress::parse(own) else {
        return Ok(stations);
    };
    let is_local = parsed
        .sockets
        .iter()
        .any(|socket| socket.ip().is_loopback());
    match (host.map(str::trim), own.split_once('@')) {
        (None, _) if parsed.secure && is_local => log(
            "warning: this invitation works only on this host. for another, invite with --host HOST, or change stations in its node.toml",
        ),
        (None, _) => {}
        (Some(host), _) if host.contains(['/', '@', ',', ' ']) || host.is_empty() => {
            return Err(refuse(
                &"write only a name or an IP address, and perhaps a port",
            ));
        }
        (Some(host), Some((id, endpoint))) if parsed.secure => {
            let port = endpoint.rsplit(':').next().unwrap_or_default();
            *own = match host.parse::<std::net::Ipv6Addr>() {
                Ok(ip) => format!("{id}@[{ip}]:{port}"),
                Err(_) if host.contains(':') && !host.ends_with(']') => format!("{id}@{host}"),
                Err(_) => format!("{id}@{host}:{port}"),
            };
            StationAddress::parse(own).map_err(|error| refuse(&error))?;
        }
        (Some(_), _) => {
            return Err(refuse(
                &"the station serves only this host. restart up with --listen tls://0.0.0.0:7400",
            ));
        }
    }
    Ok(stations)
}

/// A name in a folder, which may or may not belong to a node yet.
struct Member {
    folder: Folder,
    realm: Realm,
    name: String,
    /// Stays after a revocation, so that the command can be repeated.
    id_file: PathBuf,
}

impl Member {
    async fn invite(&self, id: Option<NodeId>, stations: &[String]) -> Result<Exit, Failure> {
        let (name, home) = (&self.name, Path::new(&self.name));
        if self.is_admitted(self.id()?)? {
            return Err(self.refuse(
                "invite",
                "a member has this name. choose another, or add --renew or --revoke",
            ));
        }
        if self.is_admitted(id)? {
            return Err(self.refuse("invite", "that node is already a member. check the --id"));
        }
        if home.symlink_metadata().is_ok() {
            return Err(self.refuse(
                "invite",
                &format!("./{name} exists, and is never overwritten. move it away"),
            ));
        }
        // The member's folder appears whole or not at all.
        let draft = tempfile::Builder::new().prefix(".tidings-").tempdir_in(".");
        let draft = draft.map_err(|error| unwritable(home, error))?;
        let node = match id {
            Some(node) => node,
            None => keyfile::generate(draft.path().join(KEY))?.node_id(),
        };
        grant_file::write(&self.realm, &draft.path().join(GRANT), node)?;
        let table = self.realm.node_table(stations);
        let text = format!("{table}key = \"{KEY}\"\ngrant = \"{GRANT}\"\n");
        write(&draft.path().join(CONFIG), &text)?;
        write(&self.id_file, &format!("{node}\n"))?;
        fs::rename(draft.path(), home).map_err(|error| unwritable(home, error))?;
        drop(draft.keep());

        let exit = self.admit(node).await?;
        let next = match id {
            Some(_) => format!("its owner adds the key as {KEY} and {KEY}.epoch"),
            None => "it holds a secret key, so hand it over in private".to_owned(),
        };
        let (program, group) = (format::program(), &self.realm.group);
        print(&format!(
            "wrote {name}/. {next}. then, in two terminals:\n\n  \
             {program} sub {group}/news --config {name}/{CONFIG} --from members\n\n  \
             {program} pub {group}/news --config {name}/{CONFIG} -m hello\n\n"
        ))
        .map(|_| exit)
    }

    /// Also extends the membership, because its record lapses if `up` is stopped for long.
    async fn renew(&self) -> Result<Exit, Failure> {
        let (node, home) = (self.known_id("renew")?, Path::new(&self.name));
        let no_member =
            || self.refuse("renew", "it is no member. invite it again, without --renew");
        let listed = self.membership(node)?.ok_or_else(no_member)?;
        let config = self.folder.operator_file();
        let extended = membership::extend(&self.realm.issuer, &listed, config).await;
        // A station or another command may have brought a revocation meanwhile.
        self.membership(node)?.ok_or_else(no_member)?;
        let exit = match extended {
            Err(failure) if failure.exit == Exit::NoStation => self.postpone("the admission"),
            other => other?,
        };
        fs::create_dir_all(home).map_err(|error| unwritable(home, error))?;
        grant_file::write(&self.realm, &home.join(GRANT), node)?;
        let name = &self.name;
        print(&format!(
            "wrote {name}/{GRANT}. replace the member's file with it\n"
        ))
        .map(|_| exit)
    }

    async fn revoke(&self) -> Result<Exit, Failure> {
        let node = self.known_id("revoke")?;
        let sent = self.send(Statement::Tombstone(Subject::Member(node))).await;
        let is_listed = matches!(self.membership(node), Ok(None));
        if is_listed {
            let (program, folder) = (format::program(), &self.folder);
            log(format_args!(
                "an older backup lets this member back in. make a new one with {program} data backup {folder} DEST"
            ));
        }
        match sent {
            Err(failure) if failure.exit == Exit::NoStation && is_listed => Err(Failure::new(
                Exit::NoStation,
                self.postponed("the revocation"),
            )),
            other => other,
        }
    }

    async fn admit(&self, node: NodeId) -> Result<Exit, Failure> {
        match self.send(Statement::Member { node }).await {
            Err(failure) if failure.exit == Exit::NoStation => {
                membership::save(&self.realm.issuer, Statement::Member { node })?;
                Ok(self.postpone("the admission"))
            }
            other => other,
        }
    }

    async fn send(&self, statement: Statement) -> Result<Exit, Failure> {
        membership::send(&self.realm.issuer, statement, self.folder.operator_file()).await
    }

    fn postpone(&self, what: &str) -> Exit {
        log(self.postponed(what));
        Exit::Done
    }

    fn postponed(&self, what: &str) -> String {
        format!(
            "no station answers. {what} takes effect when you start {} up {}",
            format::program(),
            self.folder
        )
    }

    /// The listed record of a node, unless that is a tombstone.
    fn membership(&self, node: NodeId) -> Result<Option<Record>, Failure> {
        let listed = self.realm.issuer.listed(&Subject::Member(node))?;
        Ok(listed.filter(|record| !record.is_tombstone()))
    }

    fn is_admitted(&self, node: Option<NodeId>) -> Result<bool, Failure> {
        node.map_or(Ok(false), |node| Ok(self.membership(node)?.is_some()))
    }

    /// The node that last had this name.
    fn id(&self) -> Result<Option<NodeId>, Failure> {
        let id = match textfile::read(&self.id_file, 1024) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => Err(textfile::describe(&error)),
            Ok(text) => parse::node(&text),
        };
        let file = self.id_file.display();
        id.map(Some)
            .map_err(|why| Failure::usage(format!("cannot use {file}: {why}")))
    }

    fn known_id(&self, verb: &str) -> Result<NodeId, Failure> {
        let members = self.folder.members();
        let why = format!(
            "nobody was invited by this name. {} lists the names",
            members.display()
        );
        self.id()?.ok_or_else(|| self.refuse(verb, &why))
    }

    fn refuse(&self, verb: &str, why: &str) -> Failure {
        Failure::usage(format!("cannot {verb} {}: {why}", self.name))
    }
}

/// A name is also that of a folder, so a shell may have completed it with a slash.
fn parse_name(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('/').unwrap_or(text);
    let is_plain = name
        .chars()
        .all(|c| c.is_alphanumeric() || is_combining_mark(c) || "-_.@".contains(c));
    match is_plain && name.starts_with(char::is_alphanumeric) && name.len() <= 128 {
        true => Ok(name.to_owned()),
        false => Err("a name is no path. start with a letter or a digit, add those and - _ . @, and stay within 128 bytes".into()),
    }
}
