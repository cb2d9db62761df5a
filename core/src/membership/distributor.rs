//! The key service of an organisation: hands out the keys of its sealed (encrypted) groups of
//! topics, to the nodes that are entitled to them.
//!
//! The distributor runs inside a [`Client`](crate::Client), so every driver can host one. See
//! [`Client::start_distributor`](crate::Client::start_distributor). It checks a member's grant (its
//! signed entitlement) and looks up its membership on every pull (request for keys). Any failure
//! refuses the pull. For the holder of a [pass](crate::pass), a short-lived permission to read, it
//! checks the member that signed the pass.
//!
//! It draws each key at random, unless it has a [`DistributorSecret`] to derive the keys from.
//!
//! A pull takes two steps. The distributor first checks the grant, which needs no lookup. Its
//! client then looks up the membership, and the distributor selects the keys. If the driver stores
//! the keys, an answer waits until its random keys are stored, so that a restart loses no key that
//! has sealed a publication. A refused member gets the reason, and [`DistributorStatus`] counts the
//! pulls by their outcome.

mod authority;
mod config;
mod derived;
mod keys;
mod pull;
mod ranges;
mod secret;
mod storage;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use zeroize::Zeroizing;

use self::authority::Authority;
pub use self::config::{DistributorConfig, Restriction};
use self::derived::{Access, DerivedKeys};
use self::keys::GroupKeys;
pub use self::pull::Pull;
use self::pull::parts_of_range;
pub(crate) use self::pull::{Procedure, RANGE_PERIODS, org_of};
use self::ranges::Ranges;
pub use self::secret::DistributorSecret;
pub(crate) use self::storage::Answer;
pub use self::storage::KeySnapshot;
use self::storage::{Secret, Storage};
use crate::base::settled_clock::EXPIRY_HELD;
use crate::call::{CallError, RequestId, ServiceId};
use crate::code::{DiagnosticCode, SealPolicy, UnopenedReason};
use crate::crypto::Profile;
use crate::grant::{Capability, Grant, split_token};
use crate::keyring::{KeyPeriod, KeySelector, Terms, write_answer_with};
use crate::pass::Pass;
use crate::record::{Found, Query, Record, RecordError};
use crate::{ConfigError, Duration, Entropy, KeyId, NodeId, Now};

/// The refusal of a pull that is malformed or names another organisation.
const UNKNOWN_GROUP: &str = "unknown_group";
/// Holds the fixed part of any answer. A growing buffer would leave copies of the keys.
const ANSWER_CAPACITY: usize = 1024;
/// Holds one period of an answer.
const PERIOD_CAPACITY: usize = 128;
/// The reason of the diagnostic which says that the limit on keys has removed some early.
const KEYS_EVICTED: &str = "kept_keys";

/// A snapshot of a distributor.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DistributorStatus {
    /// Whether members can find and call the distributor.
    pub ready: Result<(), NotReady>,
    /// The number of groups that have random keys.
    pub groups: usize,
    /// The number of random keys in memory.
    pub keys: usize,
    /// The number of secrets. See [`DistributorConfig::secrets`].
    pub secrets: usize,
    /// Whether the stored keys are from a run with a secret, although this run has none. It then
    /// draws random keys, and cannot serve those of that run.
    pub has_lost_secret: bool,
    /// Whether the clock fell back by a third of a rotation after it had served a derived key.
    /// Members may then hold keys of the future. A new first secret ends that.
    pub clock_fell_back: bool,
    /// How long a key stays after its period. See [`DistributorConfig::keep_keys`].
    pub keep_keys: Duration,
    /// The number of removed nodes.
    pub removed: usize,
    /// All pulls by outcome: `admitted`, `would_refuse` or the reason for the refusal.
    pub pulls: BTreeMap<&'static str, u64>,
    /// The same counts for each restricted prefix.
    pub restricted: BTreeMap<String, BTreeMap<&'static str, u64>>,
}

/// Why members may not reach a distributor. It keeps trying by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NotReady {
    /// The distributor waits for the first answers of its stations.
    Starting,
    /// The lookup of its delegation failed, or the node is not delegated as a distributor.
    Delegation(RecordError),
    /// No station stored its advertisement.
    Advertisement(RecordError),
    /// No station passes calls to it.
    Calls(CallError),
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting => f.write_str("waiting for the stations"),
            Self::Delegation(error) => write!(f, "no delegation as a distributor: {error}"),
            Self::Advertisement(error) => write!(f, "the advertisement was not stored: {error}"),
            Self::Calls(error) => write!(f, "cannot receive calls: {error}"),
        }
    }
}

impl core::error::Error for NotReady {}

/// The result of a successful check of a caller's grants.
struct Permission {
    /// The outcome to count if the pull succeeds.
    outcome: &'static str,
    /// Whether the caller may have the derived keys of a restricted group.
    has_realm_grant: bool,
}

/// A pull with a sufficient grant. It waits for the lookup of the caller's membership.
#[derive(Clone, Debug)]
pub(crate) struct AuthorizedPull {
    caller: NodeId,
    /// With a pass, the grant and the membership are those of its inviter.
    pass: Option<Box<Pass>>,
    procedure: Procedure,
    which: KeySelector,
    prefix: String,
    /// Whether the caller may have the derived keys of a restricted group.
    has_realm_grant: bool,
    /// The outcome to count if the pull succeeds.
    outcome: &'static str,
}

#[derive(Debug)]
pub(crate) struct Distributor {
    pub(crate) config: DistributorConfig,
    pub(crate) authority: Authority,
    profile: Profile,
    realm_key: KeyId,
    keys: GroupKeys,
    derived: DerivedKeys,
    ranges: Ranges,
    /// Whether the run that stored the keys had a secret.
    had_secret: bool,
    /// Whether the last sweep spared expired keys because the wall clock may be wrong.
    are_keys_held: bool,
    /// `None` if the keys exist only in memory.
    storage: Option<Storage>,
    pulls: BTreeMap<&'static str, u64>,
    restricted_pulls: BTreeMap<String, BTreeMap<&'static str, u64>>,
}

impl Distributor {
    pub(crate) fn new(
        now: Now,
        mut config: DistributorConfig,
        profile: Profile,
        realm_key: KeyId,
    ) -> Result<Self, ConfigError> {
        config.check()?;
        let mut derived = DerivedKeys::new(now, config.realm);
        derived.set_secrets(core::mem::take(&mut config.secrets))?;
        let restricted = config.restricted.keys();
        let mut keys = GroupKeys::new(now, config.rotation.as_millis() as u64, config.max_groups);
        keys.keep_for(config.keep_keys.unwrap_or_default());
        Ok(Self {
            authority: Authority::new(now.mono),
            profile,
            realm_key,
            keys,
            derived,
            had_secret: false,
            ranges: Ranges::default(),
            are_keys_held: false,
            storage: None,
            pulls: BTreeMap::new(),
            restricted_pulls: restricted
                .map(|prefix| (prefix.clone(), BTreeMap::new()))
                .collect(),
            config,
        })
    }

    /// Takes over the keys of an earlier run, and hands out only stored keys from now on.
    pub(crate) fn use_store(&mut self, now: Now, stored: Option<&[u8]>) -> Result<(), ConfigError> {
        if stored.is_none() && self.config.keep_keys.is_none() {
            return Err(ConfigError {
                setting: "keep_keys",
                must: "set at the first start, to the time for which the stations keep facts",
            });
        }
        self.storage = Some(Storage::default());
        let owns = |prefix: &str| self.config.owns(prefix);
        let restore = |bytes| self.keys.restore(now, bytes, self.config.realm, owns);
        let notes = stored.map_or(Some(None), restore).ok_or(ConfigError {
            setting: "stored",
            must: "a whole snapshot of this realm and organisation",
        })?;
        if let Some(notes) = notes {
            self.had_secret = true;
            self.derived.restore(now, notes);
        }
        // The snapshot says how long keys are kept. Only an explicit setting overrides that, so
        // that a start without the setting erases no history.
        if let Some(time) = self.config.keep_keys {
            self.keys.keep_for(time);
            // A first snapshot is due even without a key, so that the next run has this setting.
            if stored.is_none() {
                self.keys.mark_changed();
            }
        }
        Ok(())
    }

    pub(crate) fn set_secrets(
        &mut self,
        now: Now,
        secrets: Vec<DistributorSecret>,
    ) -> Result<(), ConfigError> {
        if self.derived.set_secrets(secrets)? {
            self.authority.announce_change(now.mono);
        }
        Ok(())
    }

    /// Whether it serves [`Procedure::History`].
    pub(crate) fn keeps_history(&self) -> bool {
        self.keys.history_ms().is_some()
    }

    /// Returns the keys if they have changed since the last stored snapshot.
    pub(crate) fn unstored_keys(&self, service: ServiceId) -> Option<KeySnapshot> {
        // The second term grows only once there is a secret, and so after the last random key.
        let revision = self.keys.revision() + self.derived.revision();
        let notes = self.derived.notes().map(|notes| (&*self.config.org, notes));
        (!self.storage.as_ref()?.has(revision)).then(|| KeySnapshot {
            service,
            revision,
            bytes: self.keys.encode(self.config.realm, notes),
        })
    }

    /// Returns the answers that have waited for this snapshot.
    pub(crate) fn handle_stored(&mut self, snapshot: &KeySnapshot) -> Vec<(RequestId, Answer)> {
        let storage = self.storage.as_mut();
        storage.map_or_else(Vec::new, |storage| storage.handle_stored(snapshot.revision))
    }

    /// Runs the checks that need no lookup. Returns the lookup to make, or the text of the refusal.
    pub(crate) fn handle_pull(
        &mut self,
        now: Now,
        (procedure, caller): (Procedure, NodeId),
        body: &[u8],
    ) -> Result<(Query, AuthorizedPull), &'static str> {
        let Some(pull) = Pull::decode(body).filter(|pull| self.config.owns(pull.prefix)) else {
            return Err(self.count("", UNKNOWN_GROUP));
        };
        let realm = self.config.realm;
        let is_own = |pass: &Pass| (pass.contents().node, pass.contents().realm) == (caller, realm);
        let (pass, token) = match Pass::of_token(self.profile, pull.token) {
            Some((pass, grants)) if is_own(&pass) => (Some(Box::new(pass)), grants),
            _ => (None, pull.token),
        };
        let (member, query) = match pass.as_deref().map(Pass::inviter) {
            Some(inviter) => (inviter, Query::Term(realm, inviter)),
            None => (caller, Query::Member(realm, caller)),
        };
        let Permission {
            outcome,
            has_realm_grant,
        } = self
            .check_access(now, member, &Pull { token, ..pull })
            .map_err(|reason| self.count(pull.prefix, reason.text()))?;
        let (which, prefix) = (pull.which, pull.prefix.into());
        let pull = AuthorizedPull {
            caller,
            pass,
            procedure,
            which,
            prefix,
            has_realm_grant,
            outcome,
        };
        Ok((query, pull))
    }

    /// Checks that the grants in the pull's token entitle `caller` to the group's keys.
    fn check_access(
        &self,
        now: Now,
        caller: NodeId,
        pull: &Pull<'_>,
    ) -> Result<Permission, UnopenedReason> {
        let org_key = self
            .authority
            .org_key(now)
            .ok_or(UnopenedReason::NoDistributor)?;
        let holds = |root, needed| {
            let verify = |bytes| match self.config.extends_grants {
                true => Grant::verify_extended(bytes, self.profile, now.wall).ok(),
                false => Grant::verify(bytes, self.profile, now.wall).ok(),
            };
            split_token(pull.token).filter_map(verify).any(|chain| {
                chain.root == root
                    && chain.grant.permits(self.config.realm, caller, needed)
                    && !chain
                        .delegators
                        .iter()
                        .any(|node| self.config.removed.contains(node))
            })
        };
        let (org, prefix) = (&*self.config.org, pull.prefix);
        let has_org_grant = || holds(org_key, Capability::GroupKeys { org });
        let has_realm_grant = || holds(self.realm_key, Capability::Subscribe { prefix });
        // An ordinary group may have been restricted in the period that a pull names.
        let names_derived = pull.which != KeySelector::Current && self.derived.secrets() > 0;
        match self.config.restriction(prefix) {
            None if has_org_grant() => Ok(Permission {
                outcome: "admitted",
                has_realm_grant: names_derived && has_realm_grant(),
            }),
            Some(_) if has_realm_grant() => Ok(Permission {
                outcome: "admitted",
                has_realm_grant: true,
            }),
            Some((_, Restriction::Counting)) if has_org_grant() => Ok(Permission {
                outcome: "would_refuse",
                has_realm_grant: false,
            }),
            _ => Err(UnopenedReason::NotAuthorized),
        }
    }

    /// Completes a pull after the lookup of its membership. Returns the encoded answer, or the text
    /// of the refusal. `Ok(None)` means that the answer waits until its keys are stored, and
    /// `handle_stored` returns it then.
    pub(crate) fn handle_membership(
        &mut self,
        now: Now,
        request: RequestId,
        pull: &AuthorizedPull,
        membership: Found,
        entropy: &mut Entropy,
    ) -> Result<Option<Answer>, &'static str> {
        use UnopenedReason::{MembershipUnknown, NoDistributor, NotAMember};
        let prefix = &pull.prefix;
        let member = pull
            .pass
            .as_ref()
            .map_or(pull.caller, |pass| pass.inviter());
        let periods = match membership {
            // Checked this late so that a removal also stops the pulls in progress.
            _ if self.config.removed.contains(&pull.caller) => Err(NotAMember),
            Err(RecordError::Denied(_)) => Err(NotAMember),
            Err(_) => {
                self.authority.check_soon(now.mono);
                Err(MembershipUnknown)
            }
            Ok(_) if self.config.listing.lacks(member) => Err(NotAMember),
            Ok(found) => match &pull.pass {
                Some(pass) => self.periods_of_holder(now, pull, (pass, &found), entropy),
                None => self.periods(now, pull, entropy),
            },
        };
        let mut periods = periods.map_err(|reason| self.count(prefix, reason.text()))?;
        if let (Procedure::History, KeySelector::One(id)) = (pull.procedure, pull.which) {
            self.ranges
                .narrow(now.mono, (pull.caller, id), &mut periods);
        }
        let answer = Answer {
            whole: self.encode_answer(prefix, &periods),
            parts: parts_of_range(&periods, pull.which)
                .map(|part| self.encode_answer(prefix, part))
                .collect(),
        };
        let revision = self.keys.revision_of(prefix, &periods);
        let answer = match &mut self.storage {
            Some(storage) if !storage.has(revision) => {
                let deferred = storage.defer(revision, request, answer);
                deferred.ok_or_else(|| self.count(prefix, NoDistributor.text()))?;
                None
            }
            _ => Some(answer),
        };
        self.count(prefix, pull.outcome);
        Ok(answer)
    }

    /// Selects the keys for the holder of a pass. `found` has the inviter's term and member record,
    /// if both exist.
    fn periods_of_holder(
        &mut self,
        now: Now,
        pull: &AuthorizedPull,
        (pass, found): (&Pass, &[Record]),
        entropy: &mut Entropy,
    ) -> Result<Vec<KeyPeriod>, UnopenedReason> {
        let inviter = match found {
            _ if self.config.removed.contains(&pass.inviter()) => None,
            [term, member] => pass.authority(now.wall, term, member),
            // The lookup also returns a member record alone if the request for the term has failed,
            // so this does not prove that there is no term.
            [only] if only.term().is_none() => return Err(UnopenedReason::MembershipUnknown),
            _ => None,
        };
        if inviter.ok_or(UnopenedReason::NotAMember)?.group() != pull.prefix {
            return Err(UnopenedReason::NotAuthorized);
        }
        // An inviter's clock that is ahead must not withhold the current key.
        let since = pass.contents().since.map(|since| since.min(now.wall));
        let is_allowed = |period: &KeyPeriod| since < Some(period.publish_until);
        let is_asked = |period: &KeyPeriod| pull.which == KeySelector::One(*period.key().id());
        let mut periods = self.periods(now, pull, entropy)?;
        if periods.iter().any(|it| is_asked(it) && !is_allowed(it)) {
            return Err(UnopenedReason::PeriodExpired);
        }
        periods.retain(is_allowed);
        Ok(periods)
    }

    /// Selects the keys that a pull asks for. With a secret, the current key is always derived, but
    /// a pull by id still finds the random keys from before the secret.
    fn periods(
        &mut self,
        now: Now,
        pull: &AuthorizedPull,
        entropy: &mut Entropy,
    ) -> Result<Vec<KeyPeriod>, UnopenedReason> {
        let prefix = &*pull.prefix;
        let restriction = self.config.restriction(prefix);
        let access = Access {
            prefix,
            is_restricted: matches!(restriction, Some((_, Restriction::Refusing))),
            has_realm_grant: pull.has_realm_grant,
        };
        let KeySelector::One(id) = pull.which else {
            let derived = self.derived.current(now, access);
            let periods = derived.or_else(|| self.keys.current(now, prefix, pull.caller, entropy));
            return periods.ok_or(UnopenedReason::NoDistributor);
        };
        let random = match pull.procedure {
            Procedure::Keys => self.keys.by_id(now, prefix, id).map(|key| [key].into()),
            Procedure::History => self.keys.range(now, prefix, id),
        };
        match random {
            Err(UnopenedReason::UnknownPeriod) => {
                let (request, keep_ms) = ((pull.procedure, id), self.keys.keep_ms());
                self.derived.by_id(now, access, request, keep_ms)
            }
            known => known,
        }
    }

    fn encode_answer(&self, prefix: &str, periods: &[KeyPeriod]) -> Secret {
        let restriction = self.config.restriction(prefix);
        let policy = restriction.map_or(self.config.policy, |_| SealPolicy::Required);
        let restricted = self.config.refusing_below(prefix);
        let terms = Terms {
            keeps_ms: self.keys.history_ms(),
            extends: self.config.extends_grants,
        };
        let capacity = ANSWER_CAPACITY
            + PERIOD_CAPACITY * periods.len()
            + config::encoded_len(restricted.iter().copied());
        let mut answer = Zeroizing::new(Vec::with_capacity(capacity));
        write_answer_with(policy, prefix, periods, (terms, &restricted), &mut *answer);
        answer
    }

    /// Counts an outcome and returns it.
    fn count(&mut self, prefix: &str, outcome: &'static str) -> &'static str {
        *self.pulls.entry(outcome).or_default() += 1;
        if let Some((restricted, _)) = self.config.restriction(prefix)
            && let Some(counts) = self.restricted_pulls.get_mut(restricted)
        {
            *counts.entry(outcome).or_default() += 1;
        }
        outcome
    }

    /// If a renewal is due, wipes expired keys. Then returns the lookup of this node's delegation,
    /// and what the operator must know about the keys.
    pub(crate) fn handle_timeout(
        &mut self,
        now: Now,
        node: NodeId,
    ) -> Option<(Query, Option<(DiagnosticCode, &'static str)>)> {
        self.authority.handle_timeout(now.mono).then_some(())?;
        self.derived.handle_timeout(now);
        self.ranges.sweep(now.mono);
        let has_evicted = self.keys.sweep(now);
        let were_held = core::mem::replace(&mut self.are_keys_held, self.keys.are_held(now));
        let warning = match self.are_keys_held && !were_held {
            true => Some((DiagnosticCode::ClockJumped, EXPIRY_HELD)),
            false => has_evicted.then_some((DiagnosticCode::NearLimit, KEYS_EVICTED)),
        };
        let (realm, org) = (self.config.realm, self.config.org.clone());
        Some((Query::Delegate(realm, org, node), warning))
    }

    pub(crate) fn status(&self, now: Now) -> DistributorStatus {
        DistributorStatus {
            ready: self.authority.readiness(now),
            groups: self.keys.len(),
            keys: self.keys.keys(),
            secrets: self.derived.secrets(),
            has_lost_secret: self.had_secret && self.derived.secrets() == 0,
            clock_fell_back: self.derived.has_clock_fallen_back(now),
            keep_keys: self.keys.kept_for(),
            removed: self.config.removed.len(),
            pulls: self.pulls.clone(),
            restricted: self.restricted_pulls.clone(),
        }
    }
}
