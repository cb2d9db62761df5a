//! Timeouts shared by all drivers. Protocol timeouts belong to the core.

use std::time::Duration;

/// How long one address may take to connect.
pub const CONNECT: Duration = Duration::from_secs(10);

/// How long an attempt runs before the next address is tried in parallel (RFC 8305).
pub const NEXT_ADDRESS: Duration = Duration::from_millis(250);

/// How often an event loop checks for the result of a DNS lookup.
pub const LOOK_UP: Duration = Duration::from_millis(10);

/// How long a TLS handshake may take. The link handshake after it has another 30 s.
///
/// A node allows longer after this has ended an attempt, and a station while it has room.
pub const TLS_HANDSHAKE: Duration = tidings::internal::endpoint::HANDSHAKE_TIMEOUT;

/// How long closing a node or a station waits for its links to close.
pub const CLOSE: Duration = Duration::from_secs(2);

/// How long a closing link may take to flush its output and see the peer close.
pub const CLOSE_LINK: Duration = Duration::from_secs(1);

/// How long draining a station may take: 5 s in the core, plus time to close the sockets.
pub const DRAIN: Duration = Duration::from_secs(7);

/// How long a reader or a view waits for each station to accept it.
pub const STATION: Duration = Duration::from_secs(10);

/// How long a publication waits for room before it is refused.
pub const PUBLISH: Duration = tidings::internal::node::ROOM;

/// How long a listener pauses after a failed accept, such as for lack of file descriptors.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The longest sleep while the core has a deadline. Timers stop during a system suspend, so this
/// bounds how late the core detects one.
pub const MAX_SLEEP: Duration = Duration::from_secs(5);

/// The shortest delay before retrying a link that has used up a budget.
pub const LINK_RETRY: Duration = Duration::from_millis(100);
