//! A caller's cache of its targets' public keys, each with the context that its requests share.
//!
//! A shared context opens every call that has used it, so it must not outlive the target's own key.
//! The whole cache therefore ends `KEY_LIFE` after its first entry. A target that does not know the
//! shared form answers it with the same key again, and then gets the single form under that key.

use alloc::vec::Vec;

use super::types::{KEY_LIFE, MAX_OPEN};
use crate::call::{self, CallContext, SealedRequest, SharedSealer, Suite};
use crate::collections::btree::BTreeMap;
use crate::{Entropy, Instant, NodeId};

#[derive(Debug)]
struct TargetKey {
    public: Vec<u8>,
    /// Begins with the first request in the shared form.
    shared: Option<SharedSealer>,
    needs_single: bool,
}

/// Seals a request in the shared form. A client that only pulls keys never names this code, so its
/// firmware lacks it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sharing(SealShared);

type SealShared =
    fn(&mut TargetKey, Suite, &CallContext<'_>, &[u8], &mut Entropy) -> Option<SealedRequest>;

impl Sharing {
    pub(super) fn new() -> Self {
        Self(|key, suite, context, body, entropy| {
            if key.shared.is_none() {
                key.shared = SharedSealer::new((suite, &key.public), context, entropy);
            }
            key.shared.as_ref()?.seal(context, body, entropy)
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct TargetKeys {
    keys: BTreeMap<(NodeId, Suite), TargetKey>,
    ends_at: Option<Instant>,
}

impl TargetKeys {
    pub(super) fn contains(&self, target: NodeId, suite: Suite) -> bool {
        self.keys.contains_key(&(target, suite))
    }

    /// Encrypts a request. Returns `None` if the key is absent or unusable, and then forgets it.
    pub(super) fn seal(
        &mut self,
        (suite, sharing): (Suite, Option<Sharing>),
        context: &CallContext<'_>,
        body: &[u8],
        entropy: &mut Entropy,
    ) -> Option<SealedRequest> {
        let key = self.keys.get_mut(&(context.target, suite))?;
        let sealed = match sharing.filter(|_| !key.needs_single) {
            Some(Sharing(seal)) => seal(key, suite, context, body, entropy),
            None => call::seal_single((suite, &key.public), context, body, entropy),
        };
        if sealed.is_none() {
            self.keys.remove(&(context.target, suite));
        }
        sealed
    }

    /// Records the key that a target has sent. A key that is already here keeps its context.
    pub(super) fn insert(
        &mut self,
        now: Instant,
        owner: (NodeId, Suite),
        public: &[u8],
        needs_single: bool,
    ) {
        if let Some(known) = self.keys.get_mut(&owner).filter(|it| it.public == public) {
            known.needs_single |= needs_single;
            return;
        }
        if self.keys.len() >= MAX_OPEN {
            self.keys.pop_first();
        }
        let key = TargetKey {
            public: public.to_vec(),
            shared: None,
            needs_single,
        };
        self.keys.insert(owner, key);
        self.ends_at
            .get_or_insert_with(|| now.saturating_add(KEY_LIFE));
    }

    pub(super) fn remove(&mut self, target: NodeId) {
        self.keys.retain(|(node, _), _| *node != target);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.ends_at
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.ends_at.is_some_and(|at| at <= now) {
            *self = Self::default();
        }
    }

    pub(super) fn memory(&self) -> usize {
        // A context is about as large as its key.
        let copies = |key: &TargetKey| 1 + usize::from(key.shared.is_some());
        let each = self.keys.values();
        each.map(|key| copies(key) * (256 + key.public.len())).sum()
    }
}
