//! A view moves to another station of a mesh, which does not have its value.

use tidings::latest::{Change, ViewId};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Publish, RealmId, Sources};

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
        bed.cut((office, bed.station(1)));
        bed.cut((desk, bed.station(1)));
        let view = bed.with(desk, |node, now| {
            node.latest(now, TOPIC, Sources::Open).unwrap()
        });
        bed.restore((desk, bed.station(1)));
        bed.run_for(60 * SECOND);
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
