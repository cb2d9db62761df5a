//! A device on a battery sleeps for long, and still keeps every deadline.

use tidings::call::Call;
use tidings::code::DiagnosticCode;
use tidings::endpoint::{Settings, Step};
use tidings::testbed::{Host, Testbed};
use tidings::{Action, Duration, Endpoint, Item, Now, RealmId, Sources, Subscribe};

use crate::driver::Driver;
use crate::own_loop::OwnLoop;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const TOPIC: &str = "demo/acme/orders";

fn hourly_probes(settings: Settings) -> Settings {
    settings.configure(|config| config.probe_every(HOUR))
}

fn on_battery(settings: Settings) -> Settings {
    hourly_probes(settings).max_sleep(HOUR)
}

type Job = fn(&mut Endpoint, Now);

fn read(node: &mut Endpoint, now: Now) {
    let request = Subscribe::new(RealmId::of_name("demo"), TOPIC, Sources::Invited);
    node.read_with(now, request.committing()).unwrap();
}

/// How often a device wakes in each of six times ten minutes, after its last fact.
fn wakes(change: fn(Settings) -> Settings, job: Job) -> [usize; 6] {
    let mut bed = Testbed::private("demo/acme");
    let (office, host) = (bed.invite("office"), bed.invite("valve"));
    let mut device = OwnLoop::start_with(&mut bed, host, change);
    job(&mut device.node, bed.now(host));
    device.run_for(&mut bed, SECOND);
    bed.with(office, |node, now| node.submit(now, TOPIC, "open"))
        .unwrap();
    bed.stop(office);
    device.run_for(&mut bed, 2 * MINUTE);
    [(); 6].map(|()| {
        device.wakes = 0;
        device.run_for(&mut bed, 10 * MINUTE);
        device.wakes
    })
}

#[test]
fn an_idle_device_with_long_sleeps_wakes_at_most_five_times_in_ten_minutes() {
    let jobs: [Job; 4] = [
        |_, _| {},
        |node, now| _ = node.submit(now, "demo/acme/level", &1).unwrap(),
        |node, now| _ = node.serve(now, RealmId::of_name("demo"), "status").unwrap(),
        |node, now| {
            let request = Subscribe::new(RealmId::of_name("demo"), TOPIC, Sources::Invited);
            let (reader, view) = (
                node.read_with(now, request),
                node.latest(now, TOPIC, Sources::Invited),
            );
            node.stop_reading(now, reader.unwrap());
            node.close_view(now, view.unwrap());
        },
    ];
    let counts = jobs.map(|job| wakes(on_battery, job));
    assert!(
        counts.as_flattened().iter().all(|it| *it <= 5),
        "{counts:?}"
    );
}

/// A reader keeps its keys current. Each pull wakes it, as do the timers that clean up afterwards.
#[test]
fn each_new_key_wakes_a_reader_or_a_view_at_most_five_more_times() {
    let view: Job = |node, now| _ = node.latest(now, TOPIC, Sources::Invited).unwrap();
    for job in [read, view] {
        let counts = wakes(on_battery, job);
        // Ten minutes have at most one new key, and an hour has four.
        assert!(counts.iter().all(|it| *it <= 5 + 5), "{counts:?}");
        assert!(counts.iter().sum::<usize>() <= 6 * 5 + 4 * 5, "{counts:?}");
    }
}

#[test]
fn a_node_wakes_every_five_seconds_by_default() {
    let counts = wakes(hourly_probes, |_, _| {});
    assert!(counts.iter().all(|it| *it >= 119), "{counts:?}");
}

/// A reader on a battery, which the bed drives. It has been idle for five minutes.
fn sleeping_reader() -> (Testbed, Host) {
    let mut bed = Testbed::private("demo/acme");
    let device = bed.invite("valve");
    bed.restart_with(device, on_battery);
    bed.with(device, read);
    bed.run_for(5 * MINUTE);
    bed.take_steps(device);
    (bed, device)
}

fn has_noticed_a_suspend(bed: &Testbed, device: Host) -> bool {
    let is_report = |step: &Step<'_>| match step {
        Step::Other(Action::Report(report)) => report.code == DiagnosticCode::ClockJumped,
        _ => false,
    };
    bed.steps(device).iter().any(is_report)
}

/// Makes the link silent, and returns how long the node takes to end it. The bed polls the node
/// only at its deadlines.
fn time_to_end_link(bed: &mut Testbed, device: Host, act: impl FnOnce(&mut Testbed)) -> Duration {
    bed.delay(device, Duration::MAX);
    act(bed);
    let start = bed.now(device).mono;
    let is_end = |it: &tidings::Notice| matches!(it, tidings::Notice::Interrupted { .. });
    assert!(bed.run_until(4 * HOUR, |bed| bed.notices(device).iter().any(is_end)));
    bed.now(device).mono.saturating_since(start)
}

#[test]
fn a_long_sleep_is_not_taken_for_a_suspend() {
    let (mut bed, device) = sleeping_reader();
    bed.run_for(HOUR + 10 * MINUTE);
    assert!(!has_noticed_a_suspend(&bed, device) && bed.notices(device).is_empty());
}

#[test]
fn a_sleeping_node_notices_a_suspend_at_its_next_poll_and_tests_its_link() {
    let (mut bed, device) = sleeping_reader();
    let waited = time_to_end_link(&mut bed, device, |bed| {
        bed.suspend(device);
        bed.run_for(MINUTE);
        bed.wake(device);
        assert!(has_noticed_a_suspend(bed, device));
    });
    assert_eq!(waited, 5 * SECOND);
}

#[test]
fn a_sleeping_node_ends_a_silent_link_within_three_probe_intervals() {
    let mut bed = Testbed::open();
    let device = bed.add_node();
    bed.restart_with(device, |it| {
        on_battery(it).configure(|it| it.probe_every(2 * MINUTE))
    });
    bed.with(device, |node, now| node.read(now, TOPIC, Sources::Open))
        .unwrap();
    assert!(time_to_end_link(&mut bed, device, |_| {}) <= 6 * MINUTE);
}

#[test]
fn a_sleeping_node_ends_a_dead_link_35_seconds_after_a_request() {
    let (mut bed, device) = sleeping_reader();
    let call = Call::new(RealmId::of_name("demo"), bed.id(device), "status", "");
    let waited = time_to_end_link(&mut bed, device, |bed| {
        bed.with(device, |node, now| node.call(now, &call)).unwrap();
    });
    assert!(waited.as_millis() <= 35_000, "{waited:?}");
}

#[test]
fn a_sleeping_node_stores_a_commit_within_half_a_second() {
    let (mut bed, device) = sleeping_reader();
    let office = bed.invite("office");
    bed.with(office, |node, now| node.submit(now, TOPIC, "open"))
        .unwrap();
    let reader = bed.steps(device).iter().find_map(|step| match step {
        Step::Item(reader, Item::Fact(_)) => Some(*reader),
        _ => None,
    });
    let reader = reader.unwrap();
    bed.with(device, |node, _| node.commit(reader)).unwrap();
    bed.run_for(SECOND / 2);
    let stored = tidings::wire::Positions::decode(&bed.position(device, reader).unwrap());
    assert_eq!(stored.unwrap().lanes().len(), 1);
}

#[test]
fn a_waiting_submission_keeps_the_sleeps_long_and_finish_wakes_for_its_limit() {
    fn sleep(driver: &mut Driver) -> Duration {
        match driver.node.poll(driver.now) {
            Step::Wait(wait) => wait.deadline.saturating_since(driver.now.mono),
            other => panic!("{other:?}"),
        }
    }
    let mut driver = Driver::new(false, on_battery);
    driver.run();
    assert!(sleep(&mut driver) > 5 * SECOND);
    // The submission waits for its epoch, which the driver does not store yet.
    driver.node.submit(driver.now, TOPIC, "open").unwrap();
    driver.exchange();
    assert!(sleep(&mut driver) > 5 * SECOND);
    // It then waits for the station, which gets no bytes.
    driver.store();
    driver.node.finish(driver.now);
    while driver.step() {}
    assert!(sleep(&mut driver) <= 60 * SECOND);
}
