//! `tidings invite`: admits, renews and revokes the members of a folder from `tidings up` by name.

mod grant_file;
mod list;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidings::crypto::SecretKey;
use tidings::grant::MAX_LIFE_MS;
use tidings::record::{Statement, Subject};
use tidings::{NodeId, WallMs};
use tidings_common::files::{NodeConfig, key_text};
use tidings_common::{StateFile, StationAddress};
use tokio::time::{Instant, sleep};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::membership::{self, DeliveryArgs, Issued};
use super::up::folder::{Folder, Realm, read_id, unwritable, write};
use crate::files::keyfile;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::parse;

/// How long to wait for a first `up` that has only just been started.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for another command with the same name.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const KEY: &str = "node.key";
const GRANT: &str = "node.grant";
const CONFIG: &str = "node.toml";

#[derive(Debug, Args)]
pub(crate) struct InviteArgs {
    /// The folder of tidings up
    #[arg(value_parser = parse::path_flag())]
    dir: PathBuf,
    /// The member's name; its files go into a new folder of this name
    #[arg(value_parser = parse_name, required_unless_present_any = ["list", "json"])]
    name: Option<String>,
    /// Admit this node, whose key stays with its owner [default: create a key]
    #[arg(long, value_name = "NODEID", value_parser = parse::node)]
    id: Option<NodeId>,
    /// The name or IP address at which the member reaches this host [default: where up listens]
    #[arg(long, value_name = "HOST[:PORT]")]
    host: Option<String>,
    /// End the invitation after this time, at most 30d; it cannot be renewed
    #[arg(long = "for", value_name = "TIME", value_parser = parse_life)]
    life: Option<Duration>,
    /// Print the invitation or the list as JSON, and write no folder; the name is then optional
    #[arg(long)]
    json: bool,
    /// Show each member's name, id, state and end
    #[arg(long, conflicts_with_all = ["name", "id", "host", "life", "renew", "revoke"])]
    list: bool,
    /// Restore a lapsed membership, and write a new NAME/node.grant
    #[arg(long, conflicts_with_all = ["id", "host", "life", "json", "revoke"])]
    renew: bool,
    /// Remove the member; its node id can stand for the name
    #[arg(long, conflicts_with_all = ["id", "host", "life", "json"])]
    revoke: bool,
}

/// Runs `tidings invite`.
pub(crate) async fn run(args: InviteArgs) -> Result<Exit, Failure> {
    let folder = Folder::new(args.dir);
    let operator = await_address(&folder).await?;
    let realm = folder.realm(&operator)?;
    if args.list {
        return list::run(&folder, &realm, args.json);
    }
    let id_file = |name: &str| folder.members().join(format!("{name}.id"));
    // Keyboards and file systems differ in how they compose accents. An existing name stays.
    let name = args.name.map(|name| match id_file(&name).exists() {
        true => name,
        false => name.nfc().collect(),
    });
    let member = Member {
        realm,
        id_file: name.as_deref().map(id_file),
        name: name.unwrap_or_else(|| "a node".into()),
        as_json: args.json,
        folder,
    };
    let members = member.folder.members();
    fs::create_dir_all(&members).map_err(|error| unwritable(&members, error))?;
    let lock = member.id_file.as_deref().map(|file| {
        let lock = StateFile::new(file).and_then(|state| state.lock(LOCK_TIMEOUT));
        lock.map_err(|error| unwritable(file, error))
    });
    // A revocation must also work on a full disk, where no lock file can be created.
    if args.revoke {
        return member.revoke().await;
    }
    let _lock = lock.transpose()?;
    if args.renew {
        return member.renew().await;
    }
    let stations = addresses(operator.stations, args.host.as_deref())?;
    member.check_vacant(args.id)?;
    match args.json {
        true => member.print_invitation(args.id, &stations, args.life).await,
        false => member.invite(args.id, &stations, args.life).await,
    }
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
    /// Stays after a revocation, so that the command can be repeated. `None` without a name.
    id_file: Option<PathBuf>,
    as_json: bool,
}

impl Member {
    /// Fails if the name or the node is taken. A guest may be invited again under its own id.
    fn check_vacant(&self, id: Option<NodeId>) -> Result<(), Failure> {
        let now = WallMs::new(format::now());
        let is_taken = |node: Option<NodeId>| {
            let listed = node
                .map(|node| self.membership(node))
                .transpose()?
                .flatten();
            let lasts =
                |issued: Issued| issued.renew || node != id && now < issued.record.expires_at();
            Ok::<_, Failure>(listed.is_some_and(lasts))
        };
        if is_taken(self.id()?)? {
            return Err(self.refuse(
                "invite",
                "a member has this name. choose another, or add --renew or --revoke",
            ));
        }
        if is_taken(id)? {
            return Err(self.refuse("invite", "that node is already a member. check the --id"));
        }
        Ok(())
    }

    async fn print_invitation(
        &self,
        id: Option<NodeId>,
        stations: &[String],
        life: Option<Duration>,
    ) -> Result<Exit, Failure> {
        let seed = keyfile::random_seed()?;
        let node = id.unwrap_or_else(|| SecretKey::from_seed(*seed).node_id());
        let mut invitation = json!({
            "tidings_invitation": 1,
            "stations": stations,
            "trust": [self.realm.issuer.public_name()],
            "group": self.realm.group,
            "grant": grant_file::text(&self.realm, None, node, life)?,
        });
        if id.is_none() {
            invitation["key"] = key_text(&seed).as_str().into();
        }
        self.save_id(node)?;
        match self.admit(node, life).await? {
            Exit::Done => print(&(format::printable_json(&invitation.to_string()) + "\n")),
            refused => Ok(refused),
        }
    }

    fn save_id(&self, node: NodeId) -> Result<(), Failure> {
        let file = self.id_file.as_deref();
        file.map_or(Ok(()), |file| write(file, &format!("{node}\n")))
    }

    async fn invite(
        &self,
        id: Option<NodeId>,
        stations: &[String],
        life: Option<Duration>,
    ) -> Result<Exit, Failure> {
        let (name, home) = (&self.name, Path::new(&self.name));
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
        write(
            &draft.path().join(GRANT),
            &grant_file::text(&self.realm, None, node, life)?,
        )?;
        let table = self.realm.node_table(stations);
        let text = format!("{table}key = \"{KEY}\"\ngrant = \"{GRANT}\"\n");
        write(&draft.path().join(CONFIG), &text)?;
        self.save_id(node)?;
        fs::rename(draft.path(), home).map_err(|error| unwritable(home, error))?;
        drop(draft.keep());

        let exit = self.admit(node, life).await?;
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
        let renewable = || match self.membership(node)? {
            Some(listed) if listed.renew => Ok(listed.record),
            Some(_) => Err(self.refuse(
                "renew",
                "its invitation ends by itself. invite it again with --id, without --renew",
            )),
            None => Err(self.refuse("renew", "it is no member. invite it again, without --renew")),
        };
        let extended = membership::extend(&self.realm.issuer, &renewable()?, self.delivery()).await;
        // A station or another command may have brought a revocation meanwhile.
        renewable()?;
        let exit = match extended {
            Err(failure) if failure.exit == Exit::NoStation => self.postpone("the admission"),
            other => other?,
        };
        fs::create_dir_all(home).map_err(|error| unwritable(home, error))?;
        let file = home.join(GRANT);
        write(
            &file,
            &grant_file::text(&self.realm, Some(&file), node, None)?,
        )?;
        let name = &self.name;
        print(&format!(
            "wrote {name}/{GRANT}. replace the member's file with it\n"
        ))
        .map(|_| exit)
    }

    async fn revoke(&self) -> Result<Exit, Failure> {
        let node = self.known_id("revoke")?;
        // An older copy of the folder could renew a member once the station has forgotten it.
        let listed = self.membership(node);
        let is_guest = matches!(listed, Ok(Some(Issued { renew: false, .. })));
        let (tombstone, delivery) = (Statement::Tombstone(Subject::Member(node)), self.delivery());
        let sent = membership::send(
            &self.realm.issuer,
            vec![tombstone],
            None,
            delivery.lasting(!is_guest),
        )
        .await;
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

    async fn admit(&self, node: NodeId, life: Option<Duration>) -> Result<Exit, Failure> {
        let (issuer, member) = (&self.realm.issuer, Statement::Member { node });
        match membership::send(issuer, vec![member.clone()], life, self.delivery()).await {
            Err(failure) if failure.exit == Exit::NoStation => {
                membership::save(issuer, member, life)?;
                Ok(self.postpone("the admission"))
            }
            other => other,
        }
    }

    fn delivery(&self) -> DeliveryArgs {
        DeliveryArgs::to(self.folder.operator_file(), self.as_json)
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
    fn membership(&self, node: NodeId) -> Result<Option<Issued>, Failure> {
        let listed = self.realm.issuer.listed(&Subject::Member(node))?;
        Ok(listed.filter(|issued| !issued.record.is_tombstone()))
    }

    /// The node that last had this name.
    fn id(&self) -> Result<Option<NodeId>, Failure> {
        self.id_file.as_deref().map_or(Ok(None), read_id)
    }

    /// The node of this name, or the one whose id stands in its place.
    fn known_id(&self, verb: &str) -> Result<NodeId, Failure> {
        let why = format!(
            "nobody was invited by this name. {} invite {} --list shows the names",
            format::program(),
            self.folder
        );
        let node = self.id()?.or_else(|| parse::node_id(&self.name).ok());
        node.ok_or_else(|| self.refuse(verb, &why))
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

fn parse_life(text: &str) -> Result<Duration, String> {
    let lives = Duration::from_secs(1)..=Duration::from_millis(MAX_LIFE_MS);
    let life = Some(parse::duration(text)?).filter(|life| lives.contains(life));
    life.ok_or_else(|| "1s to 30d. for longer, omit --for".into())
}
