//! `Hosted`, the trait through which a driver runs either a client or a station with the same code.
//!
//! It covers the calls that do not concern a link's bytes. A few helpers that the drivers share are
//! here too.

use std::time::Duration;

use tidings::code::DiagnosticCode;
use tidings::diagnostic::Diagnostic;
use tidings::internal::{self, DialStage};
use tidings::pump::Machine;
use tidings::{
    Answer, AskId, Client, DialFailure, GroupId, LinkId, LinkState, NodeId, Now, Station,
    StationRef, Subscribe,
};
use tidings_store::StoreThreads;

use crate::random::{fresh_bytes, top_up};
use crate::timeouts;

/// A state machine that a driver can run.
pub trait Hosted: Machine {
    /// Closes all links and ends all streams.
    fn close(&mut self, now: Now);

    /// Reports a failed connection attempt. Called only for machines that dial.
    fn dial_failed(&mut self, _now: Now, _station: StationRef, _failure: DialFailure) {}

    /// Why the last dial of a station has failed.
    fn dial_failure(&self, station: StationRef) -> Option<&DialFailure>;

    /// The failed dial that a diagnostic reports, whose message the diagnostic itself lacks.
    fn cause_of(&self, diagnostic: &Diagnostic) -> Option<DialFailure> {
        let failure = self.dial_failure(diagnostic.station?)?;
        let is_cause =
            diagnostic.code == DiagnosticCode::ConnectFailed && diagnostic.reason == failure.code();
        is_cause.then(|| failure.clone())
    }

    /// Reports that a dial has completed a stage.
    fn dial_advanced(&mut self, _station: StationRef, _stage: DialStage) {}

    /// How long the TLS handshake of the present dial may take.
    #[doc(hidden)]
    fn tls_timeout(&self, _station: StationRef) -> Duration {
        timeouts::TLS_HANDSHAKE
    }

    /// The peer that a station's `Action::Dial` refers to. A client returns `None`.
    fn dialled_peer(&self, _station: StationRef) -> Option<NodeId> {
        None
    }

    /// The proven identity at the other end of a link. `None` during the handshake.
    fn peer_of(&self, _link: LinkId) -> Option<NodeId> {
        None
    }

    /// Passes on the answer to an `Action::Ask`.
    fn answered(&mut self, _now: Now, _ask: AskId, _answer: Answer) {}

    /// Mixes fresh system randomness into the machine's entropy. Call it before `LinkEvent::Up` and
    /// before a publication that draws entropy, so that clones of a process use different nonces.
    fn refresh_entropy(&mut self) {}

    /// Whether the machine is known to have actions. A call that takes output can cause some, such
    /// as the credit for a reader's item.
    fn has_actions(&self) -> bool {
        false
    }

    /// Calls [`StoreThreads::poll`]. A client has no stores.
    fn poll_stores(&mut self, _stores: &mut StoreThreads) {}
}

impl Hosted for Client {
    #[inline]
    fn has_actions(&self) -> bool {
        Self::has_actions(self)
    }

    fn peer_of(&self, link: LinkId) -> Option<NodeId> {
        Self::peer_of(self, link)
    }

    fn refresh_entropy(&mut self) {
        self.refresh_entropy_from(fresh_bytes);
    }

    fn close(&mut self, now: Now) {
        Self::close(self, now);
    }

    fn dial_failed(&mut self, now: Now, station: StationRef, failure: DialFailure) {
        // This fails only for a station that was not dialled.
        self.handle_dial_failed(now, station, failure).ok();
    }

    fn dial_failure(&self, station: StationRef) -> Option<&DialFailure> {
        Self::dial_failure(self, station)
    }

    fn dial_advanced(&mut self, station: StationRef, stage: DialStage) {
        internal::handle_dial_stage(self, station, stage);
    }

    fn tls_timeout(&self, station: StationRef) -> Duration {
        internal::tls_timeout(self, station)
    }

    fn answered(&mut self, now: Now, ask: AskId, answer: Answer) {
        // An answer after its deadline is ignored.
        self.answer(now, ask, answer).ok();
    }
}

impl Hosted for Station {
    fn peer_of(&self, link: LinkId) -> Option<NodeId> {
        Self::peer_of(self, link)
    }

    fn refresh_entropy(&mut self) {
        top_up(|bytes| self.top_up_entropy(bytes));
    }

    fn close(&mut self, now: Now) {
        Self::close(self, now);
    }

    fn dial_failed(&mut self, now: Now, station: StationRef, failure: DialFailure) {
        // This fails if the peer was removed during the attempt.
        self.handle_dial_failed(now, station, failure).ok();
    }

    fn dial_failure(&self, station: StationRef) -> Option<&DialFailure> {
        Self::dial_failure(self, station)
    }

    fn dialled_peer(&self, station: StationRef) -> Option<NodeId> {
        self.peer_id(station)
    }

    fn poll_stores(&mut self, stores: &mut StoreThreads) {
        stores.poll(self);
    }
}

/// Whether a request for the group's keys is outstanding, so that a refused publication may still
/// succeed.
pub fn keys_pending(client: &Client, group: GroupId) -> bool {
    client.group(group).is_some_and(|status| status.pending)
}

/// Logs the filter and the sources of a new subscription.
pub fn log_subscription(request: &Subscribe) {
    tracing::info!(target: "tidings", subscription = request.to_string(), "subscribing");
}

/// Logs that a node or a station has closed because its tasks or its thread are gone. That is no
/// warning, because it is usual at the end of a program.
pub fn log_abandoned(cause: &str) {
    tracing::info!(target: "tidings", cause, "closed without a call to close");
}

/// The number of established links.
pub fn links_up(client: &Client) -> usize {
    let links = client.status().links;
    links
        .iter()
        .filter(|link| link.state == LinkState::Up)
        .count()
}
