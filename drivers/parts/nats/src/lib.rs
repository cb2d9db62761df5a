//! Runs tidings stations on NATS JetStream.
//!
//! Stations on one *backbone* keep the publications of each realm in a shared stream. A station can
//! then restart without loss, and a subscriber can resume at any station. Nodes still connect only
//! to stations.
//!
//! The NATS client can raise `SIGPIPE`, so keep that signal ignored, as Rust does by default.
//!
//! ```no_run
//! # async fn run(key: tidings::crypto::SecretKey) -> Result<(), Box<dyn std::error::Error>> {
//! use tidings::RealmId;
//! use tidings_nats::Backbone;
//! use tidings_tokio::StationServer;
//!
//! let station = Backbone::new(["nats://127.0.0.1:4222"])?
//!     .realm(RealmId::of_name("weather"))
//!     .start(StationServer::builder(key).listen("tcp://127.0.0.1:7400")?)
//!     .await?;
//! # Ok(())
//! # }
//! ```

mod anycast;
mod api;
mod audit;
mod backbone;
mod batches;
mod bookmark;
mod claim;
mod connection;
mod consumer;
mod demand;
mod download;
mod error;
mod failover;
mod fault;
mod health;
#[doc(hidden)]
pub mod internal;
mod layout;
mod link;
mod login;
mod logs;
mod loss;
mod others;
mod outage;
mod pages;
mod payload;
mod policy;
mod records;
mod requests;
mod session;
mod setup;
mod side;
mod size;
mod state;
mod stream;
mod survey;
mod tail;
mod terms;
mod transfer;
mod unfinished;
mod upload;
mod warnings;
mod watch;

pub use backbone::Backbone;
pub use error::BackboneError;
pub use health::Health;
pub use login::Credentials;
