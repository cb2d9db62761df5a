//! `tidings invite`: admits, renews and revokes the members of a folder from `tidings up` by name.

mod addresses;
mod grant_file;
mod list;
mod member;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidings::NodeId;
use tidings::grant::MAX_LIFE_MS;
use tidings_common::files::NodeConfig;
use tokio::time::{Instant, sleep};
use unicode_normalization::char::is_combining_mark;

use self::addresses::Addresses;
use self::member::Member;
use super::membership::StolenArg;
use super::up::folder::Folder;
use crate::settings::config::Config;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::values::parse;

/// How long to wait for a first `up` that has only just been started.
const START_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
#[command(mut_arg("stolen", |arg| arg.requires("revoke").conflicts_with_all(["id", "host", "life", "json", "list", "renew"])))]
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
    /// The name or IP address at which the member reaches this host, or with --json the
    /// wss://HOST/PATH of a proxy [default: where up listens]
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
    #[command(flatten)]
    stolen: StolenArg,
}

/// Runs `tidings invite`.
pub(crate) async fn run(args: InviteArgs) -> Result<Exit, Failure> {
    let folder = Folder::new(args.dir);
    let operator = await_address(&folder).await?;
    let realm = folder.realm(&operator)?;
    if args.list {
        return list::run(&folder, &realm, args.json);
    }
    let station_file = folder.station_file();
    let member = Member::new(folder, realm, args.name, args.json)?;
    // A revocation must also work on a full disk, where no lock file can be created.
    let lock = member.lock();
    if args.revoke {
        return member.revoke(args.stolen.since()).await;
    }
    let _lock = lock?;
    if args.renew {
        return member.renew().await;
    }
    // Only an invitation in JSON has a place for the WebSocket listener.
    let listener = match args.json {
        true => {
            let settings = Config::load_or_default(Some(&station_file))?.station;
            settings.websocket.address
        }
        false => None,
    };
    let addresses = Addresses::new(operator.stations, listener, args.host.as_deref())?;
    member.check_vacant(args.id)?;
    match args.json {
        true => member.print_invitation(args.id, addresses, args.life).await,
        false => member.invite(args.id, &addresses.stations, args.life).await,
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
