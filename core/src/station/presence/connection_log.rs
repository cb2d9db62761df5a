//! Collects the members that have connected or disconnected since the driver last asked, for the
//! operator's log.
//!
//! It lists the first `MAX_LISTED` changes and counts the others. A whole fleet that connects at
//! once therefore costs little, and so does a driver that never asks.

use crate::station::status::{MemberConnection, MemberConnections};

const MAX_LISTED: usize = 64;

#[derive(Debug, Default)]
pub(in crate::station) struct ConnectionLog(MemberConnections);

impl ConnectionLog {
    pub(in crate::station) fn add(&mut self, change: MemberConnection) {
        let MemberConnections { listed, unlisted } = &mut self.0;
        if listed.len() < MAX_LISTED {
            return listed.push(change);
        }
        match unlisted.iter_mut().find(|(end, _)| *end == change.end) {
            Some((_, count)) => *count += 1,
            None => unlisted.push((change.end, 1)),
        }
    }

    pub(in crate::station) fn take(&mut self) -> MemberConnections {
        core::mem::take(&mut self.0)
    }
}
