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

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::types::KEY_LIFE;
use crate::call::{CallContext, CallKey, MessageId, ReplyKey, Suite};
use crate::collections::btree::{BTreeMap, TreeSet};
use crate::{Entropy, Instant, NodeId};

/// The most messages that one generation of keys answers.
const MAX_REQUESTS: usize = 32 * 1024;

#[derive(Debug)]
struct Generation {
    keys: BTreeMap<Suite, CallKey>,
    seen: TreeSet<(NodeId, MessageId)>,
    created: Instant,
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
        for Generation { keys, seen, .. } in &mut self.0 {
            if let Some(key) = keys.get(&suite).filter(|key| key.id() == *key_id)
                && seen.len() < MAX_REQUESTS
            {
                let opened = key.open(context, enc, ct).ok_or(OpenFailure::Invalid)?;
                seen.insert((context.caller, *context.id));
                return Ok(opened);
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
            .map(|held| 8192 * held.keys.len() + 80 * held.seen.len())
            .sum()
    }
}
