//! Rate-limited diagnostics for the operator of a station.
//!
//! A faulty node can cause an error with every frame, which must not flood the operator's log.
//! `Diagnostics` therefore reports the first occurrence of a code at once, and then one count for
//! each window of time. `Reports` queues those for the driver, and remembers which node and topic
//! caused the latest occurrence. If the driver does not poll, reports with the same code merge.
//! Their counts add up, but only the latest reason remains. Many limits share the code `NearLimit`,
//! so their warnings take turns, one in each window.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::types::nears_limit;
use crate::api::action::Action;
use crate::base::time::{Instant, Now};
use crate::code::DiagnosticCode;
use crate::collections::btree::BTreeMap;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::topic::MAX_TOPIC_BYTES;
use crate::{NodeId, StationRef};

/// A publication or a subscription that a station has refused.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefusedRequest {
    /// The authenticated node that sent the request.
    pub node: NodeId,
    /// The node's address, if the driver has named it.
    pub address: Option<SocketAddr>,
    /// The topic or filter, if the station has read that far. Escape it before printing.
    pub topic: Option<String>,
    /// The node's clock minus the station's in milliseconds, if the code is `node_clock`.
    pub clock_offset_ms: Option<i64>,
    /// The name in the node's pass, if it has one. Escape it before printing.
    pub pass_name: Option<String>,
    /// If the reason is `not_permitted` and several members have the node's name: that name, and up
    /// to four of those members. No rule by name allows any of them. Escape the name before
    /// printing.
    pub namesakes: Option<(String, Vec<NodeId>)>,
}

#[derive(Debug)]
struct Occurrence {
    code: DiagnosticCode,
    peer: Option<StationRef>,
    reason: &'static str,
    request: Option<RefusedRequest>,
}

#[derive(Debug, Default)]
pub(super) struct Reports {
    diagnostics: Diagnostics,
    /// Reports that the driver has not fetched, at most one per code.
    pending: VecDeque<Diagnostic>,
    deadline: Option<Instant>,
    /// The topic of the request that is being refused.
    topic: Option<String>,
    /// The name that the sender of that request shares, and its holders.
    pub(super) namesakes: Option<(String, Vec<NodeId>)>,
    /// The request behind the latest occurrence of a code.
    latest: BTreeMap<DiagnosticCode, RefusedRequest>,
    /// The request behind the last report of a code.
    reported: BTreeMap<DiagnosticCode, Option<RefusedRequest>>,
    /// The limit that the next report of `NearLimit` will name.
    next_limit: Option<&'static str>,
    /// The warnings about other limits, one for each. A report has only one reason, and many
    /// warnings come only once, so they wait for their turn.
    other_limits: VecDeque<Occurrence>,
    /// The heaviest publishers of the log that has last reached its size, with their bytes.
    pub(super) heaviest: Vec<(NodeId, u64)>,
}

impl Reports {
    pub(super) fn record(&mut self, now: Now, code: DiagnosticCode, reason: &'static str) {
        self.record_for(now, code, None, reason);
    }

    pub(super) fn record_for(
        &mut self,
        now: Now,
        code: DiagnosticCode,
        peer: Option<StationRef>,
        reason: &'static str,
    ) {
        self.count(
            now,
            Occurrence {
                code,
                peer,
                reason,
                request: None,
            },
        );
    }

    /// Names the topic of the refusal that is recorded next. `None` keeps an earlier name.
    #[cold]
    pub(super) fn name_topic(&mut self, topic: Option<&str>) {
        // An invalid filter can be as long as a frame.
        let topic = topic.map(|topic| topic[..topic.floor_char_boundary(MAX_TOPIC_BYTES)].into());
        self.topic = topic.or_else(|| self.topic.take());
    }

    pub(super) fn named_topic(&self) -> Option<&str> {
        self.topic.as_deref()
    }

    pub(super) fn record_refusal(
        &mut self,
        now: Now,
        code: DiagnosticCode,
        reason: &'static str,
        (node, address): (Option<NodeId>, Option<SocketAddr>),
        pass_name: Option<&str>,
    ) {
        let topic = self.topic.take();
        let Some(node) = node else {
            return self.record(now, code, reason);
        };
        let request = RefusedRequest {
            node,
            address,
            topic,
            clock_offset_ms: None,
            pass_name: pass_name.map(String::from),
            namesakes: self.namesakes.take(),
        };
        self.record_request(now, code, reason, request);
    }

    pub(super) fn record_request(
        &mut self,
        now: Now,
        code: DiagnosticCode,
        reason: &'static str,
        request: RefusedRequest,
    ) {
        self.count(
            now,
            Occurrence {
                code,
                peer: None,
                reason,
                request: Some(request),
            },
        );
    }

    fn count(&mut self, now: Now, new: Occurrence) {
        let Occurrence { code, reason, .. } = new;
        if code == DiagnosticCode::NearLimit && *self.next_limit.get_or_insert(reason) != reason {
            match self
                .other_limits
                .iter_mut()
                .find(|old| old.reason == reason)
            {
                Some(old) => *old = new,
                None => self.other_limits.push_back(new),
            }
            return;
        }
        match new.request {
            Some(request) => self.latest.insert(code, request),
            None => self.latest.remove(&code),
        };
        let due = self.diagnostics.record(now.mono, code, new.peer, reason);
        self.queue(now, due);
    }

    pub(super) fn reported_refusal(&self, code: DiagnosticCode) -> Option<&RefusedRequest> {
        self.reported.get(&code)?.as_ref()
    }

    /// Warns if a table has just grown to nine tenths of its limit.
    pub(super) fn check_usage(&mut self, now: Now, name: &'static str, used: usize, limit: usize) {
        if nears_limit(used.saturating_sub(1), used, limit) {
            self.record(now, DiagnosticCode::NearLimit, name);
        }
    }

    fn queue(&mut self, now: Now, due: Option<Diagnostic>) {
        self.deadline = self.diagnostics.poll_timeout();
        let Some(due) = due else { return };
        self.reported
            .insert(due.code, self.latest.remove(&due.code));
        match self.pending.iter_mut().find(|old| old.code == due.code) {
            Some(old) => {
                *old = Diagnostic {
                    count: old.count + due.count,
                    ..due
                }
            }
            None => self.pending.push_back(due),
        }
        if due.code == DiagnosticCode::NearLimit {
            self.next_limit = None;
            if let Some(next) = self.other_limits.pop_front() {
                self.count(now, next);
            }
        }
    }

    pub(super) fn poll_action(&mut self) -> Option<Action> {
        self.pending.pop_front().map(Action::Report)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn handle_timeout(&mut self, now: Now) {
        let due = self.diagnostics.handle_timeout(now.mono);
        self.queue(now, due);
    }
}
