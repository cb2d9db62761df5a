//! The configurable limits of clients and stations, and reports of their memory use.
//!
//! Every table and queue has a limit, so that no peer can exhaust the memory. The submodules define
//! the limits, and `MemoryReport` shows how much each table currently uses.

mod client;
mod station;

pub use self::client::ClientLimits;
pub(crate) use self::client::{
    BURST_ENTRIES, CLEAR_SPANS, DISCARDED_SPANS, RECORD_REQUEST_BYTES, RECORD_REQUESTS,
};
pub use self::station::StationLimits;
pub(crate) use crate::base::fleet;
use crate::inbound::dedup::SHARES;

/// The largest limit on a count. Indexes have 32 bits, and tables allocate up to twice the limit.
pub(crate) const MOST: usize = 1 << 30;
/// The largest limit on bytes: half of the address space.
pub(crate) const MOST_BYTES: usize = match size_of::<usize>() {
    8 => (1_u64 << 46) as usize,
    _ => MOST,
};
/// The requirement that a configuration error states for [`MOST`].
pub(crate) const MUST_MOST: &str = "at most 1073741824";
/// The requirement that a configuration error states for [`MOST_BYTES`].
pub(crate) const MUST_MOST_BYTES: &str =
    "no more than half of what a process can address: 64 TiB, or 1 GiB where that has 32 bits";

/// The saturating sum of `count * bytes`.
fn sum(lines: &[(usize, usize)]) -> usize {
    lines.iter().fold(0, |sum, (count, bytes)| {
        sum.saturating_add(count.saturating_mul(*bytes))
    })
}

/// Bytes that a table may allocate while it is empty, or leave unused after growing.
const FLOOR: usize = 64 * 1024;
/// Bytes of the per-publisher quota counters of a deduplication table.
const DEDUP_COUNTERS: usize = SHARES * 4;
/// The longest topic, in bytes.
const TOPIC: usize = 512;

/// One line of a memory report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLine {
    /// The name of the table or buffer.
    pub name: &'static str,
    /// Entries in use.
    pub used: usize,
    /// Entries allowed.
    pub capacity: usize,
    /// Bytes allocated now.
    pub bytes: usize,
}

/// The memory use of a client or station, by table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryReport {
    /// The tables, in a fixed order.
    pub lines: alloc::vec::Vec<MemoryLine>,
}

/// Room for the lines of most reports. The simulator and the fuzzers ask for one after each step.
const USUAL_LINES: usize = 24;

impl MemoryReport {
    /// The total of all lines, in bytes.
    pub fn bytes(&self) -> usize {
        self.lines.iter().map(|line| line.bytes).sum()
    }

    /// Looks up a line by name.
    pub fn line(&self, name: &str) -> Option<&MemoryLine> {
        self.lines.iter().find(|line| line.name == name)
    }

    pub(crate) fn add(&mut self, name: &'static str, used: usize, capacity: usize, bytes: usize) {
        if self.lines.is_empty() {
            self.lines.reserve_exact(USUAL_LINES);
        }
        self.lines.push(MemoryLine {
            name,
            used,
            capacity,
            bytes,
        });
    }
}
