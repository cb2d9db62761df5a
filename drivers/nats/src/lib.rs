//! Runs tidings stations on NATS JetStream.
//!
//! Stations on one *backbone* keep the publications of each realm in a shared stream. A station can
//! then restart without loss, and a subscriber can resume at any station. Nodes still connect only
//! to stations.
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
mod backbone;
mod connection;
mod consumer;
mod error;
mod layout;
mod logs;
mod pages;
mod records;
mod requests;
mod stream;

pub use backbone::Backbone;
pub use connection::Credentials;
pub use error::BackboneError;
