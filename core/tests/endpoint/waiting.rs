//! Facts that wait in their lane, for their key or for room in the reader's queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tidings::code::DropReason;
use tidings::diagnostic::FrameReport;
use tidings::latest::{Status, ViewId};
use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Notice, Publish, RealmId, Sources, Subscribe};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const ORDERS: &str = "demo/acme/orders";

struct Plant {
    bed: Testbed,
    office: Host,
    valve: Host,
}

impl Plant {
    fn new() -> Self {
        let mut bed = Testbed::private("demo/acme");
        let (office, valve) = (bed.invite("office"), bed.invite("valve"));
        Self { bed, office, valve }
    }

    fn read(&mut self) {
        let reader = self.bed.with(self.valve, |node, now| {
            node.read(now, ORDERS, Sources::Invited)
        });
        reader.unwrap();
        self.bed.run_for(SECOND);
    }

    fn submit(&mut self, request: Publish) {
        let submitted = (self.bed).with(self.office, |node, now| node.submit_with(now, request));
        submitted.unwrap();
        self.bed.run_for(SECOND);
    }

    /// The valve is offline while the keys rotate. When it returns, the distributor has gone, and
    /// only the office has the current key.
    fn leave_valve_without_key(&mut self) {
        self.bed.cut(self.valve);
        self.bed.run_for(35 * MINUTE);
        self.submit(Publish::new(realm(), "demo/acme/other", "hello").unwrap());
        self.bed.stop(self.bed.distributor());
        self.bed.restore(self.valve);
        self.bed.run_for(40 * SECOND);
    }

    fn return_distributor_after(&mut self, time: Duration) {
        self.bed.run_for(time);
        assert!(self.orders().is_empty(), "the valve has the key");
        self.bed.restart(self.bed.distributor());
        self.bed.run_for(MINUTE);
    }

    fn orders(&self) -> Vec<String> {
        let facts = self.bed.facts(self.valve);
        facts.iter().map(|fact| fact.decode().unwrap()).collect()
    }

    /// The number of facts that were dropped because they had waited. Any other loss fails.
    fn dropped(&self) -> u64 {
        let losses = self.bed.notices(self.valve).into_iter();
        let count = |notice| match notice {
            Notice::Dropped {
                reason: DropReason::HoldExpired,
                count,
                ..
            } => count,
            other => panic!("{other}"),
        };
        losses.filter(Notice::is_loss).map(count).sum()
    }

    fn value(&mut self, view: ViewId) -> (Status, Option<String>) {
        self.bed.with(self.valve, |node, _| {
            let view = node.client().view(view).unwrap();
            (
                view.status(),
                view.get(ORDERS).map(|it| it.decode().unwrap()),
            )
        })
    }
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

fn order(text: &str) -> Publish {
    Publish::new(realm(), ORDERS, text).unwrap()
}

#[test]
fn a_notice_takes_the_place_of_an_order_that_has_outlived_its_ttl_while_it_waited_for_its_key() {
    for (minutes, orders, dropped) in [(3, &["open", "log", "shut"][..], 0), (7, &["log"], 2)] {
        let mut plant = Plant::new();
        plant.read();
        plant.leave_valve_without_key();
        plant.submit(order("open").ttl(MINUTE));
        plant.submit(order("log"));
        plant.submit(order("shut").ttl(MINUTE));
        plant.return_distributor_after(minutes * MINUTE);
        assert_eq!(plant.orders(), orders);
        assert_eq!(plant.dropped(), dropped);
        plant.bed.check().unwrap();
    }
}

#[test]
fn an_order_does_not_outlive_its_ttl_behind_a_full_queue_but_stays_in_the_queue() {
    let mut plant = Plant::new();
    let request = Subscribe::new(realm(), ORDERS, Sources::Invited).queue_capacity(1);
    let (valve, bed) = (plant.valve, &mut plant.bed);
    let reader = bed.with(valve, |node, now| node.read_with(now, request));
    let reader = reader.unwrap();
    bed.run_for(SECOND);
    bed.with(valve, |node, _| node.hold_items(reader, true));
    for text in ["queued", "behind", "further behind"] {
        plant.submit(order(text).ttl(MINUTE));
    }
    plant.bed.run_for(7 * MINUTE);
    (plant.bed).with(valve, |node, _| node.hold_items(reader, false));
    plant.bed.run_for(MINUTE);
    assert_eq!(plant.orders(), ["queued"]);
    plant.bed.check().unwrap();
}

#[test]
fn a_command_whose_key_has_ended_while_it_waited_still_arrives() {
    let mut plant = Plant::new();
    plant.read();
    plant.leave_valve_without_key();
    plant.submit(order("open"));
    plant.return_distributor_after(95 * MINUTE);
    assert_eq!((plant.orders(), plant.dropped()), (vec!["open".into()], 0));
    assert!(!plant.bed.facts(plant.valve)[0].historic());
    plant.bed.check().unwrap();
}

#[test]
fn a_view_applies_a_clearing_and_an_expired_value_that_have_waited() {
    let clearing = || Publish::clear(realm(), ORDERS);
    let writes = [
        (clearing(), 95),
        (clearing().ttl(MINUTE), 7),
        (order("brief").ttl(MINUTE), 7),
    ];
    for (write, minutes) in writes {
        let mut plant = Plant::new();
        plant.submit(order("slow"));
        let view = (plant.bed).with(plant.valve, |node, now| {
            node.latest(now, ORDERS, Sources::Invited)
        });
        let view = view.unwrap();
        plant.bed.run_for(SECOND);
        plant.leave_valve_without_key();
        plant.submit(write);
        plant.bed.run_for(minutes * MINUTE);
        assert_eq!(plant.value(view), (Status::Loading, Some("slow".into())));
        plant.return_distributor_after(SECOND);
        assert_eq!(plant.value(view), (Status::Live, None));
    }
}

#[test]
fn facts_that_wait_for_an_absent_distributor_cost_little_and_follow_its_return_within_a_minute() {
    let (mut plant, bytes) = (Plant::new(), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&bytes);
    let count = move |frame: FrameReport| {
        // An idle reader has these frames too.
        if !["ping", "pong", "progress"].contains(&frame.frame_type) {
            counter.fetch_add(frame.size, Ordering::Relaxed);
        }
    };
    (plant.bed).restart_with(plant.valve, |it| it.configure(|it| it.on_frame(count)));
    plant.read();
    plant.leave_valve_without_key();
    for text in ["one", "two", "three"] {
        plant.submit(order(text));
    }
    // In the second hour, the valve asks for the key as history.
    for hour in 1..=2 {
        bytes.store(0, Ordering::Relaxed);
        plant.bed.run_for(60 * MINUTE);
        let bytes = bytes.load(Ordering::Relaxed);
        assert!(bytes < 120_000, "{bytes} bytes in hour {hour}");
    }
    plant.return_distributor_after(SECOND);
    assert_eq!(plant.orders(), ["one", "two", "three"]);
}
