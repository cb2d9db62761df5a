//! An async view of which members of a realm are connected. [`tidings::presence`] has the rules,
//! and this file adds the waiting.

use futures_core::Stream;
use tidings::NodeId;
use tidings::presence::{Activity, Change, Member, Obstacle, Status};
use tidings_common::node::Watching;

use crate::unfold::unfold;
use crate::{Node, NodeError};

/// # Presence
impl Node {
    /// Loads the members of a private realm, such as `demo`, and follows which of them are
    /// connected. The stations' `--presence` must include this node.
    ///
    /// # Errors
    /// [`NodeError::NoPresence`] if the stations refuse, or lack presence. The call also fails
    /// if they stay absent for as long as the node resends, by default five minutes.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_tokio::*;
    /// # async fn f(node: Node) -> Result<(), NodeError> {
    /// let members = node.presence("demo").await?;
    /// let is_online = members.get("pump").is_some_and(|pump| pump.is_online());
    /// # Ok(()) }
    /// ```
    pub async fn presence(&self, realm: &str) -> Result<Presence, NodeError> {
        let view = Watching::open(self, realm)?;
        self.until(view.loaded()).await?;
        Ok(Presence { view })
    }
}

/// The members of a realm, from [`Node::presence`]. Dropping it ends the view.
///
/// The node updates them in the background, whether or not the program takes the changes.
#[derive(Debug)]
pub struct Presence {
    view: Watching<Node>,
}

impl Presence {
    /// The member with this name. If several share it, one that is online comes first.
    pub fn get(&self, name: &str) -> Option<Member> {
        self.view.get(name)
    }

    /// The member with this id.
    pub fn get_by_id(&self, id: NodeId) -> Option<Member> {
        self.view.get_by_id(id)
    }

    /// A snapshot of all members, in the order of their names.
    pub fn members(&self) -> Vec<Member> {
        self.view.members()
    }

    /// What the stations had last seen of a member when the view loaded. Only a node with the
    /// realm's own key gets this.
    pub fn activity(&self, id: NodeId) -> Option<Activity> {
        self.view.activity(id)
    }

    /// Whether the view follows a station.
    pub fn status(&self) -> Status {
        self.view.status()
    }

    /// Why a linked station sends no list.
    pub fn obstacle(&self) -> Option<Obstacle> {
        self.view.obstacle()
    }

    /// The number of the node's stations that the view does not follow. A member that shows as
    /// offline may have connected to one of those.
    pub fn missing_stations(&self) -> usize {
        self.view.missing_stations()
    }

    /// Waits for the next change, beginning with the first members. Each change goes to one caller.
    /// Returns `None` when the node has closed. Cancel safe.
    pub async fn changed(&self) -> Option<Change> {
        self.view.node().in_turn(|| self.view.poll_change()).await
    }

    /// Turns the view into a stream of the results of [`changed`](Self::changed).
    pub fn into_stream(self) -> impl Stream<Item = Change> + Send + Unpin {
        unfold(self, |view: Self| async {
            Some((view.changed().await?, view))
        })
    }
}
