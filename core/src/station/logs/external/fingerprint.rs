//! Short hashes that tell whether a filter may match one of many topics.
//!
//! If a filter matches a topic, the filter's fingerprint is among the topic's. A collision only
//! makes a station assume a match, so the hash (FNV-1a) needs no key.
//!
//! A station uses them for an external log, such as NATS JetStream, where the names would take too
//! much memory: for the topics in each block of its index, and for those that did not fit its table
//! of each topic's newest publication.

const BASIS: u32 = 0x811c_9dc5;
const PRIME: u32 = 0x0100_0193;

/// Returns the fingerprints of a topic: those of the empty text, of each prefix that ends in a
/// slash, and of the whole topic.
pub(super) fn of_topic(topic: &str) -> impl Iterator<Item = u32> {
    let prefixes = topic.split_inclusive('/').scan(BASIS, |hash, segment| {
        *hash = extend(*hash, segment);
        Some(*hash)
    });
    [BASIS].into_iter().chain(prefixes)
}

/// Returns the fingerprint that all topics of a valid filter have in common.
pub(super) fn of_filter(filter: &str) -> u32 {
    extend(BASIS, fixed_prefix(filter))
}

/// Returns the part of a filter before its first wildcard. Every matching topic starts with it.
pub(super) fn fixed_prefix(filter: &str) -> &str {
    filter.split_once('*').map_or(filter, |(prefix, _)| prefix)
}

fn extend(hash: u32, text: &str) -> u32 {
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(PRIME);
    text.bytes().fold(hash, step)
}
