//! What the operator learns about refused publications and subscriptions.

use core::net::SocketAddr;

use super::Station;
use crate::LinkId;
use crate::base::time::Now;
use crate::code::DiagnosticCode;
use crate::station::reports::RefusedRequest;

impl Station {
    /// Names the remote address of a link, for [`reported_refusal`](Self::reported_refusal).
    pub fn set_link_address(&mut self, link: LinkId, address: SocketAddr) {
        if let Some(connection) = self.links.connections.get_mut(link) {
            connection.state.address = Some(address);
        }
    }

    /// The request behind the last [`Diagnostic`](crate::diagnostic::Diagnostic) with this code.
    ///
    /// `None` unless that diagnostic reports the refusal of a node's publication or subscription.
    /// `NearLimit` with the reason `slow_subscriber` names the subscription that holds publishers.
    pub fn reported_refusal(&self, code: DiagnosticCode) -> Option<&RefusedRequest> {
        self.reports.reported_refusal(code)
    }

    pub(super) fn report_refusal(
        &mut self,
        now: Now,
        link: LinkId,
        code: DiagnosticCode,
        reason: &'static str,
    ) {
        let connection = self.links.connections.get(link);
        let address = connection.and_then(|found| found.state.address);
        self.reports
            .record_refusal(now, code, reason, (self.links.peer(link), address));
    }
}
