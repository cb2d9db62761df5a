//! Draws the ordinary events of a service: it stops under load, its station restarts during calls,
//! or it finishes while a station is absent.
//!
//! Most other faults excuse a call that times out, so each event begins in a calm system.

use super::dice::Dice;
use super::plan::{MEMBERS, Plan, Step, Who};

/// The checker trusts a mesh a minute after its last fault.
const MESH_RECOVERY_S: u64 = 61;
/// Long enough for the checker to judge a call.
const TIMEOUT_S: u64 = 30;

/// Ends a plan with one or two such events, if one of its members serves.
pub(super) fn append(seed: u64, plan: &mut Plan) {
    let services = Vec::from_iter((0..MEMBERS).filter(|node| plan.roles[*node].serves));
    if services.is_empty() {
        return;
    }
    let (mut dice, stations) = (Dice::new(seed, "deploys"), plan.stations.count);
    for _ in 0..=dice.below(2) {
        plan.steps.push(Step::Check);
        let mut event = Event {
            service: dice.choose(&services),
            dice: &mut dice,
            steps: &mut plan.steps,
        };
        match event.dice.below(2) {
            0 => event.stop_under_load(stations),
            _ if stations == 1 => event.restart_station(),
            _ => event.finish_without_a_station(stations),
        }
        plan.steps.push(Step::Wait(TIMEOUT_S + 1));
    }
}

struct Event<'a> {
    service: usize,
    dice: &'a mut Dice,
    steps: &'a mut Vec<Step>,
}

impl Event<'_> {
    fn stop_under_load(&mut self, stations: usize) {
        let (service, one_way_ms) = (self.service, self.dice.choose(&[2, 10, 150]));
        self.steps.extend([
            Step::Wait(if stations > 1 { MESH_RECOVERY_S } else { 1 }),
            Step::Delay(Who::Node(service), one_way_ms),
        ]);
        self.call(3);
        self.steps.push(Step::Wait(self.dice.choose(&[0, 1])));
        // The most exceeds the credit of a service.
        let count = self.dice.choose(&[2, 10, 40]);
        self.call(count);
        let stops = [Step::Finish(service), Step::StopServing(service)];
        self.steps.push(self.dice.choose(&stops));
        self.call(5);
    }

    fn restart_station(&mut self) {
        self.call(8);
        self.steps.extend([
            Step::Wait(1),
            Step::Stop(Who::Station(0)),
            Step::Wait(self.dice.choose(&[0, 1, 3])),
            Step::Recover(Who::Station(0)),
        ]);
        if self.dice.one_in(3) {
            self.steps.push(Step::Finish(self.service));
        }
    }

    /// A caller exits before its reply.
    fn finish_without_a_station(&mut self, stations: usize) {
        let absent = Who::Station(self.dice.below(stations));
        self.steps.extend([Step::Stop(absent), Step::Wait(5)]);
        self.call(6);
        let caller = Who::Node(self.other_member());
        self.steps.extend([
            Step::Wait(1),
            Step::Stop(caller),
            Step::Finish(self.service),
        ]);
    }

    fn call(&mut self, count: usize) {
        for _ in 0..count {
            let caller = self.other_member();
            self.steps.push(Step::Call(caller, self.service, TIMEOUT_S));
        }
    }

    fn other_member(&mut self) -> usize {
        (self.service + 1 + self.dice.below(MEMBERS - 1)) % MEMBERS
    }
}
