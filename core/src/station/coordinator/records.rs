//! Lets a station accept, serve, share and store the membership records from which it decides who
//! has access. It connects the record store to the links, the subscriptions and the driver's
//! storage.
//!
//! Records are signed statements about membership. Nodes and peers submit them with `put_record`,
//! nodes look them up with `find_records`, and the driver writes and restores them. After each
//! change, `apply_records` withdraws the subscriptions that have lost their permission, tells nodes
//! of a changed key service, and sends new records to the peers. A refusal goes to the submitter.
//! The operator learns of it too, unless a peer has merely offered an outdated record.

use alloc::vec::Vec;

use super::Station;
use crate::base::settled_clock::EXPIRY_HELD;
use crate::base::time::Now;
use crate::code::{DiagnosticCode, RecordRefusal};
use crate::collections::btree::BTreeSet;
use crate::record::Record;
use crate::station::records::{ChangedMember, PutOutcome, RecordSubmission, RecordWrites};
use crate::wire::{FindRecords, Frame, PutRecord, RecordStored, Records, capability};
use crate::{LinkId, StationConfig};

impl StationConfig {
    /// Makes handshakes wait for `finish_start`, so that the driver can first load the records.
    pub(crate) fn start_without_records(mut self) -> Self {
        self.records.loads_later = true;
        self
    }
}

impl Station {
    /// Returns changes to store. No action announces them, so poll after draining the actions.
    ///
    /// The next batch is available after [`handle_records_written`](Self::handle_records_written).
    pub fn poll_record_writes(&mut self) -> Option<RecordWrites> {
        self.records.poll_writes()
    }

    /// Reports whether the last batch is now durable.
    ///
    /// After a failure, the submitters get `not_stored`, and the changes are offered again in 1 s.
    pub fn handle_records_written(&mut self, now: Now, stored: bool) {
        let now = self.advance_clock(now);
        let refusal = (!stored).then_some(RecordRefusal::NotStored);
        for submission in self.records.handle_written(now.mono, stored) {
            self.answer_submission(now, submission, refusal);
        }
    }

    /// Merges a record from storage, without writing it back. Order and repeats do not matter.
    ///
    /// # Errors
    /// The record does not verify, or the store is full.
    pub fn restore_record(&mut self, now: Now, bytes: &[u8]) -> Result<(), RecordRefusal> {
        let now = self.advance_clock(now);
        self.records.restore(now, bytes)?;
        self.apply_records(now);
        Ok(())
    }

    /// Returns the records that storage must have: all that the station holds, except those whose
    /// write is outstanding. A driver can compare them with storage that may lose data.
    ///
    /// The records are in the order of their arrival.
    pub fn stored_records(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.stored()
    }

    /// Returns the tombstones that the station holds, whether or not they are stored yet.
    pub fn tombstones(&self) -> impl Iterator<Item = &Record> {
        self.records.tombstones()
    }

    /// Whether the station [trusts](crate::StationConfig::trust) the key of any realm. Only such a
    /// station can admit members.
    pub fn has_realm_key(&self) -> bool {
        self.records.has_realm_key()
    }

    /// Reports that storage lacks the `lost` records, and that it has `holes` unreadable entries
    /// that were not reported before.
    ///
    /// [`poll_record_writes`](Self::poll_record_writes) offers each of these records again, unless
    /// it has been replaced or removed. Returns the number of records that it will offer.
    pub fn handle_records_lost(&mut self, lost: &[Record], holes: u64) -> usize {
        self.records.handle_lost(lost, holes)
    }

    /// Sets whether the store has every record that its storage has. Default: true.
    ///
    /// While it does not, the station answers `unavailable` to lookups. It admits no further
    /// members, and refuses their requests as `draining`, so that they try again.
    pub fn set_records_available(&mut self, available: bool) {
        self.records.set_available(available);
        self.send_announcements();
    }

    /// Continues the handshakes that have waited for the driver to load the records.
    pub(crate) fn finish_start(&mut self) {
        self.records.is_loading = false;
        for link in Vec::from_iter(self.links.connections.iter().map(|(link, _)| link)) {
            self.links.retry_input(link);
        }
    }

    pub(super) fn handle_put_record(&mut self, now: Now, link: LinkId, put: &PutRecord<'_>) {
        let submission = RecordSubmission { link, id: put.id };
        let is_served = |realm: &_| self.realms.serves(realm);
        match self.records.put(now, submission, put.record, is_served) {
            PutOutcome::Accepted => self.answer_submission(now, submission, None),
            PutOutcome::Refused(reason) => self.answer_submission(now, submission, Some(reason)),
            PutOutcome::AwaitsStorage => {}
        }
        if self.records.is_nearly_full() {
            self.reports
                .record(now, DiagnosticCode::NearLimit, "record_bytes");
        }
        self.apply_records(now);
    }

    fn answer_submission(&mut self, now: Now, to: RecordSubmission, reason: Option<RecordRefusal>) {
        // Peers routinely offer outdated records while they reconcile.
        let is_routine = self.links.station(to.link).is_some()
            && matches!(
                reason,
                Some(RecordRefusal::Superseded | RecordRefusal::Expired)
            );
        self.report_record(now, reason.filter(|_| !is_routine));
        let answer = RecordStored { id: to.id, reason };
        self.links.answer(to.link, &Frame::RecordStored(answer));
    }

    pub(super) fn handle_find_records(&mut self, now: Now, link: LinkId, find: &FindRecords) {
        let term_reader = self
            .links
            .remote_id(link)
            .filter(|_| self.carries_terms(link));
        let term_reader = term_reader.map(|node| (link, node));
        let max_len = self.links.max_object(link);
        let found = self.records.find(now, &find.key, term_reader, max_len);
        let answer = Records {
            id: find.id,
            reason: found.as_ref().err().copied(),
            records: found.as_deref().unwrap_or_default(),
        };
        self.links.answer(link, &Frame::Records(answer));
        if found.is_ok() && (self.links.connections).supports(link, capability::ADVERTISED) {
            self.records.announce_changes_to(link, &find.key);
            self.send_announcements();
        }
    }

    fn send_announcements(&mut self) {
        while let Some(link) = self.records.poll_announcement() {
            self.links.answer(link, &Frame::Advertised);
        }
    }

    /// Starts to send all records on a peer's new link.
    pub(super) fn share_records(&mut self, now: Now, link: LinkId) {
        if self.links.connections.supports(link, capability::RECORDS) {
            let takes_terms = self.carries_terms(link);
            self.records.sharing.add_link(link, takes_terms);
            self.send_records(now);
        }
    }

    fn carries_terms(&self, link: LinkId) -> bool {
        self.links.connections.supports(link, capability::TERMS)
    }

    pub(super) fn handle_record_stored(&mut self, now: Now, link: LinkId, answer: &RecordStored) {
        self.finish_share(now, link, answer.id, answer.reason);
        self.send_records(now);
    }

    pub(super) fn records_timeout(&mut self, now: Now) {
        if self.records.handle_timeout(now) {
            self.reports
                .record(now, DiagnosticCode::ClockJumped, EXPIRY_HELD);
        }
        self.apply_records(now);
    }

    /// Updates the rosters, withdraws what nodes may no longer read, and passes changes on.
    fn apply_records(&mut self, now: Now) {
        let ended = core::iter::from_fn(|| self.records.next_ended_membership(now));
        let mut doubtful = BTreeSet::from_iter(ended.map(|(_, node)| node));
        while let Some(ChangedMember {
            realm,
            node,
            is_renamed,
        }) = self.records.changed.pop()
        {
            self.list_member(now, (realm, node));
            if is_renamed {
                self.presence.handle_renamed(now.mono, (realm, node));
            }
            doubtful.extend(self.records.doubt_namesakes(now, realm, node));
        }
        for node in doubtful {
            self.review(now, self.subscriptions.of_node(node).collect());
            for link in Vec::from_iter(self.links.of_node(node)) {
                self.review_watcher(now, link);
            }
        }
        self.review_holders(now);
        self.send_announcements();
        self.send_records(now);
    }

    fn send_records(&mut self, now: Now) {
        while let Some((link, id, record)) = self.records.poll_share() {
            let record = record.as_bytes();
            if record.len() <= self.links.max_object(link) {
                self.links
                    .answer(link, &Frame::PutRecord(PutRecord { id, record }));
            } else {
                self.finish_share(now, link, id, Some(RecordRefusal::TooLarge));
            }
        }
    }

    fn finish_share(&mut self, now: Now, link: LinkId, id: u64, reason: Option<RecordRefusal>) {
        let failure = self
            .records
            .sharing
            .handle_answer(now.mono, link, id, reason);
        self.report_record(now, failure);
    }

    fn report_record(&mut self, now: Now, reason: Option<RecordRefusal>) {
        if let Some(reason) = reason {
            self.reports
                .record(now, DiagnosticCode::RecordRefused, reason.text());
        }
    }
}
