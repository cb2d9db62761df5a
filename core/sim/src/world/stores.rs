//! The storage of a world: a disk for each station, one external log, or nothing.

use alloc::vec::Vec;

use tidings::backbone::Entry;
use tidings::store::Event;
use tidings::{Duration, Instant, StationConfig, soonest};

use super::backbone::{Backbone, Rollback};
use super::disk::{Disk, Stored};
use super::scenario::{DiskOp, LogOp, Scenario, Storage};
use crate::findings::Findings;
use crate::keys::Keys;
use crate::net::Net;

/// The longest entry of the external log. It holds about five publications.
const MAX_ENTRY: usize = 1500;

/// A change of the stored entries.
#[derive(Debug)]
pub(crate) enum Change {
    /// A station's disk has ended a commit. It has no entry up to the number `removed`.
    Committed {
        station: usize,
        /// `None` if the commit has failed.
        entries: Option<Stored>,
        removed: u64,
    },
    /// A crash has lost a commit with entries.
    WriteLost,
    /// A backup has replaced a station's disk. It has no entry after the number `last`.
    Restored {
        station: usize,
        last: u64,
    },
    /// A station has appended an entry to the external log.
    Appended(usize, Entry),
    /// The external log has no entry up to this number.
    AgedOut(u64),
    RolledBack(Rollback),
}

#[derive(Debug)]
pub(crate) struct Stores {
    storage: Storage,
    disks: Vec<Disk>,
    backbone: Option<Backbone>,
}

impl Stores {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let kept = scenario.stations.iter().filter(|_| scenario.is_kept());
        let disk = |(station, plan)| Disk::new(scenario.seed, station, plan);
        Self {
            storage: scenario.storage,
            disks: kept.enumerate().map(disk).collect(),
            backbone: scenario.has_backbone().then(|| Backbone::new(scenario)),
        }
    }

    /// Tells a starting station where it holds the realm.
    pub(crate) fn configure(&self, station: usize, config: StationConfig) -> StationConfig {
        let (realm, day) = (Keys::realm(), Duration::from_secs(24 * 3600));
        match self.storage {
            Storage::Memory => config,
            Storage::Kept(retention) => {
                config.keep(realm, retention, self.disks[station].store.contents())
            }
            Storage::Backbone { history: false } => config.backbone("sim", [realm], MAX_ENTRY),
            Storage::Backbone { history: true } => {
                config
                    .keep_on_backbone(realm, day)
                    .backbone("sim", [realm], MAX_ENTRY)
            }
        }
    }

    /// Polls the stations, as a driver does after every other call. Returns when `step` is due.
    pub(crate) fn schedule(&mut self, net: &mut Net, found: &mut Findings) -> Option<Instant> {
        // A station may request a read when it writes to a link.
        net.flush_all();
        let now = net.true_time();
        let mut due = self.backbone.as_mut().and_then(|log| log.schedule(net));
        for (disk, host) in self.disks.iter_mut().zip(&mut net.hosts) {
            if let Some(station) = host.awake_station() {
                if let Err(how) = disk.poll(now, station) {
                    found.add("store", || how.into());
                }
                host.touch();
                due = soonest(due, disk.due());
            }
        }
        due
    }

    /// Completes the requests that are due.
    pub(crate) fn step(&mut self, net: &mut Net) -> Vec<Change> {
        let appended = self.backbone.iter_mut().flat_map(|log| log.step(net));
        let mut changes: Vec<_> = appended.map(|(by, of)| Change::Appended(by, of)).collect();
        for (station, disk) in self.disks.iter_mut().enumerate() {
            if net.hosts[station].is_awake()
                && disk.due().is_some_and(|due| due <= net.true_time())
                && let Some((event, entries)) = disk.finish()
            {
                changes.extend(committed(station, &event, entries));
                let now = net.now_of(station);
                let station = net.at_station(station);
                station.handle_store(now, Keys::realm(), event);
            }
        }
        changes
    }

    /// Ends the requests of a host that stops. With `is_synced`, its disk completes them first.
    pub(crate) fn stop(&mut self, host: usize, is_synced: bool) -> Option<Change> {
        if let Some(backbone) = &mut self.backbone {
            backbone.stop(host);
        }
        let disk = self.disks.get_mut(host)?;
        if !is_synced {
            return disk.cut_power().then_some(Change::WriteLost);
        }
        let (event, entries) = disk.finish()?;
        committed(host, &event, entries)
    }

    pub(crate) fn apply_to_disk(&mut self, station: usize, op: DiskOp) -> Option<Change> {
        let disk = &mut self.disks[station];
        match op {
            DiskOp::Full(is_full) => disk.store.is_full = is_full,
            DiskOp::Failing(is_failing) => disk.is_failing = is_failing,
            DiskOp::Damage(number) => disk.store.damage(number),
            DiskOp::BackUp => disk.back_up(),
            DiskOp::Restore => {
                return disk
                    .restore()
                    .map(|last| Change::Restored { station, last });
            }
        }
        None
    }

    pub(crate) fn apply_to_log(&mut self, op: LogOp) -> Option<Change> {
        let log = self.backbone.as_mut()?;
        Some(match log.apply(op) {
            Some(rollback) => Change::RolledBack(rollback),
            None => Change::AgedOut(log.first() - 1),
        })
    }

    pub(super) fn failed_reads(&self) -> u64 {
        self.disks.iter().map(|disk| disk.failed_reads).sum()
    }

    pub(super) fn log_reads(&self) -> u64 {
        self.backbone.as_ref().map_or(0, Backbone::reads)
    }
}

fn committed(station: usize, event: &Event, entries: Stored) -> Option<Change> {
    let Event::Committed {
        is_stored, extent, ..
    } = event
    else {
        return None;
    };
    Some(Change::Committed {
        station,
        entries: is_stored.then_some(entries),
        removed: extent.removed,
    })
}
