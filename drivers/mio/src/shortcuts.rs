//! Connecting, subscribing and publishing in one call each, for programs of earlier releases.
//!
//! The documentation hides these calls, because their defaults can lose facts. They do not resend,
//! and they discard what a slow reader has not taken. `open`, `read` and `send` replace them.

use serde::Serialize;
use tidings::{Outcome, Sources};
use tidings_common::{requests, timeouts};

use crate::{Node, NodeError, Subscription, generate_key};

#[doc(hidden)]
impl Node {
    /// Starts a node with a generated key and waits up to 10 s for its link to the station.
    /// The node id differs on every call. Use [`Node::start`] for a stored key or more stations.
    ///
    /// # Errors
    /// The address is invalid, the node cannot start, or the station is unreachable.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # fn f() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = Node::connect("tcp://127.0.0.1:7400")?;
    /// println!("connected as {}", node.id());
    /// # Ok(()) }
    /// ```
    pub fn connect(address: &str) -> Result<Self, NodeError> {
        let node = Self::start(crate::NodeSettings::new(generate_key()?).station(address)?)?;
        match node.connected(1, timeouts::STATION) {
            Ok(_) => Ok(node),
            Err(_) => Err(NodeError::unreachable(&node.status(), node.tls_faults())),
        }
    }

    /// Subscribes and waits up to 10 s for a station to accept. The filter's first segment names
    /// the realm, and `sources` selects the publishers to accept.
    ///
    /// # Errors
    /// [`NodeError::NoRealm`], and the errors of [`Node::subscribe_and_wait`].
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # fn f(node: Node, publisher: NodeId) -> Result<(), Box<dyn std::error::Error>> {
    /// let items = node.subscribe_to("demo/**", Sources::Nodes(vec![publisher]))?;
    /// # Ok(()) }
    /// ```
    pub fn subscribe_to(&self, filter: &str, sources: Sources) -> Result<Subscription, NodeError> {
        let request = requests::subscribe_to(filter, sources)?;
        self.subscribe_and_wait(request, timeouts::STATION)
    }

    /// Publishes a value and waits for the outcome. The topic's first segment names the realm.
    ///
    /// # Errors
    /// The topic names no realm, the value cannot be encoded, or [`Node::publish`] refuses it.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let outcome = node.publish_to("demo/temperature", &21.5)?;
    /// # Ok(()) }
    /// ```
    pub fn publish_to<T: Serialize + ?Sized>(
        &self,
        topic: &str,
        value: &T,
    ) -> Result<Outcome, NodeError> {
        let request = requests::publish_to(topic, value)?;
        Ok(self.publish(request)?)
    }
}
