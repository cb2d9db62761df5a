//! Finds the distributors (key services) of a member's organisation and confirms their authority,
//! so that the member takes encryption keys only from a node that may serve them.
//!
//! A *search* finds the advertisements that distributors store at the stations. They say whom to
//! call, but prove nothing, because the records that they carry may have been withdrawn. A
//! *confirmation* therefore looks up the directory, which names the organisation's key, and that
//! key's delegation to one distributor.
//!
//! The first search saves a round trip with a *guess*: beside the directory, it asks for the
//! advertisements under the key that has signed the member's grant. It uses them only if the
//! directory names that key. After a search, the stations announce the next change, so its result
//! holds until then, or until the client may have missed that announcement.
//!
//! The pulls (key requests) of a group share these results, so only one search runs at a time, and
//! one confirmation for each node. A failed search yields no targets. If the records deny a node,
//! `Finding::Denied` makes the pulls discard its replies. If a confirmation gets no answer,
//! `confirm` may repeat it after a backoff. A distributor that the application has *pinned* is
//! trusted without lookups.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::{replace, take};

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
    /// The same under a key that the directory has yet to confirm.
    Guess(KeyId),
    Delegation(NodeId),
}

impl Lookup {
    pub(crate) fn query(self, realm: RealmId, org: &str) -> Query {
        match self {
            Self::Directory => Query::Directory(realm, org.into()),
            Self::Advertisements(org_key) | Self::Guess(org_key) => {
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

/// How far the first search has come with its guess of the organisation's key.
#[derive(Debug, Default)]
enum Guess {
    /// There is no guess, or it is spent.
    #[default]
    None,
    Unused(KeyId),
    /// The directory has not answered yet. The advertisements may have arrived before it.
    Unconfirmed(KeyId, Option<Found>),
    /// The directory names the key, and the advertisements are under way.
    Confirmed,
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
    guess: Guess,
    /// All members try them in this order, so that they agree on the keys.
    advertised: Vec<Advertised>,
    /// When a search found `advertised`. `None` if the list is in doubt.
    found_at: Option<Now>,
    /// Whether the stations will announce any change since the last lookup of the advertisements
    /// began, and have announced none.
    awaits_announcement: bool,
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

    /// Whether another search would find the same distributors.
    pub(super) fn are_unchanged(&self) -> bool {
        self.awaits_announcement && self.found_at.is_some() && !self.is_searching
    }

    /// The change may be a new key of the organisation, so the next search begins with the
    /// directory.
    pub(super) fn handle_announcement(&mut self) {
        if take(&mut self.awaits_announcement) {
            self.org_key = None;
        }
    }

    pub(super) fn doubt_announcements(&mut self) {
        self.awaits_announcement = false;
    }

    pub(super) fn expect_org_key(&mut self, key: KeyId) {
        self.guess = Guess::Unused(key);
    }

    /// Starts a search, unless one is running.
    pub(super) fn search(&mut self) {
        if replace(&mut self.is_searching, true) {
            return;
        }
        let first = self
            .org_key
            .map_or(Lookup::Directory, Lookup::Advertisements);
        self.lookups.push_back(first);
        if let (Lookup::Directory, Guess::Unused(key)) = (first, take(&mut self.guess)) {
            self.guess = Guess::Unconfirmed(key, None);
            self.lookups.push_back(Lookup::Guess(key));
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
        let lookup = self.lookups.pop_front()?;
        self.awaits_announcement |= matches!(lookup, Lookup::Advertisements(_) | Lookup::Guess(_));
        Some(lookup)
    }

    pub(super) fn handle_found(
        &mut self,
        now: Now,
        lookup: Lookup,
        found: Found,
        rng: &mut Rng,
    ) -> Option<Finding> {
        match (lookup, &mut self.guess) {
            (Lookup::Delegation(node), _) => self.handle_delegation(now, node, &found, rng),
            (Lookup::Directory, _) => Some(self.handle_directory(now, found)),
            (Lookup::Advertisements(_), _) | (Lookup::Guess(_), Guess::Confirmed) => {
                Some(self.finish_search(now, found.ok()))
            }
            (Lookup::Guess(_), Guess::Unconfirmed(_, early)) => {
                *early = Some(found);
                None
            }
            // The guess was wrong, or its search has failed.
            (Lookup::Guess(_), _) => None,
        }
    }

    fn handle_directory(&mut self, now: Now, found: Found) -> Finding {
        let Some(key) = found.ok().and_then(|records| org_key(&records)) else {
            return self.finish_search(now, None);
        };
        self.org_key = Some(key);
        match take(&mut self.guess) {
            Guess::Unconfirmed(guess, early) if guess == key => match early {
                Some(found) => return self.finish_search(now, found.ok()),
                None => self.guess = Guess::Confirmed,
            },
            _ => self.lookups.push_back(Lookup::Advertisements(key)),
        }
        Finding::Directory
    }

    /// Ends the search with its advertisements, or with `None` if a lookup has failed.
    fn finish_search(&mut self, now: Now, records: Option<Vec<Record>>) -> Finding {
        let targets = (records.as_ref())
            .map_or_else(Vec::new, |records| self.handle_advertisements(now, records));
        // No station announces the moment at which this node's clock makes a record valid.
        self.awaits_announcement &= records.is_some_and(|all| all.len() == targets.len());
        (self.is_searching, self.guess) = (false, Guess::None);
        Finding::Targets(targets)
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
                let org_key = org_key(records);
                self.awaits_announcement &= replace(&mut self.org_key, org_key) == org_key;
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
