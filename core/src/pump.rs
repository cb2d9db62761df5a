//! The part of a driver that needs no I/O.
//!
//! A [`Pump`] runs a [`Client`](crate::Client) behind one `poll`. Its driver only connects, reads,
//! writes and sleeps. The [manual](crate::manual::driver) describes that loop.
//!
//! A station's driver, or one that schedules its links itself, keeps a [`LinkIo`] per link instead.

mod client;
mod link_io;

pub use client::{Pump, Step, Wait};
pub use link_io::{LinkIo, Machine};
