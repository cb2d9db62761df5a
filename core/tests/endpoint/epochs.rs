//! The order of the runs of a key that has no stored epoch.

use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Sources};

const TOPIC: &str = "demo/acme/valve";
const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

struct Site {
    bed: Testbed,
    office: Host,
    reader: Host,
}

impl Site {
    /// Without a group, a node needs no link to number a fact.
    fn open(stations: usize) -> Self {
        let mut bed = Testbed::new(Setup::open().stations(stations).keep("demo", DAY));
        let nodes = [bed.add_node(), bed.add_node()];
        Self::of(bed, nodes)
    }

    fn private() -> Self {
        let mut bed = Testbed::private("demo/acme");
        let nodes = [bed.invite("office"), bed.invite("reader")];
        Self::of(bed, nodes)
    }

    fn of(mut bed: Testbed, [office, reader]: [Host; 2]) -> Self {
        bed.store_no_epoch(office);
        bed.stop(office);
        bed.with(reader, |node, now| node.read(now, TOPIC, Sources::Open))
            .unwrap();
        bed.run_for(5 * SECOND);
        Self {
            bed,
            office,
            reader,
        }
    }

    /// A run that has had time to connect when it writes.
    fn run(&mut self, value: &str) {
        self.bed.restart(self.office);
        self.bed.run_for(SECOND);
        self.submit(value);
        self.finish();
    }

    /// A run that writes twice before its first link is up.
    fn hasty_run(&mut self, first: &str, second: &str) {
        self.bed.restart(self.office);
        let links = (self.bed).with(self.office, |node, _| node.client().status().links);
        assert!(links.iter().all(|link| link.links == 0));
        self.submit(first);
        self.submit(second);
        self.finish();
    }

    fn submit(&mut self, value: &str) {
        self.bed.take_steps(self.office);
        (self.bed)
            .with(self.office, |node, now| node.submit(now, TOPIC, value))
            .unwrap();
    }

    fn finish(&mut self) {
        self.bed.run_for(4 * SECOND);
        let results = self.bed.results(self.office);
        assert!(!results.is_empty() && results.iter().all(|(_, it)| it.is_ok()));
        self.bed.stop(self.office);
    }

    fn delay(&mut self, station: usize, millis: u64) {
        let links = (self.office, self.bed.station(station));
        self.bed.delay(links, Duration::from_millis(millis));
    }

    /// Asserts that the reader got these values on time, and that the last one is the last value.
    #[track_caller]
    fn assert_order(mut self, expected: &[&str]) {
        let (bed, reader) = (&mut self.bed, self.reader);
        let view = bed.with(reader, |node, now| node.latest(now, TOPIC, Sources::Open));
        bed.run_for(90 * SECOND);
        let last = bed.with(reader, |node, _| {
            let view = node.client().view(view.unwrap()).unwrap();
            view.get(TOPIC).unwrap().decode::<String>().unwrap()
        });
        assert_eq!(Some(&&*last), expected.last());
        let facts = bed.facts(reader);
        let values = Vec::from_iter(facts.iter().map(|it| it.decode::<String>().unwrap()));
        assert_eq!(values, expected);
        assert!(facts.iter().all(|fact| !fact.late()), "{facts:?}");
        bed.check().unwrap();
    }
}

#[test]
fn a_run_follows_an_earlier_one_whose_clock_was_further_ahead() {
    for first_ahead_ms in [0, 20_000] {
        for mut site in [Site::private(), Site::open(1), Site::open(2)] {
            site.bed.step_clock(site.office, first_ahead_ms);
            site.run("open");
            site.bed.step_clock(site.office, -20_000);
            site.run("closed");
            site.assert_order(&["open", "closed"]);
        }
    }
}

#[test]
fn a_fact_from_before_the_first_link_follows_the_earlier_runs_too() {
    for stations in [1, 2] {
        let mut site = Site::open(stations);
        // The stations answer one after the other.
        (0..stations).for_each(|index| site.delay(index, 10 + 90 * index as u64));
        site.bed.step_clock(site.office, 20_000);
        site.hasty_run("a", "b");
        site.bed.step_clock(site.office, -40_000);
        site.run("c");
        site.bed.step_clock(site.office, -20_000);
        site.hasty_run("d", "e");
        site.assert_order(&["a", "b", "c", "d", "e"]);
    }
}

#[test]
fn stations_whose_clocks_differ_leave_the_runs_of_one_host_in_order() {
    for ahead_ms in [[60_000, 0], [60_000, 30_000], [30_000, -30_000]] {
        let mut site = Site::open(2);
        for (index, ahead_ms) in ahead_ms.into_iter().enumerate() {
            site.bed.step_clock(site.bed.station(index), ahead_ms);
        }
        site.bed.run_for(90 * SECOND);
        // Each station answers first once, and is the only one that answers once.
        for (first, values) in [(0, ["a", "b"]), (1, ["c", "d"])] {
            site.delay(first, 10);
            site.delay(1 - first, 100);
            site.hasty_run(values[0], values[1]);
        }
        for (silent, value) in [(1, "e"), (0, "f")] {
            let links = (site.office, site.bed.station(silent));
            site.bed.cut(links);
            site.run(value);
            site.bed.restore(links);
        }
        site.assert_order(&["a", "b", "c", "d", "e", "f"]);
    }
}

#[test]
fn a_station_that_is_over_five_minutes_off_gives_no_epoch() {
    for (behind_ms, lead_ms) in [(299_000, 299_000), (301_000, 0)] {
        let mut site = Site::open(1);
        site.bed.step_clock(site.office, -behind_ms);
        site.run("open");
        let fact = &site.bed.facts(site.reader)[0];
        let date = fact.published_at().as_millis();
        assert_eq!(fact.epoch(), Some((date + lead_ms) * 1000));
    }
}

#[test]
fn a_stored_epoch_follows_the_hosts_own_clock() {
    let mut bed = Testbed::open();
    let (office, reader) = (bed.add_node(), bed.add_node());
    bed.with(reader, |node, now| node.read(now, TOPIC, Sources::Open))
        .unwrap();
    bed.step_clock(office, -60_000);
    bed.restart(office);
    bed.with(office, |node, now| node.submit(now, TOPIC, "open"))
        .unwrap();
    bed.run_for(SECOND);
    let fact = &bed.facts(reader)[0];
    assert!(fact.epoch().unwrap() / 1000 < fact.published_at().as_millis() + 2000);
}
