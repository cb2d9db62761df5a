//! What the six steps do differently for some publications: those of a view or of history,
//! anycasts, and copies whose sequence a reader has forgotten.

use super::{Client, Readers};
use crate::api::delivery::ViewPart;
use crate::client::types::{Fact, Fingerprint, Incoming, LaneKey, Origin};
use crate::code::DropReason;
use crate::latest::Refused;
use crate::wire::{Publication, capability};
use crate::{LinkId, NodeId, WallMs, topic};

/// Views and history.
impl Client {
    /// Returns whether a topic's last value has outlived its time to live. A station could as well
    /// omit such a value, so it needs no check and causes no notice.
    pub(super) fn skip_expired_value(&mut self, value: &Publication<'_>, origin: Origin) -> bool {
        let is_expired = value.has_outlived_ttl(self.now.wall);
        if is_expired && let Some((id, views)) = origin.scope.zip(self.views.open.get_mut()) {
            views.handle_expired_value(id, value.topic);
        }
        is_expired
    }

    /// Adapts a fact that a reader has asked for as history.
    pub(super) fn mark_history(&self, fact: &mut Fact, origin: Origin) {
        fact.delivery.historic = self.freshness().is_expired(fact.delivery.expires_at());
        fact.offer.copy_possible = fact.delivery.historic;
        fact.is_in_order = !origin.is_last && self.is_only_path(origin.link);
        let is_for_view = self.upstream.is_for_view(origin.upstream);
        // History expires while it waits only if its publisher chose a time to live. A view gets
        // even an expired fact, which still ends its topic's value.
        if is_for_view || !fact.delivery.has_ttl {
            fact.deadline = WallMs::new(u64::MAX);
        }
        // A view orders facts by their offsets, so its lanes only wait for keys, as for an anycast.
        if is_for_view {
            fact.offer.anycast = true;
            fact.delivery.place = origin.offset;
            fact.delivery.view_part = Some(view_part(origin));
        }
    }

    /// Whether no fact of a kept realm can overtake another on this link. One can if the node has
    /// another station, or if this station has peers or a backbone.
    fn is_only_path(&self, link: LinkId) -> bool {
        let station = || self.links.connections.get(link)?.peer();
        self.config.stations.len() == 1
            && station().is_some_and(|it| {
                it.capabilities & capability::MESH == 0 && it.mesh == Some(*it.id.as_bytes())
            })
    }

    /// Reports an out-of-date fact to its view, and to the readers that would have accepted it and
    /// have had no notice of it.
    pub(super) fn drop_out_of_date(&mut self, fact: &Fact, readers: &mut Readers) {
        let (key, offer, delivery) = (&fact.key, fact.offer, &fact.delivery);
        if let Some(id) = fact.scope.filter(|_| delivery.view_part.is_some())
            && let Some(views) = self.views.open.get_mut()
        {
            views.handle_out_of_date(id, delivery.topic());
        }
        let reported = |id| (self.subscriptions).is_reported(id, key, offer.epoch, offer.seq);
        readers.retain(|id| delivery.anycast() || !reported(*id));
        readers.retain(|id| !self.admission.is_refused(self.now, *id, key.publisher));
        self.discard(fact, readers, Some(DropReason::OutOfDate));
    }

    /// Tells a view that it has refused a verified fact, if the fact is for a view.
    pub(super) fn show_refusal_to_view(&mut self, fact: &Fact, may_pass: bool) {
        let delivery = &fact.delivery;
        if let Some((id, part)) = fact.scope.zip(delivery.view_part)
            && !delivery.anycast()
        {
            let refused = Refused {
                publisher: fact.key.publisher,
                date: delivery.published_at(),
                offset: delivery.place,
                part,
                may_pass,
            };
            (self.views).handle_refused(self.now, id, delivery.topic(), refused);
        }
    }
}

/// Anycasts.
impl Client {
    /// Shows an anycast to the workers, before it may have to wait.
    #[inline]
    pub(super) fn trace_anycast(&mut self, incoming: &Incoming) {
        if incoming.delivery.anycast()
            && let Some(workers) = self.workers.get_mut()
        {
            workers.trace(incoming);
        }
    }

    /// Reduces `readers` to one, preferring those that are not known to refuse the publisher.
    pub(super) fn pick_anycast_reader(
        &mut self,
        publisher: NodeId,
        origin: Origin,
        readers: &mut Readers,
    ) {
        let may_admit = |id: &_| !self.admission.is_refused(self.now, *id, publisher);
        if readers.iter().any(may_admit) {
            readers.retain(may_admit);
        }
        let chosen = self.upstream.pick_reader(origin.upstream, readers);
        readers.retain(|id| Some(*id) == chosen);
    }
}

/// Copies.
impl Client {
    /// Narrows the readers of a copy to those that may have forgotten its sequence, and would wait
    /// for its number. Returns whether there are any. Nobody waits for an anycast or a tally.
    #[cold]
    pub(super) fn keep_forgetful(
        &self,
        readers: &mut Readers,
        lane: Option<LaneKey>,
        number: (u64, u64),
        (is_anycast, topic): (bool, &str),
    ) -> bool {
        if is_anycast || topic::is_tally(topic) {
            return false;
        }
        readers
            .retain(|id| number.0 != 0 && self.subscriptions.may_have_forgotten(*id, lane, number));
        !readers.is_empty()
    }

    /// Whether the client recognises the copies of a fact without a new entry in the cache. The
    /// cache may have the fact of a forgotten sequence already, only the ledgers recognise a copy
    /// of an expired publication, and a view recognises copies itself.
    #[inline]
    pub(super) fn knows_copies(&self, fact: &mut Fact, fingerprint: &Fingerprint) -> bool {
        let is_cached = self.subscriptions.has_evicted() && self.duplicates.contains(fingerprint);
        fact.offer.copy_possible |= is_cached;
        is_cached || fact.delivery.historic || fact.delivery.view_part.is_some()
    }
}

pub(super) fn view_part(origin: Origin) -> ViewPart {
    match origin.is_last {
        true => ViewPart::LastValue,
        false => ViewPart::Stream,
    }
}
