//! Counters of the socket I/O of a node or a station, summed over all its links.

/// Totals over all links of a node or station since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IoCounters {
    /// Reads that returned data.
    pub reads: u64,
    /// Bytes read.
    pub bytes_read: u64,
    /// Writes that sent data.
    pub writes: u64,
    /// Bytes written.
    pub bytes_written: u64,
    /// Writes that the socket accepted only in part.
    pub partial_writes: u64,
    /// Incoming connections that could not be accepted, exceeded a limit or failed before becoming
    /// a link.
    pub refused_connections: u64,
}

impl IoCounters {
    /// Adds another set of counters.
    pub fn add(&mut self, more: Self) {
        self.reads += more.reads;
        self.bytes_read += more.bytes_read;
        self.writes += more.writes;
        self.bytes_written += more.bytes_written;
        self.partial_writes += more.partial_writes;
        self.refused_connections += more.refused_connections;
    }
}
