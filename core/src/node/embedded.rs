//! A node (a client that publishes and subscribes) for microcontrollers, which needs no allocator.
//!
//! A [`Node`] keeps one link to one station (server). It subscribes, publishes, verifies, orders,
//! decrypts and resumes in fixed memory. Input beyond that memory causes back-pressure or a
//! [`Notice`]. A *fact* is a delivered publication, and a *lane* is the reorder buffer for one
//! publisher on one topic.
//!
//! Each turn of a driver has these steps:
//!
//! 1. Pass received bytes to [`Node::handle_input`], and keep those that it does not take.
//! 2. Call [`Node::handle_timeout`].
//! 3. Call [`Node::poll_event`] until it returns `None`.
//! 4. Write [`Node::output`] and call [`Node::handle_written`].
//! 5. If nothing happened, sleep until the transport is ready or [`Node::poll_timeout`] passes.
//!
//! ```
//! use tidings::crypto::SecretKey;
//! use tidings::embedded::{Config, Event, Node, Sources, Storage};
//! use tidings::{Binding, Entropy, Instant, Now, RealmId, WallMs};
//!
//! // A real device stores its key, and gets entropy from a hardware generator.
//! let (key, entropy) = (SecretKey::from_seed([1; 32]), Entropy::from_hardware([2; 32]));
//! // 512-byte frames, 4 lanes and 2 buffered publications.
//! let mut storage = Storage::<512, 4, 2>::new();
//! let mut node: Node<'_> = Node::new(Config::new(&key).allow_local(true), &mut storage, entropy);
//!
//! // A wall time of 0 means that the device has no wall clock.
//! let now = Now::new(Instant::ORIGIN, WallMs::new(0));
//! node.subscribe(now, RealmId::of_name("plant"), "plant/valves/*", Sources::Open)?;
//! assert!(matches!(node.poll_event(), Some(Event::Dial)));
//! node.handle_connected(now, Binding::Local)?;
//! assert!(!node.output().is_empty());
//! # Ok::<(), Box<dyn core::error::Error>>(())
//! ```
//!
//! `drivers/embedded/firmware` is a complete driver. `docs/embedding.md` lists the differences from
//! `Client`.
//!
//! # Behaviour at the limits
//!
//! - The node withholds no credit. It stops reading while a fact or notice waits for the
//!   application, and the backlog then stays at the station.
//! - A publication that waits for its key delays the whole link, for up to 15 s per key request.
//! - A call is refused beyond `SUBSCRIPTIONS`, `TOPICS` or four unsettled publications, and if its
//!   topic or frame is too long.
//! - While the node resends, a transient refusal pauses all its topics.
//! - Only a [worker](Node::subscribe_worker) gets anycasts. They take a separate lane, and are not
//!   replayed.
//! - A checkpoint holds up to two epochs of a lane.
//! - A gap's window can start early by about one keepalive interval.

mod checkpoint;
mod config;
mod connection;
mod event;
mod framing;
mod group;
mod inbox;
#[cfg(feature = "defmt")]
mod logging;
mod node;
mod publishing;
mod refusal;
mod subscription;
mod window;

pub use config::{AsSigner, Config, Sources, Storage};
pub use event::{Event, Fact, Notice, SubscriptionId, Ticket};
pub use node::Node;
pub use refusal::Refusal;

pub use crate::inbound::continuity::ContinuityEvent;
pub use crate::inbound::drop_report::Dropped;
pub use crate::inbound::lane::LaneItem;

/// The longest topic or filter that a [`Node`] handles, in bytes.
pub const MAX_TOPIC: usize = 128;
