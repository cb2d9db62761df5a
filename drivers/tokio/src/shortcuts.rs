//! Connecting, subscribing and publishing in one call each.

use std::time::Duration;

use serde::Serialize;
use tidings::{Outcome, Sources, Subscribe};
use tidings_common::{requests, timeouts};

use crate::{Node, NodeError, Subscription, generate_key};

impl Node {
    /// Starts a node with a generated key and waits up to 10 s for its link to the station.
    /// The node id differs on every call. Use [`Node::builder`] for a stored key or more stations.
    ///
    /// # Errors
    /// The address is invalid, the node cannot start, or the station is unreachable.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_tokio::*;
    /// # async fn f() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = Node::connect("tcp://127.0.0.1:7400").await?;
    /// println!("connected as {}", node.id());
    /// # Ok(()) }
    /// ```
    pub async fn connect(address: &str) -> Result<Self, NodeError> {
        let node = Self::builder(generate_key()?).station(address)?.start()?;
        match node.connected(1, timeouts::STATION).await {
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
    /// # use tidings_tokio::*;
    /// # async fn f(node: Node, publisher: NodeId) -> Result<(), Box<dyn std::error::Error>> {
    /// let items = node.subscribe_to("demo/**", Sources::Nodes(vec![publisher])).await?;
    /// # Ok(()) }
    /// ```
    pub async fn subscribe_to(
        &self,
        filter: &str,
        sources: Sources,
    ) -> Result<Subscription, NodeError> {
        let request = requests::subscribe_to(filter, sources)?;
        self.subscribe_and_wait(request, timeouts::STATION).await
    }

    /// Subscribes and waits until one station has accepted. [`Subscription::wait_accepted`] waits
    /// for more stations.
    ///
    /// # Errors
    /// The node refused the request, or no station accepted in time. No subscription remains.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_tokio::*;
    /// # use std::time::Duration;
    /// # async fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let request = Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open);
    /// let request = request.on_full(OnFull::Pause);
    /// let items = node.subscribe_and_wait(request, Duration::from_secs(10)).await?;
    /// # Ok(()) }
    /// ```
    pub async fn subscribe_and_wait(
        &self,
        request: Subscribe,
        within: Duration,
    ) -> Result<Subscription, NodeError> {
        let mut subscription = self.subscribe(request)?;
        let id = subscription.id();
        match subscription.wait_accepted(1, within).await {
            Ok(_) => Ok(subscription),
            Err(error) => Err(self
                .engine()
                .read(|state| NodeError::not_accepted(&mut state.host.client, id, error))),
        }
    }

    /// Publishes a value and waits for the outcome. The topic's first segment names the realm.
    ///
    /// # Errors
    /// The topic names no realm, the value cannot be encoded, or [`Node::publish`] refuses it.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_tokio::*;
    /// # async fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let outcome = node.publish_to("demo/temperature", &21.5).await?;
    /// # Ok(()) }
    /// ```
    pub async fn publish_to<T: Serialize + ?Sized>(
        &self,
        topic: &str,
        value: &T,
    ) -> Result<Outcome, NodeError> {
        let request = requests::publish_to(topic, value)?;
        Ok(self.publish(request).await?)
    }
}
