//! The steps of a story, and how a seed chooses them.
//!
//! A step that does not fit the moment does nothing, so any part of a story is a story too.

use tidings::{Rng, Seed};

use super::layouts::{Alone, Backbone, Layout, Mesh, RELAY};

pub(super) const SENSORS: usize = 2;
pub(super) const WRITERS: usize = 2;
pub(super) const TOPICS: usize = 2;

/// What becomes of the hosts when NATS loses its streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aftermath {
    /// They keep running, and a sensor reports before the restore.
    Running,
    /// They were stopped, but start before the restore, and a sensor reports.
    StartedEarly,
    Restarted,
    /// Their disks are lost too, so each starts on its oldest backup.
    Replaced,
}

/// What disturbs the upload that restores the streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mishap {
    Nothing,
    /// The operator first tries the backup of an earlier trial, if a host runs.
    WrongBackup,
    /// The first attempt is killed after this many milliseconds.
    Killed(u64),
    /// A sensor reports meanwhile, if a host runs.
    Report,
}

/// An `age` counts backups from the newest.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// A sensor stores readings in its outbox.
    Report(usize),
    /// The sensor uses only the station of this host, if that serves members.
    ReportAt {
        sensor: usize,
        station: usize,
    },
    ReportOverSlowLink(usize),
    /// A writer publishes so many lines at once that it signs them as a batch.
    Burst,
    /// A writer changes a setting, at the station of this host if that serves members.
    Write {
        writer: usize,
        topic: usize,
        station: usize,
        clears: bool,
    },
    /// The resuming reader catches up.
    Read,
    /// A new reader starts at the time of a reading, which this counts from the newest.
    ReadSince(usize),
    /// The first host restarts with a higher `--keep`.
    KeepLonger,
    /// The first host runs with such a low `--keep` that NATS removes the whole history.
    Expire,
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
        mishap: Mishap,
    },
    /// The operator uploads the backup of an earlier trial into the healthy realm.
    UploadWrongBackup,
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
    /// What the one host of the story's beginning may grow into.
    pub(super) layout: &'static dyn Layout,
    /// Whether the hosts run a release until they are upgraded, or until the first accident.
    pub(super) begins_on_release: bool,
    pub(super) steps: Vec<Step>,
}

pub(super) fn story(seed: u64) -> Story {
    // JetStream has the most kinds of accident.
    let layouts: [&'static dyn Layout; 5] = [&Alone, &Backbone, &RELAY, &Backbone, &Mesh];
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    let (layout, rng) = (
        layouts[seed as usize % layouts.len()],
        &mut Seed::new(bytes).fork("story"),
    );
    let mut steps = Vec::from_iter((0..rng.between(6, 12)).map(|_| step(layout, rng)));
    // Chance alone rarely puts a backup, a revocation and a restore in this order.
    let host = index(rng, layout.hosts().len());
    let mut plot = vec![Step::Grow, Step::BackUp(host)];
    if rng.below(2) == 0 {
        plot.insert(index(rng, 3), Step::Invite);
        plot.push(Step::Revoke(0));
    }
    // Only a history from before the move brings batch signatures to JetStream.
    if rng.below(2) == 0 {
        plot.insert(0, Step::Burst);
    }
    if rng.below(5) > 0 {
        plot.push(match layout.has_nats() {
            true => lose_nats(rng),
            false => Step::Restore { host, age: 0 },
        });
    }
    let mut next = 0;
    for planned in plot {
        next = steps.len().min(next + index(rng, 4));
        steps.insert(next, planned);
        next += 1;
    }
    Story {
        layout,
        begins_on_release: rng.below(3) == 0,
        steps,
    }
}

fn step(layout: &dyn Layout, rng: &mut Rng) -> Step {
    let (host, age) = (index(rng, layout.hosts().len()), index(rng, 2));
    let (has_nats, sensor) = (layout.has_nats(), index(rng, SENSORS));
    match rng.below(if has_nats { 34 } else { 27 }) {
        0 | 1 => Step::Report(sensor),
        2 | 3 => Step::ReportAt {
            sensor,
            station: host,
        },
        4 => Step::ReportOverSlowLink(sensor),
        5..9 => Step::Write {
            writer: index(rng, WRITERS),
            topic: index(rng, TOPICS),
            station: host,
            clears: rng.below(4) == 0,
        },
        9..12 => Step::Read,
        12 => Step::ReadSince(index(rng, 9)),
        13 | 14 => Step::Invite,
        15 => Step::Revoke(index(rng, 2)),
        16 => [Step::Rekey, Step::Upgrade][index(rng, 2)],
        17 if has_nats => Step::BackUpWithoutNats,
        17..20 => Step::BackUp(host),
        20 if has_nats => lose_nats(rng),
        20 | 21 => Step::Restore { host, age },
        // NATS ignores a shifted clock.
        22 | 23 => Step::Stop {
            host,
            days: u64::from(!has_nats) * 3 * rng.below(2),
        },
        24 => Step::Start(host),
        25 => Step::Check,
        26 => Step::Burst,
        27..32 => Step::KeepLonger,
        32 => Step::Expire,
        _ => Step::UploadWrongBackup,
    }
}

fn lose_nats(rng: &mut Rng) -> Step {
    let aftermaths = [
        Aftermath::Running,
        Aftermath::Running,
        Aftermath::StartedEarly,
        Aftermath::StartedEarly,
        Aftermath::Restarted,
        Aftermath::Replaced,
    ];
    let mishaps = [
        Mishap::Nothing,
        Mishap::WrongBackup,
        Mishap::Killed(rng.below(2500)),
        Mishap::Report,
    ];
    Step::LoseNats {
        age: index(rng, 2),
        aftermath: aftermaths[index(rng, aftermaths.len())],
        mishap: mishaps[index(rng, mishaps.len())],
    }
}

fn index(rng: &mut Rng, count: usize) -> usize {
    rng.below(count as u64) as usize
}

#[test]
fn half_of_the_stories_restore_a_backup_and_a_quarter_revoke_somebody_first() {
    const STORIES: u64 = 1000;
    let (mut restores, mut revocations) = (0, 0);
    for story in (0..STORIES).map(story) {
        let (mut has_grown, mut backed_up) = (false, Vec::new());
        let (mut guests, mut has_revoked) = (0, false);
        let (mut restores_any, mut restores_after_revocation) = (false, false);
        for step in story.steps {
            let mut is_restore = false;
            match step {
                Step::Grow => has_grown = true,
                Step::BackUp(host) if has_grown => backed_up.push(host),
                Step::Rekey => backed_up = Vec::from_iter(has_grown.then_some(0)),
                Step::Invite => guests += 1,
                Step::Revoke(guest) => has_revoked |= guest < guests,
                Step::Restore { host, .. } => is_restore = backed_up.contains(&host),
                Step::LoseNats { .. } => is_restore = !backed_up.is_empty(),
                _ => {}
            }
            restores_any |= is_restore;
            restores_after_revocation |= is_restore && has_revoked;
        }
        restores += u64::from(restores_any);
        revocations += u64::from(restores_after_revocation);
    }
    println!("of {STORIES} stories, {restores} restore, {revocations} after a revocation");
    assert!(restores >= STORIES / 2 && revocations >= STORIES / 4);
}
