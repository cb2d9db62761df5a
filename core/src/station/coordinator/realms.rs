//! The methods with which an operator's program inspects a station's *realms* (namespaces of
//! topics): which are open, which topics they have, and how much disk they need. It can also pin a
//! realm.
//!
//! A realm is normally *open* only while it has a filter that is subscribed, or that lingers so
//! that its last subscriber can resume. A *pinned* realm stays open without one.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Station;
use crate::RealmId;
use crate::station::status::{RealmInfo, TopicInfo};

impl Station {
    /// Pins a realm until the station stops. An open realm keeps its run id and its subscriptions.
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

    /// The size at which a [kept](crate::StationConfig::keep) realm would hold its entries for
    /// their whole age, at the rate of the last hours. If it is kept for ever, its size in 30 days.
    /// `None` until the station knows that rate.
    ///
    /// While this exceeds the limit, the station reports `NearLimit` as `log_too_small` once a day.
    pub fn needed_bytes(&self, realm: RealmId) -> Option<u64> {
        let log = self.logs.kept.iter().find(|log| log.realm() == realm);
        log?.needed_bytes()
    }

    pub(crate) fn kept_filters(&self, realm: RealmId) -> &[Arc<str>] {
        let log = self.logs.kept.iter().find(|log| log.realm() == realm);
        log.map_or(&[], |log| log.kept_filters())
    }

    /// Lists the topics and filters of a realm at this station, sorted by name.
    ///
    /// Peers claim topics by hash, so their topics are not included.
    pub fn topics(&self, realm: RealmId) -> Vec<TopicInfo> {
        let mut topics = self.realms.list_topics(realm);
        if let Some(log) = self.logs.get(&realm) {
            log.describe(&realm, &self.realms, &mut topics);
        }
        topics
    }
}
