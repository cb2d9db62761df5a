//! Seals the requests of a caller that has no client.

use alloc::vec::Vec;

use super::entropy;
use crate::call::{CallContext, Message, ReplyKey, SharedSealer, Suite, seal_single};

/// Returns the payload of a request in the shared or the single form, and the key of its reply.
/// Returns `None` if `key` is not a public key of its suite.
pub fn seal_request(
    key: (Suite, &[u8]),
    context: &CallContext<'_>,
    body: &[u8],
    is_shared: bool,
) -> Option<(Vec<u8>, ReplyKey)> {
    let entropy = &mut entropy(1);
    let sealed = match is_shared {
        true => SharedSealer::new(key, context, entropy)?.seal(context, body, entropy),
        false => seal_single(key, context, body, entropy),
    }?;
    let request = Message::Request {
        id: context.id,
        suite: key.0,
        key_id: &sealed.key_id,
        procedure: context.procedure,
        enc: &sealed.enc,
        ct: &sealed.ct,
    };
    Some((request.encode(), sealed.reply_key))
}
