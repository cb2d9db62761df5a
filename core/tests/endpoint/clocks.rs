//! Nodes and stations whose wall clocks are wrong, and are then corrected.

use tidings::code::DiagnosticCode;
use tidings::endpoint::Step;
use tidings::latest::{Change, Status, ViewId};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Action, Duration, Sources};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR_MS: i64 = 3_600_000;
const SETTING: &str = "demo/acme/setting";

/// The office has written the setting.
fn with_setting() -> (Testbed, Host, Host) {
    let mut bed = Testbed::private("demo/acme");
    let (office, device) = (bed.invite("office"), bed.invite("device"));
    submit(&mut bed, office, "slow");
    bed.run_for(SECOND);
    (bed, office, device)
}

fn submit(bed: &mut Testbed, node: Host, value: &str) {
    let submitted = bed.with(node, |node, now| node.submit(now, SETTING, value));
    submitted.unwrap();
}

fn open_view(bed: &mut Testbed, node: Host, sources: Sources) -> ViewId {
    let view = bed.with(node, |node, now| node.latest(now, SETTING, sources));
    view.unwrap()
}

fn value(bed: &mut Testbed, node: Host, view: ViewId) -> (Status, Option<String>) {
    bed.with(node, |node, _| {
        let view = node.client().view(view).unwrap();
        (
            view.status(),
            view.get(SETTING).map(|it| it.decode().unwrap()),
        )
    })
}

fn changes(bed: &mut Testbed, node: Host, view: ViewId) -> Vec<Change> {
    bed.with(node, |node, _| {
        std::iter::from_fn(|| node.client_mut().poll_change(view)).collect()
    })
}

fn renew_link(bed: &mut Testbed) {
    bed.restart(bed.station(0));
    bed.run_for(MINUTE);
}

#[test]
fn a_view_keeps_a_value_that_seems_to_be_dated_in_the_future() {
    let (mut bed, _, device) = with_setting();
    let view = open_view(&mut bed, device, Sources::Invited);
    bed.run_for(SECOND);
    changes(&mut bed, device, view);
    bed.step_clock(device, -HOUR_MS);
    renew_link(&mut bed);
    assert_eq!(value(&mut bed, device, view).1.as_deref(), Some("slow"));
    let changes = changes(&mut bed, device, view);
    assert!(changes.iter().any(|it| matches!(it, Change::Loss(_))));
    assert!(!changes.iter().any(|it| matches!(it, Change::Removed(_))));
}

#[test]
fn a_view_keeps_a_value_whose_publisher_seems_to_be_no_member_any_more() {
    for sources in [Sources::Members, Sources::Invited] {
        let (mut bed, _, device) = with_setting();
        let view = open_view(&mut bed, device, sources);
        bed.run_for(SECOND);
        bed.step_clock(device, 400 * 24 * HOUR_MS);
        renew_link(&mut bed);
        bed.run_for(10 * MINUTE);
        assert_eq!(value(&mut bed, device, view).1.as_deref(), Some("slow"));
    }
}

#[test]
fn a_device_that_boots_without_the_time_has_its_setting_within_seconds_of_getting_it() {
    for wait in [5 * SECOND, 20 * MINUTE] {
        for boots_in_1970 in [false, true] {
            let (mut bed, _, device) = with_setting();
            let error = match boots_in_1970 {
                true => bed.now(device).wall.as_millis() as i64,
                false => HOUR_MS,
            };
            bed.step_clock(device, -error);
            bed.restart(device);
            let view = open_view(&mut bed, device, Sources::Invited);
            bed.run_for(wait);
            bed.step_clock(device, error);
            // The node notices the jump at its next poll.
            bed.with(device, |_, _| ());
            bed.run_for(3 * SECOND);
            let live = (Status::Live, Some("slow".into()));
            assert_eq!(value(&mut bed, device, view), live, "{error} ms, {wait:?}");
        }
    }
}

#[test]
fn a_jump_of_the_clock_repeats_no_fact_of_a_reader() {
    let (mut bed, office, device) = with_setting();
    let reader = bed.with(device, |node, now| {
        node.read(now, SETTING, Sources::Invited)
    });
    reader.unwrap();
    bed.run_for(SECOND);
    for jump in [0, -HOUR_MS, HOUR_MS] {
        if jump == 0 {
            submit(&mut bed, office, "fast");
        }
        bed.step_clock(device, jump);
        bed.run_for(MINUTE);
    }
    assert_eq!(bed.facts(device).len(), 1);
    bed.check().unwrap();
}

#[test]
fn the_report_of_a_failed_pull_names_a_wrong_clock() {
    let (mut bed, _, device) = with_setting();
    bed.step_clock(device, -HOUR_MS);
    bed.restart(device);
    bed.take_steps(device);
    bed.run_for(2 * MINUTE);
    let reason = |step: &Step<'_>| match step {
        Step::Other(Action::Report(it)) if it.code == DiagnosticCode::KeysFailed => Some(it.reason),
        _ => None,
    };
    let mut reasons = Vec::from_iter(bed.steps(device).iter().filter_map(reason));
    reasons.dedup();
    assert_eq!(reasons, ["wrong_clock"]);
}

#[test]
fn a_member_publishes_soon_after_its_stations_clock_is_corrected() {
    for renews_link in [false, true] {
        let (mut bed, office, _) = with_setting();
        let station = bed.station(0);
        bed.step_clock(station, -5 * HOUR_MS);
        if renews_link {
            renew_link(&mut bed);
        }
        for _ in 0..8 {
            submit(&mut bed, office, "refused");
            bed.run_for(10 * MINUTE);
        }
        submit(&mut bed, office, "fast");
        bed.run_for(SECOND);
        bed.step_clock(station, 5 * HOUR_MS);
        bed.take_steps(office);
        bed.run_for(20 * SECOND);
        let results = bed.results(office);
        assert!(matches!(results[..], [(_, Ok(_))]), "{results:?}");
    }
}

#[test]
fn a_station_copies_its_peers_values_during_the_hour_after_its_clock_has_jumped() {
    for error in [HOUR_MS, -HOUR_MS, -40 * 24 * HOUR_MS] {
        for restarts in [false, true] {
            let mut bed = Testbed::new(Setup::private("demo/acme").stations(2));
            let (office, device) = (bed.invite("office"), bed.invite("device"));
            let (right, wrong) = (bed.station(0), bed.station(1));
            submit(&mut bed, office, "slow");
            bed.run_for(MINUTE);
            bed.step_clock(wrong, error);
            if restarts {
                bed.stop(wrong);
                bed.run_for(20 * MINUTE);
                bed.restart(wrong);
            }
            bed.run_for(MINUTE);
            submit(&mut bed, office, "fast");
            bed.run_for(MINUTE);
            bed.step_clock(wrong, -error);
            bed.cut((device, right));
            let view = open_view(&mut bed, device, Sources::Invited);
            bed.run_for(2 * MINUTE);
            let live = (Status::Live, Some("fast".into()));
            let case = format!("{error} ms, restarts: {restarts}");
            assert_eq!(value(&mut bed, device, view), live, "{case}");
        }
    }
}
