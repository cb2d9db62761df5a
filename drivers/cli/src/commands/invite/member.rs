//! Carries out `tidings invite NAME`, `--renew` and `--revoke` for a single member of a realm.
//!
//! It finds the node (client) that has the name, signs the record that admits or revokes it, and
//! sends that to the stations. A new member also gets its invitation, as a folder or as JSON.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tidings::crypto::SecretKey;
use tidings::record::{Inviter, Statement, Subject};
use tidings::{NodeId, WallMs};
use tidings_common::files::key_text;
use tidings_store::StateFile;

use super::addresses::Addresses;
use super::admission::{self, LOCK_TIMEOUT};
use super::home::{self, CONFIG, GRANT, KEY, OutboxArgs};
use super::{grant_file, theft};
use crate::commands::membership::{self, DeliveryArgs, Issued, TermNotes, Terms, now};
use crate::commands::up::folder::{Folder, read_id, unwritable, write};
use crate::commands::up::issuers::Realm;
use crate::commands::up::station_file;
use crate::files::keyfile;
use crate::terminal::exit::{Exit, Failure, print, write_failure, write_output};
use crate::terminal::stderr::log;
use crate::terminal::{format, secret_output};
use crate::values::names::shown;
use crate::values::parse;

/// A name in a folder, which may or may not belong to a node yet.
pub(super) struct Member {
    pub(super) folder: Folder,
    pub(super) realm: Realm,
    pub(super) name: String,
    /// Stays after a revocation, so that the command can be repeated. `None` without a name.
    id_file: Option<PathBuf>,
    as_json: bool,
    /// What an admission lets the node pass on.
    inviter: Option<Inviter>,
}

impl Member {
    pub(super) fn new(
        folder: Folder,
        realm: Realm,
        name: Option<String>,
        as_json: bool,
    ) -> Result<Self, Failure> {
        home::prepare_ids(&folder)?;
        let name = name.map(|name| home::spelling(&folder, name));
        Ok(Self {
            id_file: name.as_deref().map(|name| home::id_file(&folder, name)),
            folder,
            realm,
            name: name.unwrap_or_else(|| "a node".into()),
            as_json,
            inviter: None,
        })
    }

    /// Makes the node an inviter, if there are filters.
    pub(super) fn passing_on(mut self, filters: Vec<String>) -> Result<Self, Failure> {
        if filters.is_empty() {
            return Ok(self);
        }
        let why = "--inviter takes up to 16 valid filters, such as 'demo/acme/**'. none may begin with _, and with the group they may have 1024 bytes";
        let inviter = Inviter::new(self.realm.group.clone(), filters);
        self.inviter = Some(inviter.ok_or_else(|| self.refuse("invite", why))?);
        Ok(self)
    }

    /// Keeps other commands away from this name, until the result is dropped.
    pub(super) fn lock(&self) -> Result<impl Sized + use<>, Failure> {
        let lock = self.id_file.as_deref().map(|file| {
            let lock = StateFile::new(file).and_then(|state| state.lock(LOCK_TIMEOUT));
            lock.map_err(|error| unwritable(file, error))
        });
        lock.transpose()
    }

    /// Fails if the folder lists the name or the node as a member's. A guest may be invited again
    /// under its own id.
    pub(super) fn check_vacant(&self, id: Option<NodeId>) -> Result<(), Failure> {
        // A run with `--names` that starts later finds the lock of this name.
        if self.id_file.is_some() {
            drop(admission::lock_all_names(&self.folder)?);
        }
        let is_taken = |node: Option<NodeId>| {
            let listed = node.map_or(Ok(None), |node| self.membership(node))?;
            Ok::<_, Failure>(listed.is_some_and(|listed| listed.blocks(now(), id)))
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

    /// Fails if the node cannot have this name, also by what only the stations know.
    pub(super) async fn check_name(&self, id: Option<NodeId>) -> Result<(), Failure> {
        let name = self.id_file.is_some().then_some(self.name.as_str());
        let (issuer, delivery) = (&self.realm.issuer, self.delivery());
        let mut names =
            membership::survey(issuer, &delivery, name.as_slice(), id.as_slice()).await?;
        Ok(names.invite(id, name)?)
    }

    pub(super) async fn print_invitation(
        &self,
        id: Option<NodeId>,
        addresses: Addresses,
        life: Option<Duration>,
    ) -> Result<Exit, Failure> {
        if id.is_none() {
            secret_output::make_private()?;
        }
        let seed = keyfile::random_seed()?;
        let node = id.unwrap_or_else(|| SecretKey::from_seed(*seed).node_id());
        let mut invitation = json!({
            "tidings_invitation": 1,
            "stations": addresses.stations,
            "trust": [self.realm.issuer.public_name()],
            "group": self.realm.group,
            "grant": grant_file::text(&self.realm, None, node, life)?,
        });
        if let Some(address) = addresses.websocket {
            invitation["websocket"] = json!([address.to_string()]);
        }
        if let Some(filter) = station_file::unsealed(&self.folder, &self.realm) {
            invitation["unsealed"] = json!([filter]);
        }
        if let Some(inviter) = &self.inviter {
            invitation["inviter"] = json!(inviter.filters());
        }
        if id.is_none() {
            invitation["key"] = key_text(&seed).as_str().into();
        }
        self.save_id(node)?;
        match self.admit(node, life).await? {
            Exit::Done => {}
            refused => return Ok(refused),
        }
        // Even a closed pipe is a failure here, because the key exists nowhere else.
        let written = write_output(&(format::printable_json(&invitation.to_string()) + "\n"));
        written.map(|()| Exit::Done).map_err(|error| {
            Failure::usage(format!(
                "{}. the node is admitted, but its invitation is lost. run {} invite {} --revoke {node}",
                write_failure(&error),
                format::program(),
                self.folder
            ))
        })
    }

    fn save_id(&self, node: NodeId) -> Result<(), Failure> {
        match self.id_file {
            Some(_) => home::save_id(&self.folder, &self.name, node),
            None => Ok(()),
        }
    }

    pub(super) async fn invite(
        &self,
        id: Option<NodeId>,
        stations: &[String],
        life: Option<Duration>,
        outbox: OutboxArgs,
    ) -> Result<Exit, Failure> {
        let (name, draft) = (&self.name, self.draft_folder()?);
        let node = home::node(draft.path(), id)?;
        let grants = grant_file::text(&self.realm, None, node, life)?;
        home::fill(
            draft.path(),
            &self.folder,
            &self.realm,
            stations,
            outbox,
            &grants,
        )?;
        let exit = self.admit_with_folder(draft, node, life).await?;
        let next = match id {
            Some(_) => format!("its owner adds the key as {KEY} and {KEY}.epoch"),
            None => "it holds a secret key, so hand it over in private".to_owned(),
        };
        let (program, group) = (format::program(), &self.realm.group);
        print(&format!(
            "wrote {name}/. {next}. then, in two terminals:\n\n  \
             {program} sub {group}/news --config {name}/{CONFIG} --from invited\n\n  \
             {program} pub {group}/news --config {name}/{CONFIG} -m hello\n\n"
        ))
        .map(|_| exit)
    }

    /// Creates the member's folder under a temporary name, so that it appears whole or not at all.
    pub(super) fn draft_folder(&self) -> Result<TempDir, Failure> {
        home::check_free(&self.name).map_err(|why| self.refuse("invite", &why))?;
        home::draft(Path::new("."), &self.name)
    }

    /// Gives the folder its name, and admits the node.
    pub(super) async fn admit_with_folder(
        &self,
        draft: TempDir,
        node: NodeId,
        life: Option<Duration>,
    ) -> Result<Exit, Failure> {
        self.save_id(node)?;
        home::finish(draft, &self.name)?;
        self.admit(node, life).await
    }

    /// Also extends the membership, because its record lapses if `up` is stopped for long.
    pub(super) async fn renew(&self) -> Result<Exit, Failure> {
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
            Err(failure) if failure.exit == Exit::NoStation => admission::postpone(&self.folder),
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

    pub(super) async fn revoke(&self, stolen_at: Option<WallMs>) -> Result<Exit, Failure> {
        let holder = self.present_holder().await?;
        let mut node = holder.map_or_else(|| self.known_id("revoke"), Ok)?;
        if stolen_at.is_some() && self.listed_id().is_none() {
            let mut earlier = self.holders()?;
            earlier.retain(|holder| *holder != node);
            node = theft::choose(&self.realm.issuer, &self.name, &earlier, node).await?;
        }
        let tombstone = Statement::Tombstone(Subject::Member(node));
        let delivery = self.delivery().confirmed(holder.is_some());
        let sent = membership::send(
            &self.realm.issuer,
            vec![tombstone],
            None,
            delivery.lasting().noting(TermNotes {
                stolen_at,
                ..TermNotes::default()
            }),
        )
        .await;
        let is_refused = sent
            .as_ref()
            .is_err_and(|failure| failure.exit == Exit::Usage);
        let is_listed = !is_refused && matches!(self.membership(node), Ok(None));
        if is_listed {
            let (program, folder) = (format::program(), &self.folder);
            log(format_args!(
                "an older backup lets this member back in. make a new one with {program} data backup {folder} DEST"
            ));
        }
        match sent {
            Err(failure) if failure.exit == Exit::NoStation && is_listed => Err(Failure::new(
                Exit::NoStation,
                admission::postponed(&self.folder, "the revocation"),
            )),
            other => other,
        }
    }

    async fn admit(&self, node: NodeId, life: Option<Duration>) -> Result<Exit, Failure> {
        let name = self.id_file.is_some().then(|| (node, self.name.clone()));
        let notes = TermNotes {
            names: name.into_iter().collect(),
            stolen_at: None,
            inviter: self.inviter.clone(),
        };
        let realm = (&self.folder, &self.realm.issuer);
        admission::admit(realm, &[node], life, notes, self.delivery()).await
    }

    fn delivery(&self) -> DeliveryArgs {
        DeliveryArgs::to(self.folder.operator_file(), self.as_json)
    }

    fn membership(&self, node: NodeId) -> Result<Option<Issued>, Failure> {
        self.realm.issuer.rules().membership(node)
    }

    /// The nodes that have had this name, in the order of their last changes.
    fn holders(&self) -> Result<Vec<NodeId>, Failure> {
        let Some(file) = &self.id_file else {
            return Ok(Vec::new());
        };
        // A damaged file of terms must not block a revocation.
        let named = Terms::new(&self.realm.issuer).named(&self.name);
        let mut nodes = named.unwrap_or_default();
        if let Some(filed) = read_id(file)?.filter(|filed| !nodes.contains(filed)) {
            nodes.insert(0, filed);
        }
        Ok(nodes)
    }

    /// The member that has this name, or else the node that last had it. Another host may have
    /// given the name, and two hosts may have done so at once.
    fn id(&self) -> Result<Option<NodeId>, Failure> {
        let mut nodes = self.holders()?;
        if nodes.len() <= 1 {
            return Ok(nodes.pop());
        }
        Ok(self
            .only(self.listed_members(&nodes)?)?
            .or_else(|| nodes.pop()))
    }

    /// The member that has this name, also by what only the stations know. `None` if there is none,
    /// or if the name is an id.
    async fn present_holder(&self) -> Result<Option<NodeId>, Failure> {
        if parse::node_id(&self.name).is_ok() {
            return Ok(None);
        }
        let mut members = self.listed_members(&self.holders()?)?;
        let (issuer, delivery) = (&self.realm.issuer, self.delivery());
        let names = match membership::survey(issuer, &delivery, &[&self.name], &members).await {
            Ok(names) => names,
            Err(stopped) if stopped.exit == Exit::NoStation => return Err(stopped),
            // A damaged file of terms must not block a revocation, which then reports it.
            Err(_) => return Ok(None),
        };
        let holders = names.holders(&self.name);
        members.retain(|node| names.is_member(*node) && !holders.contains(node));
        members.extend(holders);
        self.only(members)
    }

    /// Those of the nodes that the folder lists as members.
    fn listed_members(&self, nodes: &[NodeId]) -> Result<Vec<NodeId>, Failure> {
        let (now, mut members) = (now(), Vec::new());
        for node in nodes {
            let lasts = |listed: Issued| listed.lasts(now);
            members.extend(self.membership(*node)?.is_some_and(lasts).then_some(*node));
        }
        Ok(members)
    }

    /// Fails if several members have this name.
    fn only(&self, mut members: Vec<NodeId>) -> Result<Option<NodeId>, Failure> {
        if members.len() > 1 {
            let ids = Vec::from_iter(members.iter().map(NodeId::to_string)).join(", ");
            let why = format!("several members have this name: {ids}. write an id in its place");
            return Err(self.refuse("find", &why));
        }
        Ok(members.pop())
    }

    /// The node whose id stands in place of the name, if the realm's lists may have it.
    fn listed_id(&self) -> Option<NodeId> {
        let (node, rules) = (parse::node_id(&self.name).ok()?, self.realm.issuer.rules());
        let has_record = !matches!(rules.listed(&Subject::Member(node)), Ok(None));
        let has_term = || {
            rules
                .drafts(&[node])
                .iter()
                .flatten()
                .any(|it| it.version > 0)
        };
        (has_record || has_term()).then_some(node)
    }

    /// The node of this name, or the one whose id stands in its place. An id wins, because a guest
    /// may have chosen it as its name.
    fn known_id(&self, verb: &str) -> Result<NodeId, Failure> {
        if let Some(node) = self.listed_id() {
            return Ok(node);
        }
        let why = format!(
            "nobody was invited by this name. {} invite {} --list shows the names",
            format::program(),
            self.folder
        );
        let node = self.id()?.or_else(|| parse::node_id(&self.name).ok());
        node.ok_or_else(|| self.refuse(verb, &why))
    }

    fn refuse(&self, verb: &str, why: &str) -> Failure {
        Failure::usage(format!("cannot {verb} {}: {why}", shown(&self.name)))
    }
}
