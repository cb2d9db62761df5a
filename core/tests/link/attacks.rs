//! Attacks on the handshake (WIRE.md section 8), each with its expected transcript and cost.
//!
//! A failing test prints the actual transcript. `signed` and `verified` count signatures, and `out`
//! and `in` count bytes. `vectors/handshake.json` has the same refusals for other implementations.
//!
//! A station signs nothing before it has verified a proof. A refused peer therefore costs it at
//! most one verification, and fewer bytes than the peer sent. A node signs once per challenge of
//! the expected station, or of any station if it expects none. Its reconnect backoff limits that.

mod downgrade;
mod interceptor;
mod keys;
mod relay;
mod replay;
mod slow;
