//! Runs a [`tidings::embedded::Node`] over `embedded-io-async`, on any executor and without `std`.
//!
//! The application implements [`Transport`] for its socket and [`Clock`] for its timer. It owns the
//! node, and alternates between [`Driver::turn`] and its own calls:
//!
//! ```
//! use tidings::embedded::{Event, Node};
//! use tidings_embedded::{Clock, Driver, Transport};
//!
//! async fn run(mut node: Node<'_>, socket: impl Transport, clock: impl Clock) {
//!     let mut input = [0; 256];
//!     let mut driver = Driver::local(socket, &clock, &mut input);
//!     loop {
//!         let turn = driver.turn(&mut node, |event| {
//!             if let Event::Fact(_, fact) = event {
//!                 println!("{}", fact.topic);
//!             }
//!         });
//!         // A `select` may wait for a sensor here too, and drop the turn.
//!         if let Err(fault) = turn.await {
//!             println!("{fault}");
//!         }
//!         // Publish here, and after the next turn again if the node was busy.
//!     }
//! }
//! ```
//!
//! The repository has a whole task for embassy in `drivers/embedded/firmware/examples/embassy.rs`.
//!
//! The feature `store` adds the module `store`, which keeps the outbox of an `Endpoint` in NOR
//! flash. Without that feature and `tls`, the crate needs no allocator.

#![no_std]

#[cfg(feature = "store")]
extern crate alloc;

mod channel;
mod driver;
mod fault;
mod platform;
#[cfg(feature = "store")]
pub mod store;
#[cfg(feature = "tls")]
mod tls;

pub use channel::{Channel, Local};
pub use driver::Driver;
pub use fault::Fault;
pub use platform::{Clock, Transport};
#[cfg(feature = "tls")]
pub use tls::Tls;
