//! The steps of a story, and how a seed chooses them.
//!
//! A step that does not fit the moment does nothing, so any part of a story is a story too.

use tidings::{Rng, Seed};

pub(super) const SENSORS: usize = 2;
pub(super) const WRITERS: usize = 2;
pub(super) const TOPICS: usize = 2;

/// What the one host of a story's beginning may grow into.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    OneHost,
    Relay,
    Mesh,
    JetStream,
}

impl Layout {
    /// The folders of the hosts. The first runs `up`.
    pub(super) fn hosts(self) -> &'static [&'static str] {
        match self {
            Self::OneHost => &["team"],
            Self::Relay => &["team", "relay"],
            Self::Mesh => &["team", "b", "c"],
            Self::JetStream => &["team", "b"],
        }
    }
}

/// What becomes of the hosts when NATS loses its streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aftermath {
    /// They keep running, and a sensor reports before the restore.
    Running,
    Restarted,
    /// Their disks are lost too, so each starts on its oldest backup.
    Replaced,
}

/// An `age` counts backups from the newest.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// A sensor stores readings in its outbox.
    Report(usize),
    ReportOverSlowLink(usize),
    /// A writer changes a setting, at the station of this host if that serves members.
    Write {
        writer: usize,
        topic: usize,
        station: usize,
        clears: bool,
    },
    /// The resuming reader catches up.
    Read,
    Invite,
    Revoke(usize),
    Rekey,
    Grow,
    Upgrade,
    BackUp(usize),
    BackUpWithoutNats,
    /// A host loses its disk, and starts on a backup.
    Restore {
        host: usize,
        age: usize,
    },
    LoseNats {
        age: usize,
        aftermath: Aftermath,
    },
    /// The host stays stopped until it is started, or until a step needs it.
    Stop {
        host: usize,
        days: u64,
    },
    Start(usize),
    /// Every story also ends with this.
    Check,
}

#[derive(Clone, Debug)]
pub(super) struct Story {
    pub(super) layout: Layout,
    /// Whether the hosts run a release until they are upgraded, or until the first accident.
    pub(super) begins_on_release: bool,
    pub(super) steps: Vec<Step>,
}

pub(super) fn story(seed: u64) -> Story {
    let layouts = [
        Layout::OneHost,
        Layout::Relay,
        Layout::Mesh,
        Layout::JetStream,
    ];
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    let (layout, rng) = (
        layouts[seed as usize % 4],
        &mut Seed::new(bytes).fork("story"),
    );
    let mut steps = Vec::from_iter((0..rng.between(8, 16)).map(|_| step(layout, rng)));
    // Most accidents need a backup.
    steps.insert(
        index(rng, 5),
        Step::BackUp(index(rng, layout.hosts().len())),
    );
    steps.insert(index(rng, 2) * index(rng, 5), Step::Grow);
    Story {
        layout,
        begins_on_release: rng.below(3) == 0,
        steps,
    }
}

fn step(layout: Layout, rng: &mut Rng) -> Step {
    let (host, age) = (index(rng, layout.hosts().len()), index(rng, 2));
    let has_nats = layout == Layout::JetStream;
    match rng.below(26) {
        0..4 => Step::Report(index(rng, SENSORS)),
        4 => Step::ReportOverSlowLink(index(rng, SENSORS)),
        5..9 => Step::Write {
            writer: index(rng, WRITERS),
            topic: index(rng, TOPICS),
            station: host,
            clears: rng.below(4) == 0,
        },
        9 | 10 => Step::Read,
        11 | 12 => Step::Invite,
        13 | 14 => Step::Revoke(index(rng, 2)),
        15 => [Step::Rekey, Step::Upgrade][index(rng, 2)],
        16 if has_nats => Step::BackUpWithoutNats,
        16..19 => Step::BackUp(host),
        19 | 20 if has_nats => {
            let all = [
                Aftermath::Running,
                Aftermath::Restarted,
                Aftermath::Replaced,
            ];
            let aftermath = all[index(rng, all.len())];
            Step::LoseNats { age, aftermath }
        }
        19..22 => Step::Restore { host, age },
        // NATS ignores a shifted clock.
        22 | 23 => Step::Stop {
            host,
            days: u64::from(!has_nats) * 3 * rng.below(2),
        },
        24 => Step::Start(host),
        _ => Step::Check,
    }
}

fn index(rng: &mut Rng, count: usize) -> usize {
    rng.below(count as u64) as usize
}
