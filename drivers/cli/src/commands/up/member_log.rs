//! Shows the operator of `tidings up` who joins and leaves. It logs each admission and revocation
//! of a member, and keeps the names that the log shows up to date.
//!
//! `tidings invite` runs in another process, and changes the realm's list of issued membership
//! records. So `up` polls that list, and compares each member's record with the last one that it
//! has seen. A routine renewal logs nothing. If the list cannot be read, the next check tries
//! again.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use tidings::record::Record;
use tidings::{NodeId, WallMs};
use tracing::Level;

use super::folder::Folder;
use super::issuers::with_terms;
use crate::commands::membership::{Issuer, member};
use crate::files::keyfile;
use crate::terminal::format;
use crate::terminal::stderr::log_event;
use crate::values::names::Names;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct MemberLog<'a> {
    folder: &'a Folder,
    issuer: &'a Issuer,
    names: Names,
    /// The names in the members' files, when those were last read.
    filed: BTreeMap<NodeId, String>,
    /// The last known record of each node.
    known: BTreeMap<NodeId, Record>,
}

impl<'a> MemberLog<'a> {
    /// `stored` has the station's records, so what changed during a stop counts as new.
    pub(super) fn new(
        folder: &'a Folder,
        issuer: &'a Issuer,
        names: Names,
        stored: Vec<Record>,
    ) -> Self {
        let filed = folder.filed_names();
        names.replace(with_terms(filed.clone(), issuer));
        let known = stored
            .into_iter()
            .filter_map(|record| Some((member(&record)?, record)));
        Self {
            folder,
            issuer,
            names,
            filed,
            known: known.collect(),
        }
    }

    /// Follows the realm's list for ever. The renewal reports a list that cannot be read.
    pub(super) async fn follow(mut self) {
        let mut seen = None;
        let distributor = keyfile::load(self.folder.distributor_key());
        let distributor = distributor.ok().map(|key| key.node_id());
        loop {
            let stamp = Some(self.issuer.stamps());
            if stamp != seen
                && let Ok(listed) = self.issuer.issued()
            {
                seen = stamp;
                let listed = listed.into_values().filter_map(|issued| {
                    let node = member(&issued.record).filter(|node| Some(*node) != distributor)?;
                    Some((node, issued))
                });
                let listed = Vec::from_iter(listed);
                self.update_names(listed.iter().map(|(node, _)| *node));
                for (node, issued) in listed {
                    self.note(node, issued.record, issued.renew);
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Updates the names from the members' terms. It reads the members' files again only if a
    /// node lacks a name although it is new or has had one.
    fn update_names(&mut self, mut nodes: impl Iterator<Item = NodeId>) {
        let mut names = with_terms(self.filed.clone(), self.issuer);
        let may_have_name =
            |node| !self.known.contains_key(&node) || self.names.get(node).is_some();
        let is_unnamed = |node| !names.contains_key(&node) && may_have_name(node);
        if nodes.any(is_unnamed) {
            self.filed = self.folder.filed_names();
            names = with_terms(self.filed.clone(), self.issuer);
        }
        self.names.replace(names);
    }

    fn note(&mut self, node: NodeId, record: Record, is_renewable: bool) {
        let is_current = WallMs::new(format::now()) < record.expires_at();
        let is_new = self.known.get(&node).is_none_or(|old| {
            let is_reissued = old.version() != record.version() && !record.is_tombstone();
            old.is_tombstone() != record.is_tombstone() || is_reissued && !is_renewable
        });
        if is_current && is_new {
            let end = format::utc(record.expires_at().as_millis());
            match (record.is_tombstone(), is_renewable) {
                (false, true) => self.log("admitted", node, ""),
                (false, false) => self.log("admitted", node, &format!(" until {end}")),
                (true, _) => {
                    // The invitation and the revocation fell between two readings of the list.
                    if !self.known.contains_key(&node) && self.names.get(node).is_some() {
                        self.log("admitted", node, "");
                    }
                    self.log("revoked", node, "");
                }
            }
        }
        self.known.insert(node, record);
    }

    fn log(&self, verb: &str, node: NodeId, detail: &str) {
        let (code, name) = (format!("member_{verb}"), self.names.get(node));
        let fields = json!({ "code": code, "node": node.to_string(), "name": name });
        let who = self.names.show(node);
        log_event(Level::INFO, format_args!("{verb} {who}{detail}"), fields);
    }
}
