//! The calls with which a node joins and leaves a *sealed group*, a set of topics whose payloads
//! are encrypted with a shared key.

use tidings::{Group, GroupId, GroupStatus, Misuse, Refused};

use crate::Node;

/// # Sealed groups
impl Node {
    /// Joins a group for use with `Publish::group` and `Subscribe::group`. The node requests its
    /// keys now and at each rotation. It no longer publishes unsealed under the group's prefix.
    ///
    /// # Errors
    /// Returns the request with the reason for its refusal.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_tokio::*;
    /// # async fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let realm = RealmId::of_name("demo");
    /// let group = node.join_group(Group::new(realm, "demo/acme"))?;
    /// let request = Subscribe::new(realm, "demo/acme/**", Sources::Open).group(group);
    /// let items = node.subscribe(request)?;
    /// node.publish(Publish::new(realm, "demo/acme/pay", &100)?.group(group)).await?;
    /// # Ok(()) }
    /// ```
    pub fn join_group(&self, group: Group) -> Result<GroupId, Refused<Group>> {
        self.with(|client, now| client.join_group(now, group))
    }

    /// Leaves a group and wipes its keys.
    ///
    /// # Errors
    /// The node has already left the group.
    pub fn leave_group(&self, group: GroupId) -> Result<(), Misuse> {
        self.with(|client, now| client.leave_group(now, group))
    }

    /// Whether a group's keys are available, or why not. `None` after leaving the group.
    pub fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.engine().lock().host.client.group(group)
    }
}
