//! A view moves to another station of a mesh, which does not have its value, or has another.

use tidings::latest::{Change, ViewId};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Endpoint, Publish, RealmId, Sources};

const TOPIC: &str = "demo/mode";
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

struct Site {
    bed: Testbed,
    office: Host,
    desk: Host,
    view: ViewId,
}

impl Site {
    /// The desk's view has a value from station 0, which the office has written after `fault`.
    fn new(fault: impl FnOnce(&mut Testbed)) -> Self {
        let mut bed = Testbed::new(Setup::open().stations(2).keep("demo", 24 * HOUR));
        let (office, desk) = (bed.add_node(), bed.add_node());
        bed.dial_only(office, bed.station(0));
        bed.restart(office);
        bed.cut((desk, bed.station(1)));
        let view = bed.with(desk, |node, now| {
            node.latest(now, TOPIC, Sources::Open).unwrap()
        });
        bed.restore((desk, bed.station(1)));
        bed.run_for(90 * SECOND);
        fault(&mut bed);
        bed.with(office, |node, now| node.submit(now, TOPIC, &1).unwrap());
        let mut site = Self {
            bed,
            office,
            desk,
            view,
        };
        assert_eq!(site.changes(SECOND / 10), ["live", "set"]);
        site
    }

    /// Writes a value through one station, with a new key whose clock is ahead by `ahead_ms`.
    fn write_at(bed: &mut Testbed, station: usize, value: &str, ahead_ms: i64) {
        let writer = bed.add_node();
        bed.dial_only(writer, bed.station(station));
        bed.restart(writer);
        if ahead_ms != 0 {
            bed.step_clock(writer, ahead_ms);
        }
        bed.with(writer, |node, now| node.submit(now, TOPIC, &value).unwrap());
        bed.run_for(2 * SECOND);
    }

    /// Both stations have the office's value. Station 1 then misses another key's "new", which is
    /// the only value that a new view loads.
    fn with_uncopied_value(ahead_ms: i64) -> Self {
        let mut site = Self::new(|_| {});
        site.bed.run_for(120 * SECOND);
        site.bed.stop(site.bed.station(1));
        Self::write_at(&mut site.bed, 0, "new", ahead_ms);
        site.bed.restart(site.desk);
        let open = |node: &mut Endpoint, now| node.latest(now, TOPIC, Sources::Open).unwrap();
        site.view = site.bed.with(site.desk, open);
        assert_eq!(site.changes(SECOND), ["set", "live"]);
        site
    }

    fn leave_first_station(&mut self) {
        self.bed.cut((self.desk, self.bed.station(0)));
    }

    /// Takes each change as soon as it comes.
    fn changes(&mut self, time: Duration) -> Vec<&'static str> {
        let mut words = Vec::new();
        self.bed.run_until(time, |bed| {
            while let Some(change) = bed.with(self.desk, |node, _| node.poll_change(self.view)) {
                words.push(match change {
                    Change::Set(_) => "set",
                    Change::Removed(_) => "removed",
                    Change::Loss(notice) => notice.code().text(),
                    Change::Status(status) => status.text(),
                    other => panic!("{other:?}"),
                });
            }
            false
        });
        words
    }

    fn check(mut self) {
        self.bed.run_until(HOUR, |bed| bed.is_settled());
        self.bed.check().unwrap();
    }
}

#[test]
fn a_view_reports_a_gap_if_its_new_station_cannot_copy_a_value() {
    let faults: [fn(&mut Testbed); 2] = [
        |bed| bed.cut((bed.station(0), bed.station(1))),
        |bed| bed.disturb_disk(bed.station(1), Duration::ZERO, true),
    ];
    for fault in faults {
        let mut site = Site::new(fault);
        site.leave_first_station();
        assert_eq!(
            site.changes(5 * SECOND),
            ["loading", "gap", "removed", "live"]
        );
        let second = site.bed.station(1);
        site.bed.restore(second);
        site.bed.disturb_disk(second, Duration::ZERO, false);
        assert_eq!(site.changes(60 * SECOND), ["set"]);
        site.check();
    }
}

#[test]
fn a_view_keeps_a_value_that_its_new_station_is_about_to_copy() {
    let mut site = Site::new(|bed| bed.delay((bed.station(0), bed.station(1)), 2 * SECOND));
    site.leave_first_station();
    assert_eq!(site.changes(5 * SECOND), ["loading", "live"]);
    site.check();
}

#[test]
fn a_view_reports_no_loss_if_its_new_station_has_copied_that_a_value_was_cleared() {
    let mut site = Site::new(|_| {});
    site.bed.cut((site.desk, site.bed.station(1)));
    site.leave_first_station();
    let clear = Publish::clear(RealmId::of_name("demo"), TOPIC);
    let sent = (site.bed).with(site.office, |node, now| node.submit_with(now, clear));
    sent.unwrap();
    assert_eq!(site.changes(2 * HOUR), ["offline"]);
    site.bed.restore((site.desk, site.bed.station(1)));
    assert_eq!(site.changes(120 * SECOND), ["loading", "removed", "live"]);
    site.check();
}

#[test]
fn a_view_reports_a_gap_if_its_new_station_has_only_an_older_value_of_another_key() {
    // A clock that is behind dates the newer value before the older one.
    for ahead_ms in [0, -200_000] {
        let mut site = Site::with_uncopied_value(ahead_ms);
        site.bed.stop(site.bed.station(0));
        site.bed.restart(site.bed.station(1));
        let changes = site.changes(120 * SECOND);
        site.bed.restart(site.bed.station(0));
        site.changes(120 * SECOND);
        site.check();
        assert_eq!(changes, ["offline", "loading", "gap", "set", "live"]);
    }
}

#[test]
fn a_view_does_not_show_an_older_value_that_its_new_station_is_about_to_replace() {
    let mut site = Site::new(|_| {});
    site.bed.run_for(120 * SECOND);
    (site.bed).delay((site.bed.station(0), site.bed.station(1)), 4 * SECOND);
    Site::write_at(&mut site.bed, 0, "new", 0);
    assert_eq!(site.changes(SECOND / 10), ["set"]);
    site.leave_first_station();
    assert_eq!(site.changes(10 * SECOND), ["loading", "live"]);
    site.bed.restore(site.bed.station(1));
    site.check();
}

#[test]
fn a_view_reports_no_loss_if_its_new_station_has_replaced_a_value_that_it_had_copied() {
    for ahead_ms in [0, -200_000] {
        let mut site = Site::new(|_| {});
        site.bed.run_for(90 * SECOND);
        site.bed.cut((site.desk, site.bed.station(1)));
        site.bed.stop(site.bed.station(0));
        Site::write_at(&mut site.bed, 1, "new", ahead_ms);
        site.bed.restore((site.desk, site.bed.station(1)));
        let changes = site.changes(120 * SECOND);
        assert_eq!(changes, ["offline", "loading", "set", "live"]);
        site.bed.restart(site.bed.station(0));
        site.check();
    }
}
