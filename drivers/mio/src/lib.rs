//! The mio driver of tidings: nodes and stations with a blocking API and no async runtime.
//!
//! A [`Node`] or [`StationServer`] has one thread that polls its sockets and verifies signatures.
//! Handles call the core under the same lock, and subscriptions read directly from its bounded
//! queues. The [`Resolver`] runs on a second thread on demand. Diagnostics are logged with
//! `tracing` under the target `tidings`.
//!
//! ```
#![doc = include_str!("../examples/hello.rs")]
//! ```
//!
//! This crate re-exports the core's everyday types, and the whole core as [`tidings`].
//!
//! # Features
//!
//! | Feature | Adds |
//! |---|---|
//! | `files` (default) | the `tidings` command's keys, sources, positions and configuration |
//! | `json` (default) | the lines of `tidings sub --json`, and the check of `tidings verify` |
//! | `log-store` | kept realms: a station's publications on disk, in SQLite |
//! | `sim` | the simulator, as `tidings::sim` |
//!
//! # In your own event loop
//!
//! [`PollDriver::node`] and [`PollDriver::station`] start no thread. They register their sockets
//! with your `mio::Poll`.
//!
//! ```no_run
#![doc = include_str!("../examples/own_poll.rs")]
//! ```

mod calls;
mod deprecated;
mod node;
#[cfg(feature = "files")]
mod open;
mod poll_driver;
#[cfg(feature = "files")]
mod reader;
mod records;
mod server;
mod shortcuts;
mod socket;
mod subscription;
mod thread;

pub use calls::Service;
pub use deprecated::*;
pub use node::{Node, Pending};
pub use poll_driver::PollDriver;
#[cfg(feature = "files")]
pub use reader::Reader;
pub use server::StationServer;
pub use subscription::Subscription;
pub use tidings::crypto::SecretKey;
pub use tidings::store::Retention;
pub use tidings::{
    self, Accepted, ClientConfig, ClientLimits, Delivery, Group, GroupId, Item, KeyId, Mode,
    NodeId, NotAccepted, Notice, OnFull, Outcome, Publish, RealmId, Refusal, Refused,
    SlowSubscribers, Sources, Start, StationConfig, StationLimits, Subscribe,
};
#[cfg(feature = "files")]
#[doc(inline)]
pub use tidings_common::files;
#[cfg(feature = "json")]
#[doc(inline)]
pub use tidings_common::json;
pub use tidings_common::{
    AddressError, ConnectionCounts, ConnectionLimits, Distributor, DistributorError, EpochFile,
    EpochFileError, Handlers, IncomingCall, IoCounters, LimitReached, NoResolver, NodeError,
    NodeSettings, PeerError, RejectedConnections, RemovedFile, Reply, Resolver, SharedKeys,
    SharedKeysFault, StartError, StateFileError, StaticResolver, StationSettings, WaitError,
    generate_key,
};
#[cfg(feature = "files")]
pub use tidings_common::{CheckpointFile, CheckpointFileError, Read, Since, Target};
#[cfg(feature = "log-store")]
pub use tidings_common::{LogStore, LogStoreError};
pub use tidings_tls::{TlsFault, TlsFaults};
