//! Finds the distributors (key services) of a member's organisation and confirms their authority,
//! so that the member takes encryption keys only from a node that may serve them.
//!
//! A *search* finds the advertisements that distributors store at the stations. They say whom to
//! call, but prove nothing, because the records that they carry may have been withdrawn. A
//! *confirmation* therefore looks up the directory, which names the organisation's key, and that
//! key's delegation to one distributor.
//!
//! The pulls (key requests) of a group share these results, so only one search runs at a time, and
//! one confirmation for each node. A failed search yields no targets. If the records deny a node,
//! `Finding::Denied` makes the pulls discard its replies. If a confirmation gets no answer,
//! `confirm` may repeat it after a backoff. A distributor that the application has *pinned* is
//! trusted without lookups.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::base::rng::Rng;
use crate::record::{Found, Query, Record, RecordError, Statement, Subject};
use crate::rules::patience::{LONGEST_RETRY, PullRetries};
use crate::{Duration, Instant, KeyId, NodeId, Now, RealmId};

/// How long the result of a search or a confirmation may be reused.
const REUSED_FOR: Duration = Duration::from_secs(45);

/// A distributor and the version of its advertisement, which changes at a restart or a rekey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Advertised {
    pub(super) node: NodeId,
    version: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    Directory,
    /// The advertisements under this key of the organisation.
    Advertisements(KeyId),
    Delegation(NodeId),
}

impl Lookup {
    pub(crate) fn query(self, realm: RealmId, org: &str) -> Query {
        match self {
            Self::Directory => Query::Directory(realm, org.into()),
            Self::Advertisements(org_key) => {
                Query::Key(Subject::Advertisement(org.into()).key(realm, org_key))
            }
            Self::Delegation(node) => Query::Delegate(realm, org.into(), node),
        }
    }
}

/// What a lookup means for the pulls.
#[derive(Debug)]
pub(super) enum Finding {
    /// The search has the organisation's key, and continues.
    Directory,
    /// The search has ended. The list is empty if it has failed.
    Targets(Vec<Advertised>),
    /// This node may not distribute keys.
    Denied(NodeId),
}

#[derive(Debug)]
struct Confirmation {
    node: NodeId,
    confirmed_at: Option<Now>,
    is_running: bool,
    retry_at: Option<Instant>,
    backoff: PullRetries,
}

#[derive(Debug, Default)]
pub(super) struct Distributors {
    /// The only distributor, which needs no lookups.
    pub(super) pinned: Option<NodeId>,
    /// Without it, the next search begins with the directory.
    org_key: Option<KeyId>,
    /// All members try them in this order, so that they agree on the keys.
    advertised: Vec<Advertised>,
    /// When a search found `advertised`. `None` if the list is in doubt.
    found_at: Option<Now>,
    is_searching: bool,
    confirmations: Vec<Confirmation>,
    lookups: VecDeque<Lookup>,
}

impl Distributors {
    /// The result of the last search that found any.
    pub(super) fn advertised(&self) -> &[Advertised] {
        &self.advertised
    }

    /// The distributors that a pull may call without a search, if it `trusts` one of that age.
    pub(super) fn remembered(&self, now: Now, trusts: Trust) -> Vec<Advertised> {
        let is_trusted = |found_at| match trusts {
            Trust::Any => true,
            Trust::Recent => now.longest_since(found_at) < REUSED_FOR,
            Trust::None => false,
        };
        match self.pinned {
            Some(node) => [Advertised { node, version: 0 }].into(),
            None if self.found_at.is_some_and(is_trusted) => self.advertised.clone(),
            None => Vec::new(),
        }
    }

    /// Makes the next pull search, from the directory on. A search that has failed half way keeps
    /// its progress.
    pub(super) fn doubt(&mut self) {
        if self.found_at.take().is_some() {
            self.org_key = None;
        }
    }

    /// Starts a search, unless one is running.
    pub(super) fn search(&mut self) {
        if !core::mem::replace(&mut self.is_searching, true) {
            let first = self
                .org_key
                .map_or(Lookup::Directory, Lookup::Advertisements);
            self.lookups.push_back(first);
        }
    }

    pub(super) fn is_searching(&self) -> bool {
        self.is_searching
    }

    /// Returns whether a recent confirmation of `node` has ended at `since` or later. Otherwise it
    /// starts one, unless one is running or waits for its retry.
    pub(super) fn confirm(&mut self, now: Now, node: NodeId, since: Instant) -> bool {
        if self.pinned == Some(node) {
            return true;
        }
        let known = self.confirmation(node);
        let counts = |at: Now| at.mono >= since && now.longest_since(at) < REUSED_FOR;
        let is_confirmed = known.confirmed_at.is_some_and(counts);
        if !is_confirmed && !known.is_running && known.retry_at.is_none() {
            known.is_running = true;
            self.lookups.push_back(Lookup::Delegation(node));
        }
        is_confirmed
    }

    fn confirmation(&mut self, node: NodeId) -> &mut Confirmation {
        let all = &mut self.confirmations;
        let at = all.iter().position(|known| known.node == node);
        let at = at.unwrap_or_else(|| {
            all.push(Confirmation {
                node,
                confirmed_at: None,
                is_running: false,
                retry_at: None,
                backoff: PullRetries::default(),
            });
            all.len() - 1
        });
        &mut all[at]
    }

    pub(super) fn poll_lookup(&mut self) -> Option<Lookup> {
        self.lookups.pop_front()
    }

    pub(super) fn handle_found(
        &mut self,
        now: Now,
        lookup: Lookup,
        found: Found,
        rng: &mut Rng,
    ) -> Option<Finding> {
        let targets = match (lookup, found) {
            (Lookup::Delegation(node), found) => {
                return self.handle_delegation(now, node, &found, rng);
            }
            (Lookup::Directory, Ok(records)) if let Some(key) = org_key(&records) => {
                self.org_key = Some(key);
                self.lookups.push_back(Lookup::Advertisements(key));
                return Some(Finding::Directory);
            }
            (Lookup::Advertisements(_), Ok(records)) => self.handle_advertisements(now, &records),
            _ => Vec::new(),
        };
        self.is_searching = false;
        Some(Finding::Targets(targets))
    }

    fn handle_advertisements(&mut self, now: Now, records: &[Record]) -> Vec<Advertised> {
        let valid: Vec<_> = records
            .iter()
            .filter(|record| record.check_time(now.wall).is_ok())
            .map(|record| Advertised {
                node: record.signer_node(),
                version: record.version(),
            })
            .collect();
        if valid.is_empty() {
            // The organisation may have a new key.
            (self.org_key, self.found_at) = (None, None);
        } else {
            (self.advertised, self.found_at) = (valid.clone(), Some(now));
            self.confirmations
                .retain(|known| known.is_running || valid.iter().any(|it| it.node == known.node));
        }
        valid
    }

    fn handle_delegation(
        &mut self,
        now: Now,
        node: NodeId,
        found: &Found,
        rng: &mut Rng,
    ) -> Option<Finding> {
        let known = self.confirmation(node);
        known.is_running = false;
        match found {
            Ok(records) if records.iter().any(delegates_distributor) => {
                (known.confirmed_at, known.backoff) = (Some(now), PullRetries::default());
                self.org_key = org_key(records);
                None
            }
            Ok(_) | Err(RecordError::Denied(_) | RecordError::NoRealmKey) => {
                known.confirmed_at = None;
                Some(Finding::Denied(node))
            }
            Err(_) => {
                known.retry_at = Some(known.backoff.next(now.mono, LONGEST_RETRY, rng));
                None
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let confirmations = self.confirmations.iter();
        confirmations.filter_map(|known| known.retry_at).min()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        for known in &mut self.confirmations {
            known.retry_at.take_if(|at| *at <= now);
        }
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(&*self.advertised) + size_of_val(&*self.confirmations)
    }
}

/// The earlier searches on which a pull may rely.
#[derive(Clone, Copy, Debug)]
pub(super) enum Trust {
    Any,
    Recent,
    None,
}

fn org_key(records: &[Record]) -> Option<KeyId> {
    records.iter().find_map(Record::org_key)
}

fn delegates_distributor(record: &Record) -> bool {
    matches!(record.statement(), Statement::Delegation { distributor, .. } if *distributor)
}
