//! Raises the process's limit on open files as far as a station's links need, and returns how many
//! links fit within it.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tidings::StationLimits;

/// Descriptors for reserved links, peers, the monitor and files.
const RESERVE: u64 = 2048;
/// Few stations need the default number of links, so a system that allows this many is no cause for
/// a warning at the start.
const AMPLE_LINKS: usize = 16_384;

/// Raises the soft limit as far as `links` need, and returns the number of links that fit.
///
/// A station that ran out of descriptors first would give no warning, and could neither open a file
/// nor admit its operator.
pub(super) fn make_room(links: usize) -> usize {
    let wanted = links as u64 + RESERVE;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let Some(before) = current.filter(|current| *current < wanted) else {
        return links;
    };
    let raised = maximum.map_or(wanted, |maximum| maximum.min(wanted));
    // Some systems refuse a high limit although their hard limit allows it.
    let attempts = std::iter::successors(Some(raised), |limit| Some(limit / 2));
    let is_granted = |limit: &u64| {
        let current = Some(*limit);
        setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_ok()
    };
    let granted = attempts
        .take_while(|limit| *limit > before)
        .find(is_granted);
    let limit = granted.unwrap_or(before);
    let spare = (limit / 32).clamp(64, 512).min(limit / 2);
    let fitting = links.min((limit - spare) as usize);
    let is_ample = links == StationLimits::default().links && fitting >= AMPLE_LINKS;
    if fitting < links && !is_ample {
        tracing::warn!(
            target: "tidings",
            "the limit of {limit} open files is too low for {links} links, so the station accepts \
             {fitting}. raise it to {wanted} with ulimit -n or LimitNOFILE, or lower \
             station.limits.links"
        );
    }
    fitting
}
