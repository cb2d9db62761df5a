//! Chooses which key `tidings invite --revoke --stolen` bars, if several keys have had the member's
//! name. A stolen key can never be admitted again, so on a terminal it asks the operator.

use std::io::{self, IsTerminal};

use tidings::NodeId;

use crate::commands::membership::Issuer;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::names::shown;

/// Asks the operator, because a theft bars a key for ever. Without a terminal, it chooses the
/// `latest` holder of the name, and logs the others.
pub(super) async fn choose(
    issuer: &Issuer,
    name: &str,
    earlier: &[NodeId],
    latest: NodeId,
) -> Result<NodeId, Failure> {
    if earlier.is_empty() {
        return Ok(latest);
    }
    let name = shown(name);
    if !(io::stdin().is_terminal() && io::stderr().is_terminal()) {
        let ids = Vec::from_iter(earlier.iter().map(NodeId::to_string)).join(", ");
        log(format_args!(
            "warning: this bars {latest}, the latest key of {name}. if an earlier one was stolen, repeat the command with its id: {ids}"
        ));
        return Ok(latest);
    }
    let holders = [earlier, &[latest]].concat();
    log(format_args!(
        "{} keys have had the name {name}:",
        holders.len()
    ));
    for (node, number) in holders.iter().zip(1..) {
        log(format_args!(
            "  {number}  {node}  {}",
            period(issuer, *node)
        ));
    }
    log("which one was stolen? it can never be admitted again. type its number:");
    let line = Shutdown::cancels(tokio::task::spawn_blocking(|| io::stdin().lines().next())).await;
    let chosen = line.and_then(|line| {
        let number: usize = line.ok()??.ok()?.trim().parse().ok()?;
        holders.get(number.checked_sub(1)?).copied()
    });
    chosen.ok_or_else(|| {
        Failure::usage(format!(
            "cannot revoke {name}: no key was chosen, so nothing was revoked. type a number from 1 to {}, or write an id in place of the name",
            holders.len()
        ))
    })
}

/// When a node was a member, if its term says so.
fn period(issuer: &Issuer, node: NodeId) -> String {
    let Some(draft) = issuer.rules().drafts(&[node]).unwrap_or_default().pop() else {
        return String::new();
    };
    let (term, date) = (draft.term, |at: tidings::WallMs| {
        format::utc(at.as_millis())
    });
    match term.spans.first().zip(term.spans.last()) {
        _ if term.stolen_at.is_some() => "already revoked as stolen".to_owned(),
        Some((first, _)) if term.lasting => format!("a member since {}", date(first.start)),
        Some((first, last)) => format!("from {} to {}", date(first.start), date(last.end)),
        None => String::new(),
    }
}
