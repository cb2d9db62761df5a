//! `tidings invite`: admits, renews and revokes by name the *members* of a private realm, which are
//! the clients that may use it. It works on the folder in which `tidings up` keeps the realm's
//! keys.
//!
//! This file has the flags, and chooses the module that does the work. `member` handles one name,
//! and `many` a file of names. `pass` signs a short-lived permission to read. `host` prepares
//! another host with all the realm's keys, and `untrusted` a station with none of them.

mod addresses;
mod admission;
mod columns;
mod grant_file;
mod home;
mod host;
mod list;
mod many;
mod member;
pub(crate) mod names;
mod pass;
mod theft;
mod untrusted;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidings::grant::MAX_LIFE_MS;
use tidings::{NodeId, Start, WallMs};
use tidings_common::PassOptions;
use tidings_common::files::NodeConfig;
use tokio::time::{Instant, sleep};

use self::addresses::Addresses;
use self::home::OutboxArgs;
use self::many::Invitations;
use self::member::Member;
use self::names::parse_name;
use super::membership::{DeliveryArgs, StolenArg, restore_all};
use super::up::folder::Folder;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::parse;
use crate::values::time::parse_since;

/// How long to wait for a first `up` that has only just been started.
const START_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
#[command(mut_arg("stolen", |arg| arg.requires("revoke").conflicts_with_all(["id", "host", "life", "json", "list", "renew"])))]
pub(crate) struct InviteArgs {
    /// The folder of tidings up, or with --read an inviter's invitation
    #[arg(value_parser = parse::path_flag())]
    dir: PathBuf,
    /// The member's name; its files go into a new folder of this name
    #[arg(value_parser = parse_name, required_unless_present_any = ["list", "json", "all", "read", "names"])]
    name: Option<String>,
    /// Invite one member for each line of this file, which is NAME or NAME ID; a repeated run skips
    /// those who are members
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag(), conflicts_with_all = ["name", "id", "station", "untrusted", "json", "inviter", "read", "since", "list", "renew", "revoke", "all", "stolen"])]
    names: Option<PathBuf>,
    /// Admit this node, whose key stays with its owner [default: create a key]
    #[arg(long, value_name = "NODEID", value_parser = parse::node)]
    id: Option<NodeId>,
    /// The name or IP address at which the member reaches this host, or with --json the
    /// wss://HOST/PATH of a proxy [default: where up listens]
    #[arg(long, value_name = "HOST[:PORT]")]
    host: Option<String>,
    /// Write the folder of another host of this realm, which members reach at this name; needs
    /// --untrusted, or an up with --backbone
    #[arg(long, value_name = "HOST[:PORT]", requires = "name", conflicts_with_all = ["id", "life", "json", "list", "renew", "revoke", "all", "stolen"])]
    station: Option<String>,
    /// With --station, give that host only a station, which cannot read sealed facts or admit
    /// anyone; later members use it in place of this host
    #[arg(long, requires = "station", conflicts_with_all = ["id", "host", "life", "json", "inviter", "read", "since", "list", "renew", "revoke", "all", "stolen"])]
    untrusted: bool,
    /// End the invitation after this time, at most 30d; it cannot be renewed. A pass lasts 15m by
    /// default, and at most 24h
    #[arg(long = "for", value_name = "TIME", value_parser = parse_life)]
    life: Option<Duration>,
    #[command(flatten)]
    outbox: OutboxArgs,
    /// Print the invitation or the list as JSON, and write no folder; the name is then optional
    #[arg(long)]
    json: bool,
    /// Let the member sign passes that read within this filter; repeatable
    #[arg(long, value_name = "FILTER", requires_all = ["name", "json"], conflicts_with_all = ["id", "station", "list", "renew", "revoke", "all", "stolen"])]
    inviter: Vec<String>,
    /// Print an invitation with a pass, with which --id can only read this filter; repeatable
    #[arg(long, value_name = "FILTER", requires = "id", conflicts_with_all = ["host", "inviter", "station", "list", "renew", "revoke", "all", "stolen"])]
    read: Vec<String>,
    /// With --read, give no history from before this age or time
    #[arg(long, value_name = "WHEN", requires = "read", conflicts_with_all = ["host", "inviter", "station", "list", "renew", "revoke", "all", "stolen"], value_parser = parse_earliest)]
    since: Option<WallMs>,
    /// Show each member's name, id, state and end, and an inviter's filters
    #[arg(long, conflicts_with_all = ["name", "id", "host", "life", "renew", "revoke"])]
    list: bool,
    /// With --list, also show the earlier holders of each name, and former members without a name
    #[arg(long, requires = "list", conflicts_with_all = ["name", "names", "id", "host", "life", "renew", "revoke", "all", "stolen"])]
    former: bool,
    /// Restore a lapsed membership, and write a new NAME/node.grant; for an untrusted station,
    /// write a new NAME/station.toml
    #[arg(long, conflicts_with_all = ["id", "host", "life", "json", "revoke"])]
    renew: bool,
    /// With --renew, restore all lapsed members and services that are not revoked; writes no files
    #[arg(long, requires = "renew", conflicts_with_all = ["name", "id", "host", "life", "json", "list", "revoke"])]
    all: bool,
    /// Remove the member or the untrusted station; its node id can stand for the name
    #[arg(long, conflicts_with_all = ["id", "host", "life", "json"])]
    revoke: bool,
    #[command(flatten)]
    stolen: StolenArg,
}

/// Runs `tidings invite`.
pub(crate) async fn run(args: InviteArgs) -> Result<Exit, Failure> {
    if let Some(node) = args.id.filter(|_| !args.read.is_empty()) {
        let mut options = PassOptions::new(args.read);
        (options.name, options.since, options.life) = (args.name, args.since, args.life);
        return pass::run(&args.dir, node, &options);
    }
    if args.dir.is_file() {
        return Err(Failure::usage(
            "cannot invite from a file without --id and --read. add them for a pass, or name the folder of tidings up",
        ));
    }
    let folder = Folder::new(args.dir);
    let operator = await_address(&folder).await?;
    let realm = folder.realm(&operator)?;
    if args.list {
        return list::run(&folder, &realm, args.json, args.former);
    }
    if args.all {
        return restore_all(
            &realm.issuer,
            &realm.org_issuer,
            DeliveryArgs::to(folder.operator_file(), false),
        )
        .await;
    }
    if let Some(file) = &args.names {
        let addresses = Addresses::of(&folder, operator.stations, args.host.as_deref(), false)?;
        let invitations = Invitations {
            folder: &folder,
            realm: &realm,
            stations: &addresses.stations,
            life: args.life,
            outbox: args.outbox,
        };
        return invitations.run(file).await;
    }
    let is_inviter = !args.inviter.is_empty();
    let member = Member::new(folder, realm, args.name, args.json)?.passing_on(args.inviter)?;
    // A revocation must also work on a full disk, where no lock file can be created.
    let lock = member.lock();
    match untrusted::find(&member) {
        Ok(Some(station)) if args.revoke => return untrusted::revoke(&member, &station),
        Ok(Some(station)) if args.renew => return untrusted::renew(&member, &station),
        Ok(Some(station)) => return Err(untrusted::name_is_taken(&station)),
        Ok(None) => {}
        // A damaged file about a station must not block the revocation of a member.
        Err(failure) if args.revoke => log(format_args!("warning: {failure}")),
        Err(failure) => return Err(failure),
    }
    if args.revoke {
        return member.revoke(args.stolen.since()).await;
    }
    let _lock = lock?;
    if args.renew {
        return member.renew().await;
    }
    if let Some(other) = &args.station {
        member.check_vacant(None)?;
        if args.untrusted {
            return untrusted::invite(&member, other);
        }
        member.check_name(None).await?;
        return host::invite(&member, operator.stations, args.host.as_deref(), other).await;
    }
    let host = args.host.as_deref();
    let addresses = Addresses::of(&member.folder, operator.stations, host, args.json)?;
    member.check_vacant(args.id)?;
    member.check_name(args.id).await?;
    if is_inviter {
        log(
            "an inviter is a full member, and --inviter limits only its passes. its own key can read and publish on every topic, unless the station's may_subscribe and may_publish restrict it",
        );
    }
    match args.json {
        true => member.print_invitation(args.id, addresses, args.life).await,
        false => {
            let invited = member.invite(args.id, &addresses.stations, args.life, args.outbox);
            invited.await
        }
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
                    "cannot use {folder}: no station has run there. check the name, or start {} up {folder} --group PREFIX --keep AGE",
                    format::program()
                )));
            }
        }
    }
}

fn parse_earliest(text: &str) -> Result<WallMs, String> {
    Ok(match parse_since(text, format::now())? {
        Start::Time(time) => time,
        _ => WallMs::new(0),
    })
}

fn parse_life(text: &str) -> Result<Duration, String> {
    let lives = Duration::from_secs(1)..=Duration::from_millis(MAX_LIFE_MS);
    let life = Some(parse::duration(text)?).filter(|life| lives.contains(life));
    life.ok_or_else(|| "1s to 30d. for longer, omit --for".into())
}
