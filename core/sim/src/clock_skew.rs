//! Adds the largest tolerated clock skew, or an absence longer than a key period, to some runs with
//! groups or lookups. A separate random stream leaves the base plan unchanged.

use alloc::vec::Vec;

use tidings::keyring::ACCEPT_MS;
use tidings::wire::SKEW_MS;
use tidings::{Duration, Instant, Rng};

use super::generate::rng;
use super::group_keys::{GroupKeys, ROTATION_MS};
use super::plan::{Act, Burst, Op, Plan, SubscriptionPlan};

/// The skew or absence of one run.
#[derive(Clone, Debug, Default)]
pub(super) struct ClockSkew {
    /// The only skewed node, and its offset in milliseconds.
    pub(super) skew: Option<(usize, i64)>,
    /// Acts appended to the plan.
    pub(super) acts: Vec<Act>,
    /// The earliest time at which faults may end.
    pub(super) calm: Instant,
}

impl ClockSkew {
    /// Generates the skew or absence. `commits` lists the subscription slots that commit.
    pub(super) fn draw(plan: &Plan, sealed: bool, looked_up: bool, commits: &[usize]) -> Self {
        let mut skew = Self::default();
        if !sealed && !looked_up {
            return skew;
        }
        let mut draw = rng(plan.seed, "distant");
        match draw.below(8) {
            0 | 1 if sealed => skew.draw_away(plan, commits, &mut draw),
            2 | 3 => skew.draw_skew(plan, looked_up, &mut draw),
            _ => {}
        }
        skew
    }

    pub(super) fn is_any(&self) -> bool {
        self.skew.is_some() || !self.acts.is_empty()
    }

    fn push(&mut self, at: u64, op: Op) {
        let at = Instant::from_millis(at);
        self.acts.push(Act { at, op });
    }

    /// Skews the clock of one node, usually a subscriber, up to the tolerance.
    fn draw_skew(&mut self, plan: &Plan, looked_up: bool, draw: &mut Rng) {
        let (_, SubscriptionPlan { node, filter, .. }) = one_of(&subscribed(plan), draw);
        let node = match draw.below(3) {
            0 => draw.below(plan.nodes.len() as u64) as usize,
            _ => node,
        };
        let most = SKEW_MS as i64;
        let by = match draw.below(3) {
            0 if !looked_up => most - draw.between(0, 60_000) as i64,
            _ => most,
        };
        let is_ahead = draw.below(if looked_up { 4 } else { 2 }) > 0;
        self.skew = Some((node, if is_ahead { by } else { -by }));
        // On a clock that runs ahead, short-lived facts expire just after they arrive.
        for _ in 0..draw.between(3, 6) {
            let at = draw.between(1000, 12_000);
            let ttl = Duration::from_millis(draw.between(50, 1500));
            let burst = burst(plan, (node, filter), Some(ttl), draw);
            self.push(at, Op::Burst(burst));
        }
    }

    /// Stops or partitions a reader for longer than a key seals or opens. Other nodes publish
    /// before, during and after the absence.
    fn draw_away(&mut self, plan: &Plan, commits: &[usize], draw: &mut Rng) {
        let all = subscribed(plan);
        let named = |(_, wanted): &(usize, SubscriptionPlan)| {
            GroupKeys::covers(plan.topics.filter(wanted.filter)) && wanted.sources.is_none()
        };
        let named: Vec<(usize, SubscriptionPlan)> = all.iter().copied().filter(named).collect();
        let (slot, SubscriptionPlan { node, filter, .. }) =
            one_of(if named.is_empty() { &all } else { &named }, draw);
        let at = draw.between(2500, 9000);
        let lasts = match draw.below(3) {
            0 => ROTATION_MS + ACCEPT_MS + SKEW_MS + draw.between(1000, 90_000),
            _ => 2 * ROTATION_MS + draw.between(1000, 55_000),
        };
        let whole = Duration::from_millis(lasts);
        for share in [0, 1, 4, 6, 9, 11] {
            let at = match share {
                0 => at - draw.between(0, 1500),
                _ => at + lasts * share / 10,
            };
            let hour = Duration::from_millis(3_600_000);
            let ttl = (draw.below(2) == 0).then_some(hour);
            let burst = burst(plan, (node, filter), ttl, draw);
            self.push(at, Op::Burst(burst));
        }
        let mono_stands = draw.below(2) == 0;
        let persist = true;
        match draw.below(3) {
            0 if commits.contains(&slot) => {
                self.push(at - 1, Op::Commit { slot });
                let lasts = whole;
                self.push(
                    at,
                    Op::CrashNode {
                        node,
                        lasts,
                        persist,
                    },
                );
            }
            0 => {
                for station in plan.nodes[node].stations.clone() {
                    let lasts = whole;
                    self.push(
                        at,
                        Op::Part {
                            node,
                            station,
                            lasts,
                        },
                    );
                }
            }
            _ => self.push(
                at,
                Op::SleepNode {
                    node,
                    lasts: whole,
                    mono_stands,
                },
            ),
        }
        self.calm = Instant::from_millis(at + lasts * 11 / 10 + 4000);
    }
}

/// Returns the planned subscriptions with their slots.
fn subscribed(plan: &Plan) -> Vec<(usize, SubscriptionPlan)> {
    let made = plan.acts.iter().filter_map(|act| match act.op {
        Op::Subscribe { slot, wanted } => Some((slot, wanted)),
        _ => None,
    });
    made.collect()
}

fn one_of(all: &[(usize, SubscriptionPlan)], draw: &mut Rng) -> (usize, SubscriptionPlan) {
    all[draw.below(all.len() as u64) as usize]
}

/// Generates a short burst from another node that matches the filter.
fn burst(plan: &Plan, (node, filter): (usize, u8), ttl: Option<Duration>, draw: &mut Rng) -> Burst {
    let (nodes, topics) = (plan.nodes.len(), plan.topics.count());
    let topic = draw.below(topics.into()) as u8;
    Burst {
        node: (node + 1 + draw.below(nodes as u64 - 1) as usize) % nodes,
        topic: if filter < topics { filter } else { topic },
        count: draw.between(2, 8) as u16,
        every: Duration::from_millis(draw.between(1, 120)),
        size: 8,
        one: false,
        ttl,
    }
}
