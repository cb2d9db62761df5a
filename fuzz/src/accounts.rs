//! Accounts for every publication that a client or station accepts from hostile peers.
//!
//! A client must deliver each new, authentic and fresh publication to every matching reader.
//! Otherwise a notice (`Skipped`, `Unopened`, `Dropped`, `Lagged`, `Conflict`) or a counter of
//! superseded or refused publications must cover it.
//!
//! A station must send each `routed` publication once and in offset order to every subscription
//! that existed when it arrived. Otherwise a `skipped` frame must count it. On a backbone, a
//! `skipped` frame may stand for an unknown number.

use std::collections::{BTreeMap, BTreeSet};

use tidings::code::OutcomeCode;
use tidings::sim::FAKE_PROFILE;
use tidings::topic;
use tidings::wire::{Body, Frame, Publication, Route};
use tidings::{Item, Mode, NodeId, Notice, Now, PublicationHash, WallMs};

use crate::draft::Sent;
use crate::keys;
use crate::peer::LINKS;
use crate::reader::Reader;
use crate::trust::Trust;

/// A subscription on a link.
#[derive(Debug, Default)]
struct LinkSubscription {
    filter: String,
    accepted: bool,
    /// At a station: the publications it must send.
    expected: Vec<PublicationHash>,
    got: BTreeSet<PublicationHash>,
    offset: u64,
    skipped: u64,
    /// The number of `skipped` frames.
    notices: usize,
}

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
    /// Whether output is drained immediately and no table evicts.
    pub at_once: bool,
    pub roomy: bool,
    /// Whether the station reads an external log, which may hold a publication several times.
    pub backbone: bool,
    /// The application's own publications: payload to group.
    pub made: BTreeMap<Vec<u8>, Option<usize>>,
    pub forged: BTreeSet<Vec<u8>>,
    genuine: BTreeMap<PublicationHash, Sent>,
    /// Keyed by the encoded object.
    objects: BTreeMap<Vec<u8>, PublicationHash>,
    /// Every publication accepted so far.
    known: BTreeSet<PublicationHash>,
    /// The greatest wall time passed to the machine.
    pub latest: WallMs,
    wired: [BTreeMap<u64, LinkSubscription>; LINKS],
    /// Subscriptions that a peer refused before they were sent, by guessing their ids.
    refused: BTreeSet<(usize, u64)>,
    asked: BTreeMap<(usize, u64), Asked>,
}

impl Books {
    pub fn signed(&mut self, object: &[u8], sent: Sent) {
        self.genuine.insert(sent.hash, sent);
        self.objects.insert(object.to_vec(), sent.hash);
    }

    /// Records a frame's arrival. A paused machine reads it later.
    pub fn record_arrival(&mut self, frame: &Frame<'_>, now: Now, at_once: bool) {
        if let Frame::Event(event) = frame
            && let Some(sent) = self.sent(event.publication)
        {
            self.trust.arrives(&sent, now, at_once);
        }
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

    fn is_read(&self, filter: &str) -> bool {
        let mut readers = self.readers.iter();
        readers.any(|reader| reader.filter == filter && reader.is_there())
    }

    /// Records an unsubscribe. An upstream subscription without readers ends immediately, even
    /// before the frame is sent.
    pub fn leaves(&mut self, index: usize) {
        self.readers[index].left = true;
        let filter = self.readers[index].filter;
        if !self.is_read(filter) {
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
            Frame::Event(event) => {
                if let Some(sent) = self.sent(event.publication) {
                    let wired = self.wired[at].get(&event.id);
                    let held = wired.is_some_and(|wired| {
                        wired.accepted
                            && topic::matches(&wired.filter, sent.topic)
                            && self.is_read(&wired.filter)
                    });
                    let due = held && (sent.from..=sent.until).contains(&now.wall);
                    let filter = wired.filter(|_| due).map(|wired| wired.filter.clone());
                    self.record_event(sent, filter.as_deref(), now.mono.as_micros());
                }
            }
            // To a station.
            Frame::Unsubscribe(id) => {
                self.wired[at].remove(id);
            }
            Frame::Subscribe(subscribe) => {
                let filter = subscribe.filter.to_owned();
                let fresh = LinkSubscription {
                    filter,
                    ..LinkSubscription::default()
                };
                self.wired[at].entry(subscribe.id).or_insert(fresh);
            }
            Frame::Publish(publish) if publish.route == Route::All => {
                if let Some(sent) = self.sent(publish.publication)
                    && self.known.insert(sent.hash)
                {
                    let all = self.wired.iter().enumerate();
                    let holders = all.flat_map(|(at, wired)| {
                        let holds = |wired: &LinkSubscription| {
                            wired.accepted && topic::matches(&wired.filter, sent.topic)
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

    /// Records an event at a client. `filter` is that of its subscription, if the event is due.
    fn record_event(&mut self, sent: Sent, filter: Option<&str>, at: u64) {
        // Anycast targets one subscription and has weaker guarantees.
        let is_owed = self.known.insert(sent.hash) && !sent.one && !topic::is_system(sent.topic);
        let Some(filter) = filter.filter(|_| is_owed) else {
            return;
        };
        // An exclusive subscription serves only its own reader. Equal filters look alike on the
        // wire, so nothing is owed if the event's filter could name several subscriptions.
        let owners = self.readers.iter().filter(|reader| reader.filter == filter);
        let is_shared = owners.clone().all(|reader| !reader.is_exclusive);
        let has_one_owner = owners.count() == 1;
        for reader in &mut self.readers {
            let is_served = match reader.is_exclusive {
                true => has_one_owner && reader.filter == filter,
                false => is_shared,
            };
            if is_served && reader.wants(&sent) {
                reader.expected.push((sent, at));
            }
        }
    }

    /// The machine wrote this frame.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        match frame {
            // A client.
            Frame::Subscribe(subscribe) if self.refused.remove(&(at, subscribe.id)) => {}
            Frame::Subscribe(subscribe) => {
                let filter = subscribe.filter.to_owned();
                let wired = LinkSubscription {
                    filter,
                    ..LinkSubscription::default()
                };
                let before = self.wired[at].insert(subscribe.id, wired);
                assert!(before.is_none(), "an id is used once on a link");
            }
            Frame::Unsubscribe(id) => {
                // The station may have withdrawn the subscription at the same time.
                self.wired[at].remove(id);
            }
            Frame::Publish(publish) if !self.made.is_empty() => self.published(publish.publication),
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
                if !sent.one {
                    assert!(wired.offset < event.offset, "offsets only grow");
                    wired.offset = event.offset;
                }
                // A copy in the log has a later offset, and the subscriber drops it.
                let may_repeat = self.backbone && !sent.one;
                assert!(wired.got.insert(sent.hash) || may_repeat, "written twice");
            }
            Frame::Skipped(skipped) => {
                if let Some(wired) = self.wired[at].get_mut(&skipped.id) {
                    let is_unknown = self.backbone && skipped.count == 0;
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
    }

    pub fn item(&mut self, index: usize, item: &Item, now: Now) {
        let reader = &mut self.readers[index];
        assert!(!reader.ended, "nothing comes after the end");
        match item {
            Item::Fact(fact) => {
                let hash = fact.hash();
                assert!(self.genuine.contains_key(&hash), "nobody signed it");
                // An expired publication is forgotten, so setting the clock back can deliver it
                // again.
                let was_over = self.latest > self.genuine[&hash].until;
                assert!(reader.seen.insert(hash) || was_over, "delivered twice");
                assert!(
                    reader.from.is_none_or(|from| from == fact.publisher()),
                    "not wanted"
                );
                assert!(topic::matches(reader.filter, fact.topic()), "not wanted");
                let sent = &self.genuine[&hash];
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
                    let exact =
                        (self.at_once && self.roomy).then_some((now, self.latest.as_millis()));
                    self.trust.unopened(reader, &sent, *reason, exact);
                    let told = reader.unopened.entry(name).or_default();
                    *told += 1;
                    let was_over = sent.iter().any(|sent| self.latest > sent.until);
                    assert!(*told <= sent.len() || was_over, "told twice");
                }
                Notice::Ended { .. } => reader.ended = true,
                _ => {}
            },
            _ => {}
        }
    }

    /// `status` holds the reader's superseded and refused counts, or `None` if it has ended.
    /// `clear` counts publications refused for being unsealed.
    pub fn balance_reader(&self, index: usize, status: Option<[u64; 2]>, clear: u64) {
        let reader = &self.readers[index];
        let Some([superseded, refused]) = status.filter(|_| !reader.ended) else {
            return;
        };
        let mut unopened = reader.unopened.clone();
        let mut silent: [Vec<&Sent>; 3] = Default::default();
        // An unsealed publication has the name of one sealed in period 0, but more excuses.
        let mut expected: Vec<_> = reader.expected.iter().collect();
        expected.sort_by_key(|(sent, _)| sent.seal.is_none());
        for (sent, at) in expected {
            if reader.seen.contains(&sent.hash) || reader.was_skipped(sent) {
                continue;
            }
            let told = unopened.get_mut(&sent.name());
            if let Some(told) = told.filter(|told| **told > 0) {
                *told -= 1;
                continue;
            }
            let why = match self.trust.misses(reader, sent, *at) {
                [false, false] => 0,
                [true, false] => 1,
                [_, true] => 2,
            };
            silent[why].push(sent);
        }
        let (mut missing, mut told) = (0, reader.counted + superseded);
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
