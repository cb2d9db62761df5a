//! Shared parts of the tidings drivers: addresses, clocks, timeouts, connection limits and files.
//!
//! Drivers add the sockets, threads and tasks. They re-export the types that applications need.
//! A driver of your own starts with the module `endpoint`, which needs the feature `files`. The
//! module `station`, with the feature of that name, gives a station its settings and its log.

mod clock;
#[cfg(feature = "files")]
pub mod endpoint;
mod error;
#[cfg(feature = "files")]
pub mod files;
#[cfg(not(feature = "files"))]
mod files;
#[cfg(feature = "files")]
#[doc(hidden)]
pub mod formats;
#[doc(hidden)]
pub mod internal;
mod machine;
mod net;
#[doc(hidden)]
pub mod node;
mod random;
mod report;
#[doc(hidden)]
pub mod secrets;
mod settings;
mod simulation;
#[cfg(feature = "station")]
pub mod station;
pub mod timeouts;

pub use clock::Clock;
pub use error::{StartError, WaitError};
#[cfg(feature = "checkpoint-file")]
pub use files::checkpoint_file::{CheckpointFile, CheckpointFileError};
pub use files::epoch::{EpochFile, EpochFileError};
#[cfg(feature = "files")]
pub use files::invite::{PassOptions, invite};
pub use files::removed_file::{DistributorError, RemovedFile};
pub use net::address::{AddressError, ListenAddress, StationAddress};
pub use net::connection_limits::{
    ConnectionCounts, ConnectionLimiter, ConnectionLimits, ConnectionPermit, LimitReached,
    RejectedConnections,
};
pub use net::counters::IoCounters;
pub use net::peers::{PeerAddress, PeerError};
pub use node::calls::IncomingCall;
pub use node::distributor::Distributor;
#[cfg(feature = "files")]
#[doc(hidden)]
pub use node::distributor::writer::KeyWriter;
pub use node::error::NodeError;
pub use node::handlers::Handlers;
pub use node::resolver::{NoResolver, Reply, Resolver};
pub use node::shared_keys::{SharedKeys, SharedKeysFault};
pub use node::static_resolver::StaticResolver;
#[cfg(feature = "files")]
pub use node::{Read, Since, Target};
pub use random::{generate_key, generate_seeds};
pub use settings::{NodeSettings, StationSettings};
#[cfg(feature = "json")]
#[doc(inline)]
pub use tidings_json as json;

// Plumbing of the tokio and mio drivers.
#[doc(hidden)]
pub use self::{
    machine::{Hosted, keys_pending, links_up, log_subscription},
    net::connecting::Connecting,
    net::connections::{Connections, Dial, Step},
    net::io_failure::dial_failure,
    net::link_io::LinkTask,
    net::link_log::LinkLog,
    net::peers::PeerTable,
    net::transport::{MAX_READ, ReadResult, Socket, Transport, WriteResult, would_block},
    net::websocket_address::{WebSocketAddress, declare_websocket},
    node::calls::{ClientRef, OutgoingCall},
    node::requests,
    node::resolver::ResolverThread,
    report::Reporter,
    settings::{NodeParts, StationParts},
};
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use net::tcp;
