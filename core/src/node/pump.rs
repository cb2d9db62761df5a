//! Moves bytes between a driver's sockets and the core, which does no I/O, so that a driver needs
//! no buffering of its own. It has the buffers of a link, and the *pump*, which is a client with
//! those buffers behind one `poll`.
//!
//! This is the level below [`Endpoint`](crate::Endpoint), with which a node's driver should start.
//! A [`Pump`] runs a [`Client`](crate::Client) behind the same kind of `poll`, but has no TLS and
//! stores nothing. The [manual](crate::manual::driver) describes both.
//!
//! A station's driver, or one that schedules its links itself, keeps a [`LinkIo`] per link instead.
//!
//! # Without a pump
//!
//! Such a driver runs [the driver loop](crate::manual::machines#the-driver-loop), and follows these
//! rules.
//!
//! **Turns.** Drain `poll_action` after every input. Limit the work per link and turn, for example
//! to 64 frames, so that a busy link cannot starve the others. Remember unfinished links, because
//! their `Ready` does not repeat. Call `poll_timeout` before every sleep, because any input can
//! move the deadline. If `handle_timeout` returns `Turn::More`, call it again first.
//!
//! **Reading.** Keep one buffer per link, from which `handle_input` consumes complete frames. After
//! `Intake::Paused` or `Intake::Later`, keep the buffer, stop reading that link, and keep writing
//! to it. With level-triggered readiness, remove its read interest, or the loop will spin. A link
//! can pause inside a frame with several publications, so a call can cause actions without
//! consuming a byte. After an error, keep writing too, so that the peer learns the reason.
//!
//! **Writing.** `poll_transmit` appends to a `Vec`, and may return a shared `body` to write after
//! those bytes. Finish a partial write before polling that link again. Call `handle_written` as
//! soon as the transport accepts bytes, because the core times probes and detects slow readers by
//! it. Gather 16 or more frames per write if they are available, because a system call costs more
//! than a frame.
//!
//! **Dialling.** On `Action::Dial`, connect and report `LinkEvent::Up` with `dialled: Some(..)`, or
//! call `handle_dial_failed`, and the core schedules the retry. `Station::peer_id` tells which peer
//! a station's `Dial` means. After 60 s without a result, a client reports `dial_unanswered` and
//! dials again, but still accepts a late result. If `handle_link` returns `Misuse::NotDialled`, the
//! link is no longer wanted, so close the socket.
//!
//! **Accepting.** Report an accepted connection with `dialled: None`, and the station runs the
//! handshake. Limit open connections and pending handshakes, in total and per address, and close
//! excess connections before reading from them. `ConnectionLimiter` in `tidings-common` counts
//! them.
//!
//! **Closing.** Report `LinkEvent::Down` exactly once for every link that came up. On
//! `Action::Close`, flush the link for up to a second, close the transport and report the action's
//! reason. If the transport ends first, report `CloseReason::Io`.
//!
//! # Questions
//!
//! A driver that takes the client's questions replies to each `Action::Ask` with `answer`, in any
//! order. If a question's deadline passes, the affected subscribers get a notice.
//!
//! - With `Verification::Asked`, the driver verifies signatures on other threads or in hardware.
//! - To decline a `Question::Source`, answer with `SourceAnswer::Unknown`.
//! - A `Question::KeyPeriods` comes on `join_group`, once per rotation, and for missing keys, and
//!   fails after 15 s. The driver asks the distributor, and `KeyPeriods::read` decodes the reply.
//!   To decline, answer with `UnopenedReason::NoDistributor`.

pub(crate) mod cipher;
mod client;
mod link_io;
pub(crate) mod parts;
pub(crate) mod transport;

pub use client::{Pump, Step, Wait};
pub use link_io::{LinkIo, Machine};
