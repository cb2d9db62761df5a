//! Lets an application treat several publications as one set, to cancel them together or to tell
//! subscribers when the set starts and completes (WIRE.md section 7.1).
//!
//! The application makes those publications under one *publisher handle*, whose state is here. It
//! counts the publications that have no outcome yet, and builds the two *announcements* of the
//! start and the completion, which the client publishes on fixed topics.
//!
//! The completion is announced only if the start was. It follows when the handle has ended and all
//! its publications have an outcome, or when it is cancelled. If any publication has failed, the
//! announcement gives the first reason. An announcement that cannot be sent is only counted, in
//! `announcements_dropped`.

use alloc::vec::Vec;

use crate::RealmId;
use crate::api::action::Outcome;
use crate::api::request::Publish;
use crate::base::rng::Entropy;
use crate::topic::ANNOUNCEMENTS;
use crate::wire::cbor::Writer;

const STARTED: &str = ANNOUNCEMENTS[0];
const COMPLETED: &str = ANNOUNCEMENTS[1];

/// A set of publications that are cancelled and announced together.
#[derive(Debug, Default)]
pub(super) struct Publisher {
    announce: bool,
    /// The realm and the `publish_id` of the start announcement.
    announced: Option<(RealmId, [u8; 16])>,
    unsettled: usize,
    /// The reason for the first failure.
    failure: Option<&'static str>,
    /// Whether the handle refuses further publications.
    pub(super) ended: bool,
}

impl Publisher {
    pub(super) fn new(announce: bool) -> Self {
        Self {
            announce,
            ..Self::default()
        }
    }

    /// Counts a publication. For the first one, returns the announcement that precedes it.
    pub(super) fn add(&mut self, request: &Publish, entropy: &mut Entropy) -> Option<Publish> {
        self.unsettled += 1;
        if !self.announce || self.announced.is_some() {
            return None;
        }
        entropy.refresh();
        let id = *entropy.draw().first_chunk()?;
        self.announced = Some((request.realm, id));
        let mut payload = Vec::new();
        let mut writer = Writer::new(&mut payload);
        writer.map(2).text("topic").text(&request.topic);
        writer.text("publish_id").bytes(&id);
        Some(Publish::raw(request.realm, STARTED, payload))
    }

    pub(super) fn settle(&mut self, outcome: Outcome) {
        self.unsettled -= 1;
        let failure = match outcome {
            Outcome::Routed { .. } | Outcome::NoSubscriber => None,
            Outcome::Refused(reason) => Some(reason.text()),
            Outcome::Cancelled | Outcome::Unknown => Some(outcome.code().text()),
        };
        self.failure = self.failure.or(failure);
    }

    pub(super) fn is_finished(&self) -> bool {
        self.ended && self.unsettled == 0
    }

    /// Returns the closing announcement if the start was announced.
    pub(super) fn completion(&self, cancelled: bool) -> Option<Publish> {
        let (realm, id) = self.announced?;
        let mut payload = Vec::new();
        let mut writer = Writer::new(&mut payload);
        let (writer, outcome) = match self.failure {
            _ if cancelled => (writer.map(2), "cancelled"),
            Some(reason) => (writer.map(3).text("reason").text(reason), "failed"),
            None => (writer.map(2), "completed"),
        };
        writer.text("outcome").text(outcome);
        writer.text("publish_id").bytes(&id);
        Some(Publish::raw(realm, COMPLETED, payload))
    }
}
