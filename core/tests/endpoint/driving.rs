//! An endpoint whose driver is slow, fails, or calls it in an unusual order.

use tidings::endpoint::{Address, Error, Store};
use tidings::{
    Binding, Duration, Endpoint, Entropy, Misuse, RealmId, Refusal, Seed, Sources, Subscribe,
};

use crate::driver::{Driver, STATION};
use crate::script;

fn secure() -> Driver {
    Driver::new(true, |settings| settings)
}

fn request() -> Subscribe {
    Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open)
}

impl Driver {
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
        let (settings, entropy) = (self.bed.take_over(self.host), Entropy::from_os([6; 32]));
        self.node = Endpoint::new(settings, Some(self.epoch), self.now, entropy).unwrap();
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
        let (mut driver, text) = (
            Driver::new(is_secure, |settings| settings),
            "x".repeat(50_000),
        );
        driver.piece = 333;
        driver.node.read_with(driver.now, request()).unwrap();
        driver.run();
        driver.node.submit(driver.now, "demo/a", &text).unwrap();
        driver.run_for(3);
        assert_eq!(driver.facts[0].decode::<String>().unwrap(), text);
    }
}

#[test]
fn a_silent_dial_and_a_silent_handshake_time_out() {
    let mut driver = Driver::new(true, |settings| {
        settings.dial_timeout(Duration::from_secs(3))
    });
    driver.exchange();
    driver.advance(3_000);
    driver.exchange();
    assert_eq!(
        (driver.is_dialling, driver.failure()),
        (false, Some("connect_timeout"))
    );
    driver.piece = 0;
    driver.run_for(20);
    assert_eq!(driver.failure(), Some("handshake_timeout"));
}

#[test]
fn a_plain_link_needs_a_plain_address_on_loopback() {
    assert_eq!(Address::local(([192, 0, 2, 1], 7400).into()), None);
    let local = Address::local(([127, 0, 0, 1], 7400).into()).unwrap();
    let mut driver = Driver::new(true, |settings| settings.station(local));
    driver.exchange();
    let plain = driver
        .node
        .connected_with(driver.now, STATION, Binding::Local);
    assert_eq!(plain, Err(Misuse::LocalNotAllowed));
}

#[test]
fn the_driver_gives_the_reason_of_a_failed_dial() {
    let mut driver = secure();
    driver.exchange();
    driver.node.failed(driver.now, STATION, "unknown_host");
    driver.exchange();
    assert_eq!(driver.reasons, ["unknown_host"]);
}

#[test]
fn a_full_queue_refuses_and_a_failed_store_fails_only_one_submission() {
    let mut driver = secure();
    driver.node.read_with(driver.now, request()).unwrap();
    driver.run();
    assert_eq!(driver.epoch, 0, "a reader needs no epoch");
    (0..256).for_each(|number| driver.submit(number));
    let mut refusal = |topic| driver.node.submit(driver.now, topic, &0).unwrap_err();
    assert_eq!(refusal("demo/a"), Error::Refused(Refusal::WouldBlock));
    assert!(matches!(
        refusal("demo//a"),
        Error::Refused(Refusal::BadTopic(_))
    ));
    driver.exchange();
    driver.node.store_failed(driver.stores.remove(0));
    driver.run_for(3);
    assert!(matches!(
        driver.results[0].1,
        Err(Error::Refused(Refusal::EpochNotKept { .. }))
    ));
    assert_eq!(driver.numbers(), Vec::from_iter(1..256));
}

#[test]
fn a_reader_resumes_after_its_last_commit() {
    let mut driver = secure();
    let reader = driver
        .node
        .read_with(driver.now, request().committing())
        .unwrap();
    driver.run();
    assert_eq!(
        driver.positions.len(),
        1,
        "the acceptance is stored at once"
    );
    driver.submit(1);
    driver.run_for(3);
    driver.node.commit(reader).unwrap();
    driver.submit(2);
    driver.advance(500);
    driver.exchange();
    // The position is offered again.
    driver.node.store_failed(driver.stores.remove(0));
    driver.run_for(1);
    driver.restart();
    let resumed = request().resume_from(driver.positions.last().unwrap());
    driver.node.read_with(driver.now, resumed.unwrap()).unwrap();
    driver.run_for(3);
    assert_eq!(driver.numbers(), [1, 2, 2]);
}

#[test]
fn finish_waits_for_the_results_and_for_the_last_position() {
    let mut driver = secure();
    let reader = driver
        .node
        .read_with(driver.now, request().committing())
        .unwrap();
    driver.run();
    driver.submit(1);
    driver.run_for(3);
    driver.node.commit(reader).unwrap();
    driver.submit(2);
    driver.node.finish(driver.now);
    let late = driver.node.submit(driver.now, "demo/a", &3);
    assert_eq!(late, Err(Error::Refused(Refusal::Closed)));
    driver.exchange();
    assert!(matches!(driver.results[..], [(_, Ok(_)), (_, Ok(_))]));
    assert!(matches!(driver.stores[..], [Store::Position(..)]) && !driver.is_finished);
    driver.run();
    assert!(driver.is_finished);
}
