//! Finds and stores records, the signed statements about membership, at the stations.
//!
//! An *exchange* sends one frame to several stations and collects their answers. A submission is
//! one exchange. A lookup needs one for each key in the chain of signatures from the realm key, the
//! root of trust, to its answer. Each exchange has a timeout of its own, which lasts while a slow
//! link advances.
//!
//! One station may lack a record or its revocation, so a lookup merges the verified answers of up
//! to `MAX_STATIONS_ASKED`. After the first valid answer, the others have `GRACE_MS`. A station
//! that is silent or sends an invalid record moves to the end of the order in which stations are
//! asked. If its answer is missing and no other has a valid record or a tombstone (a revocation),
//! the result is `Unanswered` and not a denial. A submission has one result for each station.
//!
//! A station announces changes only to what it has answered. So if an answer is missing, or a
//! station makes no announcements, `Output::Unannounced` precedes the result of the lookup.
//!
//! A request fails at once with `NoStation` without a link, and with `Busy` at `RECORD_REQUESTS`.
//! Nothing is cached or retried here.

mod chain;

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use self::chain::{Chain, Evidence, Halt};
use super::config::ClientConfig;
use crate::api::limits::{MemoryReport, RECORD_REQUEST_BYTES, RECORD_REQUESTS};
use crate::base::deadlines::Deadlines;
use crate::base::time::{Duration, Instant, Now, soonest};
use crate::code::{RecordRefusal, SourceRefusal};
use crate::collections::btree::BTreeMap;
use crate::collections::sort;
use crate::crypto::{Profile, PublicKey};
use crate::link::wait::{LinkClock, Wait};
use crate::record::{Found, Query, Record, RecordError, RecordKey, RecordRequest, Stored};
use crate::{KeyId, LinkId, NodeId, RealmId, StationRef, wire};

const MAX_STATIONS_ASKED: usize = 3;
/// How long a lookup waits for the other stations after the first answer.
const GRACE_MS: u64 = 1000;
/// A shorter pause of a link does not extend a lookup.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// A link to a station that supports records.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordLink {
    pub(super) link: LinkId,
    pub(super) station: StationRef,
    /// The longest record that fits into a frame for this station.
    pub(super) max_len: usize,
    pub(super) takes_terms: bool,
    /// Whether the station sends `advertised`.
    pub(super) announces: bool,
    /// How long the client has not read this link, in total, when that was last sampled.
    pub(super) paused: Duration,
}

/// Work for the client. `P` tells it what a request was for.
#[derive(Debug)]
pub(super) enum Output<P> {
    Find(LinkId, wire::FindRecords),
    Put(LinkId, u64, Record),
    Found(P, Found),
    /// A node has this name, and not the one that a source asks for. Its `Found` follows.
    OtherName(RealmId, NodeId, String),
    Stored(P, Stored),
    /// The distributors could change without an announcement.
    Unannounced,
}

#[derive(Debug)]
struct Lookup {
    query: Query,
    fetched: BTreeMap<RecordKey, Evidence>,
    open_exchanges: usize,
}

#[derive(Debug)]
struct Exchange {
    request: RecordRequest,
    unanswered: Vec<Asked>,
    timeout: Duration,
    deadline: Option<Instant>,
    answers: Answers,
}

/// A station that owes an exchange its answer.
#[derive(Debug)]
struct Asked {
    to: RecordLink,
    /// The wait that a slow link can extend. It ends when another station answers the lookup.
    wait: Option<Wait>,
}

#[derive(Debug)]
enum Answers {
    Find(RecordKey, Evidence),
    Put(Stored),
}

impl Exchange {
    fn take_link(&mut self, link: LinkId) -> Option<StationRef> {
        let position = self
            .unanswered
            .iter()
            .position(|asked| asked.to.link == link)?;
        Some(self.unanswered.remove(position).to.station)
    }
}

impl Answers {
    fn add_failure(&mut self, station: StationRef) {
        match self {
            Self::Find(_, evidence) => evidence.incomplete = true,
            Self::Put(stored) => stored.push((station, Err(RecordError::Unanswered))),
        }
    }
}

/// The state of a request. A request without a purpose keeps its result for the application.
#[derive(Debug)]
enum Request<P> {
    Finding(Option<P>, Lookup),
    Storing(Option<P>),
    Found(Found),
    Stored(Stored),
}

#[derive(Debug)]
pub(super) struct Records<P> {
    profile: Profile,
    last_signer: Option<PublicKey>,
    realm_keys: BTreeMap<RealmId, KeyId>,
    lookup_timeout: Duration,
    /// Lookups use the first links. A link that fails one moves to the end.
    links: Vec<RecordLink>,
    requests: BTreeMap<RecordRequest, Request<P>>,
    /// The open exchanges, by the id of their frames.
    exchanges: BTreeMap<u64, Exchange>,
    deadlines: Deadlines<u64>,
    last_id: u64,
    /// Outputs with the time at which they arose. They keep the timer due until they are polled.
    outputs: VecDeque<(Instant, Output<P>)>,
}

impl<P> Records<P> {
    pub(super) fn new(config: &ClientConfig) -> Self {
        Self {
            profile: config.signer.0.profile(),
            last_signer: None,
            realm_keys: config.realm_keys.clone(),
            lookup_timeout: Duration::from_millis(config.limits.sources.lookup_timeout_ms),
            links: Vec::new(),
            requests: BTreeMap::new(),
            exchanges: BTreeMap::new(),
            deadlines: Deadlines::default(),
            last_id: 0,
            outputs: VecDeque::new(),
        }
    }

    pub(super) fn realm_key(&self, realm: RealmId) -> Option<KeyId> {
        self.realm_keys.get(&realm).copied()
    }

    pub(super) fn add_link(&mut self, link: RecordLink) {
        self.links.push(link);
    }

    pub(super) fn remove_link(&mut self, now: Now, link: LinkId) {
        self.links.retain(|known| known.link != link);
        let mut affected = Vec::new();
        for (id, exchange) in &mut self.exchanges {
            if let Some(station) = exchange.take_link(link) {
                exchange.answers.add_failure(station);
                affected.push(*id);
            }
        }
        for id in affected {
            self.finish_if_answered(now, id);
        }
    }

    /// Starts a lookup. With a purpose, its result is an [`Output`].
    pub(super) fn find(
        &mut self,
        now: Now,
        purpose: impl Into<Option<P>>,
        query: Query,
    ) -> Result<RecordRequest, RecordError> {
        let request = self.next_request()?;
        let lookup = Lookup {
            query,
            fetched: BTreeMap::new(),
            open_exchanges: 0,
        };
        self.advance(now, request, purpose.into(), lookup);
        Ok(request)
    }

    /// Submits a record to every station. With a purpose, the result is an [`Output`].
    pub(super) fn put(
        &mut self,
        now: Now,
        purpose: impl Into<Option<P>>,
        record: &Record,
    ) -> Result<RecordRequest, RecordError> {
        let request = self.next_request()?;
        self.requests
            .insert(request, Request::Storing(purpose.into()));
        let id = self.next_id();
        let (mut asked, mut stored) = (Vec::new(), Stored::new());
        for &to in &self.links {
            if record.term().is_some() && !to.takes_terms {
                stored.push((to.station, Err(RecordError::NoTerms)));
            } else if record.as_bytes().len() <= to.max_len {
                self.outputs
                    .push_back((now.mono, Output::Put(to.link, id, record.clone())));
                asked.push(to);
            } else {
                stored.push((
                    to.station,
                    Err(RecordError::Refused(RecordRefusal::TooLarge)),
                ));
            }
        }
        self.open_exchange(now.mono, id, request, asked, Answers::Put(stored));
        self.finish_if_answered(now, id);
        Ok(request)
    }

    fn next_request(&mut self) -> Result<RecordRequest, RecordError> {
        if self.links.is_empty() {
            return Err(RecordError::NoStation);
        }
        if self.requests.len().max(self.exchanges.len()) >= RECORD_REQUESTS {
            return Err(RecordError::Busy);
        }
        Ok(RecordRequest(self.next_id()))
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Fetches the keys that a lookup needs next, or ends it.
    fn advance(
        &mut self,
        now: Now,
        request: RecordRequest,
        purpose: Option<P>,
        mut lookup: Lookup,
    ) {
        let chain = Chain {
            now: now.wall,
            realm_keys: &self.realm_keys,
            fetched: &lookup.fetched,
        };
        let found = match chain.answer(&lookup.query) {
            Ok(records) => Ok(records),
            Err(Halt::Failed(error)) => Err(error),
            Err(Halt::Fetch(_)) if self.links.is_empty() => Err(RecordError::Unanswered),
            Err(Halt::Fetch(keys)) => {
                lookup.open_exchanges = keys.len();
                for key in keys {
                    self.fetch(now.mono, request, key);
                }
                self.requests
                    .insert(request, Request::Finding(purpose, lookup));
                return;
            }
        };
        if let Some(purpose) = purpose {
            if let Query::Named(realm, node, _) = lookup.query
                && matches!(found, Err(RecordError::Denied(SourceRefusal::NotListed)))
                && let Some(name) = chain.name_of(realm, node)
            {
                let output = Output::OtherName(realm, node, name);
                self.outputs.push_back((now.mono, output));
            }
            self.report_found(now, purpose, found);
        } else {
            self.requests.insert(request, Request::Found(found));
        }
    }

    /// Queues the result of a lookup.
    pub(super) fn report_found(&mut self, now: Now, purpose: P, found: Found) {
        self.outputs
            .push_back((now.mono, Output::Found(purpose, found)));
    }

    fn fetch(&mut self, now: Instant, request: RecordRequest, key: RecordKey) {
        let id = self.next_id();
        let asked: Vec<_> = self
            .links
            .iter()
            .take(MAX_STATIONS_ASKED)
            .copied()
            .collect();
        for to in &asked {
            self.outputs
                .push_back((now, Output::Find(to.link, wire::FindRecords { id, key })));
        }
        self.open_exchange(
            now,
            id,
            request,
            asked,
            Answers::Find(key, Evidence::default()),
        );
    }

    fn open_exchange(
        &mut self,
        now: Instant,
        id: u64,
        request: RecordRequest,
        asked: Vec<RecordLink>,
        answers: Answers,
    ) {
        let timeout = match answers {
            Answers::Find(..) => self.lookup_timeout,
            Answers::Put(_) => STORE_TIMEOUT,
        };
        let deadline = now.saturating_add(timeout);
        self.deadlines.insert(deadline, id);
        let unanswered = asked.into_iter().map(|to| Asked { to, wait: None });
        self.exchanges.insert(
            id,
            Exchange {
                request,
                unanswered: unanswered.collect(),
                timeout,
                deadline: Some(deadline),
                answers,
            },
        );
    }

    /// Notes that the frame of an exchange has been queued on a link.
    pub(super) fn handle_queued(&mut self, id: u64, link: LinkId, clock: &LinkClock) {
        if let Some(exchange) = self.exchanges.get_mut(&id)
            && let Some(asked) = exchange.unanswered.iter_mut().find(|it| it.to.link == link)
        {
            asked.wait = Some(Wait::for_answer(clock));
        }
    }

    pub(super) fn handle_records(&mut self, now: Now, link: LinkId, frame: &wire::Records<'_>) {
        if let Some(exchange) = self.exchanges.get_mut(&frame.id)
            && let Some(station) = exchange.take_link(link)
        {
            if let (Answers::Find(key, evidence), None) = (&mut exchange.answers, frame.reason)
                && evidence
                    .merge(self.profile, &mut self.last_signer, key, frame.records)
                    .is_some()
            {
                for asked in &mut exchange.unanswered {
                    asked.wait = None;
                }
                let grace = now.mono.saturating_add_millis(GRACE_MS);
                self.deadlines
                    .advance(frame.id, &mut exchange.deadline, Some(grace));
            } else {
                exchange.answers.add_failure(station);
                self.demote(link);
            }
            self.finish_if_answered(now, frame.id);
        }
    }

    pub(super) fn handle_stored(&mut self, now: Now, link: LinkId, frame: &wire::RecordStored) {
        if let Some(exchange) = self.exchanges.get_mut(&frame.id)
            && let Some(station) = exchange.take_link(link)
        {
            let result = frame.reason.map(RecordError::Refused).map_or(Ok(()), Err);
            match &mut exchange.answers {
                Answers::Put(stored) => stored.push((station, result)),
                lookup => lookup.add_failure(station),
            }
            self.finish_if_answered(now, frame.id);
        }
    }

    /// Moves a link to the end of the list, so that later lookups prefer the others.
    fn demote(&mut self, link: LinkId) {
        if let Some(position) = self.links.iter().position(|known| known.link == link) {
            self.links[position..].rotate_left(1);
        }
    }

    fn finish_if_answered(&mut self, now: Now, id: u64) {
        if self
            .exchanges
            .get(&id)
            .is_some_and(|exchange| exchange.unanswered.is_empty())
        {
            self.finish_exchange(now, id);
        }
    }

    fn finish_exchange(&mut self, now: Now, id: u64) {
        let Some(mut exchange) = self.exchanges.remove(&id) else {
            return;
        };
        self.deadlines.cancel(exchange.deadline, id);
        for silent in exchange.unanswered {
            exchange.answers.add_failure(silent.to.station);
            self.demote(silent.to.link);
        }
        if let Answers::Find(_, evidence) = &exchange.answers
            && (evidence.incomplete || self.links.iter().any(|link| !link.announces))
        {
            self.outputs.push_back((now.mono, Output::Unannounced));
        }
        let request = exchange.request;
        match (self.requests.remove(&request), exchange.answers) {
            (Some(Request::Finding(purpose, mut lookup)), Answers::Find(key, evidence)) => {
                lookup.fetched.insert(key, evidence);
                lookup.open_exchanges -= 1;
                if lookup.open_exchanges == 0 {
                    self.advance(now, request, purpose, lookup);
                } else {
                    self.requests
                        .insert(request, Request::Finding(purpose, lookup));
                }
            }
            (Some(Request::Storing(purpose)), Answers::Put(mut stored)) => {
                sort::by_key(&mut stored, |(station, _)| *station);
                if let Some(purpose) = purpose {
                    self.outputs
                        .push_back((now.mono, Output::Stored(purpose, stored)));
                } else {
                    self.requests.insert(request, Request::Stored(stored));
                }
            }
            // The request was cancelled.
            _ => {}
        }
    }

    pub(super) fn take_found(&mut self, request: RecordRequest) -> Option<Found> {
        let Request::Found(found) = self.requests.get(&request)? else {
            return None;
        };
        let found = found.clone();
        self.cancel(request);
        Some(found)
    }

    pub(super) fn take_stored(&mut self, request: RecordRequest) -> Option<Stored> {
        let Request::Stored(stored) = self.requests.get_mut(&request)? else {
            return None;
        };
        let stored = core::mem::take(stored);
        self.cancel(request);
        Some(stored)
    }

    pub(super) fn cancel(&mut self, request: RecordRequest) {
        self.requests.remove(&request);
    }

    pub(super) fn poll_output(&mut self) -> Option<Output<P>> {
        self.outputs.pop_front().map(|(_, output)| output)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        soonest(
            self.outputs.front().map(|(at, _)| *at),
            self.deadlines.next(),
        )
    }

    /// Ends one exchange whose time is up. The caller must then poll the outputs.
    pub(super) fn handle_timeout(&mut self, now: Now, clock: impl Fn(LinkId) -> Option<LinkClock>) {
        let paused = |link| clock(link).map_or(Duration::ZERO, |clock| clock.read.paused_total);
        for known in &mut self.links {
            known.paused = paused(known.link);
        }
        let Some(id) = self.deadlines.pop_due(now.mono) else {
            return;
        };
        let new_deadline = self
            .extend_for_pause(now.mono, id, paused)
            .or_else(|| self.extend_for_traffic(id, &clock));
        if new_deadline.is_none() {
            self.finish_exchange(now, id);
        }
    }

    /// Gives an exchange back the time in which a slow reader kept its answers unread. Returns
    /// the new deadline, if there is one.
    ///
    /// The application's own lookups are not extended, because it may be that reader.
    fn extend_for_pause(
        &mut self,
        now: Instant,
        id: u64,
        paused: impl Fn(LinkId) -> Duration,
    ) -> Option<Instant> {
        let exchange = self.exchanges.get_mut(&id)?;
        let Request::Finding(Some(_), _) = self.requests.get(&exchange.request)? else {
            return None;
        };
        let pauses = exchange.unanswered.iter_mut().map(|Asked { to, .. }| {
            let before = core::mem::replace(&mut to.paused, paused(to.link));
            to.paused.saturating_sub(before)
        });
        let pause = pauses.max().filter(|pause| *pause >= MIN_PAUSE)?;
        let deadline = now.saturating_add(pause.min(exchange.timeout));
        self.deadlines
            .set(id, &mut exchange.deadline, Some(deadline));
        Some(deadline)
    }

    /// Keeps an exchange open while its frame or an answer may be crossing a slow link. Returns
    /// the new deadline, if there is one.
    fn extend_for_traffic(
        &mut self,
        id: u64,
        clock: impl Fn(LinkId) -> Option<LinkClock>,
    ) -> Option<Instant> {
        let exchange = self.exchanges.get_mut(&id)?;
        let deadlines = exchange.unanswered.iter_mut().filter_map(|asked| {
            let wait = asked.wait.as_mut()?;
            wait.extend(&clock(asked.to.link)?, exchange.timeout)
        });
        let latest = deadlines.max()?;
        self.deadlines.set(id, &mut exchange.deadline, Some(latest));
        Some(latest)
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        let open = self.requests.len();
        report.add(
            "record_requests",
            open,
            RECORD_REQUESTS,
            open * RECORD_REQUEST_BYTES,
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WallMs;
    use crate::crypto::SecretKey;

    #[test]
    fn a_station_without_announcements_is_reported_before_each_result() {
        for announces in [false, true] {
            let mut records = Records::new(&ClientConfig::new(SecretKey::from_seed([1; 32])));
            let now = Now::new(Instant::ORIGIN, WallMs::new(0));
            let link = LinkId {
                index: 0,
                generation: 0,
            };
            records.add_link(RecordLink {
                link,
                station: StationRef(0),
                max_len: 4096,
                takes_terms: true,
                announces,
                paused: Duration::ZERO,
            });
            records.find(now, (), Query::Key([7; 32])).unwrap();
            let Some(Output::Find(_, wire::FindRecords { id, .. })) = records.poll_output() else {
                panic!("the station is not asked");
            };
            let answer = wire::Records {
                id,
                reason: None,
                records: &[],
            };
            records.handle_records(now, link, &answer);
            let is_reported = matches!(records.poll_output(), Some(Output::Unannounced));
            assert_eq!(is_reported, !announces);
        }
    }
}
