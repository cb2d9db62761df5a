//! A view loads again, and the station no longer has one of its values.

use tidings::latest::{Change, ViewId};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Notice, Publish, RealmId, Sources};

const TOPIC: &str = "demo/acme/mode";
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);

struct Site {
    bed: Testbed,
    office: Host,
    desk: Host,
    view: ViewId,
}

impl Site {
    /// The desk's view has a value with this time to live, from a log with this age.
    fn new(age: Duration, ttl: Option<Duration>) -> Self {
        let mut bed = Testbed::new(Setup::private("demo/acme").keep("demo", age));
        let (office, desk) = (bed.invite("office"), bed.invite("desk"));
        let sources = Sources::Name("office".into());
        let view = bed.with(desk, |node, now| node.latest(now, "demo/acme/*", sources));
        let mut site = Self {
            bed,
            office,
            desk,
            view: view.unwrap(),
        };
        site.write(office, Some("slow"), ttl);
        assert_eq!(site.changes(), ["set"]);
        site
    }

    fn write(&mut self, writer: Host, value: Option<&str>, ttl: Option<Duration>) {
        let mut request = Publish::new(RealmId::of_name("demo"), TOPIC, &value).unwrap();
        if let Some(ttl) = ttl {
            request = request.ttl(ttl);
        }
        (self.bed)
            .with(writer, |node, now| node.submit_with(now, request))
            .unwrap();
        self.bed.run_for(Duration::from_secs(1));
    }

    /// The desk loses its link, and returns this long after the `event`.
    fn miss(&mut self, event: impl FnOnce(&mut Self), time: Duration) {
        self.bed.cut(self.desk);
        self.bed.run_for(3 * MINUTE);
        event(self);
        self.bed.run_for(time);
        self.bed.restore(self.desk);
        self.bed.run_for(2 * MINUTE);
    }

    fn changes(&mut self) -> Vec<String> {
        let describe = |change| match change {
            Change::Set(_) => Some("set".into()),
            Change::Removed(_) => Some("removed".into()),
            Change::Loss(notice) if let Notice::Gap { reason, .. } = *notice => {
                assert!(notice.to_string().contains("--keep-last"), "{notice}");
                Some(reason.to_string())
            }
            Change::Loss(notice) => Some(notice.to_string()),
            _ => None,
        };
        let changes = self.bed.with(self.desk, |node, _| {
            std::iter::from_fn(|| node.client_mut().poll_change(self.view)).collect::<Vec<_>>()
        });
        self.bed.check().unwrap();
        changes.into_iter().filter_map(describe).collect()
    }
}

#[test]
fn a_value_that_has_aged_out_is_one_loss() {
    for ttl in [None, Some(HOUR)] {
        let mut site = Site::new(10 * MINUTE, ttl);
        site.miss(|_| {}, 30 * MINUTE);
        assert_eq!(site.changes(), ["aged_out", "removed"]);
        site.miss(|_| {}, MINUTE);
        assert_eq!(site.changes(), [""; 0]);
    }
}

#[test]
fn a_value_that_was_cleared_is_no_loss() {
    // The clearing expires after 65 minutes. After three hours, the value has also aged out.
    for (before, away) in [(MINUTE, MINUTE), (MINUTE, 2 * HOUR), (2 * HOUR, 2 * HOUR)] {
        let mut site = Site::new(3 * HOUR, None);
        site.bed.run_for(before);
        site.miss(|site| site.write(site.office, None, Some(HOUR)), away);
        assert_eq!(site.changes(), ["removed"]);
    }
}

#[test]
fn a_value_whose_time_to_live_has_ended_is_no_loss() {
    // The second log drops the value during the five minutes that allow for wrong clocks.
    for (age, away) in [(HOUR, 20 * MINUTE), (MINUTE, Duration::ZERO)] {
        let mut site = Site::new(age, Some(2 * MINUTE));
        site.miss(|_| {}, away);
        assert_eq!(site.changes(), ["removed"]);
    }
}

#[test]
fn a_value_that_an_expired_fact_has_replaced_is_no_loss() {
    let mut site = Site::new(HOUR, None);
    let stranger = site.bed.invite("stranger");
    site.miss(
        |site| site.write(stranger, Some("fast"), Some(MINUTE)),
        20 * MINUTE,
    );
    assert_eq!(site.changes(), ["removed"]);
}
