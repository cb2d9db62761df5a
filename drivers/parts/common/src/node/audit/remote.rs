//! Fetches what the check of exported messages (`tidings verify`) needs from the network:
//! membership records from the stations, and old decryption keys from the distributor (key server).
//!
//! The check of an export needs each publisher's *term*, the record of when it was a member, and
//! the group's key for each *period* in which a fact (message) was sealed (encrypted). `Remote`
//! fetches them on demand, and blocks by polling a node that runs on other threads. It joins the
//! group at the first fact that the group covers, caches the keys of periods, and looks up `WINDOW`
//! terms at a time.
//!
//! Every wait has a limit, and a lookup is tried `ATTEMPTS` times. After that the caller gets an
//! `AuditError` that says whether a link, a key or a term was missing. The `Watcher` runs during
//! each wait, and can cancel the check.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::crypto::{PeriodKey, Subkey};
use tidings::record::{Query, Record, RecordError, RecordKey};
use tidings::wire::Publication;
use tidings::{Group, GroupId, RealmId, WallMs};
use tidings_json::VerifyError;
use web_time::Instant;

use super::{AuditError, Watcher};
use crate::files::{FileError, GrantSource, NodeConfig};
use crate::internal::plus_round_trips;
use crate::node::shared_keys::covers;
use crate::node::{Driver, join_with_grants, keys, unreachable};
use crate::requests::OpenRecordRequest;

/// The default wait. It covers one pull that times out, and a retry.
const WAIT: Duration = Duration::from_secs(20);
/// The round trips that an old key may take beyond that.
const KEY_ROUND_TRIPS: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The most lookups at a time.
const WINDOW: usize = 256;
/// How often a lookup is tried. A link may end before its answer.
const ATTEMPTS: usize = 3;
/// The most cached periods. At this number the cache starts again.
const MAX_PERIODS: usize = 4096;

/// The configured group, if a distributor has its keys.
#[derive(Clone, Debug)]
pub(super) struct PulledGroup {
    realm: RealmId,
    prefix: String,
    request: Group,
    grants: GrantSource,
}

impl PulledGroup {
    pub(super) fn of(config: &NodeConfig) -> Result<Option<Self>, FileError> {
        let group = config.named_group().zip(config.granted_group()?);
        Ok(group.map(|((realm, prefix), (request, grants))| Self {
            realm,
            prefix: prefix.into(),
            request,
            grants,
        }))
    }
}

pub(super) struct Remote<'a, N> {
    node: &'a N,
    group: Option<PulledGroup>,
    joined: Option<GroupId>,
    periods: BTreeMap<[u8; 8], PeriodKey>,
    /// The wait that the user has chosen.
    wait: Option<Duration>,
    watcher: Watcher<'a>,
    /// The terms that are done, and their total.
    progress: Option<(usize, usize)>,
}

impl<'a, N: Driver> Remote<'a, N> {
    pub(super) fn new(
        node: &'a N,
        group: Option<PulledGroup>,
        wait: Option<Duration>,
        watcher: Watcher<'a>,
    ) -> Self {
        Self {
            node,
            group,
            joined: None,
            periods: BTreeMap::new(),
            wait,
            watcher,
            progress: None,
        }
    }

    /// Joins the group if it covers this topic, and returns its prefix and policy that one time.
    pub(super) fn join(
        &mut self,
        realm: RealmId,
        topic: &str,
    ) -> Result<Option<(String, SealPolicy)>, AuditError> {
        let group = self.covering(realm, topic);
        let Some(group) = group.filter(|_| self.joined.is_none()).cloned() else {
            return Ok(None);
        };
        self.linked()?;
        let id = join_with_grants(self.node, group.request, group.grants)?;
        self.until(keys(self.node, id, self.wait))??;
        self.joined = Some(id);
        let policy = self.node.lock_client(|client| client.group(id)?.policy);
        Ok(Some((group.prefix, policy.unwrap_or(SealPolicy::Required))))
    }

    fn covering(&self, realm: RealmId, topic: &str) -> Option<&PulledGroup> {
        let group = self.group.as_ref();
        group.filter(|group| group.realm == realm && covers(&group.prefix, topic))
    }

    /// The subkey of the fact on `line`, which is sealed in the period `id`. Returns `None` outside
    /// the joined group.
    pub(super) fn subkey(
        &mut self,
        line: u64,
        id: [u8; 8],
        fact: &Publication<'_>,
    ) -> Result<Option<Subkey>, AuditError> {
        let Some(group) = self.covering(fact.realm, fact.topic).and(self.joined) else {
            return Ok(None);
        };
        if !self.periods.contains_key(&id) {
            self.linked()?;
            let (node, began) = (self.node, Instant::now());
            let limit =
                plus_round_trips(node, WAIT, KEY_ROUND_TRIPS).max(self.wait.unwrap_or_default());
            let pulled = self.until(|| {
                let key = node.with_client(|client, now| client.old_key(now, group, fact));
                let is_over = began.elapsed() >= limit;
                (key.transpose()).or_else(|| is_over.then_some(Err(UnopenedReason::NoDistributor)))
            })?;
            let period = pulled.map_err(|reason| AuditError::Key(line, reason))?;
            if self.periods.len() == MAX_PERIODS {
                self.periods.clear();
            }
            self.periods.insert(id, period);
        }
        let period = self.periods.get(&id);
        Ok(period.map(|period| Subkey::derive(period, &fact.publisher)))
    }

    /// The terms that the stations hold under these keys.
    pub(super) fn terms(&mut self, keys: &[RecordKey]) -> Result<Vec<Record>, AuditError> {
        let mut terms = Vec::new();
        for (done, window) in (0..).step_by(WINDOW).zip(keys.chunks(WINDOW)) {
            self.progress = Some((done, keys.len()));
            let mut missing = window.to_vec();
            for attempt in 1.. {
                self.linked()?;
                match self.look_up(&mut missing, &mut terms)? {
                    Ok(()) => break,
                    Err(_) if attempt < ATTEMPTS => {}
                    Err(error) => {
                        let cause = unreachable(self.node).map(AuditError::Node);
                        return Err(cause.unwrap_or(AuditError::Term(error)));
                    }
                }
            }
        }
        Ok(terms)
    }

    /// Looks all `missing` keys up at once, and leaves those there whose lookup has failed. The
    /// inner error is the last such failure, which can be retried. The outer error means that the
    /// watcher has cancelled the check.
    fn look_up(
        &mut self,
        missing: &mut Vec<RecordKey>,
        terms: &mut Vec<Record>,
    ) -> Result<Result<(), RecordError>, AuditError> {
        let (node, mut result) = (self.node, Ok(()));
        let find = |key| (key, OpenRecordRequest::find(node, Query::Key(key)));
        for (key, request) in Vec::from_iter(missing.drain(..).map(find)) {
            // The client ends each lookup at its deadline.
            let found = match request {
                Ok(request) => self.until(|| {
                    let found = node.lock_client(|client| request.poll(client));
                    found.or_else(|| node.is_closed().then_some(Err(RecordError::NoStation)))
                })?,
                Err(error) => Err(error),
            };
            match found {
                Ok(records) => terms.extend(records),
                Err(error) => {
                    missing.push(key);
                    result = Err(error);
                }
            }
        }
        Ok(result)
    }

    pub(super) fn now(&self) -> WallMs {
        self.node.with_client(|_, now| now.wall)
    }

    /// Waits until the node has a link.
    fn linked(&mut self) -> Result<(), AuditError> {
        let (node, began, limit) = (self.node, Instant::now(), self.wait.unwrap_or(WAIT));
        self.until(|| match unreachable(node) {
            Some(error) => (began.elapsed() >= limit).then(|| Err(error.into())),
            None => Some(Ok(())),
        })?
    }

    /// Repeats a step until it has a result. It sleeps, so that any driver can run the node.
    fn until<T>(&mut self, mut step: impl FnMut() -> Option<T>) -> Result<T, VerifyError> {
        loop {
            if let Some(done) = step() {
                return Ok(done);
            }
            (self.watcher)(self.progress).map_err(VerifyError::Read)?;
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
