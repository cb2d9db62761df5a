//! `ExtendedDriver`, the trait through which shared test cases call the methods that the tokio and
//! mio drivers (I/O layers) both have, but that another driver may lack.
//!
//! It adds convenience methods, callbacks and status queries to `Driver`. Its methods block, so
//! that one case serves both the async driver and the blocking one.

use std::time::Duration;

use tidings::code::EndReason;
use tidings::crypto::SecretKey;
use tidings::diagnostic::Diagnostic;
use tidings::tls::TlsFaults;
use tidings::{ClientStatus, NodeId, Subscribe, SubscriptionStatus};
use tidings_common::{Handlers, NodeError};

use crate::Driver;

/// A driver with the one-call methods, handlers and reports of tokio and mio.
pub trait ExtendedDriver: Driver<Node: Clone + Send + Sync> {
    /// Starts a node that passes its reports to `on_report`.
    fn start_reporting_node(
        &self,
        key: SecretKey,
        station: &str,
        on_report: impl Fn(Diagnostic) + Send + Sync + 'static,
    ) -> Result<Self::Node, Self::Error>;

    /// Calls `Node::subscribe_and_wait`.
    fn subscribe_and_wait(
        &self,
        node: &Self::Node,
        request: Subscribe,
        within: Duration,
    ) -> Result<Self::Subscription, NodeError>;

    /// Calls `Subscription::run`.
    fn run(&self, subscription: Self::Subscription, handlers: Handlers<'_>) -> Option<EndReason>;

    /// Calls `Node::id`.
    fn node_id(node: &Self::Node) -> NodeId;

    /// Calls `Node::status`.
    fn node_status(node: &Self::Node) -> ClientStatus;

    /// Calls `Node::tls_faults`.
    fn tls_faults(node: &Self::Node) -> TlsFaults;

    /// Calls `NodeError::unreachable` for the node.
    fn unreachable(node: &Self::Node) -> NodeError;

    /// Calls `Subscription::status`, and panics if there is none.
    fn subscription_status(subscription: &Self::Subscription) -> SubscriptionStatus;

    /// Calls `Subscription::checkpoint`, and panics if it fails.
    fn checkpoint(subscription: &Self::Subscription) -> Vec<u8>;
}
