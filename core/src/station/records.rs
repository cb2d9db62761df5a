//! Stores the station's membership records, and decides from them which nodes (clients) may publish
//! and subscribe.
//!
//! Records are signed statements about membership. The station verifies them, holds them in
//! `table`, answers lookups, and passes them to the other stations of its mesh (`sharing`) and to
//! the driver for the disk (`storage`). `access` decides from them and from the operator's rules
//! who may publish and subscribe. A *pass* is a short-lived permission to read for a node that is
//! no member. A link that has shown one, a *holder*, is judged by that pass instead.
//! `announcements` finds the links that must learn of a changed key service.
//!
//! An accepted record takes effect at once, so a slow or broken disk cannot delay a revocation.
//! Only the acknowledgement waits for storage. A submitter gets a refusal if its record is invalid
//! or superseded, if it exceeds `RATE_LIMIT`, or if the table or the queue of writes is full. While
//! the store is not `available`, it may lack a revocation. It then refuses lookups and admits no
//! further members, with reasons that make nodes try again.

mod access;
mod admission;
mod announcements;
mod config;
mod holders;
pub(crate) mod hosting;
mod identities;
mod permissions;
mod rules;
mod sharing;
mod storage;
mod table;

use alloc::vec::Vec;

pub(super) use self::access::Wanted;
use self::access::{Access, Evidence};
use self::announcements::Announcements;
pub(super) use self::config::RecordsConfig;
use self::holders::{HeldPass, Holders};
pub use self::permissions::Admission;
pub use self::rules::AccessRules;
use self::sharing::Sharing;
pub(super) use self::storage::RecordSubmission;
pub use self::storage::RecordWrites;
use self::storage::Storage;
use self::table::{Expiry, Priority, Table};
use crate::api::limits::MemoryReport;
use crate::base::time::{Instant, Now};
use crate::code::{PublishRefusal, RecordRefusal, SubscribeRefusal};
use crate::collections::btree::BTreeMap;
use crate::crypto::Profile;
use crate::link::Peer;
use crate::pass::Pass;
use crate::record::{self, Record, RecordKey, RecordSlot, Statement, Subject};
use crate::wire::Publication;
use crate::{LinkId, NodeId, RealmId, WallMs};

/// The number of records and passes that a node's link may submit per window.
const RATE_LIMIT: u32 = 64;
const RATE_WINDOW_MS: u64 = 60_000;

/// How to answer a `put_record`.
pub(super) enum PutOutcome {
    Accepted,
    Refused(RecordRefusal),
    /// The record is accepted, and `handle_written` returns its submission for the answer.
    AwaitsStorage,
}

/// A node whose member record or term in a trusted realm has changed.
#[derive(Debug)]
pub(super) struct ChangedMember {
    pub(super) realm: RealmId,
    pub(super) node: NodeId,
    pub(super) is_renamed: bool,
}

#[derive(Debug, Default)]
struct Counts {
    accepted: u64,
    refused: u64,
    lookups: u64,
    not_admitted: u64,
    holes: u64,
    rewritten: u64,
}

#[derive(Debug)]
pub(super) struct Records {
    access: Access,
    holders: Holders,
    announcements: Announcements,
    profile: Profile,
    table: Table,
    storage: Storage,
    pub(super) sharing: Sharing,
    /// For each node's link, the end of its window and the number of submissions in it.
    rates: BTreeMap<LinkId, (Instant, u32)>,
    /// False while the store may lack records that its storage has.
    available: bool,
    /// Whether handshakes wait, because the driver reads the records for the first time.
    pub(super) is_loading: bool,
    /// The station takes these after each record that it passes in.
    pub(super) changed: Vec<ChangedMember>,
    counts: Counts,
}

impl Records {
    pub(super) fn new(
        now: Now,
        config: &mut RecordsConfig,
        profile: Profile,
        capacity: usize,
    ) -> Self {
        let initial = core::mem::take(&mut config.initial);
        let mut records = Self {
            access: Access::new(core::mem::take(&mut config.rules)),
            holders: Holders::default(),
            announcements: Announcements::default(),
            profile,
            table: Table::new(now, capacity),
            storage: Storage::new(config.durable),
            sharing: Sharing::default(),
            rates: BTreeMap::new(),
            available: !config.loads_later,
            is_loading: config.loads_later,
            changed: Vec::new(),
            counts: Counts::default(),
        };
        for record in initial {
            let merged = records.merge(now, record, Priority::Acknowledged);
            records.counts.refused += u64::from(merged.is_err());
            records.changed.clear();
        }
        records
    }

    /// Handles a submitted record.
    ///
    /// `is_served` tells whether a realm is pinned or has subscribers.
    pub(super) fn put(
        &mut self,
        now: Now,
        submission: RecordSubmission,
        bytes: &[u8],
        is_served: impl FnOnce(&RealmId) -> bool,
    ) -> PutOutcome {
        match self.accept(now, submission.link, bytes, is_served) {
            Ok(slot) => match self.storage.wait_for(&slot, submission) {
                true => PutOutcome::AwaitsStorage,
                false => PutOutcome::Accepted,
            },
            Err(reason) => {
                self.counts.refused += 1;
                PutOutcome::Refused(reason)
            }
        }
    }

    fn accept(
        &mut self,
        now: Now,
        link: LinkId,
        bytes: &[u8],
        is_served: impl FnOnce(&RealmId) -> bool,
    ) -> Result<RecordSlot, RecordRefusal> {
        if self.is_holder(link) {
            return Err(RecordRefusal::NotAllowed);
        }
        if !self.available || self.storage.is_full() {
            return Err(RecordRefusal::Unavailable);
        }
        let from_peer = self.sharing.has_link(link);
        let check_time = |record: &Record| match record.check_time(now.wall) {
            Err(RecordRefusal::Expired) if from_peer && now.wall < record.retain_until() => Ok(()),
            result => result,
        };
        if let Some(held) = self.table.find_copy(bytes) {
            return check_time(held).map(|()| held.slot());
        }
        if !from_peer {
            self.charge(now.mono, link)?;
        }
        let record = Record::verify(self.profile, bytes)?;
        check_time(&record)?;
        let slot = record.slot();
        let priority = match self.trusted_priority(&record) {
            Ok(Some(priority)) => priority,
            Ok(None) if is_served(&record.realm()) => Priority::Served,
            Ok(None) => Priority::Other,
            // A peer may send a delegation before its directory. An organisation may also withdraw
            // a delegation while it has no directory.
            Err(_) if from_peer || self.table.get(&slot).is_some() => Priority::Other,
            Err(reason) => return Err(reason),
        };
        self.insert(now, record, priority)?;
        self.storage.mark_changed(slot);
        self.counts.accepted += 1;
        // An accepted record that a trusted issuer has signed does not count against the rate limit
        // of the link.
        if priority >= Priority::OrgKey {
            self.rates.entry(link).and_modify(|(_, used)| *used -= 1);
        }
        Ok(slot)
    }

    /// Counts a record or a pass against the rate limit of its link.
    fn charge(&mut self, now: Instant, link: LinkId) -> Result<(), RecordRefusal> {
        let (window_end, used) = self.rates.entry(link).or_insert((now, 0));
        if *window_end <= now {
            (*window_end, *used) = (now.saturating_add_millis(RATE_WINDOW_MS), 0);
        }
        if *used == RATE_LIMIT {
            return Err(RecordRefusal::RateLimited);
        }
        *used += 1;
        Ok(())
    }

    /// Checks that a record descends from its realm's key. `None` if the station has no such key.
    fn trusted_priority(&self, record: &Record) -> Result<Option<Priority>, RecordRefusal> {
        let realm = record.realm();
        let Some(realm_key) = self.access.realm_key(&realm) else {
            return Ok(None);
        };
        let org_key = |org: &str| {
            let key = Subject::Directory(org.into()).key(realm, realm_key);
            self.table.get(&record::slot(&key, realm_key))?.org_key()
        };
        let subject = record.statement().subject();
        let (authority, priority) = match &subject {
            Subject::Member(_) | Subject::Directory(_) | Subject::Term(_) => {
                (Some(realm_key), Priority::RealmKey)
            }
            Subject::Delegation(org, _) => (org_key(org), Priority::OrgKey),
            Subject::Advertisement(org) => (org_key(org), Priority::Distributor),
        };
        match authority {
            Some(authority) if subject.key(realm, authority) == record.key() => Ok(Some(priority)),
            _ => Err(RecordRefusal::UntrustedSigner),
        }
    }

    fn insert(
        &mut self,
        now: Now,
        record: Record,
        priority: Priority,
    ) -> Result<(), RecordRefusal> {
        let (realm, subject) = (record.realm(), record.statement().subject());
        let is_trusted = self.access.realm_key(&realm) == Some(record.signer());
        let is_renamed = record
            .term()
            .is_some_and(|term| term.name.as_deref() != self.name_of(realm, term.node));
        let replaced = self.table.get(&record.slot()).cloned();
        match self.table.insert(now, record.clone(), priority) {
            Err(RecordRefusal::StoreFull) if self.is_for_service(&record) => {
                self.table.insert(now, record.clone(), Priority::Reserved)?;
            }
            inserted => inserted?,
        }
        self.announcements
            .handle_stored(now, &record, replaced.as_ref());
        self.access.members.recheck(now.mono, realm, &subject);
        if let Subject::Member(node) | Subject::Term(node) = subject {
            self.holders.recheck(now.mono, node);
            self.changed.extend(is_trusted.then_some(ChangedMember {
                realm,
                node,
                is_renamed,
            }));
        }
        Ok(())
    }

    /// Merges a record from storage.
    pub(super) fn restore(&mut self, now: Now, bytes: &[u8]) -> Result<(), RecordRefusal> {
        if self.table.find_copy(bytes).is_some() {
            return Ok(());
        }
        let record = Record::verify(self.profile, bytes)?;
        // Shared storage also holds what strangers submitted at other stations.
        let priority = match self.trusted_priority(&record) {
            Ok(Some(_)) => Priority::RealmKey,
            // Storage may have dropped a directory that a later record depends on.
            Err(_) => Priority::Distributor,
            Ok(None) => Priority::Served,
        };
        self.merge(now, record, priority)
    }

    fn merge(&mut self, now: Now, record: Record, priority: Priority) -> Result<(), RecordRefusal> {
        // Obsolete advertisements must not use up the few slots under their key.
        if matches!(record.statement(), Statement::Advertisement { .. })
            && record.retain_until() <= now.wall
        {
            if self.table.get(&record.slot()).is_none() {
                self.storage.mark_changed(record.slot());
            }
            return Ok(());
        }
        match self.insert(now, record, priority) {
            Err(RecordRefusal::Superseded) => Ok(()),
            result => result,
        }
    }

    /// Returns the concatenated records under a key, if they fit into `max_len` bytes.
    ///
    /// `term_reader` is the node that asks, if its link carries terms.
    pub(super) fn find(
        &mut self,
        now: Now,
        key: &RecordKey,
        term_reader: Option<(LinkId, NodeId)>,
        max_len: usize,
    ) -> Result<Vec<u8>, RecordRefusal> {
        self.counts.lookups += 1;
        if !self.available {
            return Err(RecordRefusal::Unavailable);
        }
        let (table, mut found) = (Some(&self.table), Vec::new());
        let evidence = Evidence { now, table };
        for record in self.table.under(key) {
            if record.term().is_some() {
                let Some((link, node)) = term_reader else {
                    continue;
                };
                let may_read = match self.holders.get(link) {
                    Some(holder) => {
                        (self.access.pass_for(&evidence, holder, record.realm())).is_some()
                    }
                    None => self.access.may_read(&evidence, node, record),
                };
                if !may_read {
                    return Err(RecordRefusal::NotAllowed);
                }
            }
            found.extend_from_slice(record.as_bytes());
        }
        (found.len() <= max_len)
            .then_some(found)
            .ok_or(RecordRefusal::TooLarge)
    }

    /// Notes that a link which takes `advertised` has got the records under a key.
    pub(super) fn announce_changes_to(&mut self, link: LinkId, key: &RecordKey) {
        self.announcements
            .handle_lookup(link, key, self.table.under(key));
    }

    /// Returns a link that must get `advertised`.
    pub(super) fn poll_announcement(&mut self) -> Option<LinkId> {
        self.announcements.poll_due()
    }

    /// Sets whether the store has every record that its storage has. The caller must then collect
    /// the announcements.
    pub(super) fn set_available(&mut self, available: bool) {
        if core::mem::replace(&mut self.available, available) != available {
            self.announcements.tell_all();
        }
    }

    /// Makes a link a holder's link, and takes the pass if it is better than the present one. The
    /// caller must then collect the due holders.
    ///
    /// # Errors
    /// The reason to report to the operator if the pass does not count.
    pub(super) fn show_pass(
        &mut self,
        now: Now,
        (link, node): (LinkId, NodeId),
        bytes: &[u8],
    ) -> Result<(), &'static str> {
        if !self.is_holder(link) {
            self.holders.insert(now.mono, link, None);
        }
        self.charge(now.mono, link).or(Err("pass_rate_limited"))?;
        let pass = Pass::verify(self.profile, bytes).or(Err("pass_invalid"))?;
        if pass.contents().node != node {
            return Err("pass_of_another_node");
        }
        pass.check_time(now.wall).or(Err("pass_out_of_date"))?;
        let (table, new) = (Some(&self.table), HeldPass::new(now, pass));
        let mut rank = |held: &HeldPass| {
            let authority = self.access.authority(&Evidence { now, table }, held);
            authority.map(|_| held.pass.contents().issued_at)
        };
        let old = self.holders.get(link).and_then(|old| old.held.as_ref());
        let (old_rank, new_rank) = (old.and_then(&mut rank), rank(&new));
        // A pass without a known inviter ranks lowest. It is still kept if the link has no better
        // one, because the inviter's records may be on their way.
        if new_rank >= old_rank {
            self.holders.insert(now.mono, link, Some(new));
        }
        new_rank.map(drop).ok_or("pass_without_inviter")
    }

    pub(super) fn is_holder(&self, link: LinkId) -> bool {
        self.holders.get(link).is_some()
    }

    /// The `since` of a link's pass.
    pub(super) fn pass_since(&self, link: LinkId) -> Option<WallMs> {
        self.holders.get(link)?.held.as_ref()?.pass.contents().since
    }

    /// Returns a holder's link whose subscriptions must be reviewed.
    pub(super) fn next_due_holder(&mut self, now: Instant) -> Option<LinkId> {
        self.holders.pop_due(now)
    }

    /// Checks the access of a publication's sender and publisher.
    #[inline]
    pub(super) fn check_publish(
        &mut self,
        now: Now,
        (link, sender): (LinkId, NodeId),
        publication: &Publication<'_>,
    ) -> Result<(), PublishRefusal> {
        let table = self.available.then_some(&self.table);
        let evidence = &Evidence { now, table };
        let checked = match self.holders.get(link) {
            Some(holder) => self
                .access
                .check_holder_publish(evidence, holder, publication),
            None => self.access.check_publish(evidence, sender, publication),
        };
        match checked {
            Err(PublishRefusal::NotAllowed | PublishRefusal::NotPermitted)
                if self.is_undecided(&publication.realm) =>
            {
                Err(PublishRefusal::Draining)
            }
            _ => checked.inspect_err(|_| self.counts.not_admitted += 1),
        }
    }

    /// Checks the access of a new subscription.
    pub(super) fn check_subscribe(
        &mut self,
        now: Now,
        from: (LinkId, NodeId),
        wanted: Wanted<'_>,
    ) -> Result<(), SubscribeRefusal> {
        match self.judge_subscription(now, from, wanted, self.available) {
            Err(_) if self.is_undecided(&wanted.realm) => Err(SubscribeRefusal::Draining),
            checked => checked.inspect_err(|_| self.counts.not_admitted += 1),
        }
    }

    /// Checks that the node of a link may learn which members of a realm are connected.
    pub(super) fn check_presence(
        &mut self,
        now: Now,
        (link, peer): (LinkId, &Peer),
        realm: RealmId,
    ) -> Result<(), SubscribeRefusal> {
        let table = self.available.then_some(&self.table);
        let evidence = &Evidence { now, table };
        let checked = match self.holders.get(link) {
            Some(holder) => self.access.check_holder_presence(evidence, holder, realm),
            None if self.is_operator((link, peer), realm) => Ok(()),
            None => self.access.check_presence(evidence, peer.id, realm),
        };
        match checked {
            Err(_) if self.is_undecided(&realm) => Err(SubscribeRefusal::Draining),
            checked => checked,
        }
    }

    /// Whether records that the store cannot vouch for now might admit a node. A refusal must then
    /// be a temporary one.
    fn is_undecided(&self, realm: &RealmId) -> bool {
        !self.available && self.access.realm_key(realm).is_some()
    }

    /// Checks an existing subscription again. A store that is not up to date does not end it.
    pub(super) fn review(
        &mut self,
        now: Now,
        from: (LinkId, NodeId),
        wanted: Wanted<'_>,
    ) -> Result<(), SubscribeRefusal> {
        self.judge_subscription(now, from, wanted, true)
    }

    fn judge_subscription(
        &mut self,
        now: Now,
        (link, node): (LinkId, NodeId),
        wanted: Wanted<'_>,
        trusts_table: bool,
    ) -> Result<(), SubscribeRefusal> {
        let table = trusts_table.then_some(&self.table);
        let evidence = &Evidence { now, table };
        match self.holders.get(link) {
            Some(holder) => self.access.check_holder_subscribe(evidence, holder, wanted),
            None => self.access.check_subscribe(evidence, node, wanted),
        }
    }

    /// Returns a node whose membership or delegation in a realm has ended.
    pub(super) fn next_ended_membership(&mut self, now: Now) -> Option<(RealmId, NodeId)> {
        let (realm, node) = self.access.next_lapsed(now, &self.table)?;
        self.holders.recheck(now.mono, node);
        Some((realm, node))
    }

    /// Replaces the rules. The caller must then review every subscription.
    pub(super) fn set_rules(&mut self, now: Now, rules: AccessRules) {
        self.access.set_rules(now.mono, rules);
        while self.next_ended_membership(now).is_some() {}
    }

    #[cfg(feature = "testbed")]
    pub(super) fn admits_only_members(&self, realm: RealmId) -> bool {
        self.access.admits_only_members(realm)
    }

    pub(super) fn rules_digest(&self) -> &[u8; 32] {
        &self.access.digest
    }

    /// Returns the next record to send to a peer, with the link and the id of its frame.
    pub(super) fn poll_share(&mut self) -> Option<(LinkId, u64, Record)> {
        let (link, serial, record) = self.sharing.poll(|serial| self.table.at_or_after(serial))?;
        Some((link, serial, record.clone()))
    }

    pub(super) fn poll_writes(&mut self) -> Option<RecordWrites> {
        self.storage.poll(|slot| self.table.get(slot).cloned())
    }

    /// Ends the current write, and returns the submissions that waited for it.
    pub(super) fn handle_written(&mut self, now: Instant, stored: bool) -> Vec<RecordSubmission> {
        self.storage.handle_written(now, stored)
    }

    /// The records that wait for no write.
    pub(super) fn stored(&self) -> impl DoubleEndedIterator<Item = &Record> {
        let records = self.table.iter();
        records.filter(|record| !self.storage.is_pending(&record.slot()))
    }

    pub(super) fn tombstones(&self) -> impl Iterator<Item = &Record> {
        self.table.iter().filter(|record| record.is_tombstone())
    }

    pub(super) fn has_realm_key(&self) -> bool {
        self.access.has_realm_key()
    }

    /// Stores those of the `lost` records again that are still held. Returns their number.
    pub(super) fn handle_lost(&mut self, lost: &[Record], holes: u64) -> usize {
        let mut rewritten = 0;
        for record in lost {
            if self.table.find_copy(record.as_bytes()).is_some() {
                self.storage.mark_changed(record.slot());
                rewritten += 1;
            }
        }
        self.counts.holes = self.counts.holes.saturating_add(holes);
        self.counts.rewritten += rewritten as u64;
        rewritten
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.rates.remove(&link);
        self.holders.remove(link);
        self.announcements.remove_link(link);
        self.sharing.remove_link(link);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let timers = [
            self.table.poll_timeout(),
            self.storage.poll_timeout(),
            self.sharing.poll_timeout(),
            self.access.members.poll_timeout(),
            self.holders.poll_timeout(),
            self.announcements.poll_timeout(),
        ];
        timers.into_iter().flatten().min()
    }

    /// Handles due timers. The caller must then collect the ended memberships.
    ///
    /// Returns whether a tombstone stays only because the wall clock has not settled.
    pub(super) fn handle_timeout(&mut self, now: Now) -> bool {
        let expiry = self.table.handle_timeout(now);
        if let Some(Expiry::Removed(removed)) = expiry {
            self.storage.mark_changed(removed);
        }
        self.storage.handle_timeout(now.mono);
        self.sharing.handle_timeout(now.mono);
        self.announcements.handle_timeout(now.mono);
        matches!(expiry, Some(Expiry::Held))
    }

    pub(super) fn is_nearly_full(&self) -> bool {
        self.table.is_nearly_full()
    }

    pub(super) fn counters(&self) -> [(&'static str, u64); 6] {
        [
            ("not_admitted", self.counts.not_admitted),
            ("record_holes", self.counts.holes),
            ("record_lookups", self.counts.lookups),
            ("records_accepted", self.counts.accepted),
            ("records_refused", self.counts.refused),
            ("records_rewritten", self.counts.rewritten),
        ]
    }

    pub(super) fn capacity(&self) -> usize {
        self.table.capacity()
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        self.table.report_memory(report);
    }
}
