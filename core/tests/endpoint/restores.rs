//! A station starts on a backup, which gives each reader one gap.

use tidings::latest::{Change, ViewId};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Notice, RealmId, Sources, Start, Subscribe};

const MODE: &str = "demo/mode";
const FILTER: &str = "demo/*";
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);
const NO_GAP: [&str; 0] = [];

struct Site {
    bed: Testbed,
    office: Host,
}

impl Site {
    /// The office has written 1 at the first station.
    fn new(stations: usize) -> Self {
        let setup = Setup::open().stations(stations).keep("demo", 24 * HOUR);
        let mut bed = Testbed::new(setup);
        let office = node_at(&mut bed, 0);
        let mut site = Self { bed, office };
        site.write(1);
        site
    }

    fn write(&mut self, value: u32) {
        let submitted = (self.bed).with(self.office, |node, now| node.submit(now, MODE, &value));
        submitted.unwrap();
        self.bed.run_for(MINUTE);
    }

    /// Backs the first station up, writes `lost`, and restores that backup.
    fn lose(&mut self, lost: u32) {
        let station = self.bed.station(0);
        let backup = self.bed.backup(station);
        self.write(lost);
        self.bed.restore_backup(station, &backup);
        self.bed.run_for(MINUTE);
    }

    fn restart(&mut self, station: usize) {
        self.bed.restart(self.bed.station(station));
        self.bed.run_for(MINUTE);
    }

    fn reader(&mut self, station: usize, start: Start) -> Host {
        let node = node_at(&mut self.bed, station);
        let request = Subscribe::new(RealmId::of_name("demo"), FILTER, Sources::Open);
        let read = (self.bed).with(node, |node, now| {
            node.read_with(now, request.history(start))
        });
        read.unwrap();
        self.bed.run_for(10 * SECOND);
        node
    }

    /// The reasons of a reader's gaps.
    fn gaps(&self, node: Host) -> Vec<&'static str> {
        Vec::from_iter(self.bed.notices(node).iter().filter_map(gap_reason))
    }

    fn values(&self, node: Host) -> Vec<u32> {
        Vec::from_iter(self.bed.facts(node).iter().map(|it| it.decode().unwrap()))
    }

    fn view(&mut self, station: usize) -> (Host, ViewId) {
        let node = node_at(&mut self.bed, station);
        let view = (self.bed).with(node, |node, now| node.latest(now, FILTER, Sources::Open));
        (node, view.unwrap())
    }

    /// Runs for `time`, and takes each of a view's gaps as soon as it comes.
    fn view_gaps(&mut self, (node, view): (Host, ViewId), time: Duration) -> Vec<&'static str> {
        let mut gaps = Vec::new();
        self.bed.run_until(time, |bed| {
            while let Some(change) = bed.with(node, |node, _| node.poll_change(view)) {
                if let Change::Loss(notice) = change {
                    gaps.extend(gap_reason(&notice));
                }
            }
            false
        });
        gaps
    }

    fn check(mut self) {
        self.bed.run_until(HOUR, |bed| bed.is_settled());
        self.bed.check().unwrap();
    }
}

fn node_at(bed: &mut Testbed, station: usize) -> Host {
    let node = bed.add_node();
    bed.dial_only(node, bed.station(station));
    bed.restart(node);
    node
}

fn gap_reason(notice: &Notice) -> Option<&'static str> {
    match notice {
        Notice::Gap { reason, .. } => Some(reason.text()),
        _ => None,
    }
}

#[test]
fn a_replay_gets_one_gap_unless_it_starts_after_the_restore() {
    let mut site = Site::new(1);
    site.lose(2);
    let after = site.bed.now(site.office).wall;
    site.write(3);
    site.restart(0);
    let whole = site.reader(0, Start::Oldest);
    let later = site.reader(0, Start::Time(after));
    assert_eq!(
        (site.values(whole), site.values(later)),
        (vec![1, 3], vec![3])
    );
    assert_eq!(site.gaps(whole), ["restored"]);
    assert_eq!(site.gaps(later), NO_GAP);
    site.check();
}

#[test]
fn a_resuming_reader_gets_one_gap_whether_or_not_it_had_read_beyond_the_backup() {
    let mut site = Site::new(1);
    let [behind, beyond] = [(); 2].map(|()| site.reader(0, Start::Oldest));
    site.bed.cut(behind);
    site.lose(2);
    site.bed.restore(behind);
    site.write(3);
    site.restart(0);
    assert_eq!(site.values(behind), [1, 3]);
    assert_eq!(site.values(beyond), [1, 2, 3]);
    assert_eq!([site.gaps(behind), site.gaps(beyond)], [["restored"]; 2]);
    site.check();
}

#[test]
fn a_last_value_gives_a_gap_until_it_is_written_again() {
    let mut site = Site::new(1);
    site.lose(2);
    site.restart(0);
    let stale = site.reader(0, Start::Last);
    assert_eq!(
        (site.values(stale), site.gaps(stale)),
        (vec![1], vec!["restored"])
    );
    site.write(3);
    let fresh = site.reader(0, Start::Last);
    assert_eq!((site.values(fresh), site.gaps(fresh)), (vec![3], vec![]));
    site.check();
}

#[test]
fn a_view_reports_each_restore_once() {
    let mut site = Site::new(1);
    let (early, station) = (site.view(0), site.bed.station(0));
    for lost in [2, 3] {
        let backup = site.bed.backup(station);
        site.write(lost);
        assert_eq!(site.view_gaps(early, SECOND), NO_GAP);
        site.bed.restore_backup(station, &backup);
        assert_eq!(site.view_gaps(early, 10 * MINUTE), ["restored"]);
    }
    let late = site.view(0);
    assert_eq!(site.view_gaps(late, 10 * MINUTE), ["restored"]);
    site.restart(0);
    assert_eq!(
        [early, late].map(|it| site.view_gaps(it, MINUTE)),
        [NO_GAP; 2]
    );
    site.check();
}

#[test]
fn the_peers_of_a_restored_station_report_its_loss_too() {
    let mut site = Site::new(2);
    let stations = (site.bed.station(0), site.bed.station(1));
    site.bed.cut(stations);
    site.lose(2);
    site.bed.restore(stations);
    site.bed.run_for(2 * MINUTE);
    for start in [Start::Oldest, Start::Last] {
        let [own, peer] = [0, 1].map(|station| site.reader(station, start));
        assert_eq!(site.gaps(own), ["restored"]);
        assert_eq!(site.gaps(peer), ["peer_interrupted"]);
    }
    site.check();
}

#[test]
fn a_crash_gives_no_gap() {
    for stations in [1, 2] {
        let mut site = Site::new(stations);
        let (resuming, view) = (site.reader(0, Start::Oldest), site.view(0));
        // Taking a backup leaves the original as it is.
        site.bed.backup(site.bed.station(0));
        (0..stations).for_each(|station| site.restart(station));
        for station in 0..stations {
            let readers = [Start::Oldest, Start::Last].map(|start| site.reader(station, start));
            assert_eq!(readers.map(|node| site.gaps(node)), [NO_GAP; 2]);
        }
        assert_eq!(site.gaps(resuming), NO_GAP);
        assert_eq!(site.view_gaps(view, MINUTE), NO_GAP);
        site.check();
    }
}
