//! The operations of the test bed.

use tidings::code::{PublishRefusal, UnopenedReason};
use tidings::endpoint::{Error, Step};
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{
    Duration, Endpoint, LinkState, LinkStatus, Notice, RealmId, Refusal, Sources, Start, Station,
    Subscribe, SubscriptionId,
};

use crate::driver::PORT;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
const TOPIC: &str = "demo/acme/pressure";

fn private() -> Setup {
    Setup::private("demo/acme")
}

/// A writer and a reader of a private realm.
fn pump_and_desk(setup: Setup) -> (Testbed, Host, Host) {
    let mut bed = Testbed::new(setup);
    let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
    read(&mut bed, desk, request());
    (bed, pump, desk)
}

fn request() -> Subscribe {
    Subscribe::new(RealmId::of_name("demo"), TOPIC, Sources::Invited)
}

fn read(bed: &mut Testbed, node: Host, request: Subscribe) -> SubscriptionId {
    let reader = bed.with(node, |node, now| node.read_with(now, request));
    reader.unwrap()
}

fn submit(bed: &mut Testbed, node: Host, number: u32) {
    let submitted = bed.with(node, |node, now| node.submit(now, TOPIC, &number));
    submitted.unwrap();
}

fn numbers(bed: &Testbed, node: Host) -> Vec<u32> {
    Vec::from_iter(bed.facts(node).iter().map(|fact| fact.decode().unwrap()))
}

fn losses(bed: &Testbed, node: Host) -> Vec<Notice> {
    Vec::from_iter(bed.notices(node).into_iter().filter(Notice::is_loss))
}

fn link(bed: &mut Testbed, node: Host, station: usize) -> LinkStatus {
    bed.with(node, |node, _| node.client().status().links[station])
}

fn last_error(bed: &Testbed, node: Host) -> Error {
    bed.results(node).pop().unwrap().1.unwrap_err()
}

fn is_refused_by_the_station(error: &Error) -> bool {
    matches!(error, Error::NotAccepted(it) if it.reason == Some(PublishRefusal::NotAllowed))
}

#[test]
fn a_sealed_fact_arrives_during_the_call_that_submits_it() {
    for setup in [private(), private().tls(), private().stations(3).tls()] {
        let (mut bed, pump, desk) = pump_and_desk(setup);
        let before = bed.now(desk);
        submit(&mut bed, pump, 7);
        assert_eq!((numbers(&bed, desk), bed.now(desk)), (vec![7], before));
        let fact = &bed.facts(desk)[0];
        assert!(fact.sealed());
        assert_eq!(fact.name(), Some("pump"));
        assert_eq!(fact.publisher(), bed.id(pump));
        assert!(matches!(bed.results(pump)[..], [(_, Ok(_))]));
    }
}

#[test]
fn an_open_station_admits_everybody_and_a_private_one_refuses_a_stranger() {
    for (mut bed, is_open) in [
        (Testbed::open(), true),
        (Testbed::private("demo/acme"), false),
    ] {
        let node = bed.add_node();
        let submitted = bed.with(node, |node, now| node.submit(now, "demo/hello", &1));
        submitted.unwrap();
        bed.run_for(10 * MINUTE);
        match is_open {
            true => assert!(bed.results(node)[0].1.is_ok()),
            false => assert!(is_refused_by_the_station(&last_error(&bed, node))),
        }
    }
}

#[test]
fn two_runs_of_a_test_give_the_same_bytes() {
    let run = || {
        let (mut bed, pump, desk) = pump_and_desk(private().stations(2));
        bed.cut(pump);
        submit(&mut bed, pump, 1);
        bed.run_for(MINUTE);
        bed.restore(pump);
        bed.run_for(MINUTE);
        bed.facts(desk)[0].bytes().to_vec()
    };
    assert_eq!(run(), run());
}

#[test]
fn a_cut_link_fails_its_dials_until_it_is_restored() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    bed.cut(desk);
    submit(&mut bed, pump, 1);
    bed.run_for(HOUR);
    assert_eq!(link(&mut bed, desk, 0).dial_failure, Some("unreachable"));
    assert_eq!(numbers(&bed, desk), [0; 0]);
    bed.restore(desk);
    bed.run_for(8 * SECOND);
    assert_eq!((numbers(&bed, desk), losses(&bed, desk)), (vec![1], vec![]));
}

#[test]
fn a_cut_between_two_hosts_leaves_their_other_links() {
    let (mut bed, pump, desk) = pump_and_desk(private().stations(2));
    bed.cut((bed.station(0), desk));
    bed.cut((pump, bed.station(1)));
    submit(&mut bed, pump, 1);
    bed.run_for(MINUTE);
    assert_ne!(link(&mut bed, desk, 0).state, LinkState::Up);
    assert_eq!(numbers(&bed, desk), [1], "the mesh carries the fact");
}

#[test]
fn a_delay_holds_bytes_for_its_time_and_a_cut_loses_them() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    submit(&mut bed, pump, 1);
    bed.delay(desk, 2 * SECOND);
    submit(&mut bed, pump, 2);
    let sent = bed.now(desk).mono;
    assert!(bed.run_until(MINUTE, |bed| bed.facts(desk).len() == 2));
    assert_eq!(bed.now(desk).mono.saturating_since(sent), 2 * SECOND);

    submit(&mut bed, pump, 3);
    bed.restore(desk);
    assert_eq!(numbers(&bed, desk), [1, 2, 3], "restore ends the wait");

    bed.delay(desk, 2 * SECOND);
    submit(&mut bed, pump, 4);
    bed.cut(desk);
    assert!(!bed.run_until(MINUTE, |bed| bed.facts(desk).len() == 4));
}

#[test]
fn a_delayed_station_does_not_delay_an_invitation() {
    let mut bed = Testbed::private("demo/acme");
    bed.delay(bed.station(0), SECOND);
    let pump = bed.invite("pump");
    bed.restore(bed.station(0));
    submit(&mut bed, pump, 1);
    assert!(bed.results(pump)[0].1.is_ok());
}

#[test]
fn a_backlog_beyond_the_capacity_of_a_link_arrives_whole() {
    for setup in [Setup::open(), Setup::open().tls()] {
        let mut bed = Testbed::new(setup);
        let (node, text) = (bed.add_node(), "x".repeat(600_000));
        let reader = bed.with(node, |node, now| node.read(now, TOPIC, Sources::Open));
        reader.unwrap();
        bed.delay(node, SECOND / 10);
        for _ in 0..3 {
            let submitted = bed.with(node, |node, now| node.submit(now, TOPIC, &text));
            submitted.unwrap();
        }
        assert!(bed.run_until(10 * SECOND, |bed| bed.facts(node).len() == 3));
        assert_eq!(bed.facts(node)[2].decode::<&str>().unwrap(), text);
    }
}

#[test]
fn a_revoked_member_is_refused_even_by_a_station_that_was_away() {
    let (mut bed, pump, desk) = pump_and_desk(private().stations(2));
    submit(&mut bed, pump, 1);
    let (first, second) = (bed.station(0), bed.station(1));
    bed.stop(second);
    bed.revoke(pump);
    bed.stop(first);
    bed.restart(second);
    bed.run_for(MINUTE);
    let submitted = bed.with(pump, |node, now| node.submit(now, "demo/plain", &2));
    submitted.unwrap();
    bed.run_for(10 * MINUTE);
    assert!(is_refused_by_the_station(&last_error(&bed, pump)));
    assert_eq!(numbers(&bed, desk), [1]);
}

#[test]
fn a_revocation_reaches_a_station_that_has_just_restarted() {
    let (mut bed, pump, _) = pump_and_desk(private());
    let station = bed.station(0);
    bed.restart(station);
    bed.revoke(pump);
    assert_eq!(
        bed.with_station(station, |it, _| it.tombstones().count()),
        1
    );
}

#[test]
fn the_distributor_remembers_a_revocation_across_its_restart() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    let (distributor, ids) = (bed.distributor(), [bed.id(pump), bed.id(desk)]);
    bed.stop(distributor);
    bed.revoke(pump);
    bed.restart(distributor);
    bed.revoke(desk);
    let removed = bed.with(distributor, |it, _| {
        it.client_mut().removed_nodes().cloned()
    });
    assert_eq!(removed, Some(ids.into()));
}

#[test]
fn a_submission_waits_for_a_stopped_distributor() {
    let mut bed = Testbed::private("demo/acme");
    bed.stop(bed.distributor());
    let pump = bed.invite("pump");
    submit(&mut bed, pump, 1);
    bed.run_for(MINUTE);
    assert_eq!(bed.results(pump), []);
    bed.restart(bed.distributor());
    bed.run_for(MINUTE);
    assert!(bed.results(pump)[0].1.is_ok());
}

#[test]
fn a_short_grant_ends_and_a_new_one_gives_keys_again() {
    let (mut bed, pump, _) = pump_and_desk(private());
    let short = bed.grant(pump, MINUTE);
    bed.run_for(2 * MINUTE);
    bed.restart_with(pump, |settings| settings.group(short));
    submit(&mut bed, pump, 1);
    let error = last_error(&bed, pump);
    let refused = UnopenedReason::NotAuthorized;
    assert!(matches!(error, Error::Refused(Refusal::Group { reason, .. }) if reason == refused));

    let new = bed.grant(pump, HOUR);
    bed.restart_with(pump, |settings| settings.group(new));
    submit(&mut bed, pump, 2);
    assert!(bed.results(pump)[1].1.is_ok());
}

#[test]
fn a_restarted_station_has_its_history_and_its_records() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    let station = bed.station(0);
    bed.cut(desk);
    submit(&mut bed, pump, 1);
    let records = |station: &mut Station, _| station.stored_records().count();
    let before = bed.with_station(station, records);
    bed.stop(station);
    bed.run_for(SECOND);
    let failure = link(&mut bed, pump, 0).dial_failure;
    assert_eq!(failure, Some("connection_refused"));
    bed.restart(station);
    assert_eq!(bed.with_station(station, records), before);
    bed.restore(desk);
    bed.run_for(MINUTE);
    assert_eq!((numbers(&bed, desk), losses(&bed, desk)), (vec![1], vec![]));
}

#[test]
fn a_station_from_a_backup_lacks_the_later_facts_and_gets_the_later_members() {
    let (mut bed, pump, _) = pump_and_desk(private());
    let station = bed.station(0);
    submit(&mut bed, pump, 1);
    let backup = bed.backup(station);
    submit(&mut bed, pump, 2);
    let auditor = bed.invite("auditor");
    bed.restore_backup(station, &backup);
    bed.run_for(MINUTE);
    read(&mut bed, auditor, request().history(Start::Oldest));
    assert_eq!(numbers(&bed, auditor), [1]);
}

#[test]
fn a_reader_that_outstays_the_history_gets_a_gap() {
    let (mut bed, pump, desk) = pump_and_desk(private().keep("demo", 10 * MINUTE));
    bed.cut(desk);
    submit(&mut bed, pump, 1);
    bed.run_for(HOUR);
    bed.restore(desk);
    bed.run_for(MINUTE);
    assert!(bed.facts(desk).is_empty());
    assert!(matches!(losses(&bed, desk)[..], [Notice::Gap { .. }]));
}

#[test]
fn a_station_has_its_changed_settings_at_each_start() {
    let mut bed = Testbed::new(Setup::open().configure(|config| config.allow_local(false)));
    bed.restart(bed.station(0));
    let node = bed.add_node();
    assert_eq!(link(&mut bed, node, 0).links, 0);
}

#[test]
fn a_restarted_node_repeats_only_the_facts_after_its_stored_position() {
    let mut bed = Testbed::private("demo/acme");
    let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
    let reader = read(&mut bed, desk, request().committing());
    submit(&mut bed, pump, 1);
    bed.with(desk, |node, _| node.commit(reader)).unwrap();
    bed.run_for(SECOND);
    submit(&mut bed, pump, 2);
    bed.restart(desk);
    let position = bed.position(desk, reader).unwrap();
    read(&mut bed, desk, request().resume_from(&position).unwrap());
    assert_eq!(numbers(&bed, desk), [1, 2, 2]);
}

#[test]
fn a_step_moves_only_the_wall_clock_of_one_host() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    bed.step_clock(pump, -90_000);
    bed.run_for(MINUTE);
    // After a step of its clock, a quiet member checks its distributor before it seals.
    submit(&mut bed, pump, 1);
    bed.run_for(SECOND);
    submit(&mut bed, pump, 2);
    let (stepped, right) = (bed.now(pump), bed.now(desk));
    assert_eq!(stepped.mono, right.mono);
    assert_eq!(bed.facts(desk)[1].published_at().since(right.wall), -90_000);
}

#[test]
fn a_suspended_host_is_silent_and_only_its_wall_clock_runs() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    let before = bed.now(desk);
    bed.suspend(desk);
    submit(&mut bed, pump, 1);
    bed.run_for(HOUR);
    assert!(bed.facts(desk).is_empty());
    bed.wake(desk);
    let after = bed.now(desk);
    assert_eq!(after.mono, before.mono);
    assert_eq!(after.wall.since(before.wall), 3_600_000);
    bed.run_for(MINUTE);
    assert_eq!(bed.now(desk).mono.saturating_since(before.mono), MINUTE);
    assert_eq!((numbers(&bed, desk), losses(&bed, desk)), (vec![1], vec![]));
}

#[test]
fn a_suspended_station_does_not_hold_up_an_invitation() {
    let (mut bed, _, desk) = pump_and_desk(private().stations(2));
    bed.suspend(bed.station(0));
    let valve = bed.invite("valve");
    submit(&mut bed, valve, 1);
    bed.run_for(2 * MINUTE);
    assert_eq!(bed.facts(desk)[0].name(), Some("valve"));
}

#[test]
fn the_issuer_renews_records_beyond_their_life() {
    let (mut bed, pump, desk) = pump_and_desk(private());
    // Members' records and grants last for 30 days. Idle nodes would only slow the test down.
    let nodes = [pump, desk, bed.distributor()];
    nodes.iter().for_each(|node| bed.suspend(*node));
    bed.run_for(31 * DAY);
    nodes.iter().for_each(|node| bed.wake(*node));
    bed.run_for(MINUTE);
    submit(&mut bed, pump, 1);
    bed.run_for(MINUTE);
    assert_eq!(numbers(&bed, desk), [1]);
}

#[test]
fn taken_steps_are_gone_and_a_finished_node_says_so_once() {
    let (mut bed, pump, _) = pump_and_desk(private());
    submit(&mut bed, pump, 1);
    let is_result = |step: &Step<'_>| matches!(step, Step::Settled(..));
    assert!(bed.take_steps(pump).iter().any(is_result));
    assert_eq!(bed.results(pump), []);
    bed.with(pump, Endpoint::finish);
    bed.run_for(MINUTE);
    assert!(matches!(bed.steps(pump), [Step::Finished]));
}

#[test]
fn run_until_reaches_its_limit_although_its_closure_always_acts() {
    let mut bed = Testbed::open();
    let node = bed.add_node();
    let is_done = bed.run_until(SECOND / 100, |bed| {
        submit(bed, node, 1);
        false
    });
    assert_eq!((is_done, bed.results(node).len()), (false, 11));
}

#[test]
fn a_wait_ends_at_its_deadline_or_with_news_of_a_socket() {
    let mut bed = Testbed::open();
    let node = bed.add_node();
    drop(bed.take_over(node));
    let after = |bed: &Testbed, time| bed.now(node).mono.saturating_add(time);
    let socket = bed.connect(node, PORT).unwrap();
    let deadline = after(&bed, SECOND);
    bed.wait(node, deadline);
    assert_eq!(bed.now(node).mono, deadline);
    assert_eq!(bed.read_socket(socket), Some(vec![]));

    // The station answers bytes that are no frame by closing the connection.
    bed.delay(node, SECOND);
    let answered = after(&bed, 2 * SECOND);
    assert_eq!(bed.write_socket(socket, &[0xff; 300_000]), 256 * 1024);
    assert_eq!(bed.write_socket(socket, &[0xff]), 0);
    while bed.read_socket(socket).is_some() {
        bed.wait(node, after(&bed, MINUTE));
    }
    assert_eq!(bed.now(node).mono, answered);

    assert_eq!(bed.connect(node, PORT + 1), Err("connection_refused"));
    bed.cut(node);
    assert_eq!(bed.connect(node, PORT), Err("unreachable"));
}

#[test]
#[should_panic(expected = "start it with `Testbed::private`")]
fn an_open_bed_has_no_invitations() {
    Testbed::open().invite("pump");
}
