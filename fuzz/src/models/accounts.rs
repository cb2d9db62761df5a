//! Accounts for every publication that a client or station accepts from hostile peers.
//!
//! A client must deliver each new, authentic and fresh publication to every matching reader.
//! Otherwise a notice (`Skipped`, `Unopened`, `Dropped`, `Lagged`, `Conflict`) or a counter of
//! superseded, expired or refused publications must cover it. A reader of history is also owed the
//! expired publications above its floor. The twin of a delivered publication counts as its copy.
//! After a restart, a reader is owed the numbers that its last commit did not cover.
//!
//! A station must send each `routed` publication once and in offset order to every subscription
//! that existed when it arrived. Otherwise a `skipped` frame must count it. On a backbone and in a
//! kept realm, a `skipped` frame may stand for an unknown number.

use std::collections::{BTreeMap, BTreeSet};

use tidings::code::{OutcomeCode, UnopenedReason};
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::topic;
use tidings::wire::{Body, Frame, History, Publication, Route, SubscribePaced};
use tidings::{
    Duration, Item, Mode, NodeId, Notice, Now, PublicationHash, SubscriptionStatus, WallMs,
};

use crate::harness::peer::LINKS;
use crate::input::draft::{Lookup, Sent};
use crate::input::keys;
use crate::models::expiry::Expiry;
use crate::models::lanes::Lanes;
use crate::models::reader::Reader;
use crate::models::trust::Trust;

/// A subscription on a link.
#[derive(Debug, Default)]
struct LinkSubscription {
    filter: String,
    accepted: bool,
    /// At a client: the exclusive reader that it serves. `None` if it is shared.
    owner: Option<usize>,
    /// Whether its frame names it a worker.
    is_worker: bool,
    /// The history that it asks for, and its `since`.
    history: Option<(History, WallMs)>,
    /// At a client: whether a `progress` may have raised its floor.
    has_progress: bool,
    /// At a station: the publications it must send.
    expected: Vec<PublicationHash>,
    got: BTreeSet<PublicationHash>,
    offset: u64,
    skipped: u64,
    /// The number of `skipped` frames.
    notices: usize,
}

impl LinkSubscription {
    /// Returns the id and the subscription that a frame requests.
    fn requested(frame: &Frame<'_>) -> Option<(u64, Self)> {
        let (request, history) = match frame {
            Frame::Subscribe(request) => (request, None),
            Frame::SubscribePaced(SubscribePaced {
                subscribe,
                history,
                since,
                ..
            }) => (subscribe, history.map(|start| (start, *since))),
            _ => return None,
        };
        let wired = Self {
            filter: request.filter.to_owned(),
            is_worker: request.worker,
            history,
            ..Self::default()
        };
        Some((request.id, wired))
    }

    fn carries(&self, sent: &Sent) -> bool {
        self.accepted && topic::matches(&self.filter, sent.topic)
    }

    /// Whether one of its readers keeps the subscription alive.
    fn is_read(&self, readers: &[Reader]) -> bool {
        let mut all = readers.iter().enumerate();
        all.any(|(index, reader)| {
            reader.is_there() && reader.filter == self.filter && reader.scope(index) == self.owner
        })
    }

    /// Whether a client must accept the dates of a publication.
    fn is_due(&self, sent: &Sent, wall: WallMs) -> bool {
        let floor = match self.history {
            Some((History::Since, since)) if !self.has_progress => since.min(wall),
            _ => wall,
        };
        sent.from <= wall && floor <= sent.until
    }
}

/// The exclusive reader of an event, and its publisher, topic, epoch and number.
type Number = (Option<usize>, NodeId, &'static str, Option<u64>, u64);

/// An unanswered publish, and the subscriptions that existed when it arrived.
#[derive(Debug)]
struct Asked {
    hash: PublicationHash,
    holders: Vec<(usize, u64)>,
}

#[derive(Debug, Default)]
pub struct Books {
    pub readers: Vec<Reader>,
    pub trust: Trust,
    pub expiry: Expiry,
    /// Whether output is drained immediately and no table evicts.
    pub at_once: bool,
    pub roomy: bool,
    /// Whether a client has too few digests to tell every conflict from a copy.
    pub forgets_digests: bool,
    /// A client's `order_timeout`.
    pub order_timeout: Duration,
    /// Whether a client's stations tell workers from watchers.
    pub has_roles: bool,
    /// The size of a client's table of recent publications.
    pub dedup_entries: usize,
    /// Whether the station reads an external or a kept log, which loses entries without counting.
    pub has_log: bool,
    /// Whether that log may hold a live publication several times.
    pub has_copies: bool,
    /// The number of a station's links that lead to peers.
    pub peers: usize,
    /// The application's own publications: payload to group.
    pub made: BTreeMap<Vec<u8>, Option<usize>>,
    pub forged: BTreeSet<Vec<u8>>,
    genuine: BTreeMap<PublicationHash, Sent>,
    lanes: Lanes,
    /// Keyed by the encoded object.
    objects: Lookup<Vec<u8>, PublicationHash>,
    /// Every publication accepted so far, by the exclusive reader that judges its copies.
    known: BTreeSet<(Option<usize>, PublicationHash)>,
    /// The publications that a client may have read at an unknown time, each with the number of
    /// readers when it arrived. A later reader that shares a subscription may get only a copy.
    read_later: BTreeMap<PublicationHash, usize>,
    /// The publications that have arrived when a publisher may have filled its share of the table.
    crowded: BTreeSet<PublicationHash>,
    /// Each number, with the earliest expiry of its publications.
    numbers: BTreeMap<Number, WallMs>,
    /// The greatest wall time passed to the machine.
    pub latest: WallMs,
    wired: [BTreeMap<u64, LinkSubscription>; LINKS],
    /// Subscriptions that a peer refused before they were sent, by guessing their ids.
    refused: BTreeSet<(usize, u64)>,
    asked: BTreeMap<(usize, u64), Asked>,
}

impl Books {
    pub fn signed(&mut self, object: &[u8], sent: Sent, now: Now) {
        if self.genuine.insert(sent.hash, sent).is_none() {
            self.objects.insert(object.to_vec(), sent.hash);
            self.lanes.signed(sent, now);
        }
    }

    /// The reader that resumes from a commit of this one, if that is made now.
    pub fn successor(&self, index: usize) -> Reader {
        let reader = &self.readers[index];
        let mut next = reader.resumed();
        // These readers can pass a number without naming it.
        let is_vague = reader.counted > 0
            || reader.mode == Mode::LatestOnly
            || reader.source.is_some()
            || reader.group.is_some();
        for sent in self.genuine.values() {
            let is_passed = reader.seen.contains(&sent.hash)
                && !reader.uncommitted.contains(&sent.hash)
                || self.latest > sent.until
                || sent.seal.is_some()
                || self.trust.covering(sent.topic).is_some();
            if is_vague || is_passed {
                let covers_earlier = is_vague || reader.was_resynced(sent);
                next.pass(sent, if covers_earlier { 1 } else { sent.seq });
            }
        }
        next
    }

    /// Forgets all that a client loses in a crash.
    pub fn restart(&mut self) {
        let before = std::mem::take(self);
        *self = Self {
            at_once: before.at_once,
            roomy: before.roomy,
            forgets_digests: before.forgets_digests,
            order_timeout: before.order_timeout,
            has_roles: before.has_roles,
            dedup_entries: before.dedup_entries,
            forged: before.forged,
            genuine: before.genuine,
            lanes: before.lanes,
            objects: before.objects,
            latest: before.latest,
            ..Self::default()
        };
        self.expiry.was_set_back = before.expiry.was_set_back;
    }

    /// Records a frame's arrival. A paused machine reads it later.
    pub fn record_arrival(&mut self, at: usize, frame: &Frame<'_>, now: Now, at_once: bool) {
        match frame {
            Frame::Event(event) | Frame::JobOffer(event) => {
                if let Some(sent) = self.sent(event.publication) {
                    self.trust.arrives(&sent, now, at_once);
                    let readers = (at_once && self.at_once).then_some(self.readers.len());
                    self.expiry.arrives(&sent, now, readers);
                    if !at_once {
                        let readers = self.readers.len();
                        self.read_later.entry(sent.hash).or_insert(readers);
                    }
                }
            }
            // A later `publish` of the same publication may be a copy.
            Frame::Publish(publish) if !at_once => {
                let sent = self.sent(publish.publication);
                self.known.extend(sent.map(|sent| (None, sent.hash)));
            }
            Frame::Unsubscribe(id) => {
                self.wired[at].remove(id);
            }
            _ => {}
        }
    }

    pub fn is_genuine(&self, object: &[u8]) -> bool {
        self.objects.contains_key(object)
    }

    /// Whether this node's key signed any publication.
    pub fn is_publisher(&self, node: &NodeId) -> bool {
        let mut all = self.genuine.values();
        all.any(|sent| sent.publisher == *node)
    }

    fn sent(&self, object: &[u8]) -> Option<Sent> {
        Some(self.genuine[self.objects.get(object)?])
    }

    /// The id of each accepted subscription to a topic, with its count of events and notices.
    pub fn frames_per_subscriber(&self, name: &str) -> BTreeSet<(u64, usize)> {
        let all = self.wired.iter().flatten();
        all.filter(|(_, wired)| wired.accepted && topic::matches(&wired.filter, name))
            .map(|(id, wired)| (*id, wired.got.len() + wired.notices))
            .collect()
    }

    /// Records the readers that have gained a station through the acceptance of a subscription.
    pub fn record_owners(&mut self, at: usize, id: u64, owners: Vec<usize>) {
        let Some(wired) = self.wired[at].get_mut(&id) else {
            return;
        };
        for index in &owners {
            let reader = &self.readers[*index];
            assert_eq!(reader.filter, wired.filter, "another filter was accepted");
            assert!(owners.len() == 1 || !reader.is_exclusive, "it is shared");
            let role = self.has_roles && reader.is_worker;
            assert_eq!(wired.is_worker, role, "the station is told another role");
            wired.owner = reader.scope(*index);
        }
    }

    /// The exclusive reader that an accepted subscription serves.
    pub fn owner(&self, at: usize, id: u64) -> Option<usize> {
        self.wired[at].get(&id)?.owner
    }

    /// Records an unsubscribe. An upstream subscription without readers ends immediately, even
    /// before the frame is sent.
    pub fn leaves(&mut self, index: usize) {
        self.readers[index].left = true;
        let filter = self.readers[index].filter;
        let mut readers = self.readers.iter();
        if !readers.any(|reader| reader.filter == filter && reader.is_there()) {
            for wired in &mut self.wired {
                wired.retain(|_, wired| wired.filter != filter);
            }
        }
    }

    /// Records a frame that the machine consumed.
    pub fn record_input(&mut self, at: usize, frame: &Frame<'_>, now: Now) {
        match frame {
            // To a client.
            Frame::Subscribed(subscribed) => {
                if let Some(wired) = self.wired[at].get_mut(&subscribed.id) {
                    wired.accepted = true;
                }
            }
            Frame::Refused(refused) => {
                let known = self.wired[at].remove(&refused.id);
                if known.is_none() {
                    self.refused.insert((at, refused.id));
                }
            }
            Frame::Progress(progress) => {
                if let Some(wired) = self.wired[at].get_mut(&progress.id) {
                    wired.has_progress = true;
                }
            }
            Frame::Event(event) => {
                if let Some(sent) = self.sent(event.publication) {
                    self.record_event(at, event.id, sent, now);
                }
            }
            // To a station.
            Frame::Subscribe(_) | Frame::SubscribePaced(_) if at >= self.peers => {
                if let Some((id, fresh)) = LinkSubscription::requested(frame) {
                    self.wired[at].entry(id).or_insert(fresh);
                }
            }
            Frame::Publish(publish) if publish.route == Route::All => {
                if let Some(sent) = self.sent(publish.publication)
                    && self.known.insert((None, sent.hash))
                {
                    let all = self.wired.iter().enumerate();
                    let holders = all.flat_map(|(at, wired)| {
                        let holds = |wired: &LinkSubscription| {
                            let mut history = wired.history.iter();
                            wired.carries(&sent) && history.all(|(_, since)| *since <= sent.until)
                        };
                        wired
                            .iter()
                            .filter(move |(_, wired)| holds(wired))
                            .map(move |(id, _)| (at, *id))
                    });
                    let holders = holders.collect();
                    let hash = sent.hash;
                    self.asked
                        .entry((at, publish.id))
                        .or_insert(Asked { hash, holders });
                }
            }
            _ => {}
        }
    }

    /// Records an event at a client. An exclusive reader gets only the events of its own
    /// subscription, and all other readers get those of any shared one.
    fn record_event(&mut self, at: usize, id: u64, sent: Sent, now: Now) {
        let wired = self.wired[at].get(&id);
        let scope = wired.and_then(|wired| wired.owner);
        let is_due = wired.is_some_and(|wired| {
            wired.carries(&sent) && wired.is_read(&self.readers) && wired.is_due(&sent, now.wall)
        });
        // Anycast targets one subscription and has weaker guarantees.
        let is_new = self.known.insert((scope, sent.hash));
        // A reader of history recognises the copy of an expired publication by its number alone.
        let number = (scope, sent.publisher, sent.topic, sent.epoch, sent.seq);
        let first = self.numbers.get(&number).copied();
        let earliest = first.map_or(sent.until, |until| until.min(sent.until));
        self.numbers.insert(number, earliest);
        // A client keeps no digest of a publication without an epoch.
        let compared_until = sent.epoch.map_or(earliest, |_| sent.until);
        let is_compared = now.wall <= compared_until && !self.forgets_digests;
        let is_new = (first.is_none() || is_compared) && is_new;
        if !is_new || !is_due || sent.one || topic::is_system(sent.topic) {
            return;
        }
        if self.known.len() > self.dedup_entries / 2 {
            self.crowded.insert(sent.hash);
        }
        let earlier = self.read_later.get(&sent.hash).filter(|_| scope.is_none());
        let owed = earlier.copied().unwrap_or(usize::MAX);
        let keeps_hole = self.has_room_for_holes() && self.lanes.keeps_holes(&sent, now);
        for (index, reader) in self.readers.iter_mut().enumerate().take(owed) {
            let is_moot = reader.is_moot(&sent, now.wall, &self.genuine);
            let is_owed = reader.wants(&sent) && !is_moot && !reader.has_passed(&sent);
            if reader.scope(index) == scope && is_owed {
                reader.expected.push((sent, now.mono.as_micros()));
                if keeps_hole && reader.was_skipped(&sent) {
                    reader.overdue.insert(sent.hash);
                }
            }
        }
    }

    /// The time and the greatest wall time in ms, if the model knows which keys the client holds.
    fn exact(&self, now: Now) -> Option<(Now, u64)> {
        (self.at_once && self.roomy).then_some((now, self.latest.as_millis()))
    }

    fn has_room_for_holes(&self) -> bool {
        self.roomy && !(self.lanes).may_exceed(self.readers.len(), self.dedup_entries)
    }

    /// The machine wrote this frame.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        match frame {
            // A client.
            Frame::Subscribe(_) | Frame::SubscribePaced(_) if at >= self.peers => {
                if let Some((id, wired)) = LinkSubscription::requested(frame)
                    && !self.refused.remove(&(at, id))
                {
                    let before = self.wired[at].insert(id, wired);
                    assert!(before.is_none(), "an id is used once on a link");
                }
            }
            Frame::Unsubscribe(id) => {
                // The station may have withdrawn the subscription at the same time.
                self.wired[at].remove(id);
            }
            Frame::Publish(publish) if !self.made.is_empty() => self.published(publish.publication),
            Frame::Job(_, id) => {
                let owner = self.owner(at, *id).map(|index| &self.readers[index]);
                assert!(
                    owner.is_none_or(|it| it.is_worker),
                    "a watcher asks for jobs"
                );
            }
            // A station.
            Frame::Subscribed(subscribed) => {
                if let Some(wired) = self.wired[at].get_mut(&subscribed.id) {
                    assert!(!wired.accepted, "accepted once");
                    wired.accepted = true;
                    wired.offset = match subscribed.resume {
                        tidings::wire::ResumeOutcome::Resumed { .. } => 0,
                        _ => subscribed.position.offset,
                    };
                }
            }
            Frame::Refused(refused) => {
                self.wired[at].remove(&refused.id);
            }
            // A job that comes back is offered again, also to the same worker.
            Frame::JobOffer(offer) => assert!(
                !self.forged.contains(offer.publication),
                "a forgery was offered"
            ),
            Frame::Event(event) => {
                assert!(
                    !self.forged.contains(event.publication),
                    "a forgery was routed"
                );
                let sent = self.sent(event.publication);
                let Some(wired) = self.wired[at].get_mut(&event.id) else {
                    return; // it was unsubscribed while this was on its way
                };
                assert!(
                    wired.accepted,
                    "an event before its subscription was accepted"
                );
                let Some(sent) = sent else {
                    return; // the station's own
                };
                assert!(
                    topic::matches(&wired.filter, sent.topic),
                    "not what was subscribed"
                );
                let is_last =
                    event.offset == 0 && matches!(wired.history, Some((History::Last, _)));
                if !sent.one && !is_last {
                    assert!(wired.offset < event.offset, "offsets only grow");
                    wired.offset = event.offset;
                }
                // A copy in the log has a later offset, and the subscriber drops it.
                let was_forgotten = self.has_log && self.latest > sent.until;
                let may_repeat = (self.has_copies || was_forgotten) && !sent.one;
                assert!(wired.got.insert(sent.hash) || may_repeat, "written twice");
            }
            Frame::Skipped(skipped) => {
                if let Some(wired) = self.wired[at].get_mut(&skipped.id) {
                    let is_unknown = self.has_log && skipped.count == 0;
                    let count = if is_unknown { u64::MAX } else { skipped.count };
                    wired.skipped = wired.skipped.saturating_add(count);
                    wired.notices += 1;
                }
            }
            Frame::Published(published) => {
                let asked = self.asked.remove(&(at, published.id));
                if let Some(asked) = asked
                    && published.outcome == OutcomeCode::Routed
                {
                    for (at, id) in asked.holders {
                        if let Some(wired) = self.wired[at].get_mut(&id) {
                            wired.expected.push(asked.hash);
                        }
                    }
                }
            }
            _ => {}
        }
    }

    /// Checks that a publication for a group is sealed under a key valid at that time.
    fn published(&self, object: &[u8]) {
        let read = Publication::parse(object, FAKE_PROFILE).expect("its own");
        let Body::Sealed(sealed) = read.body else {
            let Body::Payload(payload) = read.body else {
                return;
            };
            assert_eq!(self.made.get(payload), Some(&None), "in the clear");
            return;
        };
        let period = u64::from_be_bytes(*sealed.key_id);
        let mut text = vec![0; sealed.ct.len()];
        let mut opens = |group: usize, subkey| {
            let text = read.unseal(&subkey, &mut text);
            text.is_ok_and(|text| self.made.get(text) == Some(&Some(group)))
        };
        let group = (0..keys::PREFIXES.len()).find(|group| {
            opens(*group, keys::subkey(*group, period, &read.publisher))
                || opens(*group, keys::wrong_subkey(*group, period, &read.publisher))
        });
        let group = group.expect("sealed for its group");
        let at = read.published_at.as_millis();
        self.trust.sealed(group, period, at);
    }

    /// A link ended, and its subscriptions with it.
    pub fn ended(&mut self, at: usize) {
        self.wired[at].clear();
        self.refused.retain(|(link, _)| *link != at);
        self.asked.retain(|(link, _), _| *link != at);
        for asked in self.asked.values_mut() {
            asked.holders.retain(|(link, _)| *link != at);
        }
    }

    pub fn item(&mut self, index: usize, item: &Item, now: Now) {
        let (has_room_for_holes, exact) = (self.has_room_for_holes(), self.exact(now));
        let reader = &mut self.readers[index];
        assert!(!reader.ended, "nothing comes after the end");
        reader.appetite = reader.appetite.map(|count| count - 1);
        match item {
            Item::Fact(fact) => {
                let hash = fact.hash();
                // The checker reports any other fact.
                let Some(sent) = self.genuine.get(&hash) else {
                    return;
                };
                if self.roomy {
                    let timing = (now, self.order_timeout);
                    self.lanes.check_fact(reader, sent, fact.late(), timing);
                }
                if reader.seen.insert(hash) {
                    reader.uncommitted.insert(hash);
                }
                (reader.epochs).insert((sent.publisher, sent.topic), sent.epoch);
                self.expiry.handed(index, reader, sent, fact);
                self.trust.handed(reader, sent, fact, now, self.at_once);
            }
            Item::Notice(notice) => match &**notice {
                Notice::Skipped { of, first, last } => {
                    assert!(reader.mode != Mode::LatestOnly, "nothing is waited for");
                    let range = (of.publisher, of.topic.clone(), of.epoch, *first, *last);
                    reader.skipped.push(range);
                }
                Notice::Dropped { count, .. } | Notice::Conflict { count, .. } => {
                    reader.counted += count;
                }
                Notice::Lagged { missed, .. } => reader.counted += missed,
                Notice::Unopened {
                    of,
                    seq,
                    seal_key_id,
                    reason,
                } => {
                    let name = (of.publisher, of.topic.clone(), *seq, *seal_key_id);
                    let named = |sent: &&Sent| sent.name() == name;
                    let sent: Vec<&Sent> = self.genuine.values().filter(named).collect();
                    self.trust.unopened(reader, &sent, *reason, exact);
                    let number = (of.publisher, of.topic.clone(), of.epoch, *seq, *seq);
                    if *seal_key_id == [0; 8] && is_final(*reason) {
                        reader.abandoned.push(number.clone());
                    }
                    reader.sealed.push(number);
                    let told = reader.unopened.entry(name).or_default();
                    told.push(of.epoch);
                    // Guessed epochs come first, so publications without an epoch use those.
                    told.sort_unstable();
                    let was_over = sent.iter().any(|sent| self.latest > sent.until);
                    // "Facts that arrive twice": the fact has no epoch, and the table of recent
                    // publications has forgotten it early.
                    let may_repeat = sent.iter().any(|sent| sent.epoch.is_none())
                        && self.known.len() > self.dedup_entries / 2;
                    let is_allowed = told.len() <= sent.len() || was_over || may_repeat;
                    assert!(is_allowed, "told twice");
                }
                Notice::CaughtUp => {
                    let is_owed = reader.floor.is_some() && reader.history.is_none();
                    assert!(is_owed, "`CaughtUp` was not owed");
                    reader.history = Some(reader.seen.clone());
                }
                Notice::Resynced { of } => {
                    if has_room_for_holes {
                        self.lanes.check_resynced(of);
                    }
                    let all = (of.publisher, of.topic.clone(), of.epoch, 1, u64::MAX);
                    reader.resynced.push(all);
                }
                Notice::Ended { .. } => reader.ended = true,
                _ => {}
            },
            _ => {}
        }
    }

    /// `status` is `None` if the reader has ended. `clear` counts publications refused for being
    /// unsealed.
    pub fn balance_reader(
        &self,
        index: usize,
        status: Option<SubscriptionStatus>,
        clear: u64,
        now: Now,
    ) {
        let reader = &self.readers[index];
        let Some(status) = status.filter(|_| !reader.ended) else {
            return;
        };
        let (superseded, refused) = (status.superseded, status.source_refused);
        let mut unopened = reader.unopened.clone();
        let mut silent: [Vec<&Sent>; 3] = Default::default();
        let excuses = |sent, at| match self.trust.misses(reader, sent, at) {
            [false, false] => 0,
            [true, false] => 1,
            [_, true] => 2,
        };
        // One `Unopened` can fit several publications: an unsealed one has the name of one sealed
        // in period 0, and one without an epoch fits any. Those with the fewest excuses go first.
        let expected = reader.expected.iter();
        let expected = expected.map(|(sent, at)| (excuses(sent, *at), sent, *at));
        let mut expected = Vec::from_iter(expected);
        expected.sort_by_key(|(why, sent, _)| (*why, sent.epoch.is_none()));
        for (why, sent, at) in expected {
            let seen = || reader.seen.iter().map(|hash| &self.genuine[hash]);
            let is_delivered = seen().any(|seen| seen.hash == sent.hash || seen.is_twin_of(sent));
            if is_delivered || reader.was_skipped(sent) && !reader.overdue.contains(&sent.hash) {
                continue;
            }
            let fits = |epoch: &u64| sent.epoch.is_none_or(|own| own == *epoch);
            if let Some(told) = unopened.get_mut(&sent.name())
                && let Some(at) = told.iter().position(fits)
            {
                told.remove(at);
                continue;
            }
            // Twins are one fact, also if the first is unsealed and its policy remains unknown.
            let is_told = |first: &Sent| {
                reader.was_unopened(sent) && reader.unopened.contains_key(&first.name())
            };
            let others = || self.genuine.values().filter(|it| it.hash != sent.hash);
            if others().any(|it| it.seal.is_none() && it.is_twin_of(sent) && is_told(it)) {
                continue;
            }
            // Once a publisher has filled its share of the table, only a lane recognises a copy. It
            // can err where it guesses the epoch, or has reported that it forgot the sequence.
            let is_crowded = self.crowded.contains(&sent.hash);
            if is_crowded && (sent.epoch.is_none() || reader.was_resynced(sent)) {
                continue;
            }
            // WIRE.md section 6.7: a possible twin is a copy if either payload stays sealed. The
            // reader has got the first one, or `Unopened` for it, or a notice must count it.
            let is_alike = |other: &&Sent| other.may_be_twin_of(sent);
            let stays_sealed = (self.trust).may_stay_sealed(reader, (sent, at), self.exact(now));
            let mut counted = silent.iter().flatten().copied().filter(is_alike);
            if stays_sealed && seen().any(|first| is_alike(&first))
                || others().filter(is_alike).any(is_told)
                || counted.any(|other| other.seal.is_some() || sent.seal.is_some())
            {
                continue;
            }
            // Twins are one fact, which a notice counts once.
            if silent.iter().flatten().any(|other| other.is_twin_of(sent)) {
                continue;
            }
            // A client has no digest of a publication that it has dropped. If its table is full, it
            // can take a second one with that number for a copy. A notice must count the first.
            let is_second = silent.iter().flatten().any(|it| it.has_number_of(sent));
            if is_crowded && is_second && self.may_pass_for_evicted(reader, sent) {
                continue;
            }
            silent[why].push(sent);
        }
        let (mut missing, mut told) = (0, reader.counted + superseded + status.expired);
        for (why, more) in [0, refused, clear].into_iter().enumerate() {
            missing += silent[why].len() as u64;
            told += more;
            assert!(
                missing <= told,
                "reader {index}: {} counted, {superseded} superseded, {refused} and {clear} refused, and missing in silence among {silent:?}",
                reader.counted
            );
        }
    }

    /// Whether neither a delivered fact's digest nor a date shows that a publication is new.
    fn may_pass_for_evicted(&self, reader: &Reader, sent: &Sent) -> bool {
        let mut seen = reader.seen.iter().map(|hash| &self.genuine[hash]);
        let mut others = self.genuine.values().filter(|it| it.hash != sent.hash);
        !seen.any(|it| it.has_number_of(sent))
            && others.any(|it| it.has_sequence_of(sent) && it.date >= sent.date)
    }

    pub fn balance_routes(&self) {
        for (at, wired) in self.wired.iter().enumerate() {
            for (id, wired) in wired {
                let missing: Vec<_> = wired
                    .expected
                    .iter()
                    .filter(|hash| !wired.got.contains(hash))
                    .collect();
                assert!(
                    missing.len() as u64 <= wired.skipped,
                    "link {at}, subscription {id}: {} skipped, and missing in silence among {missing:?}",
                    wired.skipped
                );
            }
        }
    }
}

/// Whether a later run cannot hope for a grant that this one has lacked (WIRE.md section 11).
fn is_final(reason: UnopenedReason) -> bool {
    use UnopenedReason::{MembershipUnknown, NoDistributor, NotAMember, NotAuthorized};
    !matches!(
        reason,
        MembershipUnknown | NoDistributor | NotAMember | NotAuthorized
    )
}
