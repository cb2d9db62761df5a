//! Checks that each fact of an export is dated within its publisher's *term*, the signed record of
//! when it was a member.
//!
//! A later line or a lookup can bring a newer term, so the verdicts come at the end. Until then,
//! the dates lie in a file, and memory holds one entry for each publisher.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use tempfile::SpooledTempFile;
use tidings::code::SourceRefusal;
use tidings::crypto::Profile;
use tidings::record::{Record, RecordKey, Subject, TermDraft};
use tidings::wire::Publication;
use tidings::{KeyId, NodeId, RealmId, WallMs};

use super::error::VerifyError;
use super::findings::Remark;
use super::line::Line;
use super::lookups::Lookups;
use super::requirements::Requirements;
use crate::object::Object;
use crate::term::put_printed;

/// The dates stay in memory up to this size.
const SPOOL_BYTES: usize = 1 << 20;
/// The most publishers of trusted realms in one file.
const MAX_PUBLISHERS: usize = 1 << 20;

const NO_TERM: &str = "has no term. export with sub --from invited, or fetch the terms with --config FILE. or else list the publishers with --from node:ID";

pub(super) struct Terms {
    pub(super) realm_keys: BTreeMap<RealmId, KeyId>,
    /// Whether each fact needs a term that covers its date.
    pub(super) are_required: bool,
    /// Whether a fact fails after the theft of its key, even if it needs no term.
    pub(super) refuses_thefts: bool,
    publishers: Vec<Publisher>,
    places: BTreeMap<(RealmId, NodeId), usize>,
    /// The line, the date and the publisher's place for each fact, as three big-endian numbers.
    dates: BufWriter<SpooledTempFile>,
    dated: u64,
}

struct Publisher {
    node: NodeId,
    /// The key of its term at the stations.
    key: RecordKey,
    /// Whether the file has publications of it, or must have.
    is_active: bool,
    /// The time up to which a lookup has confirmed its newest version.
    confirmed_until: Option<WallMs>,
    /// The term that supersedes the others, and what all of them say together.
    terms: Option<(Record, TermDraft)>,
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            realm_keys: BTreeMap::new(),
            are_required: false,
            refuses_thefts: false,
            publishers: Vec::new(),
            places: BTreeMap::new(),
            dates: BufWriter::new(SpooledTempFile::new(SPOOL_BYTES)),
            dated: 0,
        }
    }
}

impl Terms {
    /// Checks the line of a term, whose field `term` held the `signed` bytes.
    pub(super) fn add_line(&mut self, line: &Line, signed: &[u8]) -> Result<(), String> {
        let record = Record::verify(Profile::ED25519, signed)
            .map_err(|fault| format!("its signed bytes are no valid term ({fault})"))?;
        let node = record.term().ok_or("its signed bytes are no term")?.node;
        let mut expected = Vec::new();
        let mut object = Object::new(&mut expected);
        put_printed(&mut object, &record);
        object.end();
        line.compare(&Line::parse(&expected)?)?;
        if self.realm_keys.get(&record.realm()) == Some(&record.signer()) {
            if let Some(place) = self.place(record.realm(), node)? {
                self.publishers[place].add(record);
            }
        } else if self.are_required {
            // Otherwise anybody could give a publisher another name in a file that passes.
            return Err("its term is not signed by a trusted realm key. check --trust".into());
        }
        Ok(())
    }

    /// Records the verified publication on `line`.
    pub(super) fn add_fact(
        &mut self,
        line: u64,
        publication: &Publication<'_>,
    ) -> Result<(), VerifyError> {
        let place = self.place(publication.realm, publication.publisher);
        let Some(place) = place.map_err(|why| VerifyError::at(line, why))? else {
            let why = "no key is trusted for its realm. add --trust REALM=KEYID";
            return match self.are_required {
                true => Err(VerifyError::at(line, why)),
                false => Ok(()),
            };
        };
        self.publishers[place].is_active = true;
        if self.are_required || self.refuses_thefts {
            let entry = [line, publication.published_at.as_millis(), place as u64];
            let written = (self.dates).write_all(entry.map(u64::to_be_bytes).as_flattened());
            written.map_err(VerifyError::TemporaryFile)?;
            self.dated += 1;
        }
        Ok(())
    }

    /// Finds or adds a publisher. Returns `None` if its realm has no trusted key.
    fn place(&mut self, realm: RealmId, node: NodeId) -> Result<Option<usize>, String> {
        let Some(realm_key) = self.realm_keys.get(&realm) else {
            return Ok(None);
        };
        let slot = match self.places.entry((realm, node)) {
            Entry::Occupied(known) => return Ok(Some(*known.get())),
            Entry::Vacant(slot) => slot,
        };
        let place = self.publishers.len();
        if place == MAX_PUBLISHERS {
            return Err("the file has over a million publishers. verify it in parts".into());
        }
        self.publishers.push(Publisher {
            node,
            key: Subject::Term(node).key(realm, *realm_key),
            is_active: false,
            confirmed_until: None,
            terms: None,
        });
        Ok(Some(*slot.insert(place)))
    }

    /// Records a publisher that needs a proof, so that its term is fetched too.
    pub(super) fn add_required(&mut self, realm: RealmId, node: NodeId) -> Result<(), VerifyError> {
        if let Some(place) = self
            .place(realm, node)
            .map_err(|why| VerifyError::at(0, why))?
        {
            self.publishers[place].is_active = true;
        }
        Ok(())
    }

    /// Fetches the current terms, and judges the dates of the facts. Returns the newest term of
    /// each publisher. A fetched one is among those only if terms are required.
    pub(super) fn finish<L: Lookups>(&mut self, lookups: &mut L) -> Result<Vec<Record>, L::Error> {
        let in_file = (!self.are_required).then(|| self.active_terms().cloned().collect());
        self.fetch(lookups)?;
        self.judge().map_err(VerifyError::TemporaryFile)??;
        Ok(in_file.unwrap_or_else(|| self.active_terms().cloned().collect()))
    }

    fn fetch<L: Lookups>(&mut self, lookups: &mut L) -> Result<(), L::Error> {
        let active = self.publishers.iter().filter(|known| known.is_active);
        for record in lookups.terms(&Vec::from_iter(active.map(|known| known.key)))? {
            let node = record.term().map(|term| term.node);
            if let Some(place) = node.and_then(|node| self.places.get(&(record.realm(), node)))
                && self.publishers[*place].key == record.key()
            {
                let publisher = &mut self.publishers[*place];
                let known = publisher.terms.as_ref().map(|(_, merged)| merged.version);
                if known <= Some(record.version()) {
                    let until = lookups.confirmed_until(&record);
                    publisher.confirmed_until = publisher.confirmed_until.max(until);
                }
                publisher.add(record);
            }
        }
        Ok(())
    }

    /// The newest term of each publisher that has or needs publications.
    pub(super) fn active_terms(&self) -> impl Iterator<Item = &Record> {
        let active = self.publishers.iter().filter(|known| known.is_active);
        active.filter_map(|known| Some(&known.terms.as_ref()?.0))
    }

    /// The stolen keys whose facts were accepted without the need for a term.
    pub(super) fn thefts(&self) -> impl Iterator<Item = Remark> {
        let is_stolen = |record: &&Record| record.term().is_some_and(|it| it.stolen_at.is_some());
        let unjudged = self.active_terms().filter(|_| !self.are_required);
        unjudged.filter(is_stolen).cloned().map(Remark::Stolen)
    }

    pub(super) fn newest(&self, realm: RealmId, node: NodeId) -> Option<&Record> {
        Some(&self.find(realm, node)?.terms.as_ref()?.0)
    }

    /// The end of a node's membership, if it cannot have returned within the demanded time. An
    /// older revocation in the file does not show that, because the file may lack a later
    /// admission. It is enough only for a node that left before that time, is not required, and has
    /// not `tallied_until` within it, since a file without that node would pass too.
    pub(super) fn left_at(
        &self,
        realm: RealmId,
        node: NodeId,
        required: &Requirements,
        tallied_until: Option<WallMs>,
    ) -> Option<WallMs> {
        let publisher = self.find(realm, node)?;
        let (newest, TermDraft { term, .. }) = publisher.terms.as_ref()?;
        let (demand, signed_at) = (required.demand, newest.issued_at());
        let end = term.left_at(signed_at)?;
        let is_current = match demand.until {
            Some(until) => Some(until) <= publisher.confirmed_until.max(Some(signed_at)),
            None => publisher.confirmed_until.is_some(),
        };
        let is_dispensable = demand.starts_after(end)
            && tallied_until.is_none_or(|until| demand.starts_after(until))
            && !required.publishers.contains(&node);
        (is_current || is_dispensable).then_some(end)
    }

    fn find(&self, realm: RealmId, node: NodeId) -> Option<&Publisher> {
        self.publishers.get(*self.places.get(&(realm, node))?)
    }

    /// Finds the first line that its publisher's terms refuse.
    fn judge(&mut self) -> io::Result<Result<(), VerifyError>> {
        self.dates.rewind()?;
        let mut dates = BufReader::new(self.dates.get_mut());
        for _ in 0..self.dated {
            let mut entry = [[0; size_of::<u64>()]; 3];
            dates.read_exact(entry.as_flattened_mut())?;
            let [line, date, place] = entry.map(u64::from_be_bytes);
            let publisher = self.publishers.get(place as usize);
            let publisher = publisher.ok_or(io::ErrorKind::InvalidData)?;
            if let Err(why) = publisher.check(WallMs::new(date), self.are_required) {
                return Ok(Err(VerifyError::at(line, why)));
            }
        }
        Ok(Ok(()))
    }
}

impl Publisher {
    /// Merges as an issuer does, so a newer term's revocation or theft holds for all facts. An
    /// older term still vouches for a membership that its issuer has forgotten since.
    fn add(&mut self, record: Record) {
        let Some(draft) = TermDraft::of(&record) else {
            return;
        };
        match &mut self.terms {
            Some((newest, merged)) => {
                merged.merge(&draft);
                if record.supersedes(newest) {
                    *newest = record;
                }
            }
            None => self.terms = Some((record, draft)),
        }
    }

    /// Without `needs_term`, only a theft refuses the date.
    fn check(&self, date: WallMs, needs_term: bool) -> Result<(), String> {
        let node = self.node;
        let Some((_, TermDraft { term, .. })) = &self.terms else {
            return match needs_term {
                true => Err(format!("its publisher {node} {NO_TERM}")),
                false => Ok(()),
            };
        };
        let verdict = term.check(date);
        if !needs_term && verdict != Err(SourceRefusal::Stolen) {
            return Ok(());
        }
        verdict.map_err(|reason| {
            let who = term.name.as_ref();
            let who = who.map_or_else(|| node.to_string(), |name| format!("{name} ({node})"));
            match reason {
                SourceRefusal::Stolen => {
                    format!(
                        "the key of its publisher {who} may have been stolen by then ({reason})"
                    )
                }
                _ => format!("its publisher {who} was no member at its date ({reason})"),
            }
        })
    }
}
