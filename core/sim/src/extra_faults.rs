//! Adds commits, publisher handles, persisted epochs and long station suspends to one seed in ten.
//! One other seed in forty gets a rising delay. A separate random stream leaves the base plan
//! unchanged.

use alloc::vec::Vec;

use tidings::inbound::lane::Mode;
use tidings::{Duration, Instant, Rng};

use super::generate::rng;
use super::plan::{Act, Burst, Op, Plan, SubscriptionPlan};

/// The additions to one plan.
#[derive(Clone, Debug, Default)]
pub(super) struct ExtraFaults {
    /// Subscriptions that commit, by slot.
    pub(super) commits: Vec<usize>,
    /// Whether bursts use publisher handles.
    pub(super) publishers: bool,
    /// Whether nodes persist each epoch before they use it.
    pub(super) keep_epochs: bool,
    /// Acts appended to the plan.
    pub(super) acts: Vec<Act>,
    /// The earliest time at which faults may end.
    pub(super) calm: Instant,
}

/// The shortest and longest station suspend, in milliseconds.
const HELD: [u64; 2] = [60_000, 150_000];

impl ExtraFaults {
    pub(super) fn draw(plan: &Plan) -> Self {
        let mut extra = Self::default();
        if plan.seed % 40 == 35 {
            extra.draw_rising_delay(plan, &mut rng(plan.seed, "rising delay"));
        }
        if !matches!(plan.seed % 20, 0 | 7) {
            return extra;
        }
        let mut draw = rng(plan.seed, "more");
        extra.publishers = draw.below(2) == 0;
        extra.keep_epochs = draw.below(2) == 0;
        if draw.below(4) < 3 {
            extra.draw_commits(plan, &mut draw);
        }
        if draw.below(3) == 0 {
            extra.draw_held(plan, &mut draw);
        }
        if draw.below(2) == 0 {
            let node = draw.below(plan.nodes.len() as u64) as usize;
            let at = draw.between(1500, 4000);
            extra.draw_restart(node, at, &mut draw);
        }
        extra
    }

    pub(super) fn is_any(&self) -> bool {
        !self.acts.is_empty() || self.publishers || self.keep_epochs
    }

    fn push(&mut self, at: u64, op: Op) {
        let at = Instant::from_millis(at);
        self.acts.push(Act { at, op });
    }

    /// Adds commits and restarts for each ordered subscription whose filter is unique on its node.
    fn draw_commits(&mut self, plan: &Plan, draw: &mut Rng) {
        let made = plan.acts.iter().filter_map(|act| match act.op {
            Op::Subscribe { slot, wanted } => Some((slot, wanted)),
            _ => None,
        });
        let made: Vec<(usize, SubscriptionPlan)> = made.collect();
        for (slot, wanted) in &made {
            let same = |other: &&(usize, SubscriptionPlan)| {
                (other.1.node, other.1.filter) == (wanted.node, wanted.filter)
            };
            if wanted.mode == Mode::Ordered && made.iter().filter(same).count() == 1 {
                self.commits.push(*slot);
            }
        }
        for slot in self.commits.clone() {
            let Some((_, wanted)) = made.iter().find(|(of, _)| *of == slot) else {
                continue;
            };
            let mut at = draw.between(1500, 3500);
            for _ in 0..1 + draw.below(2) {
                let burst = Burst {
                    node: draw.below(plan.nodes.len() as u64) as usize,
                    topic: draw.below(plan.topics.count().into()) as u8,
                    count: draw.between(4, 40) as u16,
                    every: Duration::from_millis(draw.between(1, 120)),
                    size: 8,
                    one: false,
                    ttl: None,
                };
                self.push(at, Op::Burst(burst));
                for _ in 0..1 + draw.below(4) {
                    at += draw.between(1, 400);
                    self.push(at, Op::Commit { slot });
                }
                at += draw.between(0, 500);
                let lasts = Duration::from_millis(draw.between(1, 3000));
                let node = wanted.node;
                let persist = draw.below(4) > 0;
                self.push(
                    at,
                    Op::CrashNode {
                        node,
                        lasts,
                        persist,
                    },
                );
                at += lasts.as_millis() as u64 + draw.between(500, 3000);
            }
            self.calm = self.calm.max(Instant::from_millis(at));
        }
    }

    /// Restarts a publisher after stepping its wall clock back.
    fn draw_restart(&mut self, node: usize, at: u64, draw: &mut Rng) {
        let burst = |count| Burst {
            node,
            topic: 0,
            count,
            every: Duration::from_millis(20),
            size: 8,
            one: false,
            ttl: None,
        };
        self.push(at, Op::Burst(burst(10)));
        let by = -(draw.between(1000, 20_000) as i64);
        self.push(at + 300, Op::StepNode { node, by });
        let lasts = Duration::from_millis(draw.between(1, 500));
        let persist = true;
        self.push(
            at + 310,
            Op::CrashNode {
                node,
                lasts,
                persist,
            },
        );
        self.push(at + 1500, Op::Burst(burst(10)));
        self.calm = self.calm.max(Instant::from_millis(at + 2500));
    }

    /// Raises the delay to a subscriber between two probes, and restarts the station soon after its
    /// first `progress` has arrived. The facts in transit are lost.
    fn draw_rising_delay(&mut self, plan: &Plan, draw: &mut Rng) {
        let first = plan.acts.iter().find_map(|act| match act.op {
            Op::Subscribe { wanted, .. } => Some((act.at.as_micros() / 1000, wanted)),
            _ => None,
        });
        let Some((subscribed, SubscriptionPlan { node, filter, .. })) = first else {
            return;
        };
        let stations = &plan.nodes[node].stations;
        let station = stations[draw.below(stations.len() as u64) as usize];
        let delay = draw.between(1000, 3000);
        let crash = subscribed + 10_000 + delay + draw.between(0, 1000);
        let burst = Burst {
            node: (node + 1) % plan.nodes.len(),
            topic: filter % plan.topics.count(),
            count: 40,
            every: Duration::from_millis((crash - subscribed - 5000) / 40),
            size: 8,
            one: false,
            ttl: None,
        };
        self.push(subscribed + 5000, Op::Burst(burst));
        let stretch = Op::Stretch {
            node,
            station,
            lasts: Duration::from_secs(8),
            delay: Duration::from_millis(delay),
        };
        self.push(subscribed + draw.between(6000, 9000), stretch);
        let lasts = Duration::from_millis(draw.between(1, 1000));
        self.push(crash, Op::CrashStation { station, lasts });
        self.calm = Instant::from_millis(crash + 4000);
    }

    /// Suspends a station for a minute or more.
    fn draw_held(&mut self, plan: &Plan, draw: &mut Rng) {
        let station = draw.below(plan.stations.len() as u64) as usize;
        let at = draw.between(1500, 10_000);
        let lasts = draw.between(HELD[0], HELD[1]);
        self.push(
            at,
            Op::SleepStation {
                station,
                lasts: Duration::from_millis(lasts),
                mono_stands: false,
            },
        );
        self.calm = self.calm.max(Instant::from_millis(at + lasts + 4000));
    }
}
