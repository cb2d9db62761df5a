//! Chooses how long a reader that ends after the stored history waits for publications that its
//! station has yet to copy from a *peer*, another station.
//!
//! The wait is short, so that an absent peer does not hold the reader up. It is longer while bytes
//! still arrive on a distant link, because the publications may be among them.

use crate::rules::patience::{PATIENCE, PEER_PATIENCE};
use crate::{Client, Duration};

/// A link with a shorter round trip is taken to be fast.
const DISTANT: Duration = Duration::from_millis(250);

/// How long a reader that ends after the history waits for a peer's part of it. On a distant link,
/// that part may be among the bytes that are still arriving.
pub fn peer_patience(client: &Client) -> Duration {
    match client.round_trip() >= DISTANT && client.advancing_until().is_some() {
        true => PATIENCE,
        false => PEER_PATIENCE,
    }
}
