//! Test cases that every driver (I/O layer) must pass when it gets an address that it cannot use.
//!
//! An invalid address, a server that is listed twice and an occupied port must fail at the start,
//! with a message. A host name that does not resolve must be reported and tried again.

use crate::Driver;
use crate::kit::{Kit, TIMEOUT, host, id, key, until};

/// An invalid address fails at start-up with a message.
pub fn a_bad_address_is_refused<D: Driver>(driver: &D) {
    let bad = [
        "127.0.0.1",
        "https://127.0.0.1:7400",
        "tcp://127.0.0.1",
        "tcp://127.0.0.1:99999",
        "tcp://beef@127.0.0.1:7400",
        "tcp://192.0.2.1:7400",
        "tcp://0.0.0.0:7400",
        "tcp://[2001:db8::1]:7400",
        "tls://127.0.0.1:7400",
        "tls://beef@127.0.0.1:7400",
    ];
    for address in bad {
        match driver.start_node(key(1), &[address.to_owned()]) {
            Ok(_) => panic!("{address} was taken"),
            Err(error) => {
                let said = error.to_string();
                assert!(said.contains(address), "{said} does not name {address}");
            }
        }
    }
}

/// A duplicate station is refused, because it would count twice towards replication.
pub fn a_station_named_twice_is_refused<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let address = driver.station_address(&station);
    let one = [address.clone(), address.clone()];
    match driver.start_node(key(2), &one) {
        Ok(_) => panic!("{address} was taken twice"),
        Err(error) => {
            let said = error.to_string();
            assert!(
                said.contains(&address) && said.contains("one station counts once"),
                "{said}"
            );
        }
    }
}

/// A failed DNS lookup is reported and retried. Other stations stay reachable.
pub fn a_name_that_means_nothing_yet_is_dialled_again<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let scheme = if D::SECURE { "tls" } else { "tcp" };
    let nowhere = format!("{scheme}://{}@nowhere..invalid:7400", id(9));
    let node = driver
        .start_node(key(2), &[nowhere])
        .expect("a node starts");
    until("the failure is reported", || {
        driver.failure(&node) == Some("unknown_host")
    });
    // A name that resolves connects.
    let address = driver.station_address(&station);
    let port = address.rsplit(':').next().expect("a port");
    let named = format!("{scheme}://{}@localhost:{port}", id(1));
    let node = driver.start_node(key(3), &[named]).expect("a node starts");
    assert!(driver.connected(&node, 1, TIMEOUT));
}

/// The error for an occupied port names the address.
pub fn a_station_port_in_use_is_said<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let at = host(&driver.station_address(&station));
    match driver.start_station(kit.settings_at(2, &at)) {
        Ok(_) => panic!("{at} was taken twice"),
        Err(error) => {
            let said = error.to_string();
            assert!(said.contains(&at) && said.contains("in use"), "{said}");
        }
    }
}
