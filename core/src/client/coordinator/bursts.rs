//! Enlarges the buffers of a subscription whose messages may have to wait for a membership lookup
//! or a decryption key, so that their release does not overflow its queue.
//!
//! The lookup's result or the key arrives behind the messages that the station has already sent.
//! The link cannot pause meanwhile, so a whole burst waits and is then released at once.

use super::Client;
use crate::Subscribe;

/// The extra queue capacity for the facts that one pulled key releases.
const QUEUED_PER_KEY: usize = 32_768;

impl Client {
    /// The number of facts that one lookup or one key can release to the subscription at once, or
    /// `None` if its facts wait for neither.
    pub(super) fn largest_burst(&self, request: &Subscribe) -> Option<usize> {
        // A reader that withholds credit holds whole bursts for the driver's resolver too.
        let resolves = request.sources.needs_lookups()
            && (self.realm_key(request.realm).is_some() || request.withholds_credit());
        let pulls = match request.group {
            Some(group) => self.groups.pulls_keys(group),
            None => !request.withholds_credit() && self.groups.pulls_keys_in(&request.realm),
        };
        let per_verdict = resolves.then_some(self.config.limits.sources.held_per_key as usize);
        per_verdict.max(pulls.then_some(QUEUED_PER_KEY))
    }

    /// Makes room for `burst` facts in the queue, unless the application has chosen its capacity.
    pub(super) fn enlarge_default_queue(&self, request: &mut Subscribe, burst: usize) {
        // A pausing stream leaves the burst in its lanes. A longer queue would exhaust `held_bytes`
        // before it pauses.
        if !request.withholds_credit() {
            let limits = &self.config.limits;
            let capacity = limits.queue_capacity + burst.min(limits.facts_per_share());
            request.queue_capacity.get_or_insert(capacity);
        }
    }
}
