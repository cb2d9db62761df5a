//! A stored position says which realm and filter it is for.

use tidings::code::{CloseReason, GapReason};
use tidings::endpoint::Store;
use tidings::testbed::{Host, Testbed};
use tidings::wire::{Frame, Goodbye, Positions};
use tidings::{
    Duration, Endpoint, Misuse, Notice, Publish, RealmId, Sources, Start, Subscribe, SubscriptionId,
};

use crate::driver::{Driver, STATION};

const SECONDS: Duration = Duration::from_secs(10);
const ALL: &str = "demo/acme/**";
const ORDERS: &str = "demo/acme/orders";
const ALARMS: &str = "demo/acme/alarms";

struct Site {
    bed: Testbed,
    office: Host,
    desk: Host,
    readers: Vec<SubscriptionId>,
}

impl Site {
    /// The desk has read and committed the numbers 1 and 2, as far as its filters match them.
    fn new(filters: &[&str]) -> Self {
        let mut bed = Testbed::private("demo/acme");
        let mut site = Self {
            office: bed.invite("office"),
            desk: bed.invite("desk"),
            bed,
            readers: Vec::new(),
        };
        for filter in filters {
            site.read(request(filter).committing());
        }
        site.publish([1, 2]);
        site.take();
        site
    }

    fn publish(&mut self, [order, alarm]: [u32; 2]) {
        for (topic, number) in [(ORDERS, order), (ALARMS, alarm)] {
            let sent = self
                .bed
                .with(self.office, |node, now| node.submit(now, topic, &number));
            sent.unwrap();
        }
    }

    fn read(&mut self, request: Subscribe) {
        let read = self
            .bed
            .with(self.desk, |node, now| node.read_with(now, request));
        self.readers.push(read.unwrap());
    }

    /// Returns the positions by the order in which their readers were opened.
    fn stop(&mut self) -> Vec<Vec<u8>> {
        self.bed.stop(self.desk);
        let position = |reader| self.bed.position(self.desk, reader).unwrap();
        self.readers.drain(..).map(position).collect()
    }

    fn resume(&mut self, filters: &[&str], positions: &[Vec<u8>]) {
        self.bed.restart(self.desk);
        for (filter, position) in filters.iter().zip(positions) {
            self.read(request(filter).resume_from(position).unwrap());
        }
    }

    /// Restarts the desk with these filters, and publishes two numbers while it is down.
    fn restart(&mut self, filters: &[&str], numbers: [u32; 2]) -> (Vec<u32>, usize) {
        let positions = self.stop();
        self.publish(numbers);
        self.resume(filters, &positions);
        self.take()
    }

    /// Commits, and returns the numbers that have arrived and the count of gaps.
    fn take(&mut self) -> (Vec<u32>, usize) {
        self.bed.run_for(SECONDS);
        for reader in &self.readers {
            self.bed
                .with(self.desk, |node, _| node.commit(*reader))
                .unwrap();
        }
        self.bed.run_for(SECONDS);
        let (facts, mut losses) = (self.bed.facts(self.desk), self.bed.notices(self.desk));
        self.bed.take_steps(self.desk);
        losses.retain(Notice::is_loss);
        for loss in &losses {
            let Notice::Gap { from, reason, .. } = loss else {
                panic!("{loss}")
            };
            assert_eq!((from.as_millis(), *reason), (0, GapReason::Lost));
        }
        let mut numbers = Vec::from_iter(facts.iter().map(|fact| fact.decode().unwrap()));
        numbers.sort_unstable();
        (numbers, losses.len())
    }

    fn verdict(mut self) -> Result<(), String> {
        self.bed.run_until(60 * SECONDS, |bed| bed.is_settled());
        self.bed.check().map_err(|error| error.to_string())
    }
}

fn request(filter: &str) -> Subscribe {
    Subscribe::new(RealmId::of_name("demo"), filter, Sources::Invited)
}

fn open_request(realm: &str, filter: &str) -> Subscribe {
    Subscribe::new(RealmId::of_name(realm), filter, Sources::Open)
}

#[test]
fn a_reader_that_keeps_or_narrows_its_filter_gets_no_notice_of_loss() {
    let mut site = Site::new(&[ALL]);
    assert_eq!(site.restart(&[ALL], [3, 4]), (vec![3, 4], 0));
    assert_eq!(site.restart(&["demo/acme/*"], [5, 6]), (vec![5, 6], 0));
    assert_eq!(site.restart(&[ORDERS], [7, 8]), (vec![7], 0));
    site.verdict().unwrap();
}

#[test]
fn a_reader_that_widens_its_filter_gets_one_gap_once_and_continues() {
    let mut site = Site::new(&[ORDERS]);
    assert_eq!(site.restart(&[ALL], [3, 4]), (vec![3, 4], 1));
    assert_eq!(site.restart(&[ALL], [5, 6]), (vec![5, 6], 0));
    site.verdict().unwrap();
}

#[test]
fn readers_that_get_each_others_positions_start_with_a_gap() {
    let mut site = Site::new(&[ORDERS, ALARMS]);
    let (numbers, gaps) = site.restart(&[ALARMS, ORDERS], [3, 4]);
    assert!(
        numbers.ends_with(&[3, 4]) && gaps == 2,
        "{numbers:?}, {gaps}"
    );
    assert_eq!(site.restart(&[ALARMS, ORDERS], [5, 6]), (vec![5, 6], 0));
}

#[test]
fn a_gap_that_the_application_has_not_had_comes_in_the_next_run() {
    let mut site = Site::new(&[ORDERS]);
    let positions = site.stop();
    site.bed.restart(site.desk);
    let widened = request(ALL).resume_from(&positions[0]).unwrap();
    site.readers.push(site.bed.with(site.desk, |node, now| {
        let reader = node.read_with(now, widened).unwrap();
        node.hold_items(reader, true);
        assert_eq!(node.position(reader), Err(Misuse::NotCommittable));
        reader
    }));
    assert_eq!(site.take(), (vec![], 0));
    site.bed.with(site.desk, |node, now| node.close(now));
    assert_eq!(site.restart(&[ALL], [3, 4]), (vec![3, 4], 1));
}

#[test]
fn an_unwrapped_position_resumes_and_the_bed_finds_what_a_wider_filter_misses() {
    for (filter, numbers, is_whole) in [(ORDERS, vec![3], true), (ALL, vec![3, 4], false)] {
        let mut site = Site::new(&[ORDERS]);
        // Earlier releases stored these bytes.
        let reader = site.readers[0];
        let position = site
            .bed
            .with(site.desk, |node, _| node.client_mut().checkpoint(reader));
        site.stop();
        site.publish([3, 4]);
        site.resume(&[filter], &[position.unwrap()]);
        assert_eq!(site.take(), (numbers, 0));
        match site.verdict() {
            Ok(()) => assert!(is_whole),
            Err(error) => assert!(!is_whole && error.contains("was owed"), "{error}"),
        }
    }
}

#[test]
fn the_position_for_an_applications_own_store_is_exact_and_names_its_filter() {
    let mut site = Site::new(&[ORDERS]);
    site.publish([3, 4]);
    let reader = site.readers[0];
    let position = site.bed.with(site.desk, |node, _| node.position(reader));
    let positions = [position.unwrap()];
    assert_eq!(site.take(), (vec![3], 0));
    site.publish([5, 6]);
    site.take();
    for (filter, gaps) in [(ORDERS, 0), (ALL, 1)] {
        site.stop();
        site.resume(&[filter], &positions);
        let (numbers, seen) = site.take();
        assert!(numbers.contains(&5) && !numbers.contains(&3) && seen == gaps);
    }
}

#[test]
fn the_position_of_another_realm_gives_a_gap_and_hides_no_fact() {
    let mut bed = Testbed::open();
    let node = bed.add_node();
    let first = open_request("demo", "*/a").committing();
    let reader = bed
        .with(node, |node, now| node.read_with(now, first))
        .unwrap();
    let position = bed.position(node, reader).unwrap();
    assert_eq!(Positions::decode(&position).unwrap().stations().len(), 1);

    bed.restart(node);
    bed.take_steps(node);
    let second = open_request("other", "*/a").resume_from(&position).unwrap();
    bed.with(node, |node, now| node.read_with(now, second))
        .unwrap();
    bed.with(node, |node, now| node.submit(now, "other/a", &1))
        .unwrap();
    bed.run_for(SECONDS);
    assert!(matches!(
        bed.notices(node)[..],
        [Notice::Gap { .. }, Notice::CaughtUp]
    ));
    assert_eq!(bed.facts(node).len(), 1);
}

#[test]
fn a_reader_has_its_filter_until_its_last_position_is_stored() {
    let mut driver = Driver::new(false, |settings| settings);
    let request = open_request("demo", "demo/*").committing();
    let reader = driver.node.read_with(driver.now, request).unwrap();
    driver.run();
    driver.node.submit(driver.now, "demo/a", &1).unwrap();
    driver.run();
    driver.node.commit(reader).unwrap();
    driver.node.stop_reading(driver.now, reader);
    driver.exchange();
    assert!(matches!(driver.stores[..], [Store::Position(id, _)] if id == reader));
    assert_eq!(driver.node.filter_of(reader), Some("demo/*"));
    driver.store();
    assert_eq!(driver.node.filter_of(reader), None);
}

#[test]
fn a_first_position_is_stored_although_the_link_has_ended_directly_after_the_acceptance() {
    let mut driver = Driver::new(false, |settings| settings);
    driver.run();
    let request = open_request("demo", "demo/*").committing();
    driver.node.read_with(driver.now, request).unwrap();
    while driver.step() {}
    assert!(driver.serve() && driver.read() && driver.stores.is_empty());
    let (reason, detail, mut goodbye) = (CloseReason::Normal, "", Vec::new());
    Frame::Goodbye(Goodbye { detail, reason }).encode_framed(&mut goodbye);
    driver.node.received(driver.now, STATION, &goodbye);
    driver.exchange();
    driver.store();
    let position = driver.positions.pop().expect("no position was stored");

    // The node crashes, and a fact comes while it is down.
    let Driver { mut bed, host, .. } = driver;
    bed.stop(host);
    let office = bed.add_node();
    let sent = bed.with(office, |node, now| node.submit(now, "demo/a", &1));
    sent.unwrap();
    bed.restart(host);
    let request = open_request("demo", "demo/*").resume_from(&position);
    let read = bed.with(host, |node, now| node.read_with(now, request.unwrap()));
    read.unwrap();
    bed.run_for(SECONDS);
    assert_eq!(bed.facts(host).len(), 1);
}

/// The lasting facts wait for the lookup of their publisher, and the expired ones do not.
#[test]
fn expired_facts_between_lasting_ones_cause_neither_notices_nor_holes_in_a_private_realm() {
    const FACTS: u64 = 3000;
    let mut site = Site::new(&[]);
    // The site has published the number 1.
    for number in 2..=2 * FACTS {
        let request = Publish::new(RealmId::of_name("demo"), ORDERS, &number).unwrap();
        let request = match number % 2 {
            1 => request,
            _ => request.ttl(SECONDS),
        };
        let submit = |node: &mut Endpoint, now| node.submit_with(now, request);
        site.bed.with(site.office, submit).unwrap();
        if number % 500 == 0 {
            site.bed.run_for(Duration::from_millis(100));
        }
    }
    site.bed.run_for(SECONDS * 40);
    site.bed.delay(site.desk, Duration::from_millis(50));
    let history = request(ORDERS).history(Start::Oldest);
    site.read(history.queue_capacity(4096).committing());
    site.bed.run_for(SECONDS);
    let notices = site.bed.notices(site.desk);
    assert_eq!(notices.iter().find(|notice| notice.is_loss()), None);
    assert_eq!(site.bed.facts(site.desk).len() as u64, FACTS);
    let reader = site.readers[0];
    let position = site.bed.with(site.desk, |node, _| node.position(reader));
    let position = Positions::decode(&position.unwrap()).unwrap();
    let lane = &position.lanes()[0];
    assert_eq!((lane.seq, lane.untold.len()), (2 * FACTS, 0));
}
