//! Draws a short plan around *situations* that other plans rarely reach, because each needs certain
//! settings and several steps in a row.
//!
//! Every plan has a kept realm, and ends with entries that no other traffic follows. `run` checks
//! that those reach the reader promptly, which in a mesh is on another station than the writer.

use super::dice::Dice;
use super::plan::{Commits, FILTERS, MEMBERS, Plan, Realm, Role, Step, TOPICS, Wants, Who};

pub(super) const READER: usize = 0;
pub(super) const WRITER: usize = 1;
const VIEWER: usize = 2;
const STRANGER: usize = MEMBERS;

const WEEK_S: u64 = 604_800;
/// The longest wait outlasts a time to live of one second, after which a station omits the value.
const ABSENCES_S: [u64; 3] = [3, 45, 330];

pub(super) fn draw(seed: u64) -> Plan {
    let dice = &mut Dice::new(seed, "situations");
    let realm = match dice.one_in(3) {
        true => Realm::Open(Some(WEEK_S)),
        false => Realm::Private(WEEK_S),
    };
    let stations = dice.choose(&[1, 2, 2, 3]);
    let mut roles = vec![Role::default(); MEMBERS + 1];
    roles[READER] = Role {
        reads: Some(FILTERS[0]),
        is_watcher: true,
        wants: dice.choose(&[Wants::Invited, Wants::Members]),
        commits: dice.choose(&[Commits::EachFact, Commits::Never]),
        only_station: Some(stations - 1),
        ..Role::default()
    };
    roles[WRITER].only_station = Some(0);
    roles[VIEWER].views = Some(FILTERS[0]);
    roles[VIEWER].wants = dice.choose(&[Wants::Invited, Wants::Members]);
    let mut plan = Plan::new(realm, stations, roles);
    plan.stations.admit_strangers = realm.is_private();
    for _ in 0..4 {
        let situation = dice.choose(&[draw_refused_lookup, draw_absent_view]);
        plan.steps.extend(situation(dice));
    }
    plan
}

/// A stranger's facts wait for a lookup amid those of a member. Only their unsealed topic lets a
/// reader deliver them by mistake.
fn draw_refused_lookup(dice: &mut Dice) -> Vec<Step> {
    let who = Who::Node(dice.choose(&[READER, VIEWER]));
    let fault = dice.choose(&[Step::Delay(who, 700), Step::Reset(who), Step::Wait(1)]);
    vec![
        // A restart makes the node forget its verdicts.
        Step::Restart(who),
        Step::Wait(dice.choose(&[1, 12])),
        fault,
        Step::Burst(STRANGER, dice.choose(&[1, 3, 8]), &[TOPICS[2]]),
        Step::Publish(WRITER, dice.choose(&TOPICS), None),
        Step::Wait(dice.choose(&[1, 3, 12])),
        Step::Check,
    ]
}

/// A value is cleared or replaced while a view is away. Its next load must remove the old one.
fn draw_absent_view(dice: &mut Dice) -> Vec<Step> {
    let (who, topic) = (Who::Node(VIEWER), dice.choose(&TOPICS));
    let writer = dice.choose(&[WRITER, WRITER, READER]);
    let changes = [
        Step::Clear(writer, topic),
        Step::Publish(writer, topic, None),
        Step::Publish(writer, topic, Some(1)),
        Step::Publish(writer, topic, Some(1)),
    ];
    vec![
        Step::Publish(WRITER, topic, None),
        Step::Wait(3),
        dice.choose(&[Step::Cut(who), Step::Cut(who), Step::Suspend(who)]),
        dice.choose(&changes),
        Step::Wait(dice.choose(&ABSENCES_S)),
        Step::Check,
    ]
}
