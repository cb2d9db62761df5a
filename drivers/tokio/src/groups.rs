//! Joining and leaving sealed groups.

use tidings::{Group, GroupId, GroupStatus, Misuse, Refused};

use crate::Node;

impl Node {
    /// Joins a group for use with `Publish::group` and `Subscribe::group`. The node requests its
    /// keys now and at each rotation. It no longer publishes unsealed under the group's prefix.
    ///
    /// # Errors
    /// Returns the request with the reason for its refusal.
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
