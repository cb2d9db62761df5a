//! Makes room for a station's sockets within the process's limit on open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors for handshakes, peers, the monitor and files.
const RESERVE: u64 = 2048;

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
    if limit <= links as u64 {
        tracing::warn!(
            target: "tidings",
            "the limit of {limit} open files is too low for {links} links. raise it to {wanted} \
             with ulimit -n or LimitNOFILE, or lower station.limits.links"
        );
    }
}
