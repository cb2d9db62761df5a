//! Decides when a node asks its application for the next invitation.
//!
//! An invitation admits a node only until it expires. The schedule wants a new one after two thirds
//! of that time, and at once if the host has slept or the node is refused as no member. In these
//! two cases, the program's calls wait up to `PATIENCE` for the answer instead of failing.
//! `FUTILE_FOR` has the exception for a repeated refusal. The schedule does no I/O:
//! `src/renewal.ts` fetches when `poll_request` says so.
//!
//! One request is open at a time. If it fails, exceeds `TIMEOUT` or leaves the node in need of an
//! invitation, the next follows after a pause that doubles up to `MAX_PAUSE`. The schedule never
//! gives up.

use std::time::Duration;

use tidings::{Instant, WallMs};

/// The pause after a request doubles between these two, until a request has helped.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// A request without an answer for this long has failed.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long calls wait for an invitation after a sleep or a refusal.
const PATIENCE: Duration = Duration::from_secs(15);
/// If a refused node gets a new invitation and is refused again within this time, the invitation
/// was not the cause. The second refusal therefore starts no request.
const FUTILE_FOR: Duration = Duration::from_secs(60);

/// The dates of an invitation, by its issuer's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Life {
    pub(crate) issued: WallMs,
    pub(crate) ends: WallMs,
}

impl Life {
    /// The time from `wall` until two thirds have passed.
    fn until_renewal(self, wall: WallMs) -> Duration {
        let left = self
            .ends
            .since(wall)
            .saturating_sub(self.ends.since(self.issued) / 3);
        Duration::from_millis(left.max(0).unsigned_abs())
    }
}

#[derive(Debug)]
pub(crate) struct Schedule {
    life: Life,
    /// When two thirds of the life have passed.
    due: Instant,
    /// Whether the host has slept since the last answer.
    has_slept: bool,
    /// Whether the node was refused since the last new invitation.
    is_refused: bool,
    /// Until when calls wait for the next answer.
    holds_until: Option<Instant>,
    /// Until when a refusal causes no request.
    futile_until: Instant,
    /// When the open request times out.
    asking_until: Option<Instant>,
    paused_until: Instant,
    pause: Duration,
}

impl Schedule {
    pub(crate) fn new(now: Instant, life: Life) -> Self {
        Self {
            life,
            due: now.saturating_add(life.until_renewal(life.issued)),
            has_slept: false,
            is_refused: false,
            holds_until: None,
            futile_until: now,
            asking_until: None,
            paused_until: now,
            pause: MIN_PAUSE,
        }
    }

    /// Returns whether to make a request now. It replaces one that has timed out.
    pub(crate) fn poll_request(&mut self, now: Instant) -> bool {
        self.holds_until.take_if(|until| *until <= now);
        if self.asking_until.is_some_and(|until| until <= now) {
            self.handle_failure(now);
        }
        if !self.is_wanted(now) {
            (self.pause, self.paused_until) = (MIN_PAUSE, now);
            return false;
        }
        let asks = self.asking_until.is_none() && self.paused_until <= now;
        if asks {
            self.asking_until = Some(now.saturating_add(TIMEOUT));
        }
        asks
    }

    /// Returns whether the invitation is newer than the present one.
    pub(crate) fn handle_answer(&mut self, now: Instant, life: Life) -> bool {
        self.end_request(now);
        self.has_slept = false;
        if life.issued <= self.life.issued {
            return false;
        }
        (self.life, self.due) = (life, now.saturating_add(life.until_renewal(life.issued)));
        if std::mem::take(&mut self.is_refused) {
            self.futile_until = self.due.min(now.saturating_add(FUTILE_FOR));
        }
        true
    }

    /// The open request has failed or timed out.
    pub(crate) fn handle_failure(&mut self, now: Instant) {
        self.end_request(now);
    }

    /// Releases the waiting calls, and starts the pause before the next request. Even an answer may
    /// not help, so the pause grows until `poll_request` finds that no invitation is wanted.
    fn end_request(&mut self, now: Instant) {
        (self.asking_until, self.holds_until) = (None, None);
        self.paused_until = now.saturating_add(self.pause);
        self.pause = MAX_PAUSE.min(self.pause * 2);
    }

    /// An invitation from a cache is older than its arrival suggests. A station's clock needs no
    /// confirmation here, because it can only bring a request forward.
    pub(crate) fn handle_station_clock(&mut self, now: Instant, wall: WallMs) {
        self.due = (self.due).min(now.saturating_add(self.life.until_renewal(wall)));
    }

    pub(crate) fn handle_sleep(&mut self, now: Instant) {
        (self.has_slept, self.futile_until) = (true, now);
        self.hurry(now);
    }

    /// A station or a distributor does not take the node for a member.
    pub(crate) fn handle_refusal(&mut self, now: Instant) {
        if !self.is_refused && self.futile_until <= now {
            self.is_refused = true;
            self.hurry(now);
        }
    }

    fn hurry(&mut self, now: Instant) {
        (self.pause, self.paused_until) = (MIN_PAUSE, now);
        self.holds_until = Some(now.saturating_add(PATIENCE));
    }

    /// Whether the present invitation is to be replaced.
    pub(crate) fn is_wanted(&self, now: Instant) -> bool {
        self.has_slept || self.is_refused || self.due <= now
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Whether calls wait, because the next answer may save them from a refusal.
    pub(crate) fn holds_calls(&self) -> bool {
        self.holds_until.is_some()
    }

    /// When to poll next.
    pub(crate) fn deadline(&self) -> Instant {
        let request = match self.has_slept || self.is_refused {
            true => self.paused_until,
            false => self.paused_until.max(self.due),
        };
        let next = self.asking_until.unwrap_or(request);
        self.holds_until.map_or(next, |until| until.min(next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    /// Fifteen minutes.
    fn life(issued: u64) -> Life {
        let (issued, ends) = (WallMs::new(issued), WallMs::new(issued + 900_000));
        Life { issued, ends }
    }

    /// Follows the deadlines to the next request, and returns its time in milliseconds.
    fn next_request(schedule: &mut Schedule, mut now: u64) -> u64 {
        while !schedule.poll_request(at(now)) {
            let next = schedule.deadline().as_micros() / 1000;
            assert!(next > now && !schedule.poll_request(at(next - 1)));
            now = next;
        }
        now
    }

    #[test]
    fn each_request_comes_at_two_thirds_of_a_life() {
        let mut schedule = Schedule::new(at(0), life(0));
        assert_eq!(next_request(&mut schedule, 0), 600_000);
        assert!(!schedule.holds_calls());
        assert!(schedule.handle_answer(at(601_000), life(600_500)));
        assert_eq!(next_request(&mut schedule, 601_000), 1_201_000);
    }

    #[test]
    fn the_age_of_an_invitation_from_a_cache_counts() {
        let mut schedule = Schedule::new(at(0), life(0));
        schedule.handle_station_clock(at(1000), WallMs::new(500_000));
        schedule.handle_station_clock(at(2000), WallMs::new(0));
        assert_eq!(next_request(&mut schedule, 2000), 101_000);
    }

    #[test]
    fn requests_that_do_not_help_become_rare() {
        let endings: [fn(&mut Schedule, u64); 3] = [
            |schedule, now| schedule.handle_failure(at(now)),
            |schedule, now| assert!(!schedule.handle_answer(at(now), life(0))),
            |schedule, now| {
                schedule.handle_answer(at(now), life(now));
                schedule.handle_station_clock(at(now), WallMs::new(now + 700_000));
            },
        ];
        for end in endings {
            let mut schedule = Schedule::new(at(0), life(0));
            let mut now = next_request(&mut schedule, 0);
            for pause in [500, 1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000] {
                end(&mut schedule, now);
                assert_eq!(next_request(&mut schedule, now), now + pause);
                now += pause;
            }
        }
    }

    #[test]
    fn one_request_is_open_until_it_times_out_and_calls_wait_less_long() {
        let mut schedule = Schedule::new(at(0), life(0));
        schedule.handle_sleep(at(1000));
        assert_eq!(next_request(&mut schedule, 1000), 1000);
        schedule.handle_refusal(at(2000));
        assert!(!schedule.poll_request(at(16_999)) && schedule.holds_calls());
        assert!(!schedule.poll_request(at(17_000)) && !schedule.holds_calls());
        assert_eq!(next_request(&mut schedule, 17_000), 61_500);
    }

    #[test]
    fn a_refusal_holds_calls_until_the_first_failure() {
        let mut schedule = Schedule::new(at(0), life(0));
        schedule.handle_refusal(at(1000));
        assert!(schedule.poll_request(at(1000)) && schedule.holds_calls());
        schedule.handle_failure(at(1000));
        schedule.handle_refusal(at(1100));
        assert!(schedule.is_refused() && !schedule.holds_calls());
        assert_eq!(next_request(&mut schedule, 1100), 1500);
    }

    #[test]
    fn a_refusal_that_outlasts_a_new_invitation_causes_no_request_for_a_minute() {
        let mut schedule = Schedule::new(at(0), life(0));
        schedule.handle_refusal(at(1000));
        assert!(schedule.poll_request(at(1000)));
        assert!(schedule.handle_answer(at(2000), life(2000)));
        schedule.handle_refusal(at(61_999));
        assert!(!schedule.poll_request(at(61_999)) && !schedule.holds_calls());
        schedule.handle_refusal(at(62_000));
        assert!(schedule.poll_request(at(62_000)));
    }
}
