//! Shared parts of the tidings drivers: addresses, clocks, timeouts, connection limits and files.
//!
//! Drivers add the sockets, threads and tasks. They re-export the types that applications need.

mod address;
mod calls;
#[cfg(feature = "checkpoint-file")]
mod checkpoint_file;
mod clock;
mod connecting;
mod connection_limits;
mod connections;
mod counters;
mod deprecated;
mod distributor;
mod epoch;
mod error;
#[cfg(feature = "files")]
pub mod files;
#[cfg(feature = "files")]
#[doc(hidden)]
pub mod formats;
mod handlers;
mod link_io;
mod link_log;
#[cfg(feature = "log-store")]
mod log_store;
#[cfg(feature = "files")]
#[doc(hidden)]
pub mod node;
mod node_error;
mod peers;
mod random;
mod ready_queue;
#[cfg(feature = "store")]
mod record_store;
mod removed_file;
mod report;
#[doc(hidden)]
pub mod requests;
mod resolver;
mod run;
mod settings;
mod shared_keys;
mod state_file;
mod static_resolver;
mod store_threads;
#[doc(hidden)]
pub mod tcp;
pub mod timeouts;
mod transport;

pub use address::{AddressError, ListenAddress, StationAddress};
pub use calls::IncomingCall;
#[cfg(feature = "checkpoint-file")]
pub use checkpoint_file::{CheckpointFile, CheckpointFileError};
pub use clock::Clock;
pub use connection_limits::{
    ConnectionCounts, ConnectionLimiter, ConnectionLimits, ConnectionPermit, LimitReached,
    RejectedConnections,
};
pub use counters::IoCounters;
#[doc(hidden)]
pub use deprecated::*;
#[cfg(feature = "files")]
#[doc(hidden)]
pub use distributor::writer::KeyWriter;
pub use distributor::{Distributor, DistributorError};
pub use epoch::{EpochFile, EpochFileError};
pub use error::{StartError, WaitError};
pub use handlers::Handlers;
#[cfg(feature = "log-store")]
pub use log_store::{LogStore, LogStoreError};
#[cfg(feature = "files")]
pub use node::{Read, Since, Target};
pub use node_error::NodeError;
pub use peers::{PeerAddress, PeerError};
pub use random::{generate_key, generate_seeds};
#[cfg(feature = "store")]
pub use record_store::{RecordStore, RecordStoreError, RecordStoreHealth};
pub use removed_file::RemovedFile;
pub use resolver::{NoResolver, Reply, Resolver};
pub use settings::{NodeSettings, StationSettings};
pub use shared_keys::{SharedKeys, SharedKeysFault};
pub use state_file::{StateFile, StateFileError, StateFileLock};
pub use static_resolver::StaticResolver;
#[cfg(feature = "json")]
#[doc(inline)]
pub use tidings_json as json;

// Plumbing of the tokio and mio drivers. It stays public for programs that already use it.
#[doc(hidden)]
pub use self::{
    calls::{ClientRef, OutgoingCall},
    connecting::Connecting,
    connections::{Connections, Dial, Step},
    link_io::LinkTask,
    link_log::LinkLog,
    peers::PeerTable,
    report::Reporter,
    resolver::ResolverThread,
    run::{Run, keys_pending, links_up, log_subscription},
    settings::{NodeParts, StationParts},
    store_threads::{StoreMessage, StoreThreads, Stores},
    transport::{MAX_READ, ReadResult, Socket, Transport, WriteResult, dial_failure, would_block},
};
