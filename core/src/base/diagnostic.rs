//! The reports and counters through which the core tells an operator about faults.
//!
//! The core cannot log, so it returns diagnostics to its driver. They are rate-limited, because a
//! fault can recur with every frame. Single frames can be reported too, for debugging.

use core::fmt;

use crate::base::time::{Duration, Instant};
use crate::code::DiagnosticCode;
use crate::code::ObjectFault;
use crate::{LinkId, NodeId, StationRef};

/// After a report, repeats of its code are counted for this long and then reported together.
pub const WINDOW: Duration = Duration::from_secs(10);

const CODES: usize = DiagnosticCode::ALL.len();

/// An event to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnostic {
    /// The kind of event (WIRE.md 10.14).
    pub code: DiagnosticCode,
    /// The number of occurrences since the previous report of this code.
    pub count: u64,
    /// The station involved in the latest occurrence.
    pub station: Option<StationRef>,
    /// The reason code of the latest occurrence, or an empty string.
    pub reason: &'static str,
}

/// Writes one line, such as `link_down at station 0: io (3 times)`.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code.text())?;
        if let Some(StationRef(index)) = self.station {
            write!(f, " at station {index}")?;
        }
        if !self.reason.is_empty() {
            write!(f, ": {}", self.reason)?;
        }
        if self.count > 1 {
            write!(f, " ({} times)", self.count)?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Window {
    until: Option<Instant>,
    count: u64,
    station: Option<StationRef>,
    reason: &'static str,
}

/// Limits reports to one per code and [`WINDOW`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Diagnostics {
    windows: [Window; CODES],
    totals: [u64; CODES],
}

impl Diagnostics {
    /// Counts an event. Returns a report unless the code's window is still open.
    pub fn record(
        &mut self,
        now: Instant,
        code: DiagnosticCode,
        station: Option<StationRef>,
        reason: &'static str,
    ) -> Option<Diagnostic> {
        let at = index_of(code)?;
        let total = self.totals.get_mut(at)?;
        *total = total.saturating_add(1);
        let window = self.windows.get_mut(at)?;
        window.count = window.count.saturating_add(1);
        (window.station, window.reason) = (station, reason);
        match window.until {
            Some(until) if now < until => None,
            _ => Some(window.report(now, code)),
        }
    }

    /// Returns the next report whose window has ended, in table order. Call until it returns
    /// `None`.
    pub fn handle_timeout(&mut self, now: Instant) -> Option<Diagnostic> {
        let mut all = DiagnosticCode::ALL.iter().zip(&mut self.windows);
        all.find_map(|(code, window)| {
            window.until.take_if(|until| *until <= now)?;
            (window.count > 0).then(|| window.report(now, *code))
        })
    }

    /// Returns the time at which the next report is due.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let counting = self.windows.iter().filter(|window| window.count > 0);
        counting.filter_map(|window| window.until).min()
    }

    /// Returns the total number of occurrences of `code`.
    pub fn total(&self, code: DiagnosticCode) -> u64 {
        index_of(code).map_or(0, |at| self.totals[at])
    }
}

impl Window {
    fn report(&mut self, now: Instant, code: DiagnosticCode) -> Diagnostic {
        self.until = Some(now.saturating_add(WINDOW));
        Diagnostic {
            code,
            count: core::mem::take(&mut self.count),
            station: self.station,
            reason: self.reason,
        }
    }
}

fn index_of(code: DiagnosticCode) -> Option<usize> {
    DiagnosticCode::ALL.iter().position(|one| *one == code)
}

/// Counts of discarded publications, by [`ObjectFault`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultCounts([u64; ObjectFault::ALL.len()]);

impl FaultCounts {
    pub(crate) fn add(&mut self, fault: ObjectFault) {
        // `ALL` lists the variants in declaration order.
        if let Some(count) = self.0.get_mut(fault as usize) {
            *count = count.saturating_add(1);
        }
    }

    /// Returns the count for `fault`.
    pub fn of(&self, fault: ObjectFault) -> u64 {
        self.0.get(fault as usize).copied().unwrap_or(0)
    }

    /// Iterates over all faults and their counts, in table order.
    pub fn iter(&self) -> impl Iterator<Item = (ObjectFault, u64)> + '_ {
        ObjectFault::ALL.iter().copied().zip(self.0)
    }
}

/// One frame on a link, for [`ClientConfig::on_frame`](crate::ClientConfig::on_frame) and
/// [`StationConfig::on_frame`](crate::StationConfig::on_frame). It has nothing of the frame's
/// content, so it is safe to log.
///
/// A frame counts as sent when `poll_transmit` returns it, which is before the driver writes it. It
/// counts as received when `handle_input` consumes it. If an error ends the link, the complete
/// frames in that input are its last ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FrameReport {
    /// The link that carries the frame.
    pub link: LinkId,
    /// The node or station at the other end, while the link is established.
    pub peer: Option<NodeId>,
    /// Whether this side sends or receives the frame.
    pub direction: Direction,
    /// The frame's name in WIRE.md, such as `publish`. A run of publications is one frame, such as
    /// `publish_run`. A type that this release does not know is `unknown`, and a frame that cannot
    /// be decoded is `invalid`.
    pub frame_type: &'static str,
    /// The frame's length in bytes, with its length prefix and without the overhead of TLS.
    pub size: usize,
}

/// Which way a frame travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a link has two directions")]
pub enum Direction {
    /// From the peer to this side.
    Received,
    /// From this side to the peer.
    Sent,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    #[test]
    fn repeats_within_a_window_are_merged() {
        let mut all = Diagnostics::default();
        let code = DiagnosticCode::LinkDown;
        let first = all.record(at(5), code, Some(StationRef(1)), "io");
        assert_eq!(first.map(|one| (one.count, one.reason)), Some((1, "io")));
        assert_eq!(all.poll_timeout(), None);
        for millis in [6, 7, 10_004] {
            assert_eq!(all.record(at(millis), code, None, "draining"), None);
        }
        let other = all.record(at(9000), DiagnosticCode::ClockJumped, None, "");
        assert_eq!(other.map(|one| one.count), Some(1));
        assert_eq!(all.poll_timeout(), Some(at(10_005)));
        assert_eq!(all.handle_timeout(at(10_004)), None);
        let swept = all
            .handle_timeout(at(10_005))
            .expect("what the window counted");
        assert_eq!(
            (swept.count, swept.reason, swept.station),
            (3, "draining", None)
        );
        assert_eq!(all.handle_timeout(at(10_005)), None);
        // The timeout opened a new window. The first event after it ends is reported directly.
        assert_eq!(all.record(at(20_004), code, None, "io"), None);
        let next = all.record(at(20_005), code, None, "io");
        assert_eq!(next.map(|one| one.count), Some(2));
        assert_eq!(all.total(code), 6);
        assert_eq!(all.total(DiagnosticCode::FactsDropped), 0);
    }

    #[test]
    fn a_report_shows_only_what_it_knows() {
        let show = |station, reason, count| {
            let code = DiagnosticCode::LinkDown;
            alloc::format!(
                "{}",
                Diagnostic {
                    code,
                    count,
                    station,
                    reason
                }
            )
        };
        assert_eq!(show(None, "", 1), "link_down");
        assert_eq!(
            show(Some(StationRef(2)), "io", 3),
            "link_down at station 2: io (3 times)"
        );
    }

    #[test]
    fn every_code_has_its_window() {
        let mut all = Diagnostics::default();
        for code in DiagnosticCode::ALL {
            assert!(all.record(at(0), *code, None, "").is_some());
            assert!(all.record(at(1), *code, None, "").is_none());
        }
        let swept = core::iter::from_fn(|| all.handle_timeout(at(10_000)));
        assert_eq!(swept.count(), DiagnosticCode::ALL.len());
        assert_eq!(all.poll_timeout(), None);
    }
}
