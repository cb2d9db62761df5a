//! The keys with which a node decrypts incoming calls, and the requests that it has seen.
//!
//! Several stations may deliver a copy of a request, and each could replay it later. The responder
//! must recognise those copies in bounded memory. A *generation* therefore holds one key for each
//! cipher suite together with the ids of its requests. Both are dropped at once, so a request whose
//! id is forgotten can no longer be decrypted.
//!
//! At most two generations exist. One stops decrypting after `MAX_REQUESTS` messages, and is
//! dropped after twice `KEY_LIFE` at the latest. A request for it then fails with `UnknownKey`, and
//! the responder answers with the current key so that the caller can try again.
//!
//! A generation also keeps the contexts that requests share. Every request brings what is needed to
//! derive its context again, so they are only a cache, and a hit passes the same checks as a miss.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::types::KEY_LIFE;
use crate::call::{CallContext, CallKey, MessageId, ReplyKey, SharedContext, Suite};
use crate::collections::btree::{BTreeMap, TreeSet};
use crate::{Entropy, Instant, NodeId};

/// The most messages that one generation of keys answers.
const MAX_REQUESTS: usize = 32 * 1024;
/// The most shared contexts of one generation.
const MAX_CONTEXTS: usize = 256;

#[derive(Debug)]
struct Generation {
    keys: BTreeMap<Suite, CallKey>,
    seen: TreeSet<(NodeId, MessageId)>,
    /// By the caller, the suite and the whole `enc`.
    contexts: BTreeMap<(NodeId, Suite, Vec<u8>), SharedContext>,
    created: Instant,
}

impl Generation {
    fn open(
        &mut self,
        (suite, key_id): (Suite, &[u8; 8]),
        context: &CallContext<'_>,
        enc: &[u8],
        ct: &[u8],
    ) -> Result<(Vec<u8>, ReplyKey), OpenFailure> {
        let key = self
            .keys
            .get(&suite)
            .filter(|_| self.seen.len() < MAX_REQUESTS);
        let opened = match key {
            Some(key) if key.id() == *key_id => key.open(context, enc, ct),
            Some(key) if key.shared_id() == *key_id => self.open_shared(suite, context, enc, ct),
            _ => return Err(OpenFailure::UnknownKey),
        };
        let opened = opened.ok_or(OpenFailure::Invalid)?;
        self.seen.insert((context.caller, *context.id));
        Ok(opened)
    }

    /// Keeps a new context only once it has opened a request.
    fn open_shared(
        &mut self,
        suite: Suite,
        context: &CallContext<'_>,
        enc: &[u8],
        ct: &[u8],
    ) -> Option<(Vec<u8>, ReplyKey)> {
        let name = (context.caller, suite, enc.to_vec());
        if let Some(shared) = self.contexts.get(&name) {
            return shared.open(context, ct);
        }
        let shared = self.keys.get(&suite)?.accept(context, enc)?;
        let opened = shared.open(context, ct)?;
        if self.contexts.len() >= MAX_CONTEXTS {
            self.contexts.pop_first();
        }
        self.contexts.insert(name, shared);
        Some(opened)
    }
}

pub(super) enum OpenFailure {
    /// The key is gone or used up, so the caller needs the current one.
    UnknownKey,
    Invalid,
}

/// The current generation, followed by the previous one.
#[derive(Debug, Default)]
pub(super) struct CallKeys(VecDeque<Generation>);

impl CallKeys {
    /// Returns a public key that has at least half of its life and half of its requests left.
    ///
    /// It remembers the message that asks, because each station delivers a copy of it.
    pub(super) fn hand_out(
        &mut self,
        now: Instant,
        message: (NodeId, MessageId),
        suite: Suite,
        entropy: &mut Entropy,
    ) -> &[u8] {
        if self.0.front().is_none_or(|newest| {
            now.saturating_since(newest.created) >= KEY_LIFE
                || newest.seen.len() >= MAX_REQUESTS / 2
        }) {
            self.0.truncate(1);
            self.0.push_front(Generation {
                keys: BTreeMap::new(),
                seen: TreeSet::new(),
                contexts: BTreeMap::new(),
                created: now,
            });
        }
        self.0[0].seen.insert(message);
        let derive = || CallKey::derive(suite, &Zeroizing::new(entropy.draw()));
        self.0[0].keys.entry(suite).or_insert_with(derive).public()
    }

    pub(super) fn has_seen(&self, caller: NodeId, id: &MessageId) -> bool {
        self.0.iter().any(|held| held.seen.contains(&(caller, *id)))
    }

    /// Decrypts a verified request and remembers it.
    pub(super) fn open(
        &mut self,
        (suite, key_id): (Suite, &[u8; 8]),
        context: &CallContext<'_>,
        enc: &[u8],
        ct: &[u8],
    ) -> Result<(Vec<u8>, ReplyKey), OpenFailure> {
        for generation in &mut self.0 {
            match generation.open((suite, key_id), context, enc, ct) {
                Err(OpenFailure::UnknownKey) => {}
                result => return result,
            }
        }
        Err(OpenFailure::UnknownKey)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        Some(self.0.back()?.created.saturating_add(2 * KEY_LIFE))
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        while self.poll_timeout().is_some_and(|at| at <= now) {
            self.0.pop_back();
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.0
            .iter()
            .map(|held| 8192 * held.keys.len() + 80 * held.seen.len() + 1536 * held.contexts.len())
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::{SealedRequest, SharedSealer};
    use crate::{RealmId, WallMs};

    const SUITE: Suite = Suite::X25519;

    struct Pair {
        keys: CallKeys,
        public: Vec<u8>,
        entropy: Entropy,
    }

    fn context(id: &MessageId) -> CallContext<'_> {
        CallContext {
            realm: RealmId::new([1; 32]),
            procedure: "open",
            caller: NodeId::new([2; 32]),
            target: NodeId::new([3; 32]),
            id,
            deadline: WallMs::new(4),
        }
    }

    impl Pair {
        fn new() -> Self {
            let (mut keys, mut entropy) = (CallKeys::default(), Entropy::from_os([5; 32]));
            let asked = (NodeId::new([2; 32]), [0xff; 16]);
            let public = (keys.hand_out(Instant::ORIGIN, asked, SUITE, &mut entropy)).to_vec();
            Self {
                keys,
                public,
                entropy,
            }
        }

        fn sealer(&mut self) -> SharedSealer {
            SharedSealer::new((SUITE, &self.public), &context(&[0; 16]), &mut self.entropy).unwrap()
        }

        /// Seals a request under one id, and opens it under another.
        fn open(&mut self, sealer: &SharedSealer, ids: [u128; 2]) -> Result<(), OpenFailure> {
            let [sealed_as, opened_as] = ids.map(u128::to_be_bytes);
            let sealed = sealer.seal(&context(&sealed_as), b"", &mut self.entropy);
            let SealedRequest {
                key_id, enc, ct, ..
            } = sealed.unwrap();
            (self
                .keys
                .open((SUITE, &key_id), &context(&opened_as), &enc, &ct))
            .map(drop)
        }

        fn contexts(&self) -> usize {
            self.keys.0[0].contexts.len()
        }
    }

    #[test]
    fn a_context_is_kept_only_once_it_has_opened_a_request() {
        let mut pair = Pair::new();
        let sealer = pair.sealer();
        let moved = pair.open(&sealer, [1, 2]);
        assert!(matches!(moved, Err(OpenFailure::Invalid)) && pair.contexts() == 0);
        for id in [1, 2] {
            assert!(pair.open(&sealer, [id; 2]).is_ok() && pair.contexts() == 1);
        }
    }

    #[test]
    fn a_full_cache_still_opens_the_requests_of_every_context() {
        let mut pair = Pair::new();
        let sealers = Vec::from_iter((0..MAX_CONTEXTS + 2).map(|_| pair.sealer()));
        for (id, sealer) in (0..).zip(sealers.iter().chain(&sealers)) {
            assert!(pair.open(sealer, [id; 2]).is_ok());
        }
        assert_eq!(pair.contexts(), MAX_CONTEXTS);
    }

    #[test]
    fn a_cached_context_ends_with_the_requests_of_its_key() {
        let mut pair = Pair::new();
        let sealer = pair.sealer();
        assert!(pair.open(&sealer, [1; 2]).is_ok());
        let seen = &mut pair.keys.0[0].seen;
        for id in seen.len()..MAX_REQUESTS {
            seen.insert((NodeId::new([9; 32]), (id as u128).to_be_bytes()));
        }
        let refused = pair.open(&sealer, [2; 2]);
        assert!(matches!(refused, Err(OpenFailure::UnknownKey)));
    }
}
