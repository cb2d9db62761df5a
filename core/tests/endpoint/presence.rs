//! Who is connected, as a view shows it, and the topics that belong to a member's name.

use std::sync::{Arc, Mutex};

use tidings::code::SubscribeRefusal::{NotAllowed, NotPermitted};
use tidings::endpoint::Step;
use tidings::presence::State::{Offline, Online, Unknown};
use tidings::presence::{Absence, Change, Member, Obstacle, PresenceId, State, Status, View};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{AccessRules, Action, Admission, Duration, Notice, Ready, RealmId, Sources};

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn demo() -> RealmId {
    RealmId::of_name("demo")
}

/// A desk that watches a pump.
struct Scene {
    bed: Testbed,
    pump: Host,
    desk: Host,
    view: PresenceId,
}

impl Scene {
    fn new(stations: usize) -> Self {
        Self::showing(Admission::Members, stations)
    }

    fn showing(who: Admission, stations: usize) -> Self {
        let rules = AccessRules::default().presence(demo(), who);
        let mut bed = Testbed::new(Setup::private("demo/acme").stations(stations).rules(rules));
        let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
        let view = bed
            .with(desk, |node, now| node.presence(now, "demo"))
            .unwrap();
        let mut scene = Self {
            bed,
            pump,
            desk,
            view,
        };
        scene.states(secs(15));
        scene
    }

    fn open_another_view(&mut self) {
        self.view = (self.bed)
            .with(self.desk, |node, now| node.presence(now, "demo"))
            .unwrap();
    }

    fn view<T>(&mut self, read: impl FnOnce(&View) -> T) -> T {
        (self.bed).with(self.desk, |node, _| {
            read(node.client().presence(self.view).unwrap())
        })
    }

    fn pump(&mut self) -> Member {
        self.view(|view| view.get("pump").unwrap().clone())
    }

    /// Lets time pass, and takes the changes whenever the endpoint announces some.
    fn changes(&mut self, time: Duration) -> Vec<Change> {
        let (mut changes, ready) = (Vec::new(), Ready::Presence(self.view));
        self.bed.run_until(time, |bed| {
            for step in bed.take_steps(self.desk) {
                if matches!(step, Step::Other(Action::Ready(it)) if it == ready) {
                    bed.with(self.desk, |node, _| {
                        changes.extend(std::iter::from_fn(|| node.poll_presence(self.view)));
                    });
                }
            }
            false
        });
        changes
    }

    /// The states through which the pump passes in this time.
    fn states(&mut self, time: Duration) -> Vec<State> {
        let pump = self.bed.id(self.pump);
        let states = self
            .changes(time)
            .into_iter()
            .filter_map(|change| match change {
                Change::Set(member) if member.id == pump => Some(member.state),
                _ => None,
            });
        states.collect()
    }

    fn close_pump(&mut self) {
        self.bed.with(self.pump, |node, now| node.close(now));
    }

    /// Makes a station send a change now, so that its next one must wait for a whole second.
    fn use_up_the_round(&mut self) {
        self.bed.invite("other");
    }
}

#[test]
fn a_member_that_closes_is_offline_within_two_seconds() {
    let mut scene = Scene::new(1);
    assert!(scene.pump().is_online());
    scene.use_up_the_round();
    scene.close_pump();
    let closed_at = scene.bed.now(scene.desk).wall;
    assert_eq!(scene.states(secs(2)), [Offline]);
    let pump = scene.pump();
    assert_eq!(
        (pump.reason, pump.since),
        (Some(Absence::Closed), closed_at)
    );
    scene.bed.restart(scene.pump);
    assert_eq!(scene.states(secs(1)), [Online]);
}

#[test]
fn a_killed_member_is_offline_within_twelve_seconds() {
    let mut scene = Scene::new(2);
    scene.bed.stop(scene.pump);
    assert_eq!(scene.states(secs(10)), []);
    assert_eq!(scene.states(secs(2)), [Offline]);
    assert_eq!(scene.pump().reason, Some(Absence::Lost));
}

#[test]
fn a_silent_member_is_offline_when_its_link_ends() {
    let mut scene = Scene::new(1);
    let (station, pump) = (scene.bed.station(0), scene.bed.id(scene.pump));
    scene.bed.suspend(scene.pump);
    assert!(scene.bed.run_until(secs(120), |bed| {
        let links = bed.with_station(station, |station, _| station.status().links);
        links.iter().all(|link| link.peer != Some(pump))
    }));
    assert_eq!(scene.states(secs(2)), [Offline]);
    assert_eq!(scene.pump().reason, Some(Absence::TimedOut));
}

#[test]
fn a_member_that_returns_within_ten_seconds_never_changes() {
    let mut scene = Scene::new(1);
    scene.bed.stop(scene.pump);
    assert_eq!(scene.states(secs(10)), []);
    scene.use_up_the_round();
    scene.bed.restart(scene.pump);
    assert_eq!(scene.states(secs(30)), []);
}

#[test]
fn a_member_that_moves_to_another_station_never_changes() {
    let mut scene = Scene::new(2);
    let [first, second] = [0, 1].map(|index| (scene.pump, scene.bed.station(index)));
    scene.bed.cut(second);
    assert_eq!(scene.states(secs(30)), []);
    scene
        .bed
        .delay((scene.desk, second.1), Duration::from_millis(900));
    scene.close_pump();
    scene.bed.cut(first);
    scene.bed.restore(second);
    scene.bed.restart(scene.pump);
    assert_eq!(scene.states(secs(30)), []);
}

#[test]
fn the_members_of_an_unreachable_station_are_unknown() {
    let mut scene = Scene::new(2);
    scene.bed.cut((scene.pump, scene.bed.station(0)));
    scene.bed.cut((scene.desk, scene.bed.station(1)));
    assert_eq!(scene.states(secs(60)), [Unknown]);
    let status = scene.view(|view| (view.status(), view.missing_stations()));
    assert_eq!(status, (Status::Live, 1));
    scene.bed.restore(scene.desk);
    assert_eq!(scene.states(secs(60)), [Online]);
}

#[test]
fn an_old_and_a_new_view_agree_on_a_member_that_leaves_while_a_station_is_down() {
    for reason in [Absence::Closed, Absence::Lost, Absence::TimedOut] {
        let mut scene = Scene::new(3);
        scene.bed.stop(scene.bed.station(2));
        assert_eq!(scene.states(secs(60)), []);
        match reason {
            Absence::Closed => scene.close_pump(),
            Absence::Lost => scene.bed.stop(scene.pump),
            _ => scene.bed.suspend(scene.pump),
        }
        assert_eq!(scene.states(secs(100)), [Offline], "{reason:?}");
        let followed = scene.pump();
        assert_eq!(followed.reason, Some(reason));
        scene.open_another_view();
        scene.states(secs(10));
        assert_eq!(scene.pump(), followed);
    }
}

#[test]
fn a_member_that_closes_before_a_silent_station_is_given_up_is_offline() {
    let mut scene = Scene::new(2);
    scene.bed.suspend(scene.bed.station(1));
    scene.close_pump();
    assert_eq!(scene.states(secs(120)), [Offline]);
}

#[test]
fn a_member_that_has_closed_here_and_moved_to_an_unreachable_station_is_unknown() {
    let mut scene = Scene::new(2);
    scene.close_pump();
    assert_eq!(scene.states(secs(5)), [Offline]);
    scene.bed.cut((scene.pump, scene.bed.station(0)));
    scene.bed.restart(scene.pump);
    assert_eq!(scene.states(secs(15)), [Online]);
    scene.bed.cut((scene.desk, scene.bed.station(1)));
    assert_eq!(scene.states(secs(120)), [Unknown]);
}

#[test]
fn a_new_view_waits_for_the_list_of_a_distant_station() {
    let mut scene = Scene::new(2);
    scene.bed.cut((scene.pump, scene.bed.station(0)));
    scene.bed.run_for(secs(30));
    scene.bed.delay((scene.desk, scene.bed.station(1)), secs(2));
    scene.open_another_view();
    assert_eq!(scene.view(View::status), Status::Loading);
    assert_eq!(scene.states(secs(5)), [Online]);
}

#[test]
fn a_restart_of_the_station_shows_only_absent_members_as_offline() {
    let mut scene = Scene::new(1);
    scene.bed.cut(scene.pump);
    scene.bed.restart(scene.bed.station(0));
    assert_eq!(scene.states(secs(9)), [Unknown]);
    assert_eq!(scene.view(View::status), Status::Live);
    assert_eq!(scene.states(secs(3)), [Offline]);
    assert_eq!(scene.pump().reason, Some(Absence::NotSeen));
}

#[test]
fn an_earlier_link_elsewhere_does_not_shorten_the_wait_after_a_restart() {
    let mut scene = Scene::new(2);
    scene.bed.cut((scene.pump, scene.bed.station(0)));
    assert_eq!(scene.states(secs(60)), []);
    scene.bed.suspend(scene.pump);
    scene.bed.restart(scene.bed.station(1));
    assert_eq!(scene.states(secs(9)), [Unknown]);
    assert_eq!(scene.view(View::missing_stations), 0);
}

#[test]
fn the_clock_of_a_station_does_not_date_a_change() {
    let mut scene = Scene::new(1);
    scene.close_pump();
    let closed_at = scene.bed.now(scene.desk).wall;
    scene.bed.step_clock(scene.bed.station(0), 120_000);
    scene.bed.run_for(secs(60));
    scene.open_another_view();
    assert_eq!(scene.pump().since, closed_at);
}

#[test]
fn a_revoked_member_is_removed_before_its_successor_appears() {
    let mut scene = Scene::new(1);
    scene.bed.revoke(scene.pump);
    let successor = scene.bed.invite("pump");
    scene.bed.run_for(secs(2));
    let changes = scene.changes(secs(1));
    let [Change::Removed(old), Change::Set(new)] = &changes[..] else {
        panic!("{changes:?}");
    };
    assert_eq!(
        [old.id, new.id],
        [scene.pump, successor].map(|host| scene.bed.id(host))
    );
    assert_eq!(scene.pump(), *new);
}

#[test]
fn a_node_outside_the_rule_learns_nothing() {
    let mut scene = Scene::showing(Admission::Org("staff".into()), 1);
    for (node, reason) in [
        (scene.desk, NotPermitted),
        (scene.bed.add_node(), NotAllowed),
    ] {
        scene.desk = node;
        scene.open_another_view();
        assert_eq!(scene.changes(secs(60)), [Change::Status(Status::Refused)]);
        assert_eq!(scene.view(View::obstacle), Some(Obstacle::Station(reason)));
    }
}

#[test]
fn a_revoked_watcher_learns_nothing_more() {
    let mut scene = Scene::new(1);
    scene.use_up_the_round();
    scene.bed.revoke(scene.desk);
    assert_eq!(scene.view(View::status), Status::Refused);
    scene.close_pump();
    assert_eq!(scene.states(secs(60)), [Unknown]);
}

#[test]
fn an_idle_watcher_exchanges_only_probes() {
    let mut scene = Scene::new(1);
    let frames = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&frames);
    scene.bed.restart_with(scene.desk, |settings| {
        settings
            .configure(|it| it.on_frame(move |frame| log.lock().unwrap().push(frame.frame_type)))
    });
    scene.open_another_view();
    scene.bed.run_for(secs(1800));
    frames.lock().unwrap().clear();
    scene.bed.run_for(secs(3600));
    let mut frames = frames.lock().unwrap().clone();
    frames.sort_unstable();
    frames.dedup();
    // Every link reports each 8 KiB that it has received, also if those are only probes.
    assert_eq!(frames, ["ping", "pong", "received"]);
    assert_eq!(scene.view(View::status), Status::Live);
}

#[test]
fn a_closed_view_frees_its_place_at_the_station() {
    let mut scene = Scene::new(1);
    for _ in 0..20 {
        let view = scene.view;
        (scene.bed).with(scene.desk, |node, now| node.close_presence(now, view));
        scene.open_another_view();
    }
    assert_eq!(scene.view(View::status), Status::Live);
}

fn bed_with_own_topics() -> Testbed {
    let rules = AccessRules::default()
        .may_publish(demo(), "demo/sensors/*/**", Admission::Own)
        .may_subscribe(demo(), "demo/settings/*", Admission::Own);
    Testbed::new(Setup::private("demo/acme").rules(rules))
}

fn may_publish(bed: &mut Testbed, node: Host, topic: &str) -> bool {
    bed.take_steps(node);
    bed.with(node, |node, now| node.submit(now, topic, &1))
        .unwrap();
    assert!(bed.run_until(secs(600), |bed| !bed.results(node).is_empty()));
    bed.results(node)[0].1.is_ok()
}

#[test]
fn a_replaced_device_keeps_its_topic_and_its_former_key_loses_it() {
    let mut bed = bed_with_own_topics();
    let old = bed.invite("pump");
    assert!(may_publish(&mut bed, old, "demo/sensors/pump/flow"));
    assert!(!may_publish(&mut bed, old, "demo/sensors/valve/flow"));
    bed.revoke(old);
    let new = bed.invite("pump");
    assert!(may_publish(&mut bed, new, "demo/sensors/pump/flow"));
    assert!(!may_publish(&mut bed, old, "demo/sensors/pump/flow"));
}

#[test]
fn a_namesake_ends_a_subscription_to_an_own_topic() {
    let mut bed = bed_with_own_topics();
    let pump = bed.invite("pump");
    bed.with(pump, |node, now| {
        node.read(now, "demo/settings/pump", Sources::Invited)
    })
    .unwrap();
    let is_refused = |bed: &Testbed| {
        let mut notices = bed.notices(pump).into_iter();
        notices.any(|it| {
            matches!(
                it,
                Notice::SubscriptionRefused {
                    reason: NotPermitted,
                    ..
                }
            )
        })
    };
    bed.invite("valve");
    assert!(!is_refused(&bed));
    bed.invite("pump");
    assert!(is_refused(&bed));
}

#[test]
fn a_restored_station_shows_the_members_of_today() {
    let mut scene = Scene::new(1);
    let station = scene.bed.station(0);
    let backup = scene.bed.backup(station);
    scene.bed.revoke(scene.pump);
    scene.bed.invite("valve");
    scene.states(secs(15));
    scene.bed.restore_backup(station, &backup);
    scene.states(secs(60));
    scene.view(|view| {
        assert_eq!(view.status(), Status::Live);
        assert!(view.get("pump").is_none() && view.get("valve").unwrap().is_online());
    });
}
