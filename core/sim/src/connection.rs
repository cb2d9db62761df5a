//! A simulated connection: two ordered byte pipes with delay, jitter, a rate and a buffer limit.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use tidings::pump::LinkIo;
use tidings::{Duration, Instant, Rng, StationRef};

use super::frame_log::{FrameSummary, Record};

/// The index of the dialler's end, and of the pipe towards it.
pub(super) const CLIENT: usize = 0;
/// The index of the listener's end, and of the pipe towards it.
pub(super) const STATION: usize = 1;

/// The most bytes in one TCP segment.
const SEGMENT: usize = 1448;
/// The bytes of TCP and IP headers that each segment adds.
const SEGMENT_HEADERS: usize = 52;

/// The network conditions for all connections between two hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LinkModel {
    /// The minimum one-way delay.
    pub(super) delay: Duration,
    /// The maximum additional delay.
    pub(super) jitter: Duration,
    /// Bytes per second, or 0 for unlimited.
    pub(super) rate: u32,
    /// The number of bytes in flight at which the sender blocks.
    pub(super) budget: usize,
    /// Whether the budget acts like a kernel's send buffer, which takes part of a write and
    /// delivers it in segments. Otherwise each write is accepted and delivered whole.
    pub(super) is_segmented: bool,
    /// Whether the hosts are partitioned. Sent bytes wait until the partition ends.
    pub(super) partitioned: bool,
    /// The host that a one-way partition cuts off. Bytes from it still arrive.
    pub(super) blocked_to: Option<usize>,
    /// Whether connection attempts fail.
    pub(super) refuses: bool,
}

impl LinkModel {
    /// Returns the conditions for bytes that travel to `host`.
    pub(super) fn towards(mut self, host: usize) -> Self {
        self.partitioned |= self.blocked_to == Some(host);
        self
    }

    /// The most bytes that travel together.
    pub(super) fn longest_chunk(&self) -> usize {
        if self.is_segmented {
            SEGMENT
        } else {
            usize::MAX
        }
    }

    /// Whether a blocked writer may try again. Linux waits until a third of the buffer is free.
    pub(super) fn wakes_writer(&self, in_flight: usize) -> bool {
        !self.is_segmented || in_flight <= self.budget / 3 * 2
    }
}

impl Default for LinkModel {
    fn default() -> Self {
        Self {
            delay: Duration::ZERO,
            jitter: Duration::ZERO,
            rate: 0,
            budget: usize::MAX,
            is_segmented: false,
            partitioned: false,
            blocked_to: None,
            refuses: false,
        }
    }
}

/// The bytes in flight in one direction.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    chunks: VecDeque<(Instant, Vec<u8>)>,
    /// Bytes that have arrived but are unread.
    pub(super) waiting: Vec<u8>,
    /// Whether the reader is paused.
    pub(super) paused: bool,
    /// Whether the writer is blocked by the buffer limit.
    pub(super) blocked: bool,
    /// The time since which the writer has had unsent data.
    pub(super) behind: Option<Instant>,
    /// The arrival time of the last byte. `busy` is the end of its transmission.
    last: Instant,
    busy: Instant,
    /// Chunks sent during a partition, and whether each has jitter.
    held: Vec<(Vec<u8>, bool)>,
    /// The frames in flight, in order.
    pub(super) records: VecDeque<Record>,
    /// The `publish` frames that the station has consumed and not yet decided.
    pub(super) undecided: Vec<Record>,
    pub(super) written: u64,
    pub(super) taken: u64,
    bytes: usize,
}

impl Pipe {
    /// Records a written frame of `length` bytes, with a note for each frame that it stands for.
    pub(super) fn record(&mut self, written: Instant, length: usize, notes: &[FrameSummary]) {
        self.written += length as u64;
        let end = self.written;
        self.records
            .extend((0..).zip(notes).map(|(member, &note)| Record {
                end,
                member,
                written,
                note,
            }));
    }

    /// Bytes that were sent and not read.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Sends bytes and returns their arrival time, or `None` during a partition. Without `rng`,
    /// they have no jitter.
    pub(super) fn send(
        &mut self,
        now: Instant,
        model: &LinkModel,
        rng: Option<&mut Rng>,
        bytes: Vec<u8>,
    ) -> Option<Instant> {
        self.bytes += bytes.len();
        if model.partitioned {
            self.held.push((bytes, rng.is_some()));
            return None;
        }
        Some(self.launch(now, model, rng, bytes))
    }

    fn launch(
        &mut self,
        now: Instant,
        model: &LinkModel,
        rng: Option<&mut Rng>,
        bytes: Vec<u8>,
    ) -> Instant {
        let headers = if model.is_segmented {
            SEGMENT_HEADERS
        } else {
            0
        };
        let micros = match model.rate {
            0 => 0,
            rate => (bytes.len() + headers) as u64 * 1_000_000 / u64::from(rate),
        };
        self.busy = self
            .busy
            .max(now)
            .saturating_add(Duration::from_micros(micros));
        let jitter = rng.map_or(0, |rng| rng.below(model.jitter.as_micros() as u64 + 1));
        let jitter = Duration::from_micros(jitter);
        let at = self.busy.saturating_add(model.delay).saturating_add(jitter);
        self.last = self.last.max(at);
        let at = self.last;
        self.chunks.push_back((at, bytes));
        at
    }

    /// Applies new network conditions to held and in-flight chunks. Returns the new arrival times.
    pub(super) fn change(
        &mut self,
        now: Instant,
        model: &LinkModel,
        rng: &mut Rng,
    ) -> Vec<Instant> {
        let soon = now.saturating_add(model.delay);
        let mut times = Vec::new();
        for (at, _) in &mut self.chunks {
            if model.rate == 0 && *at > soon {
                *at = soon;
                times.push(soon);
            }
        }
        if model.rate == 0 {
            (self.busy, self.last) = (self.busy.min(now), self.last.min(soon.max(now)));
        }
        let held = core::mem::take(&mut self.held);
        times.extend(held.into_iter().map(|(bytes, has_jitter)| {
            self.launch(now, model, has_jitter.then_some(&mut *rng), bytes)
        }));
        times
    }

    /// Lets nothing arrive for this time. Returns the new arrival times.
    pub(super) fn stall(&mut self, now: Instant, time: Duration) -> Vec<Instant> {
        self.busy = self.busy.max(now).saturating_add(time);
        self.last = self.last.max(now).saturating_add(time);
        let times = self.chunks.iter_mut().map(|(at, _)| {
            *at = at.saturating_add(time);
            *at
        });
        times.collect()
    }

    /// Makes the chunks that are due readable. Returns whether there were any.
    pub(super) fn arrive(&mut self, now: Instant) -> bool {
        let mut any = false;
        while self.chunks.front().is_some_and(|(at, _)| *at <= now)
            && let Some((_, chunk)) = self.chunks.pop_front()
        {
            self.waiting.extend_from_slice(&chunk);
            any = true;
        }
        any
    }

    /// Reads at most `most` bytes.
    pub(super) fn take(&mut self, most: usize, into: &mut bytes::BytesMut) {
        let take = self.waiting.len().min(most);
        into.extend_from_slice(&self.waiting[..take]);
        if take == self.waiting.len() {
            self.waiting.clear();
        } else {
            self.waiting.drain(..take);
        }
        self.bytes -= take;
    }

    /// Returns when the last byte in flight arrives, or `now` if there is none.
    pub(super) fn last_arrival(&self, now: Instant) -> Instant {
        self.last.max(now)
    }

    /// Discards everything in flight. A station may still decide the frames that it has consumed.
    pub(super) fn lose(&mut self) {
        *self = Self {
            undecided: core::mem::take(&mut self.undecided),
            ..Self::default()
        };
    }
}

/// One connection.
#[derive(Debug)]
pub(super) struct Connection {
    /// The hosts at its ends.
    pub(super) hosts: [usize; 2],
    pub(super) ends: [Option<LinkIo>; 2],
    pub(super) pipes: [Pipe; 2],
    /// Whether the connection was cut. An end may not have noticed yet.
    pub(super) lost: bool,
    /// For each end, whether its machine was notified of the close or has died.
    pub(super) gone: [bool; 2],
    /// For each end, whether its machine must be notified of the close when it wakes.
    pub(super) close_pending: [bool; 2],
    pub(super) rng: Rng,
    /// The station's index in the dialler's configuration.
    pub(super) station: StationRef,
}
