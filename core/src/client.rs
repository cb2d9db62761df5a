//! The protocol state of a node.
//!
//! [`Client`] coordinates the other modules here. Each of those parts owns its state and its
//! timers, and knows neither the client nor another part.

mod admission;
mod calls;
mod config;
mod coordinator;
mod distribution;
mod duplicates;
mod fill_warning;
mod groups;
mod links;
mod publishing;
mod records;
mod reports;
mod signature_checks;
mod status;
mod subscriptions;
mod types;
mod upstream;
mod views;

pub use self::config::{Batches, ClientConfig, ValidClientConfig, Verification};
pub use self::coordinator::Client;
pub use self::status::{
    ClientStatus, GroupStatus, LinkState, LinkStatus, RefusedUnsealed, SourceStatus,
};
pub use self::subscriptions::SubscriptionStatus;
pub(crate) use self::types::{Numbered, Settled, StoredPublication};
