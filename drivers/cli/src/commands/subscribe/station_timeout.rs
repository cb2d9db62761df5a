//! Ends `tidings sub --until-now` or `--until` with an error if the requested history does not
//! arrive, so that a script does not wait for ever.
//!
//! The run fails if no station has served the subscription for the time of `--wait`, or if its
//! station has lacked another station's publications for that long. Without those flags, `sub` has
//! no end to reach, and retries indefinitely.

use tidings::SubscriptionStatus;
use tidings::code::SubscribeRefusal;
use tidings::internal::peer_patience;
use tidings_common::node::Driver;
use tidings_tokio::Node;
use tokio::time::Instant;

use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;

/// Measures how long a subscription has had nothing to read and no station.
#[derive(Debug, Default)]
pub(super) struct StationTimeout {
    unserved_since: Option<Instant>,
    was_served: bool,
    outstanding_since: Option<Instant>,
}

impl StationTimeout {
    /// Returns an error once the timeout has expired and no received facts remain to be printed.
    pub(super) fn check(
        &mut self,
        status: &SubscriptionStatus,
        node: &Node,
        args: &NodeArgs,
    ) -> Result<(), Failure> {
        if status.carriers > 0 {
            (self.unserved_since, self.was_served) = (None, true);
            return self.check_peers(status, node, args);
        }
        self.outstanding_since = None;
        let timeout = match args.wait {
            None if !self.was_served && is_locked_out(status) => node::CONNECT_TIMEOUT,
            _ => node::outage_timeout(args),
        };
        let since = self.unserved_since.get_or_insert_with(Instant::now);
        if since.elapsed() < timeout || status.queued > 0 {
            return Ok(());
        }
        let waited = format::duration(timeout);
        let (exit, why, next) = match (node::is_connected(node), status.refused) {
            (false, _) => (
                Exit::NoStation,
                format!("no station was connected for {waited}"),
                "check the stations",
            ),
            (true, Some(reason)) => (
                Exit::Refused,
                format!(
                    "the subscription was refused for {waited} ({})",
                    reason.text()
                ),
                reason.explain().advice,
            ),
            // A station has not answered yet.
            (true, None) => return Ok(()),
        };
        let line = format!("cannot read the history: {why}. {next}, or wait longer with --wait");
        Err(Failure::new(exit, line))
    }

    fn check_peers(
        &mut self,
        status: &SubscriptionStatus,
        node: &Node,
        args: &NodeArgs,
    ) -> Result<(), Failure> {
        if status.outstanding == 0 {
            self.outstanding_since = None;
            return Ok(());
        }
        let default = || node.lock_client(|client| peer_patience(client));
        let timeout = args.wait.unwrap_or_else(default);
        let since = self.outstanding_since.get_or_insert_with(Instant::now);
        if since.elapsed() < timeout || status.queued + status.waiting > 0 {
            return Ok(());
        }
        let line = format!(
            "cannot read the whole history: the part of another station was outstanding for {}. check the links between the stations, or wait longer with --wait",
            format::duration(timeout)
        );
        Err(Failure::new(Exit::Lost, line))
    }
}

/// Whether no station serves the subscription, and the last refusal was for a lack of permission.
pub(super) fn is_locked_out(status: &SubscriptionStatus) -> bool {
    use SubscribeRefusal::{NotAllowed, NotPermitted};
    status.carriers == 0 && matches!(status.refused, Some(NotAllowed | NotPermitted))
}
