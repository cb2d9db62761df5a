use tidings::internal::checker::{Entry, Fact, Fault, Label, Seen, ServiceEntry};
use tidings::testbed::Testbed;
use tidings::{Sources, Subscribe};

use super::{Scene, TOPIC, assert_says, date, fact, id, realm};

fn label(fact: &Fact) -> Label {
    let Fact { realm, of, seq, .. } = fact.clone();
    Label { realm, of, seq }
}

impl Scene {
    pub(super) fn revoke(&mut self, name: &str, seconds: u64) {
        let (fault, text) = (Fault::Revocation(id(name)), "a member is revoked".into());
        self.checker.world.add_fault(date(seconds), fault, text);
    }

    fn store_tombstones(&mut self, seconds: u64, names: &[&str], is_enforced: bool) {
        let revoked = Vec::from_iter(names.iter().map(|name| id(name)));
        let station = (id("station"), realm());
        (self.checker).set_tombstones(date(seconds), station, (&revoked, is_enforced));
    }

    /// The fact is published at its date, reaches the desk at `seconds`, and is read an hour later.
    fn deliver(&mut self, sources: Sources, fact: Fact, seconds: u64) {
        // Only a client can make the id of a reader.
        let mut bed = Testbed::open();
        let node = bed.add_node();
        let reader = bed.with(node, |node, now| {
            node.read(now, TOPIC, Sources::Open).unwrap()
        });

        let request = Subscribe::new(realm(), TOPIC, sources).into();
        self.write(self.desk, 0, [Entry::Subscribed(reader, request)]);
        self.checker.publish(fact.date, fact.clone(), true);
        let arrived = ServiceEntry::Arrived {
            label: label(&fact),
            from: Some(id("station")),
            cache_ttl_ms: 300_000,
        };
        self.write(self.desk, seconds, [Entry::Service(arrived)]);
        let (item, at) = (
            Seen::Fact {
                fact,
                is_late: false,
            },
            date(seconds + 3600),
        );
        self.checker.consume(self.desk, reader, item, at, at);
    }
}

#[test]
fn a_reader_gets_no_fact_of_a_publisher_that_was_never_a_member() {
    let verdict = |sources| {
        let (mut site, mut fact) = (Scene::new(), fact(1, 0));
        fact.of.publisher = id("guest");
        site.deliver(sources, fact, 1);
        site.verdict(10)
    };
    assert_eq!(verdict(Sources::Open), "");
    assert_says(&verdict(Sources::Members), "was never a member");
    assert_says(&verdict(Sources::Invited), "was never a member");
}

#[test]
fn a_reader_refuses_a_revoked_publisher_once_its_verdict_has_expired() {
    let verdict = |sources, published, arrived, stored| {
        let mut site = Scene::new();
        site.revoke("pump", 100);
        site.store_tombstones(stored, &["pump"], false);
        site.deliver(sources, fact(1, published), arrived);
        site.verdict(10)
    };
    assert_eq!(verdict(Sources::Members, 50, 400, 100), "");
    assert_says(&verdict(Sources::Members, 50, 500, 100), "was revoked");
    assert_eq!(verdict(Sources::Members, 50, 500, 300), "");
    assert_eq!(verdict(Sources::Invited, 400, 500, 100), "");
    assert_says(&verdict(Sources::Invited, 401, 500, 100), "was revoked");
}

#[test]
fn a_station_for_members_sends_no_new_fact_after_it_has_stored_a_tombstone() {
    let verdict = |published, is_enforced| {
        let mut site = Scene::new();
        site.revoke("desk", 100);
        site.store_tombstones(100, &["desk"], is_enforced);
        site.deliver(Sources::Open, fact(1, published), 200);
        site.verdict(10)
    };
    assert_eq!(verdict(99, true), "");
    assert_says(&verdict(101, true), "station has sent number 1 of pump");
    assert_eq!(verdict(101, false), "");
}

#[test]
fn a_station_for_members_accepts_nothing_while_it_has_a_tombstone() {
    let grants = [
        ServiceEntry::Subscribed(realm(), id("pump")),
        ServiceEntry::Decided(label(&fact(1, 0)), Ok(())),
    ];
    for grant in grants {
        let verdict = |tombstones_after_restore| {
            let mut site = Scene::new();
            site.store_tombstones(100, &["pump"], true);
            site.store_tombstones(150, tombstones_after_restore, true);
            site.write(site.station, 200, [Entry::Service(grant.clone())]);
            site.verdict(10)
        };
        assert_says(&verdict(&["pump"]), "pump, whose tombstone it has stored");
        assert_eq!(verdict(&[]), "");
    }
}
