//! Logs each admission and revocation in a folder, and keeps the members' names up to date.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use serde_json::json;
use tidings::record::Record;
use tidings::{NodeId, WallMs};
use tracing::Level;

use super::folder::Folder;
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
        names.replace(folder.names());
        let known = stored
            .into_iter()
            .filter_map(|record| Some((member(&record)?, record)));
        Self {
            folder,
            issuer,
            names,
            known: known.collect(),
        }
    }

    /// Follows the realm's list for ever. The renewal reports a list that cannot be read.
    pub(super) async fn follow(mut self) {
        let (key, mut seen) = (self.folder.realm_key(), None);
        let distributor = keyfile::load(self.folder.distributor_key());
        let distributor = distributor.ok().map(|key| key.node_id());
        loop {
            let list = fs::metadata(key.with_added_extension("records")).ok();
            let stamp = list.map(|list| (list.len(), list.modified().ok()));
            if stamp != seen
                && let Ok(listed) = self.issuer.issued()
            {
                seen = stamp;
                self.names.replace(self.folder.names());
                for issued in listed.into_values() {
                    let node = member(&issued.record).filter(|node| Some(*node) != distributor);
                    if let Some(node) = node {
                        self.note(node, issued.record, issued.renew);
                    }
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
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
