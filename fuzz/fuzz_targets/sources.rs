//! Compares the verdict cache with the core's test model under scripted facts, answers and clock
//! jumps.
//!
//! An admitted fact needs a live verdict, an answer counts once, and an idle cache has nothing
//! pending.
//!
//! Input: eight bytes of limits, then four bytes per step.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::code::SourceRefusal;
use tidings::inbound::verdicts::{
    Decision, LookupId, LookupRateLimit, LookupResult, SourceAnswer, SourceDrop, SourceLimits,
    VerdictCache, VerdictSlot,
};
use tidings::{Instant, Now, Seed, WallMs};

#[path = "../../core/src/inbound/verdicts/tests/model.rs"]
mod model;

use model::{Model, Said, Windows};

fuzz_target!(|data: &[u8]| {
    if let Some((bounds, steps)) = data.split_first_chunk::<8>() {
        let limits = limits(bounds);
        let rng = || Seed::new([bounds[7]; 32]).fork("sources");
        let room = [limits.max_publishers, limits.max_publishers.div_ceil(4)];
        let growing = VerdictCache::growing(limits, &mut rng()).expect("valid");
        Harness::new(growing, limits, room).run(steps);
        // Fewer slots than there may be publishers.
        let room = match limits.slots() {
            all @ ..=5 => [all - room[1], room[1]],
            _ => [4, 1],
        };
        let few = VerdictCache::new([VerdictSlot::EMPTY; 5], limits, &mut rng()).expect("valid");
        Harness::new(few, limits, room).run(steps);
    }
});

fn limits(bounds: &[u8; 8]) -> SourceLimits {
    let [
        publishers,
        held,
        lookups,
        window,
        ttl,
        margin,
        refusal,
        timeout,
    ] = bounds.map(u64::from);
    let mut limits = SourceLimits::default();
    limits.max_publishers = 1 + publishers as usize % 12;
    limits.held_per_key = 1 + held as u32 % 4;
    limits.lookups_per_window = 1 + lookups as u32 % 12;
    limits.window_ms = 1 + window;
    limits.cache_ttl_ms = 1 + ttl * 8;
    limits.refresh_margin_ms = margin * 4 % limits.cache_ttl_ms;
    limits.refusal_ttl_ms = refusal * 2;
    limits.lookup_timeout_ms = 1 + timeout;
    limits
}

struct Harness<S> {
    sources: VerdictCache<u64, S>,
    limits: SourceLimits,
    model: Model,
    window: LookupRateLimit<u8, [Option<(u8, u32)>; 3]>,
    windows: Windows,
    /// The n-th is the model's lookup n + 1.
    lookups: Vec<LookupId>,
    mono: u64,
    wall: u64,
}

impl<S: AsRef<[VerdictSlot<u64>]> + AsMut<[VerdictSlot<u64>]>> Harness<S> {
    fn new(sources: VerdictCache<u64, S>, limits: SourceLimits, room: [usize; 2]) -> Self {
        Self {
            sources,
            limits,
            model: Model::new(limits, room[0], room[1]),
            window: LookupRateLimit::new([None; 3]),
            windows: Windows::default(),
            lookups: Vec::new(),
            mono: 1000,
            wall: 1_000_000,
        }
    }

    fn now(&self) -> Now {
        Now::new(Instant::from_millis(self.mono), WallMs::new(self.wall))
    }

    fn run(mut self, steps: &[u8]) {
        let (steps, _) = steps.as_chunks::<4>();
        for [kind, a, b, c] in steps {
            self.step(*kind, *a, *b, *c);
            self.look();
        }
        // Let every pending lookup time out.
        self.mono += self.limits.lookup_timeout_ms;
        self.timeout();
        self.look();
        assert_eq!((self.sources.lookups(), self.sources.held()), (0, 0));
        assert_eq!(self.sources.poll_timeout(), None);
        // Let every verdict expire.
        self.mono += 2 * self.limits.cache_ttl_ms + self.limits.refusal_ttl_ms;
        self.sources.sweep(self.now(), usize::MAX);
        assert!(self.sources.is_empty(), "{} are left", self.sources.len());
    }

    fn step(&mut self, kind: u8, a: u8, b: u8, c: u8) {
        match kind % 16 {
            0..=6 => self.fact(u64::from(a % 16), b % 5),
            7..=10 => self.answer(a, b, u64::from(c) * 16),
            11 => {
                if let Some(id) = self.lookup(a) {
                    self.sources.leave(self.lookups[id]);
                    self.model.leave(id as u32 + 1);
                }
            }
            12 => {
                let by = u64::from(b) << (c % 8);
                self.wall = if a.is_multiple_of(2) {
                    self.wall + by
                } else {
                    self.wall.saturating_sub(by)
                };
            }
            13 => {
                let by = u64::from(a) << (b % 4);
                (self.mono, self.wall) = (self.mono + by, self.wall + by);
            }
            14 => self.timeout(),
            _ => {
                self.sources.sweep(self.now(), usize::MAX);
                self.model.sweep(self.mono, self.wall);
            }
        }
    }

    fn fact(&mut self, key: u64, link: u8) {
        let (now, limits) = (self.now(), self.limits);
        let before = self.sources.verdict(now, &key);
        assert_eq!(before, self.model.verdict(self.mono, self.wall, key));
        let window = &mut self.window;
        let stops = self.sources.stops(now, &key, |known| {
            window.has(now.mono, &limits, known, link)
        });
        let judged = self.sources.judge(now, &key, |known| {
            window.take(now.mono, &limits, known, link)
        });
        let windows = &mut self.windows;
        let mono = self.mono;
        let stopped = matches!(judged, Decision::Drop(_) | Decision::Refuse(_)).then_some(judged);
        assert_eq!(stops, stopped, "what would be refused or dropped is");
        let wanted = self.model.judge(mono, self.wall, key, |known| {
            windows.take(mono, &limits, 3, known, link)
        });
        if let Decision::Ask(lookup) | Decision::Admit(Some(lookup)) = judged {
            self.lookups.push(lookup.id);
        }
        let admits = matches!(judged, Decision::Admit(_));
        assert_eq!(
            admits,
            before == Some(Ok(())),
            "who is admitted has a verdict"
        );
        let begun = (self.lookups.len() as u32, mono + limits.lookup_timeout_ms);
        let outcome = match judged {
            Decision::Admit(lookup) => Said::Admit(lookup.map(|_| begun)),
            Decision::Ask(_) => Said::Ask(begun.0, begun.1),
            Decision::Drop(reason) => Said::Drop(reason),
            Decision::Refuse(reason) => Said::Refuse(reason),
            Decision::Wait(id) => Said::Wait(self.turn(id)),
            other => panic!("{other:?}"),
        };
        assert_eq!(outcome, wanted);
    }

    /// Selects a recent lookup.
    fn lookup(&self, back: u8) -> Option<usize> {
        self.lookups.len().checked_sub(1 + usize::from(back % 8))
    }

    fn turn(&self, id: LookupId) -> u32 {
        let at = self.lookups.iter().rposition(|other| *other == id);
        at.expect("a lookup that was begun") as u32 + 1
    }

    fn answer(&mut self, which: u8, found: u8, left: u64) {
        let Some(id) = self.lookup(which) else { return };
        let answer = match found % 8 {
            0..4 => SourceAnswer::Admit {
                until: WallMs::new(self.wall + left),
            },
            4 => SourceAnswer::Refuse(SourceRefusal::NotFound),
            5 => SourceAnswer::Refuse(SourceRefusal::Withdrawn),
            _ => SourceAnswer::Unknown,
        };
        let now = self.now();
        let settled = self.sources.answer(now, self.lookups[id], answer);
        let wanted = self
            .model
            .answer(self.mono, self.wall, id as u32 + 1, answer);
        assert_eq!(settled, wanted);
        let again = self.sources.answer(now, self.lookups[id], answer);
        assert_eq!(again, None, "it was settled");
    }

    fn timeout(&mut self) {
        let now = self.now();
        loop {
            let settled = self.sources.handle_timeout(now);
            let told = settled.map(|(id, settled)| (self.turn(id), settled));
            assert_eq!(told, self.model.timeout(self.mono, self.wall));
            if told.is_none() {
                break;
            }
        }
        assert!(self.sources.poll_timeout().is_none_or(|due| due > now.mono));
    }

    /// Compares all observable state.
    fn look(&self) {
        let due = self
            .sources
            .poll_timeout()
            .map(|due| due.as_micros() / 1000);
        assert_eq!(due, self.model.due());
        let of = &self.sources;
        let counts = [of.len(), of.lookups(), of.held(), of.admitted(self.now())];
        assert_eq!(counts, self.model.counts(self.mono, self.wall));
        assert!(of.len() <= of.capacity());
    }
}
