//! `tidings invite --names`: invites all members that a file names, such as a fleet of devices, in
//! one run.
//!
//! The run checks every line, writes the members' folders, saves the signed membership records and
//! grants with one write per file, and then sends the records to the stations. If it is killed, the
//! next run takes over the finished folders, and sends the records that were already saved again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use tidings::NodeId;
use tidings::grant::Grant;
use tidings::record::{Subject, TermDraft};
use tidings_store::{StateFile, StateFileError};

use super::grant_file::{GrantFile, GrantFiles};
use super::names::{self, Line};
use super::{admission, home};
use crate::commands::membership::{self, DeliveryArgs, Meter, TermNotes, Terms, now};
use crate::commands::up::folder::{Folder, read_id, unwritable};
use crate::commands::up::issuers::Realm;
use crate::commands::up::untrusted::Untrusted;
use crate::files::signedfile;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::names::{shown, some_of};

/// How many folders are written at once. Each waits for the disk several times, and a file system
/// serves simultaneous waits together.
const WRITERS: usize = 8;
/// How many folders a writer finishes between two checks for a signal.
const FOLDERS_PER_TURN: usize = 16;

/// What all invitations of a run share.
pub(super) struct Invitations<'a> {
    pub(super) folder: &'a Folder,
    pub(super) realm: &'a Realm,
    pub(super) stations: &'a [String],
    pub(super) life: Option<Duration>,
    pub(super) outbox: home::OutboxArgs,
}

/// How far the invitation of a line has come.
#[derive(Clone, Copy)]
enum State {
    New,
    /// An interrupted run has written the folder of this node, but has not listed it.
    Written(NodeId),
    Member(NodeId),
}

impl Invitations<'_> {
    pub(super) async fn run(&self, file: &Path) -> Result<Exit, Failure> {
        let lines = names::read(file)?;
        home::prepare_ids(self.folder)?;
        let _lock = admission::lock_all_names(self.folder)?;
        let holders = self.holders()?;
        let stations = Untrusted::of(self.folder)?;
        let (mut new, mut present) = (Vec::new(), BTreeMap::new());
        for mut line in lines {
            line.name = home::spelling(self.folder, line.name);
            if stations.iter().any(|station| station.name == line.name) {
                let why = "an untrusted station has this name. choose another";
                return Err(names::bad_line(file, line.number, why));
            }
            let holders = holders.get(&line.name).map_or(&[][..], Vec::as_slice);
            match self.state(&line, holders) {
                Ok(State::Member(node)) => drop(present.insert(node, line.name)),
                Ok(state) => new.push((line, state)),
                Err(why) => return Err(names::bad_line(file, line.number, why)),
            }
        }
        self.check_names(file, &new).await?;

        let (invited, skipped) = (count(new.len() as u64), count(present.len() as u64));
        let exit = self.invite(&new).await?.max(self.resend(present).await?);
        if exit != Exit::Done {
            let line =
                "the folders are written, but not all members are admitted. repeat the command";
            return Err(Failure::new(exit, line));
        }
        let mut text = format!("invited {invited}, already members {skipped}\n");
        if new.iter().any(|(line, _)| line.id.is_none()) {
            text += "a folder NAME/ holds its member's secret key, so hand it over in private\n";
        }
        if new.iter().any(|(line, _)| line.id.is_some()) {
            let key = home::KEY;
            text += &format!("the owner of each listed id adds the key as {key} and {key}.epoch\n");
        }
        print(&text)
    }

    /// The nodes that have had each name. It reads both lists whole, so that no line has to search
    /// them.
    fn holders(&self) -> Result<BTreeMap<String, Vec<NodeId>>, Failure> {
        self.realm.issuer.issued()?;
        let mut holders = BTreeMap::<_, Vec<_>>::new();
        for (node, name) in Terms::new(&self.realm.issuer).names()? {
            holders.entry(name).or_default().push(node);
        }
        Ok(holders)
    }

    /// Fails if the line cannot be invited.
    fn state(&self, line: &Line, holders: &[NodeId]) -> Result<State, Failure> {
        let (rules, now) = (self.realm.issuer.rules(), now());
        let id_file = home::id_file(self.folder, &line.name);
        if is_locked(&id_file) {
            return Err(Failure::usage(
                "another command is changing this member. try again",
            ));
        }
        let filed = read_id(&id_file)?;
        let is_meant = |node: &NodeId| line.id.is_none_or(|id| id == *node);
        for node in filed.iter().chain(holders) {
            if rules.membership(*node)?.is_some_and(|it| it.lasts(now)) {
                return match is_meant(node) {
                    true => Ok(State::Member(*node)),
                    false => Err(Failure::usage(
                        "another member has this name. choose a new one",
                    )),
                };
            }
        }
        let written = filed.filter(|node| is_meant(node) && has_folder(&line.name, *node));
        if let Some(node) = written.or(line.id) {
            rules.check_admissible(node)?;
            match rules.listed(&Subject::Member(node))? {
                None if written.is_some() => return Ok(State::Written(node)),
                // An old list must not undo a revocation.
                Some(listed) if listed.record.is_tombstone() => {
                    let why =
                        "that member was revoked. remove the line, or invite it without --names";
                    return Err(Failure::usage(why));
                }
                Some(listed) if listed.blocks(now, Some(node)) => {
                    return Err(Failure::usage(
                        "that node is a member by another name. check the id",
                    ));
                }
                _ => {}
            }
        }
        if line.id.is_none()
            && self.has_revoked(&Vec::from_iter(filed.iter().chain(holders).copied()))?
        {
            let why = "a member with this name was revoked. remove the line, add the id of a new key, or invite it without --names";
            return Err(Failure::usage(why));
        }
        home::check_free(&line.name).map_err(Failure::usage)?;
        Ok(State::New)
    }

    /// Fails if a new member cannot have its name, also by what only the stations know.
    async fn check_names(&self, file: &Path, new: &[(Line, State)]) -> Result<(), Failure> {
        let node = |(line, state): &(Line, State)| match state {
            State::Written(node) => Some(*node),
            _ => line.id,
        };
        let wanted = Vec::from_iter(new.iter().map(|(line, _)| line.name.as_str()));
        let nodes = Vec::from_iter(new.iter().filter_map(node));
        let (issuer, delivery) = (&self.realm.issuer, self.delivery());
        let mut known = membership::survey(issuer, &delivery, &wanted, &nodes).await?;
        for entry @ (line, _) in new {
            let checked = known.invite(node(entry), Some(&line.name));
            checked.map_err(|why| names::bad_line(file, line.number, Failure::from(why)))?;
        }
        Ok(())
    }

    /// Whether one of a name's former holders was revoked. An old list must not give it a new key.
    fn has_revoked(&self, holders: &[NodeId]) -> Result<bool, Failure> {
        let rules = self.realm.issuer.rules();
        for node in holders {
            let listed = rules.listed(&Subject::Member(*node))?;
            if listed.is_some_and(|listed| listed.record.is_tombstone()) {
                return Ok(true);
            }
        }
        // A term outlasts its tombstone.
        let is_stolen = |draft: &TermDraft| draft.term.stolen_at.is_some();
        Ok(!holders.is_empty() && rules.drafts(holders)?.iter().any(is_stolen))
    }

    async fn invite(&self, new: &[(Line, State)]) -> Result<Exit, Failure> {
        if new.is_empty() {
            return Ok(Exit::Done);
        }
        let names = new.iter().map(|(line, _)| shown(&line.name).into_owned());
        log(format_args!("new members: {}", some_of(names)));
        let (grants, drafts) = (GrantFiles::new(self.realm, self.life)?, self.drafts());
        fs::create_dir_all(&drafts).map_err(|error| unwritable(&drafts, error))?;
        let written = self.write_folders(new, &grants);
        // This also removes the drafts of a killed run, whose keys were never admitted.
        fs::remove_dir_all(&drafts).ok();
        let (nodes, signed): (Vec<_>, Vec<_>) = written?.into_iter().unzip();
        #[cfg(unix)]
        (fs::File::open(".").and_then(|here| here.sync_all()))
            .map_err(|error| unwritable(Path::new("."), error))?;
        grants.list(&signed);

        let names = new.iter().map(|(line, _)| line.name.clone());
        let notes = naming(nodes.iter().copied().zip(names).collect());
        let realm = (self.folder, &self.realm.issuer);
        admission::admit(realm, &nodes, self.life, notes, self.delivery()).await
    }

    /// Returns the node and the new grant of each line.
    fn write_folders(
        &self,
        new: &[(Line, State)],
        grants: &GrantFiles<'_>,
    ) -> Result<Vec<(NodeId, Vec<u8>)>, Failure> {
        let (mut written, mut meter) = (Vec::new(), Meter::new("wrote", new.len(), "folders"));
        let write_all = |share: &[(Line, State)]| {
            let each = (share.iter()).map(|(line, state)| self.write_folder(line, *state, grants));
            each.collect::<Result<Vec<_>, _>>()
        };
        for turn in new.chunks(WRITERS * FOLDERS_PER_TURN) {
            if Shutdown::is_requested() {
                let line = "stopped before all folders were written. repeat the command";
                return Err(Failure::new(Exit::NoStation, line));
            }
            let shares = thread::scope(|scope| {
                let shares = turn.chunks(FOLDERS_PER_TURN);
                let writers = Vec::from_iter(shares.map(|share| scope.spawn(|| write_all(share))));
                Vec::from_iter(writers.into_iter().map(|writer| writer.join()))
            });
            for share in shares {
                written.extend(share.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
            }
            meter.advance(turn.len());
        }
        Ok(written)
    }

    fn write_folder(
        &self,
        line: &Line,
        state: State,
        grants: &GrantFiles<'_>,
    ) -> Result<(NodeId, Vec<u8>), Failure> {
        let fill = |home: &Path, node| {
            let GrantFile { text, grant } = grants.sign(None, node)?;
            home::fill(
                home,
                self.folder,
                self.realm,
                self.stations,
                self.outbox,
                &text,
            )
            .map(|()| (node, grant))
        };
        // The earlier run may be long past, and may have had other flags.
        if let State::Written(node) = state {
            return fill(Path::new(&line.name), node);
        }
        let draft = home::draft(&self.drafts(), &line.name)?;
        let (node, grant) = fill(draft.path(), home::node(draft.path(), line.id)?)?;
        home::save_id(self.folder, &line.name, node)?;
        home::finish(draft, &line.name)?;
        Ok((node, grant))
    }

    /// Sends the records of the members that an earlier run has listed.
    async fn resend(&self, present: BTreeMap<NodeId, String>) -> Result<Exit, Failure> {
        if present.is_empty() {
            return Ok(Exit::Done);
        }
        let mut names = Vec::from_iter(present.values());
        names.sort();
        let names = some_of(names.into_iter().map(|name| shown(name).into_owned()));
        log(format_args!(
            "already members, who get no new folder: {names}"
        ));
        let delivery = self.delivery().noting(naming(present));
        match membership::resend(&self.realm.issuer, delivery).await {
            Err(failure) if failure.exit == Exit::NoStation => Ok(admission::postpone(self.folder)),
            other => other,
        }
    }

    /// The folder for the unfinished folders. Runs for other realms may share the working folder.
    fn drafts(&self) -> PathBuf {
        let (_, key) = self.realm.issuer.trust();
        format!(".tidings-{key}").into()
    }

    fn delivery(&self) -> DeliveryArgs {
        DeliveryArgs::to(self.folder.operator_file(), false).in_bulk()
    }
}

fn naming(names: BTreeMap<NodeId, String>) -> TermNotes {
    TermNotes {
        names,
        ..TermNotes::default()
    }
}

/// Whether a command for a single member holds the lock of this id file.
fn is_locked(id_file: &Path) -> bool {
    let lock = || StateFile::new(id_file)?.try_lock();
    id_file.with_added_extension("lock").exists() && matches!(lock(), Err(StateFileError::InUse))
}

/// Whether `./NAME` was written for this node.
fn has_folder(name: &str, node: NodeId) -> bool {
    let grants = signedfile::read(&Path::new(name).join(home::GRANT), signedfile::GRANT);
    let is_own =
        |bytes: &Vec<u8>| Grant::decode_unverified(bytes).is_ok_and(|it| it.audience == node);
    grants.is_ok_and(|grants| grants.iter().any(is_own))
}
