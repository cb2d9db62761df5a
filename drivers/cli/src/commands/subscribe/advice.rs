//! The hints that `tidings sub` prints to explain its state and the next step. It gives each hint
//! only once in a run, or in an outage.

use tidings::code::DropReason;
use tidings::{NodeId, Notice, SubscriptionStatus};
use tidings_tokio::Node;

use super::args::{Source, SubArgs};
use crate::startup::node;
use crate::startup::unreachable::OutageLog;
use crate::terminal::stderr::log;

#[derive(Default)]
pub(super) struct Advice {
    /// The number of carriers that was logged last.
    carriers: usize,
    logged_source_refused: bool,
    logged_unsealed: bool,
    logged_clock: bool,
    /// The advice on clocks, once the node has begun to close.
    on_clocks: Option<String>,
    outage: OutageLog,
}

impl Advice {
    /// Prepares for the last notices, because closed links report no clock offset.
    pub(super) fn handle_closing(&mut self, node: &Node, args: &SubArgs) {
        self.on_clocks = Some(node::clock_advice(node, &args.node));
    }

    pub(super) fn handle_notice(&mut self, notice: &Notice, node: &Node, args: &SubArgs) {
        if let Notice::Dropped { reason, .. } = notice
            && *reason == DropReason::OutOfDate
            && first_time(&mut self.logged_clock)
        {
            let prepared = self.on_clocks.take();
            log(prepared.unwrap_or_else(|| node::clock_advice(node, &args.node)));
        }
    }

    pub(super) fn handle_unsealed(&mut self, publisher: NodeId, topic: &str, seq: u64) {
        if first_time(&mut self.logged_unsealed) {
            log(format_args!(
                "refused: fact {seq} on {topic} from {publisher} is in the clear. its publisher lacks --keys FILE; further ones are only counted"
            ));
        }
    }

    pub(super) fn handle_status(
        &mut self,
        status: &SubscriptionStatus,
        node: &Node,
        args: &SubArgs,
    ) {
        if status.source_refused > 0 && first_time(&mut self.logged_source_refused) {
            let remedy = match args.from[..] {
                [Source::Name(_)] => "check the spelling of the name",
                _ => "tidings id KEYFILE prints the id to add, or to pass to tidings realm admit",
            };
            log(format_args!(
                "refused: a fact whose publisher --from does not admit. {remedy}; the ledger counts such facts"
            ));
            if matches!(args.from[..], [Source::Org(_)]) {
                log(
                    "hint: org:NAME admits only delegates, and tidings invite makes none. in a realm of tidings up, use --from invited",
                );
            }
        }
        if std::mem::replace(&mut self.carriers, status.carriers) != status.carriers {
            log(format_args!(
                "carried by {} of {} stations",
                status.carriers,
                args.node.stations.len()
            ));
        }
        match status.carriers {
            0 => self.outage.check(node, &args.node),
            _ => self.outage = OutageLog::default(),
        }
    }
}

/// Sets `flag`, and returns whether it was unset.
fn first_time(flag: &mut bool) -> bool {
    !std::mem::replace(flag, true)
}
