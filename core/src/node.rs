//! Complete nodes (clients that publish and subscribe), which a *driver*, the code that supplies
//! sockets and clocks, can run with few calls.
//!
//! Start at `endpoint`. It runs a `Client` through a `pump`, which owns the links' buffers, and
//! secures them with `tls`. `reader` and `outbox` have the rules that all drivers share for reading
//! a subscription, and for queueing publications on a disk. `embedded` is a separate, smaller node
//! that needs no allocator.

pub mod embedded;
#[cfg(feature = "alloc")]
pub mod endpoint;
#[cfg(feature = "alloc")]
#[doc(hidden)]
pub mod outbox;
#[cfg(feature = "alloc")]
pub mod pump;
#[cfg(feature = "alloc")]
#[doc(hidden)]
pub mod reader;
#[cfg(any(feature = "alloc", feature = "__rustls"))]
pub mod tls;
