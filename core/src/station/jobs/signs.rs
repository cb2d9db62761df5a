//! Remembers the topics for which a station's answers have shown a sender that there is a worker.
//!
//! After such a *sign*, the sender resends a job that finds no worker for `GRACE`, as during a
//! deploy. Such a job is no dead letter yet, and no reason for a warning. Beyond `MAX_TOPICS` for a
//! link, the table forgets an arbitrary one, whose jobs then count as dead letters earlier.

use super::Topic;
use crate::LinkId;
use crate::base::time::{Duration, Instant};
use crate::collections::btree::BTreeMap;

const GRACE: Duration = Duration::from_secs(10);
const MAX_TOPICS: usize = 16;

/// Each topic has the end of its grace, once a job has found no worker.
#[derive(Debug, Default)]
pub(in crate::station) struct Signs(BTreeMap<LinkId, BTreeMap<Topic, Option<Instant>>>);

impl Signs {
    pub(in crate::station) fn record(&mut self, link: LinkId, topic: Topic) {
        let topics = self.0.entry(link).or_default();
        if topics.len() >= MAX_TOPICS && !topics.contains_key(&topic) {
            topics.pop_first();
        }
        topics.insert(topic, None);
    }

    /// Records that a job has found no worker, and returns whether its sender will resend it.
    pub(in crate::station) fn excuse(&mut self, now: Instant, link: LinkId, topic: &Topic) -> bool {
        let sign = self.0.get_mut(&link).and_then(|it| it.get_mut(topic));
        sign.is_some_and(|end| now < *end.get_or_insert(now.saturating_add(GRACE)))
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.0.remove(&link);
    }

    pub(super) fn memory(&self) -> usize {
        self.0.values().map(|topics| topics.len() * 384).sum()
    }
}
