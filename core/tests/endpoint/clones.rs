//! Two clones of a machine have the same state, so only fresh bytes keep their nonces apart.

use std::cell::Cell;

use tidings::call::Call;
use tidings::endpoint::Step;
use tidings::{Endpoint, Now, RealmId};

use crate::driver::Driver;

thread_local! {
    /// What the random source returns next.
    static FRESH: Cell<u8> = const { Cell::new(0) };
}

/// A node that serves itself, and has the keys for that.
fn original() -> (Driver, Call, tidings::call::Request) {
    FRESH.set(0);
    let mut driver = Driver::new(false, |it| it.random_source(|| Some([FRESH.get(); 32])));
    let realm = RealmId::of_name("demo");
    let service = driver.node.serve(driver.now, realm, "echo").unwrap();
    driver.run();
    let call = Call::new(realm, driver.node.client().id(), "echo", "hello");
    driver.node.call(driver.now, &call).unwrap();
    driver.run();
    let request = driver.node.poll_request(service).unwrap();
    (driver, call, request)
}

type Act = fn(&mut Endpoint, Now, &Call, tidings::call::RequestId);

/// What a clone writes after `act`, if its source then returns this byte.
fn output(fresh: u8, act: Act) -> Vec<u8> {
    let (mut driver, call, request) = original();
    FRESH.set(fresh);
    act(&mut driver.node, driver.now, &call, request.id);
    match driver.node.poll(driver.now) {
        Step::Write(_, bytes) => bytes.to_vec(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn calls_and_replies_take_fresh_bytes_through_the_endpoint_and_through_its_client() {
    let acts: [Act; 4] = [
        |node, now, call, _| _ = node.call(now, call).unwrap(),
        |node, now, call, _| _ = node.client_mut().call(now, call).unwrap(),
        |node, now, _, id| node.reply(now, id, Ok(b"hello")).unwrap(),
        |node, now, _, id| node.client_mut().reply(now, id, Ok(b"hello")).unwrap(),
    ];
    for (number, act) in acts.into_iter().enumerate() {
        let [first, twin, other] = [1, 1, 2].map(|fresh| output(fresh, act));
        assert!(first == twin && first != other, "act {number}");
    }
}
