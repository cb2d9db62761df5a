//! Draws a year of orders, rounds and accidents.

use alloc::vec::Vec;

use tidings::Rng;

pub(super) const HOSTS: usize = 3;
pub(super) const NODES: usize = 4;
pub(super) const DAY: u64 = 24 * HOUR;
const HOUR: u64 = 3_600_000;
const YEAR: u64 = 365 * DAY;

/// The first number of a variant is that of its host.
#[derive(Clone, Copy, Debug)]
pub(super) enum Act {
    /// A round of the renewal, perhaps with a mishap after some of its steps.
    Round(usize, Option<(u64, Mishap)>),
    Order(Command),
    /// `invite --renew` for one node.
    Extend(usize, usize),
    /// `invite --renew --all`.
    RestoreLapsed(usize),
    /// The host has no rounds for up to 45 days.
    Stop(usize),
    /// From now on, the host's clock is this many milliseconds ahead.
    SetClock(usize, i64),
    BackUp(usize),
    Restore(usize),
    BackUpStore,
    /// Without a backup, the store is empty afterwards.
    RestoreStore,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Mishap {
    Kill,
    Race(Command),
}

/// An operator's order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Command {
    pub(super) host: usize,
    pub(super) node: usize,
    pub(super) wish: Wish,
    pub(super) is_offline: bool,
    /// The number of steps after which the command is killed.
    pub(super) killed_after: Option<u64>,
}

/// What an operator wants a node to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Member,
    Guest { days: u64 },
    Revoked,
    Stolen,
}

/// Returns the acts in order, each with its time since the start.
pub(super) fn year(rng: &mut Rng) -> Vec<(u64, Act)> {
    let mut acts = Vec::new();
    for host in 0..HOSTS {
        draw_rounds(rng, host, &mut acts);
        for _ in 0..rng.below(4) {
            let (at, scale) = (rng.below(YEAR), pick(rng, &[HOUR, 20 * DAY, 400 * DAY]));
            let ahead = rng.below(2 * scale) as i64 - scale as i64;
            acts.push((at, Act::SetClock(host, ahead)));
            acts.push((at + rng.below(20 * DAY), Act::SetClock(host, 0)));
        }
    }
    for _ in 0..rng.between(20, 80) {
        let host = rng.below(HOSTS as u64) as usize;
        let act = match rng.below(24) {
            0..4 => Act::BackUp(host),
            4..7 => Act::Restore(host),
            7 => Act::BackUpStore,
            8 => Act::RestoreStore,
            9..11 => Act::Extend(host, rng.below(NODES as u64) as usize),
            11 => Act::RestoreLapsed(host),
            _ => Act::Order(command(rng)),
        };
        acts.push((rng.below(YEAR), act));
    }
    acts.sort_by_key(|(at, _)| *at);
    acts
}

fn draw_rounds(rng: &mut Rng, host: usize, acts: &mut Vec<(u64, Act)>) {
    let mut at = rng.below(DAY);
    while at < YEAR {
        let (act, longest_pause) = match rng.below(20) {
            0..2 => (Act::Stop(host), 45 * DAY),
            2 => (Act::Round(host, Some((rng.below(5), Mishap::Kill))), DAY),
            3 => (
                Act::Round(host, Some((rng.below(5), Mishap::Race(command(rng))))),
                DAY,
            ),
            _ => (Act::Round(host, None), 10 * DAY),
        };
        acts.push((at, act));
        at += rng.between(HOUR, longest_pause);
    }
}

fn command(rng: &mut Rng) -> Command {
    let wish = match rng.below(50) {
        0 => Wish::Stolen,
        1..14 => Wish::Revoked,
        // The record of a guest for 30 days looks like a member's.
        14..26 => Wish::Guest {
            days: pick(rng, &[1, 12, 30, 30]),
        },
        _ => Wish::Member,
    };
    Command {
        host: rng.below(HOSTS as u64) as usize,
        node: rng.below(NODES as u64) as usize,
        wish,
        is_offline: rng.below(8) == 0,
        killed_after: (rng.below(8) == 0).then(|| rng.below(6)),
    }
}

fn pick(rng: &mut Rng, choices: &[u64]) -> u64 {
    choices[rng.below(choices.len() as u64) as usize]
}
