//! Calls that inspect and pin the realms of a station.

use alloc::string::String;
use alloc::vec::Vec;

use super::Station;
use crate::RealmId;
use crate::wire::Position;

/// An open realm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RealmInfo {
    /// The id of the realm.
    pub id: RealmId,
    /// Whether the realm stays open without subscriptions.
    pub pinned: bool,
    /// The current run and offset. They have no meaning on a backbone.
    pub position: Position,
    /// The number of distinct filters, including lingering ones.
    pub filters: usize,
    /// The number of topics with a ring.
    pub topics: usize,
}

/// A topic that has a ring, or a filter that is subscribed or lingers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicInfo {
    /// The topic or filter.
    pub name: String,
    /// The subscriptions at this station that match the topic, or that have this wildcard filter.
    pub subscribers: usize,
    /// The publications appended since the topic's ring was created. 0 without a ring.
    /// On a backbone, those that have matched the oldest subscription to this filter.
    pub published: u64,
    /// The publications in the ring.
    pub retained: usize,
    /// The publications that the slowest subscriber has not been sent.
    pub lag: u64,
}

impl Station {
    /// Pins a realm until the station stops. An open realm keeps its run and its subscriptions.
    ///
    /// Pinned realms have no limit, so pin only realms that the operator has chosen.
    pub fn pin_realm(&mut self, realm: RealmId) {
        self.realms.pin(realm, &mut self.entropy);
    }

    /// Lists the open realms, sorted by id.
    pub fn realms(&self) -> Vec<RealmInfo> {
        self.realms.ids().filter_map(|id| self.realm(id)).collect()
    }

    /// Looks up an open realm.
    pub fn realm(&self, realm: RealmId) -> Option<RealmInfo> {
        self.realms.info(realm)
    }

    /// Lists the topics and filters of a realm at this station, sorted by name.
    ///
    /// Peers claim topics by hash, so their topics are not included.
    pub fn topics(&self, realm: RealmId) -> Vec<TopicInfo> {
        let mut topics = self.realms.list_topics(realm);
        for info in &mut topics {
            if let Some(log) = self
                .realms
                .topic(&realm, &info.name)
                .and_then(|topic| self.logs.get(topic))
            {
                log.describe(info);
            }
        }
        self.backbone.describe(&realm, &mut topics);
        topics
    }
}
