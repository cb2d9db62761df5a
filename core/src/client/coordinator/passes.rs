//! Sends the node's pass to its stations (servers), so that they let it subscribe.
//!
//! A pass is a short-lived permission to read, for a node that is not a member. It reaches the
//! client at the start of the token in `join_group`. The client keeps the latest pass, and sends it
//! to the stations that support passes: at once on its present links, and before any subscription
//! on a new link.

use super::Client;
use crate::pass::Pass;
use crate::wire::{Frame, capability};
use crate::{Group, LinkId};

impl Client {
    /// Adopts the pass with which a group's token begins, if there is one.
    pub(super) fn adopt_pass(&mut self, group: &Group) {
        let (profile, token) = (self.config.signer.0.profile(), group.token.as_ref());
        let Some((pass, _)) = token.and_then(|token| Pass::of_token(profile, token.as_bytes()))
        else {
            return;
        };
        self.links.pass = Some(pass.as_bytes().to_vec().into());
        for link in self.links.ids() {
            self.show_pass(link);
            // The station may have refused or withdrawn subscriptions for lack of this pass.
            self.reception.subscribe_on(self, link);
        }
        if let Some(presence) = self.presence.get_mut() {
            presence.handle_pass();
        }
        self.update_presence();
        self.calls.mailboxes.handle_new_pass();
        self.update_calls();
    }

    /// Queues the pass, if the station knows passes and accepts a frame of its length.
    pub(super) fn show_pass(&mut self, link: LinkId) {
        let connections = &self.links.connections;
        if let Some(pass) = self.links.pass.clone()
            && connections.supports(link, capability::PASSES)
            && let Some(connection) = connections.get(link).filter(|found| found.is_live())
            && let Some(station) = connection.peer()
            && pass.len() <= crate::wire::max_object(station.max_frame)
        {
            self.links
                .send_frame(link, &Frame::Pass(&pass), &mut self.actions);
        }
    }
}
