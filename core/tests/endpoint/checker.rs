//! Each rule of the checker passes a correct stream, and fails one that a driver has damaged.
//!
//! A driver cannot break some rules, so their tests give the checker a forged journal.

mod excuses;
mod forgeries;

use tidings::code::{GapReason, UnopenedReason};
use tidings::internal::checker::{Checker, Entry, Fact, Journal, Seen, World, violations};
use tidings::latest::Change;
use tidings::testbed::{Host, Testbed};
use tidings::wire::{LanePosition, Positions};
use tidings::{
    Delivery, Duration, Instant, Item, Notice, Now, Publish, RealmId, Sources, Subscribe,
    SubscriptionId, WallMs,
};

use crate::own_loop::OwnLoop;

const TOPIC: &str = "demo/acme/litres";
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn request(filter: &str) -> Subscribe {
    Subscribe::new(RealmId::of_name("demo"), filter, Sources::Invited)
}

/// A pump on the bed, and a desk with its own loop.
struct Site {
    bed: Testbed,
    pump: Host,
    desk: OwnLoop,
    reader: SubscriptionId,
}

impl Site {
    fn new() -> Self {
        let mut bed = Testbed::private("demo/acme");
        let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
        let mut desk = OwnLoop::start(&mut bed, desk);
        let now = bed.now(desk.host);
        let reader = desk
            .node
            .read_with(now, request(TOPIC).committing())
            .unwrap();
        desk.run_for(&mut bed, SECOND);
        Self {
            bed,
            pump,
            desk,
            reader,
        }
    }

    /// Publishes the values, and returns the facts that the desk's node has for its application.
    fn send<const N: usize>(&mut self, values: [u32; N]) -> [Delivery; N] {
        for value in values {
            let submitted = self
                .bed
                .with(self.pump, |node, now| node.submit(now, TOPIC, &value));
            submitted.unwrap();
        }
        self.receive()
    }

    fn receive<const N: usize>(&mut self) -> [Delivery; N] {
        let items = self.desk.run_for(&mut self.bed, 5 * SECOND).into_iter();
        let facts = items.filter_map(|(_, item)| match item {
            Item::Fact(fact) => Some(fact),
            _ => None,
        });
        Vec::from_iter(facts).try_into().unwrap()
    }

    fn consume(&mut self, facts: &[&Delivery]) {
        for fact in facts {
            let item = Item::Fact(Delivery::clone(fact));
            self.bed.consume(self.desk.host, self.reader, &item);
        }
    }

    fn consume_notice(&mut self, notice: Notice) {
        let item = Item::Notice(notice.into());
        self.bed.consume(self.desk.host, self.reader, &item);
    }

    fn restart_desk(&mut self) {
        let resumed = request(TOPIC).resume_from(self.desk.position.as_ref().unwrap());
        self.desk = OwnLoop::start(&mut self.bed, self.desk.host);
        let now = self.bed.now(self.desk.host);
        self.reader = self.desk.node.read_with(now, resumed.unwrap()).unwrap();
    }

    /// The message of the check, which is empty if it passes.
    fn verdict(&mut self) -> String {
        self.desk.run_for(&mut self.bed, 2 * MINUTE);
        self.bed
            .check()
            .err()
            .map_or_else(String::new, |error| error.to_string())
    }
}

#[track_caller]
fn assert_says(message: &str, parts: &[&str]) {
    for part in parts {
        assert!(message.contains(part), "{part:?} is not in {message:?}");
    }
}

/// The verdict on an application that consumes these of the numbers 1 to 3.
fn verdict_on(numbers: &[usize]) -> String {
    let mut site = Site::new();
    let facts = site.send([10, 20, 30]);
    site.consume(&Vec::from_iter(
        numbers.iter().map(|number| &facts[number - 1]),
    ));
    site.verdict()
}

#[test]
fn a_whole_stream_passes() {
    assert_eq!(verdict_on(&[1, 2, 3]), "");
}

#[test]
fn a_fact_must_be_what_its_publisher_sent() {
    // Both beds have the same keys and clocks, so only the payload differs.
    let (mut site, [other]) = (Site::new(), Site::new().send([99]));
    let [own] = site.send([10]);
    assert_eq!(
        (own.publisher(), own.epoch()),
        (other.publisher(), other.epoch())
    );
    site.consume(&[&other]);
    assert_says(&site.verdict(), &["rule 6", "number 1 of pump"]);
    site.consume(&[&own]);
    assert_says(&site.verdict(), &["rule 1", "no node has published"]);
}

#[test]
fn a_fact_must_be_wanted() {
    let mut site = Site::new();
    let now = site.bed.now(site.desk.host);
    let other = site
        .desk
        .node
        .read_with(now, request("demo/acme/other"))
        .unwrap();
    let [fact] = site.send([10]);
    site.consume(&[&fact]);
    site.bed.consume(site.desk.host, other, &Item::Fact(fact));
    assert_says(
        &site.verdict(),
        &["rule 1", "demo/acme/other", "not asked for"],
    );
}

#[test]
fn a_fact_arrives_once() {
    assert_says(
        &verdict_on(&[1, 2, 2, 3]),
        &["rule 2", "on desk got number 2 of pump"],
    );
}

#[test]
fn only_an_uncommitted_fact_may_repeat_after_a_restart() {
    let mut site = Site::new();
    let [committed] = site.send([10]);
    site.consume(&[&committed]);
    site.desk.node.commit(site.reader).unwrap();
    let [uncommitted] = site.send([20]);
    site.consume(&[&uncommitted]);

    site.restart_desk();
    let [repeated] = site.receive();
    site.consume(&[&repeated]);
    assert_eq!(site.verdict(), "");
    site.consume(&[&committed]);
    assert_says(&site.verdict(), &["rule 2", "number 1 of pump"]);
}

#[test]
fn a_fact_that_is_committed_but_never_consumed_is_lost() {
    let mut site = Site::new();
    let [first, _] = site.send([10, 20]);
    site.consume(&[&first]);
    site.desk.node.commit(site.reader).unwrap();
    let [] = site.receive();
    site.restart_desk();
    assert_says(
        &site.verdict(),
        &["rule 6", "number 2 of pump", "the application lost it"],
    );
}

#[test]
fn facts_that_are_not_late_ascend() {
    assert_says(
        &verdict_on(&[2, 1, 3]),
        &["rule 3", "number 1 of pump", "after number 2"],
    );
}

#[test]
fn a_notice_covers_each_hole_before_the_next_fact() {
    let mut site = Site::new();
    let [first, _, third] = site.send([10, 20, 30]);
    site.consume(&[&first, &third]);
    site.verdict();
    let found = violations(&site.bed).unwrap();
    let hole = found.iter().find(|it| it.rule == 4).unwrap();
    assert_says(
        &hole.text,
        &["got number 3", "neither number 2", "returned number 2"],
    );
}

#[test]
fn the_last_fact_is_owed_too() {
    let parts = [
        "rule 6",
        "number 3 of pump",
        "The node returned number 3",
        "No fault",
    ];
    assert_says(&verdict_on(&[1, 2]), &parts);
}

#[test]
fn a_fact_that_never_reaches_the_node_is_owed() {
    let mut site = Site::new();
    let [first] = site.send([10]);
    site.consume(&[&first]);
    site.bed.cut(site.pump);
    site.bed.run_for(SECOND);
    site.bed.restore(site.pump);
    // The desk's loop hangs from now on.
    let submitted = site
        .bed
        .with(site.pump, |node, now| node.submit(now, TOPIC, &20));
    submitted.unwrap();
    site.bed.run_for(MINUTE / 2 + SECOND);
    assert_says(
        &site.bed.check().unwrap_err().to_string(),
        &["not settled", "number 2"],
    );
    site.bed.run_for(MINUTE);
    let parts = [
        "rule 6",
        "number 2 of pump",
        "pump is cut off from all others",
    ];
    assert_says(&site.bed.check().unwrap_err().to_string(), &parts);
}

#[test]
fn a_settled_view_shows_the_last_write() {
    let mut site = Site::new();
    let now = site.bed.now(site.desk.host);
    site.desk.node.stop_reading(now, site.reader);
    site.desk.node.latest(now, TOPIC, Sources::Invited).unwrap();
    site.desk.run_for(&mut site.bed, SECOND);
    let verdict_after_hang = |site: &mut Site, value: u32| {
        let submitted = site
            .bed
            .with(site.pump, |node, now| node.submit(now, TOPIC, &value));
        submitted.unwrap();
        site.bed.run_for(2 * MINUTE);
        site.bed.check().unwrap_err().to_string()
    };
    assert_says(
        &verdict_after_hang(&mut site, 10),
        &["rule 7", "lacks number 1"],
    );
    assert_eq!(site.verdict(), "");
    assert_says(
        &verdict_after_hang(&mut site, 20),
        &["rule 7", "in place of number 2"],
    );
    assert_eq!(site.verdict(), "");
}

#[test]
fn a_cut_explains_no_notice_of_loss_in_a_kept_realm() {
    let notices = |fact: &Delivery| {
        let (of, from) = (Fact::of(fact).of, fact.published_at());
        let gap = Notice::Gap {
            from,
            to: from.saturating_add(1000),
            reason: GapReason::Expired,
            count: None,
        };
        let unopened = Notice::Unopened {
            of: of.clone(),
            seq: 1,
            seal_key_id: [0; 8],
            reason: UnopenedReason::NoDistributor,
        };
        let (first, last) = (1, 1);
        [gap, unopened, Notice::Skipped { of, first, last }]
    };
    for index in 0..3 {
        let mut site = Site::new();
        let [fact] = site.send([10]);
        site.bed.cut(site.bed.distributor());
        site.bed.restore(site.bed.distributor());
        let notice = notices(&fact)[index].clone();
        site.consume_notice(notice.clone());
        site.consume(&[&fact]);
        site.verdict();
        let found = violations(&site.bed).unwrap();
        let alarm = found.iter().find(|it| it.rule == 8).unwrap();
        assert_says(&alarm.text, &[notice.code().text()]);
    }
}

#[test]
fn a_check_fails_unless_the_bed_has_settled_and_a_fact_has_arrived() {
    let mut site = Site::new();
    assert_says(&site.verdict(), &["nothing was checked"]);
    site.bed.cut(site.desk.host);
    assert_says(
        &site.verdict(),
        &["not settled", "on desk, no station serves a reader"],
    );
    drop(site.bed.take_over(site.desk.host));
    site.bed.run_for(MINUTE);
    assert!(!site.bed.is_settled());
    assert_says(
        &site.bed.check().unwrap_err().to_string(),
        &["desk", "take_journal"],
    );
}

/// The rules that a client with this journal breaks. It has got `fact`, which is published.
fn broken_rules(
    fact: &Delivery,
    clock: WallMs,
    entries: Vec<Entry>,
    items: Vec<(SubscriptionId, Seen)>,
) -> Vec<u8> {
    let mut checker = Checker::new(World::new(fact.published_at()));
    checker.world.keep(fact.realm(), Duration::MAX);
    checker.publish(fact.published_at(), Fact::of(fact), true);
    let (run, now) = (
        checker.start_run(fact.publisher()),
        Now::new(Instant::ORIGIN, clock),
    );
    let journal = Journal {
        run: Some(run),
        entries: entries.into_iter().map(|entry| (now, entry)).collect(),
    };
    checker.read_journal(journal, &|now| now.wall);
    for (reader, item) in items {
        checker.consume(run, reader, item, clock, clock);
    }
    let found = checker.check_settled(clock, &[]);
    found.iter().map(|it| it.rule).collect()
}

/// A fact with a time to live of a minute, and a request for it.
fn short_lived() -> (Site, Delivery, Box<Subscribe>) {
    let mut site = Site::new();
    let realm = RealmId::of_name("demo");
    site.send([0]);
    let request = Publish::new(realm, TOPIC, &10).unwrap().ttl(MINUTE);
    site.bed
        .with(site.pump, |node, now| node.submit_with(now, request))
        .unwrap();
    let Some((_, Item::Fact(fact))) = site.desk.run_for(&mut site.bed, SECOND).pop() else {
        panic!("the fact has not arrived");
    };
    (
        site,
        fact,
        Subscribe::new(realm, TOPIC, Sources::Open).into(),
    )
}

#[test]
fn a_late_fact_needs_a_passed_number_or_a_greater_epoch() {
    let (Site { reader, .. }, fact, request) = short_lived();
    let rules = |is_late| {
        let entries = vec![Entry::Subscribed(reader, request.clone())];
        let item = Seen::Fact {
            fact: Fact::of(&fact),
            is_late,
        };
        broken_rules(&fact, fact.published_at(), entries, vec![(reader, item)])
    };
    assert_eq!((rules(false), rules(true)), (vec![], vec![3]));
}

#[test]
fn a_drop_explains_one_late_fact() {
    let (Site { reader, .. }, fact, request) = short_lived();
    let next = Fact {
        seq: fact.seq() + 1,
        ..Fact::of(&fact)
    };
    let rules = |drops| {
        let mut entries = vec![
            Entry::Published(None, next.clone()),
            Entry::Subscribed(reader, request.clone()),
        ];
        entries.extend((0..drops).map(|_| Entry::Dropped));
        let is_late = true;
        let items = [Fact::of(&fact), next.clone()].map(|fact| Seen::Fact { fact, is_late });
        let items = items.map(|item| (reader, item));
        broken_rules(&fact, fact.published_at(), entries, items.into())
    };
    assert_eq!((rules(1), rules(2)), (vec![3], vec![]));
}

#[test]
fn a_fact_may_be_late_if_the_resumed_position_has_joined_after_it() {
    let (Site { reader, .. }, fact, request) = short_lived();
    let rules = |topic: &str| {
        let joined = LanePosition {
            publisher: fact.publisher(),
            topic: topic.into(),
            epoch: fact.epoch().unwrap(),
            seq: fact.seq(),
            untold: vec![(1, fact.seq())],
        };
        let position = Positions::new(vec![joined], Vec::new()).encode();
        let request = request.clone().resume_from(&position).unwrap();
        let item = Seen::Fact {
            fact: Fact::of(&fact),
            is_late: true,
        };
        let entries = vec![Entry::Subscribed(reader, request.into())];
        broken_rules(&fact, fact.published_at(), entries, vec![(reader, item)])
    };
    assert_eq!((rules(TOPIC), rules("demo/acme/other")), (vec![], vec![3]));
}

#[test]
fn a_fact_enters_no_queue_after_its_time_to_live_plus_five_minutes() {
    let (Site { reader, .. }, fact, request) = short_lived();
    let rules = |age| {
        let entries = vec![
            Entry::Subscribed(reader, request.clone()),
            Entry::Queued(reader, Fact::of(&fact)),
        ];
        broken_rules(
            &fact,
            fact.published_at().saturating_add(age),
            entries,
            Vec::new(),
        )
    };
    assert_eq!((rules(360_000), rules(360_001)), (vec![], vec![5]));
}

#[test]
fn a_view_removes_a_value_only_for_a_reason() {
    let (mut site, fact, request) = short_lived();
    let now = site.bed.now(site.desk.host);
    let view = site.desk.node.latest(now, TOPIC, Sources::Open).unwrap();
    let rules = |age| {
        let entries = vec![
            Entry::ViewOpened(view, request.clone()),
            Entry::ViewChanged(view, Change::Set(fact.clone())),
            Entry::ViewChanged(view, Change::Removed(TOPIC.into())),
        ];
        broken_rules(
            &fact,
            fact.published_at().saturating_add(age),
            entries,
            Vec::new(),
        )
    };
    assert_eq!((rules(360_000), rules(360_001)), (vec![7], vec![]));
}
