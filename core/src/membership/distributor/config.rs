//! The settings of a distributor, the service that gives members the keys of their encrypted
//! topics, and their validation.
//!
//! With them, an operator decides how keys are made, how often they rotate, how long they are kept,
//! and who may have them.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::panic::{RefUnwindSafe, UnwindSafe};

use super::pull::org_of;
use super::secret::{DistributorSecret, rotation_ms};
use crate::code::SealPolicy;
use crate::collections::btree::BTreeMap;
use crate::topic::is_under;
use crate::{ConfigError, Duration, NodeId, RealmId, topic};

/// The most groups with random keys, whether they are in use or not.
pub(super) const MAX_GROUPS: usize = 1 << 16;
/// The most bytes of restricted prefixes in one answer, which is half the body of a reply.
const MAX_LISTED_BYTES: usize = 32 << 10;

/// How a restricted group treats a member that has only the organisation's grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Restriction {
    /// The member gets the keys, and its pull counts as `would_refuse`.
    Counting,
    /// The member is refused as `not_authorized`. The publishers of wider groups refuse the topics
    /// under the prefix.
    Refusing,
}

/// The settings for [`Client::start_distributor`](crate::Client::start_distributor).
#[derive(Clone, Debug)]
pub struct DistributorConfig {
    pub(crate) realm: RealmId,
    pub(crate) org: String,
    pub(super) rotation: Duration,
    pub(super) policy: SealPolicy,
    pub(super) max_groups: usize,
    pub(super) keep_keys: Option<Duration>,
    pub(super) extends_grants: bool,
    pub(super) restricted: BTreeMap<String, Restriction>,
    pub(crate) removed: BTreeSet<NodeId>,
    pub(super) listing: Listing,
    pub(super) secrets: Vec<DistributorSecret>,
}

/// The operator's own knowledge of who is a member, if the distributor has that.
#[derive(Clone, Default)]
pub(super) struct Listing(Option<Arc<dyn Fn(NodeId) -> bool + Send + Sync>>);

impl Listing {
    pub(super) fn lacks(&self, node: NodeId) -> bool {
        self.0.as_ref().is_some_and(|is_listed| !is_listed(node))
    }
}

impl fmt::Debug for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Listing").field(&self.0.is_some()).finish()
    }
}

// The function only answers a question, and the settings have always had these traits.
impl UnwindSafe for Listing {}
impl RefUnwindSafe for Listing {}

impl DistributorConfig {
    /// Serves the groups of `realm` whose prefix has `org` as its second segment.
    pub fn new(realm: RealmId, org: impl Into<String>) -> Self {
        Self {
            realm,
            org: org.into(),
            rotation: Duration::from_secs(15 * 60),
            policy: SealPolicy::Required,
            max_groups: 1024,
            keep_keys: None,
            extends_grants: false,
            restricted: BTreeMap::new(),
            removed: BTreeSet::new(),
            listing: Listing::default(),
            secrets: Vec::new(),
        }
    }

    /// Derives the keys from these secrets, instead of drawing them at random. Distributors with
    /// the same secrets and restrictions agree on every key. Default: none.
    ///
    /// The first secret seals, and all of them open, as do the random keys in a store.
    #[must_use]
    pub fn secrets(mut self, secrets: Vec<DistributorSecret>) -> Self {
        self.secrets = secrets;
        self
    }

    /// Sets the length of a period with a random key, from 1 minute to 24 hours. Default: 15
    /// minutes. Each secret has a rotation of its own.
    #[must_use]
    pub fn rotation(mut self, rotation: Duration) -> Self {
        self.rotation = rotation;
        self
    }

    /// Sets the seal policy of unrestricted groups. Default: `Required`, which restricted groups
    /// always have.
    #[must_use]
    pub fn policy(mut self, policy: SealPolicy) -> Self {
        self.policy = policy;
        self
    }

    /// Sets the maximum number of groups in use, from 1 to 65,536. Default: 1024.
    ///
    /// The first pull for a prefix creates its group. One member may create a quarter of them. A
    /// group is in use until 70 minutes after its last period. Derived keys need no such limit.
    #[must_use]
    pub fn max_groups(mut self, groups: usize) -> Self {
        self.max_groups = groups;
        self
    }

    /// Keeps each key for this long after its period, so that members can open history of that age.
    /// `Duration::MAX` means for ever. A key always lasts 70 minutes.
    ///
    /// A distributor with a store needs this at its first start, because it cannot know how long
    /// the stations keep facts. Later starts default to the stored time. Without a store, the
    /// default is those 70 minutes.
    #[must_use]
    pub fn keep_keys(mut self, time: Duration) -> Self {
        self.keep_keys = Some(time);
        self
    }

    /// Lets an [extendable](crate::grant::Grant::is_extendable) grant count after its end, for as
    /// long as its holder is a member. Default: off.
    #[must_use]
    pub fn extend_grants(mut self, extends: bool) -> Self {
        self.extends_grants = extends;
        self
    }

    /// Requires the realm's grant for the groups under `prefix`. The longest prefix decides.
    #[must_use]
    pub fn restrict(mut self, prefix: impl Into<String>, restriction: Restriction) -> Self {
        self.restricted.insert(prefix.into(), restriction);
        self
    }

    /// Adds nodes that get no keys, whatever their grants and their membership.
    #[must_use]
    pub fn removed(mut self, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        self.removed.extend(nodes);
        self
    }

    /// Gives keys only to the members for which `is_listed` returns true, and to the holders of
    /// their passes. Default: to all that the stations show as members.
    ///
    /// Use it with stations that you do not trust, because those can hide a revocation that the
    /// operator's own list has lost. It is called for each pull of a member, and must not call the
    /// client.
    #[must_use]
    pub fn only_listed(
        mut self,
        is_listed: impl Fn(NodeId) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.listing = Listing(Some(Arc::new(is_listed)));
        self
    }

    /// Whether [`keep_keys`](Self::keep_keys) was called. This serves our own drivers, and is not
    /// part of the supported interface.
    #[doc(hidden)]
    pub fn has_keep_keys(&self) -> bool {
        self.keep_keys.is_some()
    }

    /// The longest restricted prefix that covers a group.
    pub(super) fn restriction(&self, group: &str) -> Option<(&String, &Restriction)> {
        self.restricted
            .iter()
            .rfind(|(prefix, _)| is_under(group, prefix))
    }

    /// The prefixes under which a group's keys must seal nothing. If they are too many for an
    /// answer, the group's own prefix stands for them.
    pub(super) fn refusing_below<'a>(&'a self, group: &'a str) -> Vec<&'a str> {
        let refusing = self.restricted.iter().filter_map(|(prefix, mode)| {
            let is_below = prefix != group && is_under(prefix, group);
            (is_below && *mode == Restriction::Refusing).then_some(prefix.as_str())
        });
        match encoded_len(refusing.clone()) <= MAX_LISTED_BYTES {
            true => refusing.collect(),
            false => [group].into(),
        }
    }

    pub(super) fn owns(&self, prefix: &str) -> bool {
        org_of(prefix) == Some(&self.org)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let (setting, must) = if !topic::is_topic_segment(&self.org) || self.org.len() > 255 {
            ("org", "one topic segment of at most 255 bytes")
        } else if let Err(error) = rotation_ms(self.rotation) {
            return Err(error);
        } else if !(1..=MAX_GROUPS).contains(&self.max_groups) {
            ("max_groups", "1 to 65536")
        } else if !self.restricted.keys().all(|prefix| self.owns(prefix)) {
            (
                "restrict",
                "a topic prefix whose second segment is the organisation",
            )
        } else {
            return Ok(());
        };
        Err(ConfigError { setting, must })
    }
}

/// The most bytes that these prefixes take as CBOR text.
pub(super) fn encoded_len<'a>(prefixes: impl Iterator<Item = &'a str>) -> usize {
    prefixes.map(|prefix| prefix.len() + 3).sum()
}
