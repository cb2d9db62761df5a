//! An upper bound on the one-way delay of a link.
//!
//! Data received now was sent later than the last probe that has been answered. Its delay is also
//! at most one round trip plus the time for which this side has not read since then. The round trip
//! is that of the last answered probe, or the age of the oldest unanswered one if that is longer. A
//! probe counts as sent when it is queued, because the time of the actual write is unknown.
//!
//! The bound misses one case: a process that is stopped for less than [`SILENT`] while both clocks
//! run and no deadline is due. A gap window can then start too late by the length of the stop,
//! until the next probe is answered. Detecting this would require an idle node to wake up
//! regularly. Counting every interval between inputs would start its windows a whole probe interval
//! early.

use crate::time::{Duration, Instant, Now};

/// The longest time that a running process needs to react to a wake-up or a deadline.
pub(crate) const PROMPT: Duration = Duration::from_millis(100);

/// The silence after which data may have been delayed. A subscriber receives a frame every 10 s.
pub(crate) const SILENT: Duration = Duration::from_secs(11);

/// Whether both clocks show that two inputs are too close for a suspension between them.
pub(crate) fn prompt(before: Now, now: Now) -> bool {
    let waited = now.mono.saturating_since(before.mono);
    let wall = u64::try_from(now.wall.since(before.wall)).map(Duration::from_millis);
    waited <= PROMPT && wall.is_ok_and(|wall| wall <= PROMPT)
}

/// Time in which this side did not read, in microseconds, by the state of the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BlindTime {
    running: u64,
    stopped: u64,
}

impl BlindTime {
    /// The blind time between two inputs, or `None` if the process was running normally.
    ///
    /// Either the monotonic clock stopped, or the deadline `due` was missed. A forward step of the
    /// wall clock looks like a stopped monotonic clock.
    pub(crate) fn between(
        before: Now,
        now: Now,
        due: impl FnOnce() -> Option<Instant>,
    ) -> Option<Self> {
        let waited = now.mono.saturating_since(before.mono);
        let wall = u64::try_from(now.wall.since(before.wall)).unwrap_or(0);
        let stopped = Duration::from_millis(wall).saturating_sub(waited);
        let late = |due: Instant| now.mono.saturating_since(due) > PROMPT;
        let late = waited > PROMPT && due().is_some_and(late);
        let stopped = if stopped > PROMPT { micros(stopped) } else { 0 };
        let running = if late { waited } else { waited.min(PROMPT) };
        (late || stopped > 0).then_some(Self {
            running: micros(running),
            stopped,
        })
    }
}

/// The time at which a probe was queued, and the total blind time by then.
#[derive(Clone, Copy, Debug)]
struct SentProbe {
    at: Now,
    blind: BlindTime,
}

/// The delay measurements of one link.
#[derive(Clone, Copy, Debug)]
pub(super) struct TransitTime {
    /// All data that arrives from now on was sent after this time.
    after: Now,
    /// The round trip of the last answered probe, and the total blind time when it was sent.
    round_trip: u64,
    base: BlindTime,
    /// The latest probe, and the oldest unanswered one. Only an answer to the latest counts.
    latest: SentProbe,
    oldest: Option<SentProbe>,
    /// When the last frame arrived, and the value of `blind.running` at that time.
    last_received: Option<Now>,
    running: u64,
    /// The total blind time.
    blind: BlindTime,
}

impl TransitTime {
    /// Starts measuring a transport that came up at `now`.
    pub(super) const fn new(now: Now) -> Self {
        const NONE: BlindTime = BlindTime {
            running: 0,
            stopped: 0,
        };
        Self {
            after: now,
            round_trip: 0,
            base: NONE,
            latest: SentProbe {
                at: now,
                blind: NONE,
            },
            oldest: None,
            last_received: None,
            running: 0,
            blind: NONE,
        }
    }

    pub(super) const fn last_received(&self) -> Option<Now> {
        self.last_received
    }

    /// The total blind time while the monotonic clock was running, in microseconds.
    pub(super) const fn blind_running(&self) -> u64 {
        self.blind.running
    }

    /// Records a frame. A long silence before it counts as blind time.
    pub(super) fn frame_received(&mut self, now: Now) {
        if let Some(last_received) = self.last_received.replace(now) {
            let silence = micros(now.mono.saturating_since(last_received.mono));
            let read = silence.saturating_sub(self.blind.running.saturating_sub(self.running));
            if read > micros(SILENT) {
                self.blind.running = self.blind.running.max(self.running.saturating_add(silence));
                // A probe that is sent as the silence ends was not delayed by it.
                let latest = self.oldest.as_mut().into_iter().chain([&mut self.latest]);
                latest
                    .filter(|probe| probe.at == now)
                    .for_each(|probe| probe.blind = self.blind);
            }
        }
        self.running = self.blind.running;
    }

    /// Records a finished read pause. `running` is [`Self::blind_running`] at its start.
    pub(super) fn add_pause(&mut self, running: u64, time: Duration) {
        self.blind.running = self.blind.running.max(running.saturating_add(micros(time)));
    }

    pub(super) fn add_blind_time(&mut self, blind: BlindTime) {
        self.blind.running = self.blind.running.saturating_add(blind.running);
        self.blind.stopped = self.blind.stopped.saturating_add(blind.stopped);
    }

    pub(super) fn probe_sent(&mut self, now: Now) {
        self.latest = SentProbe {
            at: now,
            blind: self.blind,
        };
        self.oldest.get_or_insert(self.latest);
    }

    /// Records the answer to the latest probe, which also covers all earlier probes.
    pub(super) fn probe_answered(&mut self, now: Now) {
        self.round_trip = self.since(now, &self.latest);
        self.base = self.latest.blind;
        self.after = self.latest.at;
        self.oldest = None;
    }

    /// Records the end of the handshake, which serves as the first round trip.
    pub(super) fn established(&mut self, now: Now) {
        self.probe_answered(now);
        self.after = now;
        self.base.stopped = self.blind.stopped;
    }

    /// The age of a probe, without the blind time since it was sent.
    fn since(&self, now: Now, probe: &SentProbe) -> u64 {
        let waited = micros(now.mono.saturating_since(probe.at.mono));
        waited.saturating_sub(self.blind.running.saturating_sub(probe.blind.running))
    }

    /// The earliest time at which the peer can have sent the data that arrives now.
    pub(super) fn sent_after(&self, now: Now) -> Now {
        let waits = self.oldest.map_or(0, |probe| self.since(now, &probe));
        let running = self.blind.running.saturating_sub(self.base.running);
        let running = self.round_trip.max(waits).saturating_add(running);
        let stopped = self.blind.stopped.saturating_sub(self.base.stopped);
        let mono = now.before(Duration::from_micros(running)).mono;
        let all = Duration::from_micros(running.saturating_add(stopped));
        let sent_after = Now::new(mono, now.before(all).wall);
        if self.after.mono > sent_after.mono {
            self.after
        } else {
            sent_after
        }
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WallMs;

    fn at(mono: u64, wall: u64) -> Now {
        Now::new(Instant::from_millis(mono), WallMs::new(1_000_000 + wall))
    }

    /// A time at which both clocks agree.
    fn both(ms: u64) -> Now {
        at(ms, ms)
    }

    fn ms(mono: u64) -> Option<Instant> {
        Some(Instant::from_millis(mono))
    }

    /// A link established at 1,000 ms, after a handshake of 40 ms.
    fn transit() -> TransitTime {
        let mut transit = TransitTime::new(both(960));
        transit.frame_received(both(1000));
        transit.established(both(1000));
        transit
    }

    fn probed(transit: &mut TransitTime, latest: Now, last_received: Now) {
        transit.probe_sent(latest);
        transit.frame_received(last_received);
        transit.probe_answered(last_received);
    }

    #[test]
    fn delay_is_bounded_by_the_round_trip_and_the_last_answered_probe() {
        let mut transit = transit();
        assert_eq!(transit.sent_after(both(5000)), both(4960));
        assert_eq!(transit.sent_after(both(1010)), both(1000));
        probed(&mut transit, both(6000), both(6007));
        assert_eq!(transit.sent_after(both(6100)), both(6093));
        assert_eq!(transit.sent_after(both(6001)), both(6000));
        // An unanswered probe shows that the delay has grown.
        transit.probe_sent(both(9000));
        assert_eq!(transit.sent_after(both(9005)), both(8998));
        assert_eq!(transit.sent_after(both(9500)), both(9000));
    }

    #[test]
    fn the_oldest_probe_without_an_answer_counts_until_a_later_one_has_its_own() {
        let mut transit = transit();
        transit.probe_sent(both(9000));
        transit.add_pause(0, Duration::from_millis(200));
        transit.probe_sent(both(12_000));
        // The bound is 2,900 ms of waiting plus the pause of 200 ms.
        assert_eq!(transit.sent_after(both(12_100)), both(9000));
        transit.probe_answered(both(12_130));
        assert_eq!(transit.sent_after(both(12_200)), both(12_070));
        assert_eq!(transit.sent_after(both(12_100)), both(12_000));
    }

    #[test]
    fn a_pause_counts_until_a_later_probe_is_answered() {
        let mut transit = transit();
        transit.add_pause(0, Duration::from_millis(700));
        assert_eq!(transit.sent_after(both(5000)), both(4260));
        assert_eq!(transit.sent_after(both(7000)), both(6260));
        // A pause does not count towards the round trip that contains it.
        transit.probe_sent(both(8000));
        let running = transit.blind_running();
        transit.add_pause(running, Duration::from_millis(300));
        transit.frame_received(both(8310));
        transit.probe_answered(both(8310));
        assert_eq!(transit.sent_after(both(9000)), both(8690));
        probed(&mut transit, both(9000), both(9010));
        assert_eq!(transit.sent_after(both(9500)), both(9490));
    }

    #[test]
    fn blind_time_within_a_silence_counts_once() {
        let mut transit = transit();
        let sleep = BlindTime {
            running: 9_000_000,
            stopped: 0,
        };
        transit.add_blind_time(sleep);
        transit.frame_received(both(20_999));
        assert_eq!(
            transit.blind_running(),
            9_000_000,
            "it read for less than 11 s"
        );
        transit.add_blind_time(sleep);
        transit.frame_received(both(41_000));
        assert_eq!(transit.blind_running(), 9_000_000 + 20_001_000);
    }

    #[test]
    fn a_probe_sent_as_a_silence_ends_excludes_the_silence() {
        let mut transit = transit();
        transit.probe_sent(both(13_000));
        transit.frame_received(both(13_000));
        assert_eq!(transit.sent_after(both(13_000)), both(1000));
        transit.probe_answered(both(13_010));
        assert_eq!(transit.sent_after(both(14_000)), both(13_990));
    }

    #[test]
    fn a_stopped_clock_or_a_missed_deadline_is_blind_time() {
        let between = |before, now, due| BlindTime::between(before, now, || due);
        assert!(prompt(both(0), both(100)) && !prompt(both(0), both(101)));
        assert!(!prompt(both(0), at(0, 101)) && !prompt(at(0, 1), both(0)));
        assert_eq!(between(both(0), both(60_000), None), None);
        assert_eq!(between(both(0), both(60_000), ms(59_900)), None);
        let blind = |running: u64, stopped: u64| {
            Some(BlindTime {
                running: running * 1000,
                stopped: stopped * 1000,
            })
        };
        assert_eq!(between(both(0), both(60_000), ms(59_899)), blind(60_000, 0));
        assert_eq!(between(both(0), both(100), ms(0)), None, "too soon to tell");
        assert_eq!(between(both(0), at(5000, 5100), None), None);
        assert_eq!(between(both(0), at(5000, 5101), None), blind(100, 101));
        assert_eq!(between(both(0), at(50, 3050), None), blind(50, 3000));
        assert_eq!(between(both(0), at(400, 3400), ms(0)), blind(400, 3000));
        // A backward step of the wall clock is not a suspension.
        assert_eq!(between(at(0, 9000), at(5000, 0), None), None);
    }

    #[test]
    fn a_suspension_moves_only_the_wall_clock_bound() {
        let mut transit = transit();
        let awake = at(2050, 5050);
        transit.add_blind_time(BlindTime::between(both(2000), awake, || None).expect("it slept"));
        // The monotonic clock stopped at 2,000 ms and ran for 50 ms during the wake-up.
        assert_eq!(transit.sent_after(awake), at(1960, 1960));
        assert_eq!(transit.sent_after(at(3050, 6050)), at(2960, 2960));
        // A suspension during the handshake does not delay later data.
        let mut transit = TransitTime::new(both(960));
        transit.add_blind_time(
            BlindTime::between(both(960), at(970, 3970), || None).expect("it slept"),
        );
        transit.established(at(1000, 4000));
        assert_eq!(transit.sent_after(at(1050, 4050)), at(1010, 4010));
    }
}
