//! Runs in which three hosts issue with one realm key for a year.
//!
//! Each host runs the real [`Issuer`] on its own lists. Hosts stop, return from backups, and have
//! wrong clocks. Their work is killed halfway, or races with an operator's order. They share one
//! store of records, as on a backbone, which now and then loses what it holds.
//!
//! | Rule | What it requires |
//! |---|---|
//! | `revoked` | No revoked member returns while a tombstone survives. |
//! | `guest` | No guest becomes lasting. |
//! | `lapse` | No member lapses while a renewal runs. |

mod check;
mod draw;

use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use tidings::crypto::Signer;
use tidings::internal::fakes::Store;
use tidings::internal::issuer::memory::MemoryList;
use tidings::internal::issuer::{Delivery, Issuer, Job, Order, Part, Renewal, Step};
use tidings::record::{Record, Statement, Subject};
use tidings::{Duration, NodeId, Seed, WallMs};

use self::check::Oracle;
use self::draw::{Act, Command, DAY, HOSTS, Mishap, Wish};
use super::hash::Hash;
use super::keys::Keys;
use super::{Options, Outcomes, START, Tally};

/// How long a lookup or a submission takes, in milliseconds.
const ROUND_TRIP: u64 = 20;
/// The pause between two rounds of a real renewal. A run leaves out most of those rounds.
const MINUTE: u64 = 60_000;
/// One round may only learn that a record has changed, and the next then renews it.
const ROUNDS_TO_RECOVER: usize = 2;

/// Runs one seed.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let mut rng = Seed::new([0; 32]).fork(&format!("issuers {seed}"));
    let keys = Keys::new(options.real_keys, 0, 0);
    let mut world = World {
        hosts: [(); HOSTS].map(|()| Host::new(keys.realm_signer(), rng.below(4) > 0)),
        store: Store::default(),
        store_backup: Store::default(),
        links: 0,
        now: START,
        oracle: Oracle::new(keys.realm_key()),
        mishap: None,
    };
    let acts = draw::year(&mut rng);
    let (mut trace, mut lines) = (Hash::default(), Vec::new());
    for (index, (at, act)) in acts.iter().enumerate() {
        if options.omits(index) || world.oracle.broken.is_some() {
            continue;
        }
        world.now = world.now.max(START.saturating_add(*at));
        world.store.expire(world.now);
        world.oracle.observe(&world.store);
        let before = options.trace.then(|| world.store.all());
        world.act(*act);
        for record in world.store.0.values() {
            trace.word(record.version() ^ record.expires_at().as_millis());
        }
        if let Some(before) = before {
            lines.push(format!("{}  {}", day(world.now), world.describe(*act)));
            let news = world.store.0.values().filter(|it| !before.contains(it));
            lines.extend(news.map(|it| format!("{}    stored {}", day(world.now), describe(it))));
        }
    }
    let mut tally = Tally::default();
    tally.runs = 1;
    Outcomes {
        seed,
        trace: trace.value(),
        streams: Vec::new(),
        tally,
        broken: Vec::from_iter(world.oracle.broken),
        lines,
        acts: acts.len(),
    }
}

struct World {
    hosts: [Host; HOSTS],
    store: Store,
    store_backup: Store,
    /// How often the store has restarted.
    links: u64,
    /// The true time.
    now: WallMs,
    oracle: Oracle,
    /// What happens to the present work, after this many further steps.
    mishap: Option<(u64, Mishap)>,
}

struct Host {
    folder: Rc<Folder>,
    backup: [MemoryList; 2],
    renewal: Renewal,
    /// Whether the host runs `up`, and not `record renew`. It then sees all records, and its
    /// station shares its clock.
    has_station: bool,
    /// How far its clock is ahead, in milliseconds.
    ahead: i64,
}

struct Folder {
    key: Box<dyn Signer>,
    /// The records and the terms.
    lists: [MemoryList; 2],
}

impl Host {
    fn new(key: Box<dyn Signer>, has_station: bool) -> Self {
        let lists = Default::default();
        Self {
            folder: Rc::new(Folder { key, lists }),
            backup: Default::default(),
            renewal: Renewal::default(),
            has_station,
            ahead: 0,
        }
    }
}

impl Folder {
    fn issuer(&self) -> Issuer<'_, MemoryList> {
        Issuer::new(
            &self.key,
            Keys::realm(),
            &self.lists[0],
            Some(&self.lists[1]),
        )
    }
}

impl World {
    fn act(&mut self, act: Act) {
        match act {
            Act::Round(host, None) => self.checked_rounds(host),
            Act::Round(host, mishap) => {
                self.mishap = mishap;
                self.round(host);
            }
            Act::Order(command) => self.order(command),
            Act::Extend(host, node) => drop(self.extend(host, node)),
            Act::RestoreLapsed(host) => {
                let folder = Rc::clone(&self.hosts[host].folder);
                self.drive(host, folder.issuer().restore(self.clock(host)));
            }
            Act::Stop(host) => self.hosts[host].renewal = Renewal::default(),
            Act::SetClock(host, ahead) => self.hosts[host].ahead = ahead,
            Act::BackUp(host) => self.hosts[host].backup = self.hosts[host].folder.lists.clone(),
            Act::Restore(number) => {
                let host = &mut self.hosts[number];
                for (list, copy) in host.folder.lists.iter().zip(host.backup.clone()) {
                    list.entries.swap(&copy.entries);
                }
                host.renewal = Renewal::default();
                self.oracle.handle_restored_host(number);
            }
            Act::BackUpStore => self.store_backup = self.store.clone(),
            Act::RestoreStore => {
                self.store = self.store_backup.clone();
                self.links += 1;
                self.oracle.handle_restored_store();
            }
        }
        self.mishap = None;
    }

    /// Runs a round. If the host's clock is right, it must then have met its duties.
    fn checked_rounds(&mut self, number: usize) {
        let host = &self.hosts[number];
        if host.ahead != 0 {
            self.round(number);
            return;
        }
        let seen = host.has_station.then_some(&self.store);
        let duties = self
            .oracle
            .duties(self.now, number, &host.folder.lists[0], seen);
        let mut unmet = None;
        for _ in 0..ROUNDS_TO_RECOVER {
            self.round(number);
            unmet = self
                .oracle
                .check_duties(self.now, number, &duties, &self.store)
                .err();
            if unmet.is_none() {
                break;
            }
            self.now = self.now.saturating_add(MINUTE);
        }
        self.oracle.broken = self.oracle.broken.take().or(unmet);
    }

    fn round(&mut self, host: usize) -> Option<()> {
        let folder = Rc::clone(&self.hosts[host].folder);
        let (issuer, mut held) = (folder.issuer(), Vec::new());
        // A host that is killed forgets this state.
        let mut renewal = core::mem::take(&mut self.hosts[host].renewal);
        if self.hosts[host].has_station {
            held = self.store.all();
            issuer.adopt(self.clock(host), &held).ok()?;
        }
        renewal.begin_round(vec![self.links], held);
        self.drive(
            host,
            renewal.records(self.clock(host), issuer, Part::Members),
        )?;
        let horizon = self.clock(host).saturating_sub(7 * DAY);
        self.drive(
            host,
            renewal.terms(self.clock(host), issuer, horizon, &|_| None),
        )?;
        self.hosts[host].renewal = renewal;
        Some(())
    }

    fn order(&mut self, command: Command) {
        let (host, node) = (command.host, id(command.node));
        let (folder, clock) = (Rc::clone(&self.hosts[host].folder), self.clock(host));
        let is_heard = self.hosts[host].has_station || self.hosts[host].ahead == 0;
        let asks = is_heard && !command.is_offline && command.killed_after.is_none();
        if !self
            .oracle
            .can_follow(command.node, clock, asks.then_some(&self.store))
        {
            return;
        }
        let mut order = Order {
            statements: vec![Statement::Member { node }],
            renews_tombstones: true,
            ..Order::default()
        };
        match command.wish {
            Wish::Member => {}
            Wish::Guest { days } => order.life = Some(Duration::from_millis(days * DAY)),
            Wish::Revoked | Wish::Stolen => {
                order.statements = vec![Statement::Tombstone(Subject::Member(node))];
                order.notes.stolen_at = (command.wish == Wish::Stolen).then_some(clock);
            }
        }
        if command.is_offline {
            order.delivery = Delivery::Offline;
        }
        let Ok(pending) = folder.issuer().order(clock, order) else {
            return;
        };
        let signed = pending.records().next().expect("the order has a statement");
        self.oracle.handle_order(command, signed);
        self.mishap = command.killed_after.map(|steps| (steps, Mishap::Kill));
        if !command.is_offline
            && let Some(report) = self.drive(host, pending.send(clock))
        {
            self.oracle.handle_report(self.now, command, &report);
        }
        self.mishap = None;
        self.oracle.observe(&self.store);
    }

    fn extend(&mut self, host: usize, node: usize) -> Option<()> {
        let folder = Rc::clone(&self.hosts[host].folder);
        let listed = folder
            .issuer()
            .membership(id(node))
            .ok()?
            .filter(|it| it.renew)?;
        let extension = folder
            .issuer()
            .extend(self.clock(host), &listed.record)
            .ok()?;
        self.drive(host, extension.send()).map(drop)
    }

    /// Runs a job to its end. Returns `None` if it fails or is killed.
    fn drive<T>(&mut self, host: usize, mut job: Job<'_, T, MemoryList>) -> Option<T> {
        loop {
            let step = match job.ok()? {
                Step::Done(result) => return Some(result),
                step => step,
            };
            match self.mishap.take() {
                Some((0, Mishap::Kill)) => return None,
                Some((0, Mishap::Race(command))) => self.order(command),
                later => self.mishap = later.map(|(steps, mishap)| (steps - 1, mishap)),
            }
            self.now = self.now.saturating_add(ROUND_TRIP);
            let clock = self.clock(host);
            let station_time = if self.hosts[host].has_station {
                clock
            } else {
                self.now
            };
            job = self.store.answer(station_time, clock, step);
            self.oracle.observe(&self.store);
        }
    }

    fn clock(&self, host: usize) -> WallMs {
        WallMs::new(
            self.now
                .as_millis()
                .saturating_add_signed(self.hosts[host].ahead),
        )
    }

    fn describe(&self, act: Act) -> String {
        match act {
            Act::Round(host, _) if !self.hosts[host].has_station => {
                format!("{act:?} without a station")
            }
            Act::SetClock(host, _) => format!("SetClock({host}) to {}", day(self.clock(host))),
            _ => format!("{act:?}"),
        }
    }
}

fn id(node: usize) -> NodeId {
    NodeId::new([node as u8; 32])
}

/// A time in days since the start.
fn day(time: WallMs) -> String {
    format!("{:.3}", time.since(START) as f64 / DAY as f64)
}

fn describe(record: &Record) -> String {
    let kind = match record.statement() {
        Statement::Term(term) if term.lasting => "lasting term",
        Statement::Term(_) => "term",
        Statement::Tombstone(_) => "tombstone",
        _ => "membership",
    };
    let node = record
        .statement()
        .subject()
        .node()
        .map_or(0, |it| it.as_bytes()[0]);
    let (from, to) = (day(record.issued_at()), day(record.expires_at()));
    format!(
        "{kind} of node {node}, version {}, from {from} to {to}",
        record.version()
    )
}
