//! Decodes the first byte of a script for a client or station.

use tidings::wire::capability::{
    BATCH, CALLS, CHECKED_POSITIONS, CREDIT, FLOW_CONTROL, HISTORY, JOBS, PEER_LOGS, RECORDS,
    RESEND, WORKERS,
};

/// The capability for each bit of a step that opens a link, from the lowest bit on.
pub const FLIPS: [u64; 8] = [
    CREDIT,
    HISTORY,
    BATCH,
    RESEND,
    FLOW_CONTROL,
    CHECKED_POSITIONS,
    WORKERS,
    JOBS,
];

/// Options from the first input byte, shared by both runs.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Uses limits small enough to be reached.
    pub tight: bool,
    /// Enables publisher lookups and sealed groups.
    pub guarded: bool,
    /// Answers all open questions at each wait.
    pub answered: bool,
    /// Gives a station peers.
    pub mesh: bool,
    /// Gives a station an external log.
    pub backbone: bool,
    /// Negotiates batch signatures, records, calls and checked positions.
    pub extended: bool,
    /// Makes a client resend, and the nodes of a station announce that they do.
    pub resending: bool,
    /// Negotiates credit and history, and enables the steps for them.
    pub paced: bool,
    /// Makes a station keep the realm.
    pub kept: bool,
    /// Negotiates `peer_logs`, and enables the steps for it.
    pub peer_logs: bool,
    /// Negotiates `jobs`, and enables the steps for it. Without `workers`, every subscription is one.
    pub jobs: bool,
    /// Tightens the limits further, so that a client forgets digests and a station drops topics.
    pub forgetful: bool,
    /// Adds the costly checks: a second run, a long last wait, and the memory after every drain.
    pub thorough: bool,
}

impl Options {
    pub fn new(first: u8, thorough: bool) -> Self {
        let paced = matches!(first, 0x60..=0x7f | 0x90..=0x9f);
        let jobs = matches!(first, 0x50..=0x57);
        Self {
            tight: first & 8 == 0,
            guarded: matches!(first >> 4, 1 | 4),
            answered: first >> 4 == 4,
            mesh: matches!(first, 0x54..=0x57 | 0x80..=0x87 | 0x90..=0x9f | 0xf0..=0xf7),
            backbone: matches!(first, 0xa0..=0xa7 | 0xb0..=0xb7 | 0xd4..=0xd7),
            extended: matches!(first, 0xb0..=0xb7 | 0xd0..=0xd7 | 0xe0..=0xe7 | 0xf0..=0xf7),
            resending: paced || jobs || matches!(first, 0xc0..=0xc7 | 0xd0..=0xd7),
            paced,
            kept: paced && first >= 0x70,
            peer_logs: matches!(first, 0x98..=0x9f),
            jobs,
            forgetful: first % 16 == 6,
            thorough,
        }
    }

    /// Whether two runs must have the same trace.
    pub fn compares_traces(self) -> bool {
        self.thorough && (self.tight || self.paced)
    }

    /// Whether only each stream of two runs must be the same.
    pub fn compares_streams(self) -> bool {
        self.thorough && !self.compares_traces()
    }

    /// The waits that follow a script. The first outlasts the deadlines of links, holds and lanes.
    /// The second outlasts every publication, but a paced script has too many timers for that.
    pub fn last_waits_ms(self) -> &'static [u64] {
        if self.thorough && !self.paced {
            &[130_000, 1_870_000]
        } else {
            &[130_000]
        }
    }

    /// The bits that a peer announces. In a paced script, the six low bits of `flips` invert some.
    pub fn capabilities(self, is_station: bool, flips: u8) -> u64 {
        let bit = |is_set, bits| if is_set { bits } else { 0 };
        let mut bits = bit(self.extended, BATCH | RECORDS | CALLS | CHECKED_POSITIONS)
            | bit(self.peer_logs, PEER_LOGS)
            | bit(self.jobs, JOBS | FLOW_CONTROL)
            | bit(self.resending, RESEND);
        if self.paced {
            bits |= CREDIT | HISTORY | BATCH | FLOW_CONTROL;
            for (index, choice) in FLIPS.into_iter().take(6).enumerate() {
                bits ^= bit(flips >> index & 1 == 1, choice);
            }
        }
        bits & !bit(is_station, RESEND)
    }
}
