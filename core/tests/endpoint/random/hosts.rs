//! Sets up the hosts of a plan, and causes their faults. The caller runs the nodes' applications.

use std::collections::BTreeMap;

use tidings::testbed::{Backup, Host, Setup, Testbed};
use tidings::{Admission, Duration, RealmId, Sources};

use super::limits;
use super::plan::{MEMBERS, Plan, Realm, Step, Wants, Who};

/// A submission can wait five minutes for keys, and five more for a station.
pub(super) const SETTLES_WITHIN: Duration = Duration::from_secs(30 * 60);

pub(super) struct Hosts<'a> {
    plan: &'a Plan,
    /// The nodes come first.
    pub(super) machines: Vec<Machine>,
    /// By the index of the station.
    backups: BTreeMap<usize, Backup>,
}

/// The faults of one host.
pub(super) struct Machine {
    who: Who,
    pub(super) host: Host,
    is_stopped: bool,
    is_suspended: bool,
    is_revoked: bool,
    clock_error_s: i64,
}

impl<'a> Hosts<'a> {
    pub(super) fn new(bed: &mut Testbed, plan: &'a Plan) -> Self {
        let machines = Vec::from_iter(plan.hosts().into_iter().map(|who| Machine {
            who,
            host: match who {
                Who::Node(node) if is_member(plan, node) => bed.invite(&format!("node-{node}")),
                Who::Node(_) => bed.add_node(),
                Who::Station(index) => bed.station(index),
                Who::Distributor => bed.distributor(),
            },
            is_stopped: false,
            is_suspended: false,
            is_revoked: false,
            clock_error_s: 0,
        }));
        Self {
            plan,
            machines,
            backups: BTreeMap::new(),
        }
    }

    pub(super) fn sources(&self, bed: &Testbed, wants: Wants) -> Sources {
        let (listed, is_private) = (&self.machines[..2], self.plan.realm.is_private());
        match wants {
            Wants::Listed => Sources::Nodes(listed.iter().map(|it| bed.id(it.host)).collect()),
            Wants::Invited if is_private => Sources::Invited,
            Wants::Members if is_private => Sources::Members,
            _ => Sources::Open,
        }
    }

    /// Makes the first backup of each station.
    pub(super) fn back_up(&mut self, bed: &mut Testbed) {
        for station in 0..self.plan.stations.count {
            self.apply(bed, Step::BackUp(station));
        }
    }

    /// Carries out a step that begins or ends a fault. Returns the node that the caller must start
    /// again, if there is one.
    pub(super) fn apply(&mut self, bed: &mut Testbed, step: Step) -> Option<usize> {
        match step {
            Step::Cut(who) => bed.cut(self.host(who)),
            Step::Reset(who) => {
                bed.cut(self.host(who));
                bed.restore(self.host(who));
            }
            Step::CutFrom(who, station) => {
                let station = bed.station(station % self.plan.stations.count);
                bed.cut((self.host(who), station));
            }
            Step::Delay(who, ms) => bed.delay(self.host(who), Duration::from_millis(ms)),
            Step::SlowDisk(who, ms) => self.disturb_disk(bed, who, ms, false),
            Step::FailDisk(who, ms) => self.disturb_disk(bed, who, ms, true),
            Step::Stop(who) => {
                let machine = self.machine(who);
                (machine.is_stopped, machine.is_suspended) = (true, false);
                bed.stop(self.host(who));
            }
            Step::Drain(station) => {
                let machine = self.machine(Who::Station(station));
                if machine.is_awake() {
                    machine.is_stopped = true;
                    bed.drain(machine.host);
                }
            }
            Step::Suspend(who) => {
                self.machine(who).is_suspended = true;
                bed.suspend(self.host(who));
            }
            Step::SetClock(who, error) => self.set_clock(bed, who, error),
            Step::Recover(who) => return self.recover(bed, who),
            Step::Restart(who) => return self.restart(bed, who),
            Step::ChangeFilter(node, _) => return self.restart(bed, Who::Node(node)),
            Step::BackUp(station) => {
                self.backups
                    .insert(station, bed.backup(bed.station(station)));
            }
            Step::Restore(station) => {
                self.machine(Who::Station(station)).wake();
                bed.restore_backup(bed.station(station), &self.backups[&station]);
            }
            Step::Revoke(node) => self.revoke(bed, node),
            Step::RandomFaults(Some(seed)) => bed.start_faults(seed),
            Step::RandomFaults(None) => bed.stop_faults(),
            _ => panic!("{step:?} is no fault of a host"),
        }
        None
    }

    fn index(&self, who: Who) -> usize {
        let index = self.machines.iter().position(|it| it.who == who);
        index.expect("a plan names only its own hosts")
    }

    fn machine(&mut self, who: Who) -> &mut Machine {
        let index = self.index(who);
        &mut self.machines[index]
    }

    fn host(&self, who: Who) -> Host {
        self.machines[self.index(who)].host
    }

    fn disturb_disk(&self, bed: &mut Testbed, who: Who, delay_ms: u64, fails: bool) {
        let delay = Duration::from_millis(delay_ms);
        bed.disturb_disk(self.host(who), delay, fails);
    }

    fn revoke(&mut self, bed: &mut Testbed, node: usize) {
        let machine = &mut self.machines[node];
        if is_member(self.plan, node) && !std::mem::replace(&mut machine.is_revoked, true) {
            bed.revoke(machine.host);
        }
    }

    fn set_clock(&mut self, bed: &mut Testbed, who: Who, error_s: i64) {
        let jump_s = error_s - std::mem::replace(&mut self.machine(who).clock_error_s, error_s);
        if jump_s != 0 {
            bed.step_clock(self.host(who), 1000 * jump_s);
        }
    }

    fn recover(&mut self, bed: &mut Testbed, who: Who) -> Option<usize> {
        self.set_clock(bed, who, 0);
        bed.restore(self.host(who));
        self.disturb_disk(bed, who, 0, false);
        if self.machine(who).is_stopped {
            return self.restart(bed, who);
        }
        if std::mem::take(&mut self.machine(who).is_suspended) {
            bed.wake(self.host(who));
        }
        None
    }

    fn restart(&mut self, bed: &mut Testbed, who: Who) -> Option<usize> {
        self.machine(who).wake();
        if let Who::Node(node) = who {
            return Some(node);
        }
        bed.restart(self.host(who));
        None
    }
}

impl Machine {
    pub(super) fn is_awake(&self) -> bool {
        !self.is_stopped && !self.is_suspended
    }

    fn wake(&mut self) {
        (self.is_stopped, self.is_suspended) = (false, false);
    }
}

fn is_member(plan: &Plan, node: usize) -> bool {
    plan.realm.is_private() && node < MEMBERS
}

pub(super) fn setup(plan: &Plan) -> Setup {
    let keep = |setup: Setup, age_s| setup.keep("demo", Duration::from_secs(age_s));
    let setup = match plan.realm {
        Realm::Private(age_s) => keep(Setup::private("demo/acme"), age_s),
        Realm::Open(age_s) => age_s.into_iter().fold(Setup::open(), keep),
    };
    let stations = plan.stations.clone();
    let setup = (stations.page_entries.into_iter()).fold(setup, Setup::page_entries);
    setup.stations(stations.count).configure(move |config| {
        let config = config.limits(limits::apply(&stations.limits));
        match stations.admit_strangers {
            true => config.admit(RealmId::of_name("demo"), Admission::Open),
            false => config,
        }
    })
}
