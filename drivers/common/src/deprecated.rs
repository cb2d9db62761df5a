//! Former names, kept so that existing programs compile.

// A type alias cannot stand for a trait, a unit value or `use Enum::*`.
#[doc(hidden)]
pub use crate::{
    LimitReached as Crowd, NoResolver as Nobody, Resolver as Answers, Step as Did,
    timeouts as patience,
};

/// The former name of [`ResolverThread`](crate::ResolverThread).
#[deprecated(note = "renamed to `ResolverThread`")]
pub type Answerer = crate::ResolverThread;

/// The former name of [`ReadResult`](crate::ReadResult).
#[deprecated(note = "renamed to `ReadResult`")]
pub type Came = crate::ReadResult;

/// The former name of [`ConnectionLimits`](crate::ConnectionLimits).
#[deprecated(note = "renamed to `ConnectionLimits`")]
pub type DoorLimits = crate::ConnectionLimits;

/// The former name of [`ConnectionCounts`](crate::ConnectionCounts).
#[deprecated(note = "renamed to `ConnectionCounts`")]
pub type DoorStatus = crate::ConnectionCounts;

/// The former name of [`ConnectionLimiter`](crate::ConnectionLimiter).
#[deprecated(note = "renamed to `ConnectionLimiter`")]
pub type Doors = crate::ConnectionLimiter;

/// The former name of [`ConnectionPermit`](crate::ConnectionPermit).
#[deprecated(note = "renamed to `ConnectionPermit`")]
pub type Guest = crate::ConnectionPermit;

/// The former name of [`LinkTask`](crate::LinkTask).
#[deprecated(note = "renamed to `LinkTask`")]
pub type Link = crate::LinkTask;

/// The former name of [`Connecting`](crate::Connecting).
#[deprecated(note = "renamed to `Connecting`")]
pub type Opening<S> = crate::Connecting<S>;

/// The former name of [`Connections`](crate::Connections).
#[deprecated(note = "renamed to `Connections`")]
pub type Seats<M, S> = crate::Connections<M, S>;

/// The former name of [`StaticResolver`](crate::StaticResolver).
#[deprecated(note = "renamed to `StaticResolver`")]
pub type Table = crate::StaticResolver;

/// The former name of [`RejectedConnections`](crate::RejectedConnections).
#[deprecated(note = "renamed to `RejectedConnections`")]
pub type TurnedAway = crate::RejectedConnections;

/// The former name of [`WriteResult`](crate::WriteResult).
#[deprecated(note = "renamed to `WriteResult`")]
pub type Went = crate::WriteResult;

/// The former name of [`Transport`](crate::Transport).
#[deprecated(note = "renamed to `Transport`")]
pub type Wire<S> = crate::Transport<S>;
