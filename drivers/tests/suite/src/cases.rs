//! The test cases that every driver (I/O layer) must pass, with one module for each subject.
//!
//! Each case is a function that takes the driver under test. The macro `suite!` turns them into
//! tests.

mod addresses;
mod attacks;
mod channels;
mod connection_limits;
mod delivery;
mod groups;
mod isolation;
mod jobs;
mod keys;
mod silence;
mod sockets;
mod sources;
mod stations;

pub use addresses::*;
pub use attacks::*;
pub use channels::*;
pub use connection_limits::*;
pub use delivery::*;
pub use groups::*;
pub use isolation::*;
pub use jobs::*;
pub use keys::*;
pub use silence::*;
pub use sockets::*;
pub use sources::*;
pub use stations::*;
