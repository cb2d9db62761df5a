use alloc::string::String;
use alloc::vec;

use super::memory::{Failure, MemoryList};
use super::*;
use crate::crypto::SecretKey;
use crate::record::{Statement, Term};
use crate::testing::fakes::Store;
use crate::{Duration, Instant, Now};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
const ANN: NodeId = NodeId::new([1; 32]);
const BOB: NodeId = NodeId::new([2; 32]);

/// One copy of a realm's key and lists.
struct Host {
    key: SecretKey,
    records: MemoryList,
    terms: MemoryList,
}

impl Host {
    fn new() -> Self {
        Self {
            key: SecretKey::from_seed([7; 32]),
            records: MemoryList::default(),
            terms: MemoryList::default(),
        }
    }

    fn backup(&self) -> Self {
        Self {
            records: self.records.clone(),
            terms: self.terms.clone(),
            ..Self::new()
        }
    }

    fn issuer(&self) -> Issuer<'_, MemoryList> {
        Issuer::new(
            &self.key,
            RealmId::of_name("demo"),
            &self.records,
            Some(&self.terms),
        )
    }

    /// Whether the host renews a node's membership. `None` if it lists none.
    fn renews(&self, node: NodeId) -> Option<bool> {
        self.issuer().membership(node).unwrap().map(|it| it.renew)
    }
}

/// A station, and the time of all clocks.
struct Site {
    store: Store,
    now: WallMs,
}

fn start() -> (Site, Host) {
    let (store, now) = (Store::default(), WallMs::new(20_000 * DAY));
    (Site { store, now }, Host::new())
}

impl Site {
    fn wait(&mut self, millis: u64) {
        self.now = self.now.saturating_add(millis);
        self.store.expire(self.now);
    }

    fn run<T>(&mut self, mut job: Job<'_, T, MemoryList>) -> Result<T, Failure> {
        loop {
            job = match job? {
                Step::Done(result) => return Ok(result),
                step => self.store.answer(self.now, self.now, step),
            };
        }
    }

    fn order(&mut self, host: &Host, order: Order) -> Result<Report<Failure>, Failure> {
        self.wait(1000);
        self.run(host.issuer().order(self.now, order)?.send(self.now))
    }

    /// Runs a round, and returns how many records it has renewed.
    fn round(&mut self, host: &Host) -> usize {
        let (mut renewal, issuer) = (Renewal::default(), host.issuer());
        let parts =
            Part::IN_ORDER.map(|it| self.run(renewal.records(self.now, issuer, it)).unwrap());
        self.run(renewal.terms(self.now, issuer, WallMs::new(0), &|_| None))
            .unwrap();
        parts.iter().map(|done| done.renewed).sum()
    }

    fn held(&self, subject: &Subject) -> Option<&Record> {
        self.store
            .0
            .values()
            .find(|it| it.statement().subject() == *subject)
    }

    fn admits(&self, node: NodeId) -> bool {
        let held = self.held(&Subject::Member(node));
        held.is_some_and(|it| !it.is_tombstone() && it.check_time(self.now).is_ok())
    }

    fn term(&self, node: NodeId) -> &Term {
        self.held(&Subject::Term(node)).unwrap().term().unwrap()
    }
}

fn stating(statement: Statement) -> Order {
    Order {
        statements: vec![statement],
        renews_tombstones: true,
        ..Order::default()
    }
}

fn admit(node: NodeId) -> Order {
    stating(Statement::Member { node })
}

/// This guest's record looks like a member's.
fn guest(node: NodeId) -> Order {
    let life = Some(Duration::from_millis(30 * DAY));
    Order {
        life,
        ..admit(node)
    }
}

fn named(node: NodeId, name: &str) -> Order {
    let mut order = admit(node);
    order.notes.names.insert(node, String::from(name));
    order
}

fn revoke(node: NodeId) -> Order {
    stating(Statement::Tombstone(Subject::Member(node)))
}

fn directory() -> Statement {
    let (org, org_key) = ("acme".into(), KeyId::new([3; 32]));
    Statement::Directory { org, org_key }
}

#[test]
fn a_member_is_renewed_after_ten_days_and_a_guest_never() {
    let (mut site, host) = start();
    site.order(&host, guest(BOB)).unwrap();
    site.order(&host, admit(ANN)).unwrap();
    site.wait(10 * DAY - 1);
    assert_eq!(site.round(&host), 0);
    site.wait(1);
    assert_eq!(site.round(&host), 1);
    site.wait(25 * DAY);
    assert!(site.admits(ANN) && !site.admits(BOB));
    assert_eq!(site.term(ANN).check(site.now), Ok(()));
}

#[test]
fn members_that_fall_due_within_a_day_are_renewed_together() {
    let (mut site, host) = start();
    for number in 0..4 {
        site.order(&host, admit(NodeId::new([number; 32]))).unwrap();
        site.wait(10 * HOUR);
    }
    site.wait(10 * DAY - 40 * HOUR);
    assert_eq!(site.round(&host), 3);
}

#[test]
fn an_outdated_list_adopts_a_tombstone_and_keeps_it_alive() {
    let (mut site, host) = start();
    site.order(&host, admit(ANN)).unwrap();
    let old = host.backup();
    site.order(&host, revoke(ANN)).unwrap();
    for _ in 0..4 {
        site.wait(15 * DAY);
        site.round(&old);
        assert!(site.held(&Subject::Member(ANN)).unwrap().is_tombstone());
    }
}

#[test]
fn an_adopted_record_is_renewed_only_if_its_term_says_so() {
    let (mut site, host) = start();
    site.order(&host, admit(ANN)).unwrap();
    site.order(&host, guest(BOB)).unwrap();
    let (other, mut records) = (Host::new(), site.store.all());
    records.retain(|it| it.term().is_none());
    let adopt = |now, held: &[Record]| {
        other.issuer().adopt(now, held).unwrap();
        [other.renews(ANN), other.renews(BOB)]
    };
    assert_eq!(adopt(site.now, &records), [None, None]);
    site.wait(11_000);
    assert_eq!(adopt(site.now, &records), [Some(false), Some(false)]);
    assert_eq!(
        adopt(site.now, &site.store.all()),
        [Some(true), Some(false)]
    );
}

#[test]
fn a_record_whose_term_has_not_arrived_only_displaces_an_outdated_one() {
    let (mut site, host) = start();
    site.order(&host, admit(ANN)).unwrap();
    let old = host.backup();
    site.order(&host, guest(ANN)).unwrap();
    site.order(&host, admit(BOB)).unwrap();
    let mut records = site.store.all();
    records.retain(|record| record.term().is_none());
    old.issuer().adopt(site.now, &records).unwrap();
    assert_eq!([old.renews(ANN), old.renews(BOB)], [Some(false), None]);
}

#[test]
fn the_records_of_another_key_are_not_adopted() {
    let (mut site, mut stranger) = start();
    stranger.key = SecretKey::from_seed([8; 32]);
    site.order(&stranger, revoke(ANN)).unwrap();
    let host = Host::new();
    host.issuer().adopt(site.now, &site.store.all()).unwrap();
    assert!(host.records.all().unwrap().is_empty());
}

#[test]
fn an_order_overrides_a_record_from_a_clock_that_was_ahead() {
    let (mut site, host) = start();
    site.order(&host, admit(ANN)).unwrap();
    site.now = site.now.saturating_sub(60_000);
    let report = site.order(&Host::new(), revoke(ANN)).unwrap();
    assert!(report.submitted[0].is_in_effect() && !site.admits(ANN));
}

#[test]
fn a_member_from_a_clock_that_was_ahead_is_repaired_and_stays_lasting_on_both_hosts() {
    let (mut site, ahead) = start();
    let (right, wrong) = (site.now, site.now.saturating_add(100 * DAY));
    site.now = wrong;
    site.order(&ahead, admit(ANN)).unwrap();
    site.now = right;
    let other = Host::new();
    other.issuer().adopt(right, &site.store.all()).unwrap();
    site.round(&other);
    assert!(site.admits(ANN));
    ahead.issuer().adopt(wrong, &site.store.all()).unwrap();
    assert_eq!([ahead.renews(ANN), other.renews(ANN)], [Some(true); 2]);
}

#[test]
fn the_repair_of_a_record_from_the_future_overrides_no_later_order() {
    let (mut site, host) = start();
    let right = site.now;
    site.wait(100 * DAY);
    site.order(&host, admit(ANN)).unwrap();
    site.now = right;
    let old = host.backup();
    site.order(&host, guest(ANN)).unwrap();
    site.wait(DAY);
    site.round(&old);
    assert_eq!(old.renews(ANN), Some(false));
}

#[test]
fn a_full_disk_stops_an_admission_but_no_revocation() {
    let (mut site, host) = start();
    site.order(&host, admit(ANN)).unwrap();
    for list in [&host.terms, &host.records] {
        list.is_disk_full.set(true);
    }
    assert_eq!(site.order(&host, admit(BOB)).err(), Some(Failure::DiskFull));
    let report = site.order(&host, revoke(ANN)).unwrap();
    assert!(report.unsaved.is_some() && report.terms.unsaved.is_some());
    assert!(!site.admits(ANN) && !site.admits(BOB) && !site.term(ANN).lasting);
}

#[test]
fn a_stolen_key_is_refused_or_revoked_again() {
    let (mut site, host) = start();
    let mut theft = revoke(ANN);
    theft.notes.stolen_at = Some(site.now);
    site.order(&host, theft).unwrap();
    let (old, refusal) = (Host::new(), Some(Refusal::Stolen(ANN).into()));
    assert_eq!(site.order(&old, admit(ANN)).err(), refusal);
    let delivery = Delivery::Offline;
    old.issuer()
        .order(
            site.now,
            Order {
                delivery,
                ..admit(ANN)
            },
        )
        .unwrap();
    site.round(&old);
    assert!(!site.admits(ANN) && old.renews(ANN).is_none());
}

#[test]
fn only_the_operator_restores_what_is_30_days_old() {
    let (mut site, host) = start();
    for order in [admit(ANN), guest(BOB), stating(directory())] {
        site.order(&host, order).unwrap();
    }
    site.wait(30 * DAY);
    assert_eq!(site.round(&host), 0);
    site.run(host.issuer().restore(site.now)).unwrap();
    assert!(site.admits(ANN) && !site.admits(BOB));
    assert!(site.held(&directory().subject()).is_some());
    assert_eq!(site.term(ANN).check(site.now.saturating_add(DAY)), Ok(()));
}

#[test]
fn an_extension_yields_to_a_later_invitation_as_a_guest() {
    let (mut site, host) = start();
    site.order(&host, admit(ANN)).unwrap();
    let old = host.backup();
    site.order(&host, guest(ANN)).unwrap();
    site.wait(DAY);
    let listed = old.issuer().membership(ANN).unwrap().unwrap().record;
    let report = site.run(old.issuer().extend(site.now, &listed).unwrap().send());
    assert!(report.unwrap().submitted.is_empty());
    assert_eq!(old.renews(ANN), Some(false));
}

#[test]
fn a_key_keeps_its_first_name() {
    let (mut site, host) = start();
    for order in [named(ANN, "ann"), revoke(ANN)] {
        site.order(&host, order).unwrap();
    }
    for host in [&host, &Host::new()] {
        let refusal = Refusal::Renamed(ANN, "ann".into());
        assert_eq!(
            site.order(host, named(ANN, "ben")).err(),
            Some(refusal.into())
        );
    }
    assert!(!site.admits(ANN));
    site.wait(DAY);
    let (old, delivery) = (Host::new(), Delivery::Offline);
    old.issuer()
        .order(
            site.now,
            Order {
                delivery,
                ..named(ANN, "cat")
            },
        )
        .unwrap();
    site.round(&old);
    assert_eq!(site.term(ANN).name.as_deref(), Some("ann"));
}

#[test]
fn a_name_belongs_to_one_member_at_a_time() {
    let (mut site, host) = start();
    site.order(&host, named(ANN, "desk")).unwrap();
    let taken = Refusal::NameTaken(ANN, "desk".into());
    assert_eq!(
        site.order(&host, named(BOB, "desk")).err(),
        Some(taken.into())
    );
    for order in [revoke(ANN), named(BOB, "desk")] {
        site.order(&host, order).unwrap();
    }
    let passed_on = Refusal::NamePassedOn(ANN, "desk".into());
    assert_eq!(
        site.order(&host, named(ANN, "desk")).err(),
        Some(passed_on.into())
    );
}

#[test]
fn the_newest_record_decides_who_has_a_name() {
    let (mut site, host) = start();
    site.order(&host, named(ANN, "desk")).unwrap();
    let (old, issuer) = (host.backup(), host.issuer());
    let before = site.run(issuer.look_up(&[ANN, BOB])).unwrap();
    for order in [revoke(ANN), named(BOB, "desk")] {
        site.order(&host, order).unwrap();
    }
    let after = site.run(issuer.look_up(&[ANN, BOB])).unwrap();
    for (host, held) in [(&old, after), (&host, before)] {
        let names = host.issuer().names(site.now, &["desk"], &[], &held);
        assert_eq!(names.unwrap().holders("desk"), [BOB]);
    }
}

#[test]
fn the_renewal_completes_an_order_that_was_saved_first() {
    let (mut site, host) = start();
    let (now, delivery) = (site.now, Delivery::SaveFirst);
    let pending = host.issuer().order(
        now,
        Order {
            delivery,
            ..admit(ANN)
        },
    );
    drop(
        site.store
            .answer(now, now, pending.unwrap().send(now).unwrap()),
    );
    assert!(!site.admits(ANN));
    site.round(&host);
    assert!(site.admits(ANN) && site.term(ANN).lasting);
}

#[test]
fn a_round_sends_the_services_first_and_few_of_the_records_that_the_station_holds() {
    let (mut site, host) = start();
    let mut order = stating(directory());
    let nodes = (0..100).map(|number| NodeId::new([number; 32]));
    order
        .statements
        .extend(nodes.map(|node| Statement::Member { node }));
    site.order(&host, order).unwrap();
    let (mut renewal, held) = (Renewal::new(Some(BOB)), site.store.all());
    let mut sent = |links, held: Vec<Record>| {
        renewal.begin_round(vec![links], held);
        let run = |part| site.run(renewal.records(site.now, host.issuer(), part));
        Part::IN_ORDER
            .map(run)
            .map(|done| done.unwrap().submitted.len())
    };
    assert_eq!(sent(1, held).iter().sum::<usize>(), 64);
    assert_eq!(sent(2, Vec::new()), [1, 1, 99]);
}

#[test]
fn a_pause_ends_with_its_interval_or_with_a_jump_of_the_clock() {
    let at = |mono, wall| Now::new(Instant::from_millis(mono), WallMs::new(wall));
    let schedule = Schedule::new(at(0, DAY), Instant::from_millis(0), Duration::from_secs(60));
    let deadline = schedule.deadline(at(59_900, DAY + 59_900));
    assert_eq!(deadline, Some(Instant::from_millis(60_000)));
    for now in [
        at(60_000, DAY + 60_000),
        at(1, DAY + HOUR),
        at(1, DAY - HOUR),
    ] {
        assert_eq!(schedule.deadline(now), None);
    }
}
