//! Stores and serves the publications of one realm (a namespace of topics) on a *backbone*: an
//! external log, such as NATS JetStream, that several stations append to and read.
//!
//! The driver appends entries and *follows* the log: it passes on each new entry, from any station.
//! The newest one is the *head*. A publisher gets its answer only when the station reads its entry
//! back, and subscribers get only what was read, so all stations deliver in the same order.
//! Subscriptions read through a bounded cache, so a slow subscriber never slows down a publisher.
//!
//! If an entry does not continue the head, the log may have been rewritten. The station then clears
//! its cache and withdraws the realm's subscriptions, so that their positions are checked when they
//! resume. If none of its entries comes back within `OUTAGE`, it also withdraws them, closes the
//! links of the waiting publishers, and refuses the realm until one does. A full log refuses
//! publications, but still serves readers. The operator gets a diagnostic in each case.

mod appends;
mod cache;
mod entry;
mod fingerprint;
mod last_values;
mod reader;
mod readers;
mod recount;
mod resume;
mod scan;
mod search;
mod size;
mod state;
mod summary;
mod transfer;

use alloc::vec::Vec;

use self::appends::Appends;
use self::cache::{Cache, Place};
pub(in crate::station) use self::entry::{Decoder, ENTRY_OVERHEAD};
use self::entry::{OFFSETS, ParsedEntry, Recent};
use self::reader::{Stop, View};
use self::readers::Readers;
use self::recount::Recount;
pub(super) use self::scan::Scan;
use self::search::Answered;
use self::size::Size;
pub use self::state::LogState;
pub use self::transfer::{StreamReader, StreamWriter};
use super::effect::Effect;
use super::interface::{DurableLog, Log, Written};
use super::output::Output;
use super::room::{FullReport, Room};
use super::usage::Usage;
use crate::RealmId;
use crate::backbone::{Entry, Request};
use crate::base::rng::Entropy;
use crate::base::time::{Duration, Instant, Now};
use crate::code::DiagnosticCode::{DeliveryGap, DeliveryInterrupted, DeliveryResumed};
use crate::code::PublishRefusal;
use crate::collections::btree::BTreeSet;
use crate::station::cursor::Cursor;
use crate::station::status::TopicInfo;
use crate::station::types::{
    Arrival, Attached, CursorId, Origin, RealmIndex, Rejection, new_run_id,
};
use crate::store::{KeptRealm, Retention};
use crate::wire::{NUMBER_LIMIT, Position, Publication};

/// A log is unavailable if it returns none of the station's entries for this long. This leaves a
/// cluster enough time to elect a leader.
const OUTAGE: Duration = Duration::from_secs(15);
/// A station appends an empty entry to a log that has been silent for this long. That reveals an
/// outage, and keeps the positions of idle subscribers from ageing out of the log.
const HEARTBEAT: Duration = Duration::from_secs(5);
/// While the driver confirms the end of the log, a heartbeat waits this many times as long.
const RARE_HEARTBEAT: u32 = 12;
/// The wait before a station tries a full log again.
const RETRY_FULL: Duration = Duration::from_secs(1);
/// The reason in the report of anything in a log that is not a valid publication.
pub(in crate::station) const INVALID_ENTRY: &str = "backbone_entry_invalid";

/// Whether the driver follows the log, and which entry it must pass on next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Follower {
    NotStarted,
    /// The next entry must repeat the head.
    Restarted,
    /// The next entry must follow the head.
    Running,
}

/// The read of earlier entries that the driver has not answered. There is at most one.
#[derive(Clone, Copy, Debug)]
enum Read {
    Idle,
    From(u64),
    /// The log has changed since the request, so the answer is useless.
    Outdated,
}

#[derive(Debug)]
pub(in crate::station) struct ExternalLog {
    realm: RealmId,
    appends: Appends,
    cache: Cache,
    recent: Recent,
    readers: Readers,
    pub(super) usage: Usage,
    /// `Some` while the scan has yet to pass entries from before the start.
    recount: Option<Recount>,
    /// `None` if the log has no history.
    scan: Option<Scan>,
    follower: Follower,
    read: Read,
    /// Whether the scan had the last turn to read. If so, a waiting subscriber goes next.
    scanned_last: bool,
    is_available: bool,
    /// Whether the store has taken an entry since it last refused one for lack of room.
    has_room: bool,
    size: Size,
    full_report: FullReport,
    budget: usize,
    /// Differs between stations, so that one heartbeat usually serves them all.
    heartbeat: Duration,
    /// While entries are unconfirmed, when the log counts as unavailable. Otherwise, when the next
    /// heartbeat is due.
    deadline: Instant,
    /// When the newest entry arrived.
    head_at: Instant,
    /// `None` unless the driver reports it.
    state: Option<LogState>,
    pub(super) invalid_entries: u64,
    pub(super) outages: u64,
    pub(super) resets: u64,
}

impl ExternalLog {
    /// The unconfirmed entries, the tail, the pages and the summary may each use `budget` bytes.
    /// The log has a `scan` if subscribers may read its history.
    pub(super) fn new(
        now: Instant,
        realm: RealmId,
        scan: Option<Scan>,
        max_entry: usize,
        budget: usize,
        usage: Usage,
        entropy: &mut Entropy,
    ) -> Self {
        Self {
            realm,
            appends: Appends::new(new_run_id(entropy), max_entry),
            cache: Cache::new(budget),
            recent: Recent::default(),
            readers: Readers::new(new_run_id(entropy)),
            usage,
            recount: None,
            scan,
            follower: Follower::NotStarted,
            read: Read::Idle,
            scanned_last: false,
            is_available: true,
            has_room: true,
            size: Size::default(),
            full_report: FullReport::ON_BACKBONE,
            budget,
            heartbeat: HEARTBEAT - Duration::from_millis(4 * u64::from(entropy.draw()[0])),
            deadline: now,
            head_at: now,
            state: None,
            invalid_entries: 0,
            outages: 0,
            resets: 0,
        }
    }

    fn is_writable(&self) -> bool {
        self.is_available && self.has_room
    }

    pub(super) fn accepts_all(&self) -> bool {
        self.is_available && !self.lacks_room()
    }

    /// Whether the store or the station refuses publications because the log is full.
    fn lacks_room(&self) -> bool {
        !self.has_room || self.size.is_full()
    }

    /// The size of the largest publication. A log that evicts and has no history is only a buffer,
    /// so one publication may take all of it.
    fn max_publication(&self) -> usize {
        let retention = self.state.map(|state| state.retention);
        let retention = retention.filter(|it| it.refuses_when_full || self.has_history());
        let by_size = retention.map_or(usize::MAX, Retention::max_publication);
        by_size.min(self.appends.max_object())
    }

    /// Tells the operator if the log has become full, or has room again.
    fn report_room(&mut self) -> Option<Effect> {
        self.full_report.update(self.lacks_room(), &self.usage)
    }

    /// Prepares for an append, which the log must answer in time.
    fn timed_appends(&mut self, now: Instant) -> &mut Appends {
        if self.appends.bytes() == 0 {
            self.deadline = now.saturating_add(OUTAGE);
        }
        &mut self.appends
    }

    pub(super) fn poll_request(&mut self) -> Option<Request> {
        let realm = self.realm;
        if self.follower == Follower::NotStarted {
            return None;
        }
        if matches!(self.read, Read::Idle)
            && let Some(from) = self.next_read()
        {
            self.read = Read::From(from);
            return Some(Request::Read { realm, from });
        }
        let bytes = self.appends.poll()?;
        Some(Request::Append { realm, bytes })
    }

    fn next_read(&mut self) -> Option<u64> {
        let scan = self.scan.as_ref();
        let for_scan = scan.and_then(|scan| scan.next_read(&self.cache));
        let is_readers_turn = for_scan.is_none() || self.scanned_last;
        let wanted = is_readers_turn.then(|| self.readers.poll_read()).flatten();
        self.scanned_last = wanted.is_none();
        wanted.or(for_scan)
    }

    pub(in crate::station) fn handle_appended(&mut self, stored: bool) {
        self.appends.handle_appended(stored);
    }

    /// Gives up the waiting entries because the log is full. New subscriptions start without
    /// reading an entry back: nobody can append, so the station already has the whole log.
    pub(in crate::station) fn handle_full(&mut self, now: Instant) -> Vec<Effect> {
        let mut effects = Vec::new();
        self.appends.handle_appended(false);
        self.abandon(&mut effects);
        self.deadline = now.saturating_add(RETRY_FULL);
        if let Some(end) = self.cache.end() {
            self.readers
                .handle_synced(now, u64::MAX, end, &self.cache, &mut effects);
        }
        (self.is_available, self.has_room) = (true, false);
        effects.extend(self.report_room());
        effects
    }

    pub(in crate::station) fn handle_limit(&mut self, max_entry: usize) -> Vec<Effect> {
        let refused = self.appends.limit(max_entry).into_iter();
        let limit = self.appends.max_object();
        refused
            .map(|origin| Effect::TooLarge(origin, limit))
            .collect()
    }

    /// Postpones an outage, because the driver reports that bytes are still on their way.
    pub(in crate::station) fn handle_transferring(&mut self, now: Instant) {
        if self.appends.bytes() > 0 {
            self.deadline = now.saturating_add(OUTAGE);
        }
    }

    /// A state that ends with the head shows that the log responds, so the heartbeat can wait.
    pub(in crate::station) fn handle_state(
        &mut self,
        now: Instant,
        state: LogState,
    ) -> Option<Effect> {
        self.state = Some(state);
        self.size.handle_state(&state);
        if let Some(scan) = &mut self.scan {
            scan.follow_age(state.retention.age, &mut self.cache);
        }
        let is_idle = self.appends.bytes() == 0 && self.is_writable();
        let is_current = self.follower == Follower::Running
            && self
                .cache
                .end()
                .is_some_and(|head| state.ends_with(head.sequence));
        if is_idle && is_current && state.allows_rare_heartbeats() {
            let pause = (self.heartbeat * RARE_HEARTBEAT).max(state.pause_when_full());
            let latest = self.head_at.saturating_add(pause);
            self.deadline = now.saturating_add(self.heartbeat).min(latest);
        }
        self.report_room()
    }

    pub(super) fn status(&self) -> Option<KeptRealm> {
        let state = self.state.filter(|_| self.has_history())?;
        Some(state.status(self.realm, self.lacks_room()))
    }

    pub(in crate::station) fn handle_following(&mut self, now: Instant) {
        self.follower = Follower::Restarted;
        // The log may have lost entries that it confirmed.
        self.appends.resend(|_| true);
        self.timed_appends(now).begin();
    }

    /// Handles the next entry. `subscribers` returns the subscriptions that match a topic.
    pub(in crate::station) fn handle_next(
        &mut self,
        now: Instant,
        entry: &Entry,
        mut decoder: Decoder<'_>,
        entropy: &mut Entropy,
        subscribers: impl Fn(&str) -> Vec<CursorId>,
    ) -> Vec<Effect> {
        let mut effects = Vec::new();
        if entry.sequence >= NUMBER_LIMIT / OFFSETS
            || !self.check_continuity(now, entry, entropy, &mut effects)
        {
            return effects;
        }
        self.head_at = now;
        self.size.handle_next(entry);
        let own = self.appends.confirm(&entry.bytes);
        let parsed = decoder.decode(self.realm, entry, own.is_some(), &mut self.recent);
        self.count_usage(&decoder, &parsed, own.is_some());
        let origins = own.as_ref().map_or(&[][..], |own| &own.origins);
        self.announce(&parsed, origins, subscribers, &mut effects);
        // New subscriptions start before this entry's publications, because a node may have
        // published one of them right after its `subscribe`.
        let live = Place::new(&parsed, 0);
        self.cache.push(parsed);
        if let Some(scan) = &mut self.scan {
            scan.follow(&mut self.cache);
        }
        if let Some(own) = own {
            self.deadline = now.saturating_add(OUTAGE);
            self.readers
                .handle_synced(now, own.number, live, &self.cache, &mut effects);
            if self.readers.is_syncing(own.number) {
                self.appends.begin();
            }
            // `report_room` announces the end of a full log.
            if !self.is_available && !self.full_report.is_raised() {
                effects.push(Effect::Report(DeliveryResumed, "backbone_available"));
            }
            (self.is_available, self.has_room) = (true, true);
        }
        effects.extend(self.report_room());
        // Only its own append shows a station that the log takes entries again.
        if self.appends.bytes() == 0 && self.is_writable() {
            self.deadline = now.saturating_add(self.heartbeat);
        }
        effects
    }

    /// Counts each publication of a followed entry once. `append` has already counted those of the
    /// station's own entries, before it could know which of them are copies.
    fn count_usage(&mut self, decoder: &Decoder<'_>, entry: &ParsedEntry, is_own: bool) {
        if let Some(recount) = &mut self.recount {
            recount.handle_followed(entry);
        }
        for item in &entry.items {
            match (is_own, item.is_copy, decoder.charge(item)) {
                (true, true, Some(charge)) => self.usage.refund(charge),
                (false, false, Some(charge)) => {
                    let (now, bytes) = (decoder.wall, item.object.len());
                    self.usage
                        .add(now, charge.publisher, bytes, entry.stored_at);
                }
                _ => {}
            }
        }
    }

    /// Starts afresh unless `entry` continues the cached log. Returns whether the entry is new.
    fn check_continuity(
        &mut self,
        now: Instant,
        entry: &Entry,
        entropy: &mut Entropy,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let follower = core::mem::replace(&mut self.follower, Follower::Running);
        let Some(head) = self.cache.end() else {
            let has_past = self.has_history() && entry.sequence > 1;
            self.recount = has_past.then(|| Recount::new(entry.sequence));
            return true;
        };
        if entry.sequence == head.sequence && Some(entry::check(entry)) == head.check {
            return false;
        }
        if follower != Follower::Running || entry.sequence != head.sequence + 1 {
            // A position from before a rollback may still match, but its successors are lost.
            let floor = (entry.sequence <= head.sequence).then_some(entry.sequence + 1);
            self.readers.restart(new_run_id(entropy), floor);
            effects.push(Effect::Withdraw(self.realm));
            self.cache.clear();
            self.size.restart();
            self.recent = Recent::default();
            self.scan.iter_mut().for_each(Scan::restart);
            self.appends.resend(|_| true);
            // Other stations, and this one after a restart, learn of the rollback from the log.
            if floor.is_some() {
                self.timed_appends(now).mark(head.stored_at);
                self.recount = None;
            }
            if let Read::From(_) = self.read {
                self.read = Read::Outdated;
            }
            self.resets += 1;
            effects.push(Effect::Report(DeliveryGap, "backbone_log_changed"));
        }
        true
    }

    /// Wakes the subscribers of a new entry, and answers its publishers.
    fn announce(
        &mut self,
        entry: &ParsedEntry,
        origins: &[Option<Origin>],
        subscribers: impl Fn(&str) -> Vec<CursorId>,
        effects: &mut Vec<Effect>,
    ) {
        if entry.damaged {
            self.report_invalid(effects);
        }
        if let Some(until) = entry.lost_until {
            self.appends.handle_marked(until);
        }
        if let Some(end) = self.cache.end()
            && (entry.damaged || entry.lost_until.is_some())
        {
            self.readers
                .wake_all(effects, |reader| reader.add_unread(end, u64::MAX, 0));
        }
        let mut place = Place::new(entry, 0);
        let mut origins = origins.iter();
        for chunk in entry.items.chunk_by(|a, b| a.topic == b.topic) {
            let cursors = subscribers(&chunk[0].topic);
            let until = place.offset() + chunk.len() as u64;
            let count = chunk.iter().filter(|item| !item.is_copy).count() as u64;
            for cursor in &cursors {
                self.readers.wake(*cursor, effects, |reader| {
                    reader.add_unread(place, until, count)
                });
            }
            // Other stations may have subscribers.
            let subscribers = cursors.len().max(1) as u64;
            let waiting = origins.by_ref().take(chunk.len()).flatten();
            effects.extend(waiting.map(|&origin| Effect::Stored {
                origin,
                subscribers,
            }));
            place.index += chunk.len();
        }
    }

    fn report_invalid(&mut self, effects: &mut Vec<Effect>) {
        self.invalid_entries += 1;
        effects.push(Effect::Report(DeliveryGap, INVALID_ENTRY));
    }

    pub(in crate::station) fn handle_read(
        &mut self,
        now: Instant,
        entries: &[Entry],
        mut decoder: Decoder<'_>,
    ) -> Vec<Effect> {
        let mut effects = Vec::new();
        if let Read::From(from) = core::mem::replace(&mut self.read, Read::Idle)
            && let Some(head) = self.cache.end()
        {
            let (mut page, mut next, mut recent) = (Vec::new(), from, Recent::default());
            for entry in entries {
                if (next..=head.sequence).contains(&entry.sequence) {
                    next = entry.sequence + 1;
                    page.push(decoder.decode(self.realm, entry, false, &mut recent));
                }
            }
            for _ in page.iter().filter(|entry| entry.damaged) {
                self.report_invalid(&mut effects);
            }
            if let Some(scan) = &mut self.scan {
                scan.handle_page(from, &page, &mut self.cache);
                if let Some(recount) = &mut self.recount {
                    recount.handle_page(&page, scan.next, &decoder, &mut self.usage);
                }
                self.recount.take_if(|recount| recount.is_done());
                if scan.next_read(&self.cache).is_none() {
                    self.readers.handle_scanned(&mut effects);
                }
            }
            let has_failed = page.is_empty();
            self.cache.add_page(page.into_iter());
            let read = Answered { from, has_failed };
            self.readers
                .handle_read(now, read, &self.cache, &mut effects);
        }
        effects
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.deadline
    }

    pub(super) fn handle_timeout(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.deadline > now {
            return;
        }
        if self.appends.bytes() > 0 {
            effects.push(Effect::Withdraw(self.realm));
            self.abandon(effects);
            if core::mem::take(&mut self.is_available) {
                self.outages += 1;
                effects.push(Effect::Report(DeliveryInterrupted, "backbone_unavailable"));
            }
        }
        self.timed_appends(now).begin_again();
    }

    fn abandon(&mut self, effects: &mut Vec<Effect>) {
        let links: BTreeSet<_> = self.appends.abandon().collect();
        effects.extend(links.into_iter().map(Effect::Undecided));
    }

    pub(super) fn memory(&self) -> usize {
        self.scan.as_ref().map_or(0, Scan::memory)
            + self.appends.bytes()
            + self.cache.memory()
            + self.recent.memory()
            + self.size.memory()
            + self.usage.memory()
            + self.recount.as_ref().map_or(0, Recount::memory)
            + self.readers.memory()
    }
}

impl DurableLog for ExternalLog {
    fn is_available(&self) -> bool {
        self.is_available
    }

    fn refusal(&self, publication: &Publication<'_>) -> Option<Rejection<PublishRefusal>> {
        let limit = self.max_publication();
        if !self.is_available {
            Some(PublishRefusal::Draining.into())
        } else if publication.one {
            None
        } else if publication.bytes.len() > limit {
            Some(Rejection::at_limit(PublishRefusal::TooLarge, limit))
        } else {
            (!self.has_room).then(|| PublishRefusal::NotStored.into())
        }
    }

    fn has_history(&self) -> bool {
        self.scan.is_some()
    }

    fn is_full(&self) -> bool {
        let waiting = self.appends.bytes();
        self.is_available && (waiting > self.budget || self.size.must_wait(waiting))
    }

    fn room_for(&mut self, length: usize) -> Room {
        let entry = length + ENTRY_OVERHEAD;
        self.size.room_for(entry, self.appends.bytes())
    }

    fn usage(&mut self) -> &mut Usage {
        &mut self.usage
    }

    /// The entry counts as stored when the station reads it back.
    fn append(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
        _: Arrival,
        origin: Option<Origin>,
    ) {
        let (publisher, bytes) = (publication.publisher, publication.bytes.len());
        self.usage.add(now.wall, publisher, bytes, now.wall);
        self.timed_appends(now.mono).push(origin, publication.bytes);
    }
}

impl Log for ExternalLog {
    fn attach(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        resume: Option<Position>,
        _: &dyn RealmIndex,
    ) -> Option<Attached> {
        let sync = self.timed_appends(now.mono).begin();
        self.readers.insert(id, cursor, resume, sync);
        None
    }

    fn start(&mut self, _: CursorId, _: &mut Cursor, _: &Attached) -> bool {
        true
    }

    fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        _: &dyn RealmIndex,
        out: &mut Output<'_>,
    ) -> Written {
        let log = View {
            cache: &self.cache,
            scan: self.scan.as_ref(),
        };
        let faults = out.faults.len();
        let stop = self.readers.write(id, cursor, log, out);
        self.invalid_entries += (out.faults.len() - faults) as u64;
        Written {
            has_more: stop == Some(Stop::OutputFull),
            is_caught_up: stop == Some(Stop::CaughtUp),
            queue: None,
        }
    }

    fn detach(&mut self, id: CursorId) {
        self.readers.remove(id);
    }

    fn lag(&self, id: CursorId) -> Option<u64> {
        self.readers.lag(id)
    }

    fn describe(&self, _: &RealmId, _: &dyn RealmIndex, topics: &mut [TopicInfo]) {
        self.readers.describe(topics);
    }
}
