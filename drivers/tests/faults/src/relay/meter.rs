//! Counts the bytes that a connection would put on an IP network.
//!
//! The relay sees only streams, so it models the segments:
//! - Each read becomes segments of up to 1,448 bytes, and each segment has 52 bytes of headers.
//! - Opening a connection takes three empty segments, and closing a direction takes one.
//! - A receiver sends an empty segment to acknowledge every second one. It also acknowledges a
//!   single segment, unless it sends data within 40 ms, which then carries the acknowledgement.
//! - No segment is lost.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

/// The payload of a full segment, at an MTU of 1,500 bytes.
pub(super) const SEGMENT_BYTES: usize = 1448;
/// The headers of IPv4, and of TCP with timestamps.
const HEADER_BYTES: u64 = 52;
const ACK_DELAY: Duration = Duration::from_millis(40);

/// What has passed a gate since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    pub connections: u64,
    /// Both directions together, with headers and acknowledgements.
    pub bytes: u64,
}

/// Counts what one end of a connection sends.
pub(super) struct Meter {
    traffic: Arc<Mutex<Traffic>>,
    /// When the delayed acknowledgement leaves, if there is one. The count already includes it.
    ack_due: Mutex<Option<Instant>>,
}

impl Meter {
    /// Counts a new connection, and returns the meters of its two ends.
    pub(super) fn connect(traffic: &Arc<Mutex<Traffic>>) -> [Self; 2] {
        let mut total = traffic.lock().unwrap();
        total.connections += 1;
        total.bytes += 3 * HEADER_BYTES;
        std::array::from_fn(|_| Self {
            traffic: Arc::clone(traffic),
            ack_due: Mutex::new(None),
        })
    }

    pub(super) fn sent(&self, len: usize, now: Instant) {
        let carries_ack = self.take_delayed_ack(now);
        let counted = if carries_ack { HEADER_BYTES } else { 0 };
        self.traffic.lock().unwrap().bytes += with_headers(len) - counted;
    }

    pub(super) fn received(&self, len: usize, now: Instant) {
        for _ in 0..segments(len) {
            if !self.take_delayed_ack(now) {
                *self.ack_due.lock().unwrap() = Some(now + ACK_DELAY);
                self.traffic.lock().unwrap().bytes += HEADER_BYTES;
            }
        }
    }

    /// Returns whether an acknowledgement was still waiting to leave.
    fn take_delayed_ack(&self, now: Instant) -> bool {
        let due = self.ack_due.lock().unwrap().take();
        due.is_some_and(|due| now < due)
    }
}

/// The size of a read on the network. An empty read is the end of the stream.
pub(super) fn with_headers(len: usize) -> u64 {
    len as u64 + segments(len) * HEADER_BYTES
}

fn segments(len: usize) -> u64 {
    len.div_ceil(SEGMENT_BYTES).max(1) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes of these writes, each with its sending end, its length and its time in ms.
    fn count(writes: &[(usize, usize, u64)]) -> u64 {
        let (traffic, start) = (Arc::default(), Instant::now());
        let ends = Meter::connect(&traffic);
        for &(end, len, millis) in writes {
            let now = start + Duration::from_millis(millis);
            ends[end].sent(len, now);
            ends[1 - end].received(len, now);
        }
        traffic.lock().unwrap().bytes
    }

    #[test]
    fn only_a_prompt_answer_carries_the_acknowledgement() {
        assert_eq!(count(&[]), 156);
        assert_eq!(count(&[(0, 24, 0), (1, 24, 39)]), 156 + 48 + 3 * 52);
        assert_eq!(count(&[(0, 24, 0), (1, 24, 40)]), 156 + 48 + 4 * 52);
    }

    #[test]
    fn a_long_write_is_acknowledged_at_every_second_segment() {
        assert_eq!(count(&[(0, 5792, 0)]), 156 + 4 * 1500 + 2 * 52);
        assert_eq!(count(&[(0, 5793, 0)]), 156 + 4 * 1500 + 53 + 3 * 52);
    }
}
