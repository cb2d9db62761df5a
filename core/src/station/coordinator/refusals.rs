//! Tells a station's operator which node is behind a refused publication or subscription, or has a
//! wrong clock, and which publishers fill a log.
//!
//! A diagnostic has a code and a reason, but does not name a node. These methods store the node,
//! its address and its topic in `Reports`, so that the driver can add them when it logs the
//! diagnostic.
//!
//! After the station's own clock is corrected, this file also ends the links of the affected nodes,
//! so that they reconnect and retry at once.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Station;
use crate::base::time::Now;
use crate::code::{CloseReason, DiagnosticCode, PublishRefusal};
use crate::link::connection::Ending;
use crate::station::reports::RefusedRequest;
use crate::wire::SKEW_MS;
use crate::{LinkId, NodeId, WallMs};

impl Station {
    /// Names the remote address of a link, for [`reported_refusal`](Self::reported_refusal).
    pub fn set_link_address(&mut self, link: LinkId, address: SocketAddr) {
        if let Some(connection) = self.links.connections.get_mut(link) {
            connection.state.address = Some(address);
        }
    }

    /// The name in the pass that a link has shown, if one of the realm's inviters signed it. Escape
    /// it before printing.
    pub fn pass_name(&self, link: LinkId) -> Option<&str> {
        self.records.named_holder(link).map(|(_, name)| name)
    }

    /// The request behind the last [`Diagnostic`](crate::diagnostic::Diagnostic) with this code.
    ///
    /// `None` unless that diagnostic reports the refusal of a node's publication or subscription.
    /// `NearLimit` with the reason `slow_subscriber` names the subscription that holds publishers.
    /// With `slow_responder`, it names the node for which calls queue.
    /// With `quota_used`, it names the publisher that has reached its quota.
    /// With `many_subscriptions` or `many_calls`, it names the node that has so many.
    /// `NodeClock` names a node whose clock is over five minutes off.
    pub fn reported_refusal(&self, code: DiagnosticCode) -> Option<&RefusedRequest> {
        self.reports.reported_refusal(code)
    }

    /// The publishers behind the last diagnostic with the reason `log_too_small`, `log_evicting`,
    /// `log_full` or `backbone_full`: up to three, each with the bytes that it has added to that
    /// log since this station started. The heaviest comes first.
    pub fn reported_publishers(&self) -> &[(NodeId, u64)] {
        &self.reports.heaviest
    }

    pub(super) fn report_refusal(
        &mut self,
        now: Now,
        link: LinkId,
        code: DiagnosticCode,
        reason: &'static str,
    ) {
        let sender = (self.links.remote_id(link), self.link_address(link));
        if let Some(node) = sender.0.filter(|_| code != DiagnosticCode::NearLimit) {
            let topic = self.reports.named_topic();
            self.presence.handle_refusal(now.mono, node, reason, topic);
        }
        let pass_name = self.records.named_holder(link).map(|(_, name)| name);
        let unpermitted = sender
            .0
            .filter(|_| reason == PublishRefusal::NotPermitted.text());
        self.reports.namesakes = unpermitted.and_then(|node| self.records.namesakes(now, node));
        self.reports
            .record_refusal(now, code, reason, sender, pass_name);
    }

    /// Reports a node whose clock is too far from this station's. Such a node may get no keys, and
    /// then sends nothing that the station could refuse. A node without a clock states 0.
    pub(super) fn check_clock(&mut self, now: Now, link: LinkId, stated: WallMs) {
        if stated.as_millis() == 0 {
            return;
        }
        if let Some(connection) = self.links.connections.get_mut(link) {
            connection.state.stated_clock = Some(Now::new(now.mono, stated));
        }
        let Some(node) = self.links.remote_id(link) else {
            return;
        };
        self.presence.handle_clock(now, node, stated);
        let offset = stated.since(now.wall);
        if offset.unsigned_abs() > SKEW_MS {
            let request = RefusedRequest {
                node,
                address: self.link_address(link),
                topic: None,
                clock_offset_ms: Some(offset),
                pass_name: self.pass_name(link).map(Into::into),
                namesakes: None,
            };
            self.reports
                .record_request(now, DiagnosticCode::NodeClock, "wrong_clock", request);
        }
    }

    /// Ends the links of the nodes whose clocks agree with this station's only since its jump. A
    /// node rarely repeats what a wrong clock has made fail, but on a new link it does so at once.
    pub(super) fn renew_links_after_correction(&mut self, before: Now, now: Now) {
        let agrees = |stated: Now, own: Now| {
            let age = own.mono.saturating_since(stated.mono).as_millis() as u64;
            let offset = stated.wall.saturating_add(age).since(own.wall);
            offset.unsigned_abs() <= SKEW_MS
        };
        let is_corrected = |stated| !agrees(stated, before) && agrees(stated, now);
        let links = self.links.connections.iter();
        let links = links.filter(|(_, it)| it.state.stated_clock.is_some_and(is_corrected));
        for link in Vec::from_iter(links.map(|(link, _)| link)) {
            self.end_link(now, link, Ending::Local(CloseReason::Normal));
        }
    }

    pub(super) fn link_address(&self, link: LinkId) -> Option<SocketAddr> {
        self.links.connections.get(link)?.state.address
    }
}
