//! Makes room for a station's sockets within the process's limit on open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tidings::StationLimits;

/// Descriptors for handshakes, peers, the monitor and files.
const RESERVE: u64 = 2048;
/// Few stations need the default number of links, so a system that allows this many is no cause for
/// a warning at the start.
const AMPLE_LINKS: usize = 16_384;

/// Raises the soft limit as far as `links` need. Warns if the system does not allow that many.
pub(super) fn raise_limit(links: usize) {
    let wanted = links as u64 + RESERVE;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let Some(before) = current.filter(|current| *current < wanted) else {
        return;
    };
    let raised = maximum.map_or(wanted, |maximum| maximum.min(wanted));
    let current = Some(raised);
    let limit =
        setrlimit(Resource::Nofile, Rlimit { current, maximum }).map_or(before, |()| raised);
    let expected = match links == StationLimits::default().links {
        true => AMPLE_LINKS,
        false => links,
    };
    if limit <= expected as u64 {
        tracing::warn!(
            target: "tidings",
            "the limit of {limit} open files is too low for {links} links. raise it to {wanted} \
             with ulimit -n or LimitNOFILE, or lower station.limits.links"
        );
    }
}
