//! Adds the observations and stream items of a run to its hash and its trace.

use alloc::vec::Vec;

use tidings::Notice;
use tidings::{Instant, Outcome};

use super::frame_log::FrameSummary;
use super::hash::Hash;
use super::net::Observation;
use super::run::{Run, StreamItem};
use super::trace::{Name, describe_frame, describe_notice, hash_frame};

impl Run {
    pub(super) fn trace_observation(&mut self, now: Instant, seen: &Observation) {
        self.hash_observation(now, seen);
        if !self.options.trace {
            return;
        }
        let name = |run: &Self, conn: usize| {
            let [client, station] = run.net.connections[conn].hosts;
            Name::Link(client - run.stations.len(), station)
        };
        let arrow = |side| if side == 0 { "<" } else { ">" };
        match *seen {
            Observation::Received {
                note: FrameSummary::Handshake | FrameSummary::Ping(_) | FrameSummary::Pong(_),
                ..
            }
            | Observation::Suspended { .. }
            | Observation::Wrote { .. } => {}
            Observation::Received {
                conn, side, note, ..
            } => {
                let who = name(self, conn);
                self.trace.line(
                    now,
                    who,
                    format_args!("{} {}", arrow(side), describe_frame(&note)),
                );
            }
            Observation::Up { conn } => {
                let who = name(self, conn);
                self.trace
                    .line(now, who, format_args!("connected ({conn})"));
            }
            Observation::Ended { conn, side, reason } => {
                let who = name(self, conn);
                let end = ["node's", "station's"][side];
                self.trace
                    .line(now, who, format_args!("{end} end is down: {reason}"));
            }
            Observation::Settled { host, outcome, .. } => {
                let who = Name::host(host, self.stations.len());
                self.trace
                    .line(now, who, format_args!("settled {outcome:?}"));
            }
            Observation::Fault { conn, side, error } => {
                let who = name(self, conn);
                self.trace
                    .line(now, who, format_args!("{} fault: {error}", arrow(side)));
            }
            Observation::Readable { .. } => {}
        }
    }

    pub(super) fn trace_item(&mut self, now: Instant, sub: usize, told: &StreamItem) {
        if !self.options.trace {
            return;
        }
        match told {
            StreamItem::Fact { number, late } => {
                let seq = self
                    .oracle
                    .publications
                    .get(*number as usize)
                    .and_then(|made| made.fact);
                let seq = seq.map_or(0, |fact| fact.seq);
                let late = if *late { " late" } else { "" };
                self.trace.line(
                    now,
                    Name::Sub(sub),
                    format_args!("#{number} (seq {seq}){late}"),
                );
            }
            StreamItem::Notice(notice) => {
                self.trace.line(
                    now,
                    Name::Sub(sub),
                    format_args!("{}", describe_notice(notice)),
                );
            }
        }
    }

    fn hash_observation(&mut self, now: Instant, seen: &Observation) {
        let hash = &mut self.hash;
        match *seen {
            Observation::Received {
                conn, side, note, ..
            } => {
                hash.word(now.as_micros());
                hash.word((conn * 2 + side) as u64);
                hash_frame(hash, &note);
            }
            Observation::Settled { host, outcome, .. } => {
                hash.word(now.as_micros());
                hash.word(host as u64);
                hash.word(u64::from(outcome.code().number()));
                if let Outcome::Routed { subscribers } = outcome {
                    hash.word(subscribers);
                }
            }
            Observation::Ended { conn, side, reason } => {
                hash.word(now.as_micros());
                hash.word((conn * 2 + side) as u64);
                hash.word(u64::from(reason.number()));
            }
            Observation::Suspended { .. }
            | Observation::Up { .. }
            | Observation::Wrote { .. }
            | Observation::Readable { .. }
            | Observation::Fault { .. } => {}
        }
    }

    pub(super) fn hash_item(&mut self, sub: usize, told: &StreamItem) {
        let mut hash = self.subs[sub].hash;
        match told {
            StreamItem::Fact { number, late } => {
                hash.word(u64::from(*number));
                hash.word(u64::from(*late));
            }
            StreamItem::Notice(notice) => {
                hash.word(1 << 40 | u64::from(notice.code().number()));
                let (from, to) = notice.window();
                hash.word(from.as_millis());
                hash.word(to.as_millis());
                if let Some(of) = notice.numbering() {
                    hash.word(self.key_of(&of.publisher).map_or(99, u64::from));
                    hash.word(of.epoch);
                }
                let extra = match notice {
                    Notice::Skipped { first, last, .. } => (*first, *last),
                    Notice::Lagged {
                        missed, notices, ..
                    } => (*missed, *notices),
                    Notice::Conflict { first, count, .. } => (*first, *count),
                    Notice::Dropped {
                        count, publishers, ..
                    } => (*count, u64::from(*publishers)),
                    Notice::Gap { count, .. } => (count.unwrap_or(0), 0),
                    Notice::Unopened { seq, reason, .. } => (*seq, u64::from(reason.number())),
                    _ => (0, 0),
                };
                hash.word(extra.0);
                hash.word(extra.1);
            }
        }
        self.subs[sub].hash = hash;
    }

    pub(super) fn stream_hashes(&self) -> Vec<u128> {
        self.subs.iter().map(|sub| sub.hash.value()).collect()
    }

    /// Returns the hash of the whole run, including its streams.
    pub(super) fn whole_hash(&self) -> u128 {
        let mut hash: Hash = self.hash;
        for stream in self.stream_hashes() {
            hash.word(stream as u64);
            hash.word((stream >> 64) as u64);
        }
        hash.value()
    }
}
