//! Runs that check one property: if the capacity suffices for the work, the work ends.
//!
//! A *device* on a slow or distant link exchanges facts with a *server* on a fast one, while a
//! *crowd* of members asks a slow distributor for keys. No host fails, but in a third of the runs
//! the device's link vanishes, flaps or stalls behind a queue.
//!
//! | Rule | What it requires |
//! |---|---|
//! | `ends` | Every fact is accepted and delivered in the time that the [`Workload`] allows. |
//! | `lossless` | Facts arrive once and in order. Nobody reports a loss or a lasting refusal. |
//! | `one connection` | No link ends, unless the run has such an outage. |
//! | `effort` | Each member costs the distributor at most two calls, and one more per rotation. |

mod member;
mod outage;
mod workload;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use self::member::Member;
pub use self::outage::Outage;
use self::outage::Weather;
pub use self::workload::{Burst, Workload};
use super::hash::Hash;
use super::{Broken, Deployment, Habit, Options, Outcomes, Settings, Tally};
use crate::foreign::with_defaults;
use tidings::link::PROBE_EVERY;
use tidings::{Duration, Instant, Seed, StationLimits};

const DISTRIBUTOR: u64 = 0;
const SERVER: u64 = 1;
const DEVICE: u64 = 2;
const FIRST_OF_CROWD: u64 = 3;

/// How often the applications publish and read.
const TICK: Duration = Duration::from_millis(500);
/// How long a run continues after its work, so that a late timeout or a copy still shows.
const AFTERMATH: Duration = Duration::from_secs(45);
const ROTATION: Duration = Duration::from_secs(900);

/// Runs one seed. Its acts are the bursts.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let mut rng = Seed::new([0; 32]).fork(&format!("capacity {seed}"));
    let mut workload = Workload::draw(&mut rng);
    let mut acts = 0;
    for bursts in [&mut workload.from_device, &mut workload.to_device] {
        bursts.retain(|_| {
            acts += 1;
            !options.omits(acts - 1)
        });
    }
    Outcomes {
        acts,
        ..workload.run(seed, options)
    }
}

impl Workload {
    /// Does the work and checks the rules. `seed` selects the machines' entropy.
    pub fn run(&self, seed: u64, options: &Options) -> Outcomes {
        let mut world = World::new(self, seed, options);
        let start = world.site.net.true_time();
        let allowed = self.time_allowed();
        world.work_until(start.saturating_add(allowed));
        let took = world.site.net.true_time().saturating_since(start);
        let spent = world.site.time_spent(DISTRIBUTOR);

        let mut broken = Vec::new();
        let mut check = |rule, how: Option<String>| {
            broken.extend(how.map(|how| Broken::new(rule, how)));
        };
        check(
            "ends",
            world
                .unfinished()
                .map(|what| format!("after {allowed:?}, {what}")),
        );
        world.tick(AFTERMATH);
        check(
            "lossless",
            world.members.iter().find_map(Member::first_loss),
        );
        let ended = world.ended_links().filter(|_| self.outage.is_none());
        check("one connection", ended);
        let needed = self.distributor_time();
        // Members pull the next key in the last third of a period.
        let rotations = (took + ROTATION / 3).as_secs() / ROTATION.as_secs();
        let limit = needed * (2 + rotations as u32);
        check(
            "effort",
            (spent > limit).then(|| format!("calls took {spent:?} instead of {needed:?}")),
        );

        let mut lines = Vec::new();
        if options.trace {
            lines.push(format!("{self:?}"));
            lines.push(format!(
                "took {took:?} of {allowed:?}; calls took {spent:?} for {needed:?}"
            ));
            let reports = world.site.net.tap.reports.iter();
            lines.extend(reports.map(|(host, reason)| format!("host {host} reported {reason}")));
        }
        Outcomes {
            seed,
            trace: world.trace.value(),
            streams: Vec::new(),
            tally: world.tally,
            broken,
            lines,
            acts: 0,
        }
    }
}

struct World {
    site: Deployment,
    members: Vec<Member>,
    weather: Option<Weather>,
    tally: Tally,
    trace: Hash,
}

impl World {
    /// Starts the station and the distributor, and then all members at the same instant.
    fn new(work: &Workload, seed: u64, options: &Options) -> Self {
        let mut site = Deployment::new(seed as u8, options.real_keys);
        site.settings = Settings::draw(seed, options);
        if let Habit::Small { cut, .. } = options.habit {
            site.net.cut_reads(cut);
        }
        let limits = with_defaults!(StationLimits {
            ring_items: work.ring_items,
        });
        site.add_mesh(1, |config| config.limits(limits.clone()));
        site.add_node(DISTRIBUTOR, &[0]);
        site.delegate(DISTRIBUTOR);
        site.distribute(DISTRIBUTOR, |config| config.rotation(ROTATION));
        site.slow_down(DISTRIBUTOR, work.call_time);

        let nodes = SERVER..FIRST_OF_CROWD + u64::from(work.crowd);
        for node in nodes.clone() {
            site.admit(node);
        }
        let mut members = Vec::new();
        for node in nodes {
            let client = site.add_host(node, &[0]);
            if node != SERVER {
                site.net.delay(client, 0, work.round_trip / 2);
            }
            if node == DEVICE {
                site.net
                    .throttle(client, 0, work.bits_per_second, work.send_buffer);
            }
            let (reader, bursts) = match node {
                SERVER => (DEVICE, &work.to_device[..]),
                DEVICE => (SERVER, &work.from_device[..]),
                _ => (SERVER, &[Burst::readings(1)][..]),
            };
            let probe_every = match node {
                DEVICE => work.probe_every,
                _ => PROBE_EVERY,
            };
            let mut member = Member::start(&mut site, node, work.is_sealed, probe_every);
            member.plan(reader, bursts);
            if node < FIRST_OF_CROWD {
                member.subscribe(&mut site);
            }
            members.push(member);
        }
        let mut tally = Tally::default();
        tally.runs = 1;
        tally.owed = members.iter().map(Member::unaccepted).sum();
        Self {
            weather: (work.outage).map(|outage| Weather::new(outage, site.index(DEVICE))),
            site,
            members,
            tally,
            trace: Hash::default(),
        }
    }

    fn work_until(&mut self, deadline: Instant) {
        let mut has_begun = false;
        while self.unfinished().is_some() && self.site.net.true_time() < deadline {
            // The station keeps nothing for a reader that has yet to subscribe.
            has_begun = has_begun || self.members.iter().all(|it| it.is_ready(&mut self.site));
            if has_begun {
                if let Some(weather) = &mut self.weather {
                    weather.update(&mut self.site.net);
                }
                for member in &mut self.members {
                    member.publish(&mut self.site, &mut self.tally);
                }
            }
            self.tick(TICK);
        }
    }

    fn tick(&mut self, time: Duration) {
        self.site.net.run_for(time);
        for member in &mut self.members {
            member.collect(&mut self.site, &mut self.tally);
        }
        self.trace.word(self.tally.delivered);
    }

    /// Describes the work that is left.
    fn unfinished(&self) -> Option<String> {
        let Tally {
            owed,
            published,
            delivered,
            ..
        } = self.tally;
        let accepted = owed - self.members.iter().map(Member::unaccepted).sum::<u64>();
        (accepted.min(delivered) < owed).then(|| {
            format!("{published} of {owed} facts were published, {accepted} accepted and {delivered} delivered")
        })
    }

    fn ended_links(&self) -> Option<String> {
        let net = &self.site.net;
        let ended = net
            .connections
            .iter()
            .filter(|conn| conn.gone != [false; 2])
            .count();
        let mut reasons: Vec<_> = net.tap.reports.iter().map(|(_, reason)| *reason).collect();
        reasons.sort_unstable();
        reasons.dedup();
        (ended > 0).then(|| format!("{ended} links ended, and the hosts reported {reasons:?}"))
    }
}
