//! An endpoint against a station, without sockets.

mod rig;
mod script;

use tidings::{
    Binding, Duration, Entropy, Group, Misuse, RealmId, Refusal, Seed, Sources, Subscribe, WallMs,
};
use tidings_tls::TlsFault;
use tidings_tls::endpoint::{Address, Endpoint, Error, Settings, Store};

use crate::rig::{Rig, STATION, key, settings};

fn secure() -> Rig {
    Rig::new(settings(true), true)
}

fn request() -> Subscribe {
    Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open)
}

impl Rig {
    fn submit(&mut self, number: u32) {
        self.node.submit(self.now, "demo/a", &number).unwrap();
    }

    fn run_for(&mut self, seconds: u64) {
        self.run();
        for _ in 0..seconds {
            self.advance(1_000);
            self.run();
        }
    }

    /// Replaces the node as after a crash.
    fn restart(&mut self) {
        self.hang_up();
        let entropy = Entropy::from_os([6; 32]);
        self.node = Endpoint::new(settings(true), Some(self.epoch), self.now, entropy).unwrap();
    }

    fn numbers(&self) -> Vec<u32> {
        self.facts.iter().map(|it| it.decode().unwrap()).collect()
    }

    fn failure(&self) -> Option<&'static str> {
        self.node.client().status().links[0].dial_failure
    }
}

#[test]
fn any_order_of_calls_is_safe() {
    let count = std::env::var("TIDINGS_ENDPOINT_SCRIPTS").map_or(60, |it| it.parse().unwrap());
    let mut rng = Seed::new([0; 32]).fork("scripts");
    let run = |_| script::run(&[(); 301].map(|()| rng.next_u64() as u8));
    assert!((0..count).map(run).sum::<usize>() > count / 2);
}

#[test]
fn a_long_fact_passes_through_partial_writes() {
    for is_secure in [true, false] {
        let (mut rig, text) = (Rig::new(settings(is_secure), is_secure), "x".repeat(50_000));
        rig.piece = 333;
        rig.node.read_with(rig.now, request()).unwrap();
        rig.run();
        rig.node.submit(rig.now, "demo/a", &text).unwrap();
        rig.run_for(3);
        assert_eq!(rig.facts[0].decode::<String>().unwrap(), text);
    }
}

#[test]
fn a_failed_connection_reports_its_real_reason() {
    let wrong_key = Settings::new(key(1)).station(Address::tls(key(9).node_id(), "station", 1));
    for (settings, is_secure, fault) in [
        (wrong_key, true, TlsFault::WrongStation),
        (settings(false), true, TlsFault::TlsRequired),
        (settings(true), false, TlsFault::NotTls),
    ] {
        let mut rig = Rig::new(settings, is_secure);
        rig.run();
        assert_eq!(
            (rig.reasons[0], rig.failure()),
            (fault.text(), Some(fault.text()))
        );
        assert_eq!(rig.node.tls_faults().of(fault), 1);
    }
}

#[test]
fn a_silent_dial_and_a_silent_handshake_time_out() {
    let mut rig = Rig::new(settings(true).dial_timeout(Duration::from_secs(3)), true);
    rig.exchange();
    rig.advance(3_000);
    rig.exchange();
    assert_eq!(
        (rig.is_dialling, rig.failure()),
        (false, Some("connect_timeout"))
    );
    rig.piece = 0;
    rig.run_for(20);
    assert_eq!(rig.failure(), Some("handshake_timeout"));
}

#[test]
fn a_plain_link_needs_a_plain_address_on_loopback() {
    assert_eq!(Address::local(([192, 0, 2, 1], 7400).into()), None);
    let local = Address::local(([127, 0, 0, 1], 7400).into()).unwrap();
    let mut rig = Rig::new(settings(true).station(local), true);
    rig.exchange();
    let plain = rig.node.connected_with(rig.now, STATION, Binding::Local);
    assert_eq!(plain, Err(Misuse::LocalNotAllowed));
}

#[test]
fn epochs_rise_although_the_clock_goes_back() {
    let mut rig = secure();
    rig.submit(1);
    rig.run();
    let first = rig.node.client().last_epoch();
    rig.now.wall = WallMs::new(rig.now.wall.as_millis() - 60_000);
    rig.restart();
    rig.node.read_with(rig.now, request()).unwrap();
    rig.run();
    rig.submit(2);
    rig.run_for(3);
    assert!(rig.facts.last().unwrap().epoch().unwrap() > first);
}

#[test]
fn a_full_queue_refuses_and_a_failed_store_fails_only_one_submission() {
    let mut rig = secure();
    rig.node.read_with(rig.now, request()).unwrap();
    rig.run();
    assert_eq!(rig.epoch, 0, "a reader needs no epoch");
    (0..256).for_each(|number| rig.submit(number));
    let mut refusal = |topic| rig.node.submit(rig.now, topic, &0).unwrap_err();
    assert_eq!(refusal("demo/a"), Error::Refused(Refusal::WouldBlock));
    assert!(matches!(
        refusal("demo//a"),
        Error::Refused(Refusal::BadTopic(_))
    ));
    rig.exchange();
    rig.node.store_failed(rig.stores.remove(0));
    rig.run_for(3);
    assert!(matches!(
        rig.results[0].1,
        Err(Error::Refused(Refusal::EpochNotKept { .. }))
    ));
    assert_eq!(rig.numbers(), Vec::from_iter(1..256));
}

#[test]
fn submissions_without_keys_fail_together_and_are_never_sent_unsealed() {
    let group = Group::new(RealmId::of_name("demo"), "demo/a");
    let mut rig = Rig::new(settings(true).group(group), true);
    rig.submit(1);
    rig.submit(2);
    rig.node.finish(rig.now);
    rig.run_for(299);
    assert_eq!(rig.results, []);
    rig.run_for(1);
    assert!(rig.is_finished && rig.results.len() == 2);
    for (_, result) in rig.results {
        assert!(matches!(result, Err(Error::Refused(Refusal::Group { .. }))));
    }
}

#[test]
fn a_reader_resumes_after_its_last_commit() {
    let mut rig = secure();
    let reader = rig.node.read_with(rig.now, request().committing()).unwrap();
    rig.run();
    assert_eq!(rig.positions.len(), 1, "the acceptance is stored at once");
    rig.submit(1);
    rig.run_for(3);
    rig.node.commit(reader).unwrap();
    rig.submit(2);
    rig.advance(500);
    rig.exchange();
    // The position is offered again.
    rig.node.store_failed(rig.stores.remove(0));
    rig.run_for(1);
    rig.restart();
    let resumed = request().resume_from(rig.positions.last().unwrap());
    rig.node.read_with(rig.now, resumed.unwrap()).unwrap();
    rig.run_for(3);
    assert_eq!(rig.numbers(), [1, 2, 2]);
}

#[test]
fn finish_waits_for_the_results_and_for_the_last_position() {
    let mut rig = secure();
    let reader = rig.node.read_with(rig.now, request().committing()).unwrap();
    rig.run();
    rig.submit(1);
    rig.run_for(3);
    rig.node.commit(reader).unwrap();
    rig.submit(2);
    rig.node.finish(rig.now);
    let late = rig.node.submit(rig.now, "demo/a", &3);
    assert_eq!(late, Err(Error::Refused(Refusal::Closed)));
    rig.exchange();
    assert!(matches!(rig.results[..], [(_, Ok(_)), (_, Ok(_))]));
    assert!(matches!(rig.stores[..], [Store::Position(..)]) && !rig.is_finished);
    rig.run();
    assert!(rig.is_finished);
}

#[test]
fn finish_gives_up_on_a_silent_station_after_a_minute() {
    let mut rig = secure();
    rig.piece = 0;
    rig.submit(1);
    rig.node.finish(rig.now);
    rig.run_for(59);
    assert_eq!(rig.results, []);
    rig.run_for(2);
    assert!(rig.is_finished && matches!(rig.results[..], [(_, Err(Error::NotAccepted(_)))]));
}

#[test]
fn members_cannot_be_read_without_the_key_of_their_realm() {
    let mut rig = secure();
    let read = rig.node.read(rig.now, "demo/**", Sources::Invited);
    assert_eq!(read, Err(Error::UnknownMembers));
}

#[test]
fn an_endpoint_needs_a_station() {
    let started = Endpoint::new(
        Settings::new(key(1)),
        None,
        secure().now,
        Entropy::from_os([6; 32]),
    );
    assert!(matches!(started, Err(Error::Config(_))));
}

#[test]
fn the_driver_gives_the_reason_of_a_failed_dial() {
    let mut rig = secure();
    rig.exchange();
    rig.node.failed(rig.now, STATION, "unknown_host");
    rig.exchange();
    assert_eq!(rig.reasons, ["unknown_host"]);
}
