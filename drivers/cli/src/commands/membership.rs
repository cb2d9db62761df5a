//! `tidings realm`, `tidings org` and `tidings record`: the commands with which an operator
//! controls who belongs to a realm (namespace), or to an organisation in it. They issue, renew and
//! inspect *records*, which are signed statements about membership, and *grants*, which entitle a
//! member to encryption keys.
//!
//! The rules are in [`tidings::internal::issuer`]. These modules have the files, the connections to
//! stations and the messages for the operator.

mod args;
mod find;
mod inspect;
mod issue;
mod issuer;
mod lapses;
pub(crate) mod list;
mod meter;
mod renew;
mod stations;
mod survey;
mod terms;

use std::time::Duration;

use tidings::grant::{Capability, Grant};
pub(crate) use tidings::internal::issuer::{Issued, TermNotes, member};
use tidings::record::{Statement, Subject};
use tidings::{NodeId, WallMs};

use self::args::GrantArgs;
pub(crate) use self::args::{DeliveryArgs, OrgCommand, RealmCommand, RecordCommand, StolenArg};
pub(crate) use self::issue::{endorse, extend, resend, restore_all, run as send, save};
pub(crate) use self::issuer::Issuer;
pub(crate) use self::lapses::{Grants, Lapses};
pub(crate) use self::meter::Meter;
pub(crate) use self::renew::{Renewal, Surroundings};
pub(crate) use self::survey::survey;
pub(crate) use self::terms::Terms;
use crate::files::signedfile;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::names::shown;

/// Runs `tidings realm`.
pub(crate) async fn realm(command: RealmCommand) -> Result<Exit, Failure> {
    match command {
        RealmCommand::Create { name, file } => print_id(&Issuer::create(&file, name, None)?),
        RealmCommand::Id { file } => print_id(&Issuer::open_realm(&file)?),
        RealmCommand::Admit {
            file,
            who,
            life,
            delivery,
        } => {
            let issuer = Issuer::open_realm(&file)?;
            let nodes = who.iter().filter_map(|statement| match statement {
                Statement::Member { node } => Some(*node),
                _ => None,
            });
            check_readmissions(&issuer, &Vec::from_iter(nodes), &delivery).await?;
            issue::run(&issuer, who, life, delivery).await
        }
        RealmCommand::Revoke {
            file,
            who,
            stolen,
            delivery,
        } => {
            let stolen_at = stolen.since();
            if stolen_at.is_some() && who.iter().any(|subject| subject.org().is_some()) {
                return Err(Failure::usage(
                    "cannot use --stolen with an organisation. name only members, or omit it",
                ));
            }
            let delivery = delivery.noting(TermNotes {
                stolen_at,
                ..TermNotes::default()
            });
            let tombstones = who.into_iter().map(Statement::Tombstone).collect();
            issue::run(&Issuer::open_realm(&file)?, tombstones, None, delivery).await
        }
        RealmCommand::Grant { grant, prefix } => {
            let issuer = Issuer::open_realm(&grant.file)?;
            print_grant(&issuer, Capability::Subscribe { prefix: &prefix }, &grant)
        }
    }
}

/// Fails if a former member's name has passed to another key, and otherwise says that it regains
/// that name.
async fn check_readmissions(
    issuer: &Issuer,
    nodes: &[NodeId],
    delivery: &DeliveryArgs,
) -> Result<(), Failure> {
    let mut names = survey(issuer, delivery, &[], nodes).await?;
    let mut regained = Vec::new();
    for &node in nodes {
        regained.extend(names.readmit(node)?.map(|name| (node, name)));
    }
    for (node, name) in regained {
        log(format_args!(
            "warning: {node} returns as {}, with the rights of that name",
            shown(&name)
        ));
    }
    Ok(())
}

/// Runs `tidings org`.
pub(crate) async fn org(command: OrgCommand) -> Result<Exit, Failure> {
    match command {
        OrgCommand::Create { name, file, realm } => {
            print_id(&Issuer::create(&file, realm, Some(name))?)
        }
        OrgCommand::Id { file } => print_id(&Issuer::open_org(&file)?.0),
        OrgCommand::Delegate {
            file,
            nodes,
            distributor,
            life,
            delivery,
        } => {
            let (issuer, org) = Issuer::open_org(&file)?;
            let delegate = |node| Statement::Delegation {
                org: org.clone(),
                node,
                distributor,
            };
            let delegations = nodes.into_iter().map(delegate).collect();
            issue::run(&issuer, delegations, life, delivery).await
        }
        OrgCommand::Revoke {
            file,
            nodes,
            delivery,
        } => {
            let (issuer, org) = Issuer::open_org(&file)?;
            let revoke = |node| Statement::Tombstone(Subject::Delegation(org.clone(), node));
            let tombstones = nodes.into_iter().map(revoke).collect();
            issue::run(&issuer, tombstones, None, delivery).await
        }
        OrgCommand::Grant(grant) => {
            let (issuer, org) = Issuer::open_org(&grant.file)?;
            print_grant(&issuer, Capability::GroupKeys { org: &org }, &grant)
        }
    }
}

/// Runs `tidings record`.
pub(crate) async fn record(command: RecordCommand) -> Result<Exit, Failure> {
    match command {
        RecordCommand::Find(args) => find::run(args).await,
        RecordCommand::List {
            file,
            grants,
            terms,
            json,
        } => match (grants, terms) {
            (true, _) => inspect::list_grants(&Issuer::open(&file)?, json),
            (_, true) => inspect::list_terms(&Issuer::open_realm(&file)?, json),
            _ => inspect::list(&Issuer::open(&file)?, json),
        },
        RecordCommand::Put { file, stations } => issue::put(&file, stations).await,
        RecordCommand::Renew(args) => renew::run(args).await,
        RecordCommand::Show { file, json } => inspect::show(&file, json),
    }
}

/// The time to pass to the rules.
pub(crate) fn now() -> WallMs {
    WallMs::new(format::now())
}

fn print_id(issuer: &Issuer) -> Result<Exit, Failure> {
    print(&format!("{}\n", issuer.public_name()))
}

fn print_grant(
    issuer: &Issuer,
    capability: Capability<'_>,
    args: &GrantArgs,
) -> Result<Exit, Failure> {
    let grant = sign_grant(issuer, capability, args.node, args.life)?;
    list_grants(issuer, std::slice::from_ref(&grant));
    let end = Grant::decode_unverified(&grant).map_or(0, |grant| grant.expires_at.as_millis());
    log(format_args!(
        "granted to {} until {}",
        args.node,
        format::utc(end)
    ));
    print(&signedfile::line(signedfile::GRANT, &grant))
}

/// Signs a grant that starts now.
pub(crate) fn sign_grant(
    issuer: &Issuer,
    capability: Capability<'_>,
    node: NodeId,
    life: Duration,
) -> Result<Vec<u8>, Failure> {
    let now = now();
    let end = now.saturating_add(life.as_millis() as u64);
    let grant = Grant::new(issuer.realm(), capability, node, now, end).sign(&issuer.key);
    grant.map_err(|error| Failure::usage(format!("cannot sign the grant: {error}")))
}

/// Lists grants, so that the renewal warns of their ends.
pub(crate) fn list_grants(issuer: &Issuer, grants: &[Vec<u8>]) {
    if let Err(failure) = issuer.remember_grants(grants) {
        log(format_args!(
            "warning: the grant is not listed, so no renewal will warn of its end: {failure}"
        ));
    }
}
