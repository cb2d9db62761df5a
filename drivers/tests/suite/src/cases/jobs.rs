//! Test cases that every driver (I/O layer) must pass with *jobs*, the anycasts that go to one
//! worker.
//!
//! A job stays with its sender until a worker's program has it, and the sender learns of that even
//! if the job then blocks the worker's thread.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use tidings::endpoint::{Address, Endpoint, Settings, Step};
use tidings::{Item, StationRef};
use tidings_common::{Clock, generate_seeds};

use crate::Driver;
use crate::kit::{Kit, TIMEOUT, host, id, key, number, numbered, open};

const TOPIC: &str = "jobs/one";

/// A worker takes no job ahead, so the others get all that it has not read.
pub fn a_worker_that_closes_leaves_its_unread_jobs_to_another<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let [sender, first, second] = [2, 3, 4].map(|part| kit.node(part, &[&station]));
    let mut leaving = kit.subscribe(&first, open(TOPIC).worker(), 1);
    let mut staying = kit.subscribe(&second, open(TOPIC).worker(), 1);
    for n in 0..10 {
        let sent = driver.send(&sender, numbered(TOPIC, n).one());
        sent.expect("the job is taken");
    }
    let mut done = vec![number(&kit.fact(&mut leaving))];
    drop(leaving);
    driver.close_node(first);
    done.extend((1..10).map(|_| number(&kit.fact(&mut staying))));
    done.sort_unstable();
    assert_eq!(done, Vec::from_iter(0..10));
    kit.quiet(&mut staying);
}

/// The worker runs the loop of an `Endpoint` on one thread, and each of its jobs blocks that loop
/// until the sender has the outcome.
pub fn a_job_that_blocks_the_loop_of_an_endpoint_is_confirmed_first<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let at: SocketAddr = (host(&driver.station_address(&station)).parse()).expect("an IP address");
    let address = match D::SECURE {
        true => Address::tls(id(1), at.ip().to_string(), at.port()),
        false => Address::local(at).expect("a loopback address"),
    };
    let (sender, (progress, reports)) = (kit.node(2, &[&station]), channel());
    let (release, released) = channel();
    let worker = thread::spawn(move || {
        run_worker(address, at, |item| match item {
            Item::Fact(job) => {
                released.recv_timeout(TIMEOUT).expect("an outcome in time");
                progress.send(Some(number(&job))).is_ok() && number(&job) < 2
            }
            _caught_up => progress.send(None).is_ok(),
        });
    });
    assert_eq!(reports.recv_timeout(TIMEOUT), Ok(None));
    for n in 1..=2 {
        kit.routed(&sender, numbered(TOPIC, n).one());
        release.send(()).expect("the worker runs");
        assert_eq!(reports.recv_timeout(TIMEOUT), Ok(Some(n)));
    }
    worker.join().expect("the worker ends");
}

/// Runs a worker until `handle` returns false.
fn run_worker(address: Address, at: SocketAddr, mut handle: impl FnMut(Item) -> bool) {
    let (clock, (_, entropy)) = (Clock::start(), generate_seeds().expect("entropy"));
    let settings = Settings::new(key(3)).station(address);
    let mut node = Endpoint::new(settings, None, clock.now(), entropy).expect("good settings");
    let request = open(TOPIC).worker();
    node.read_with(clock.now(), request).expect("a good filter");
    let (mut socket, mut buffer) = (TcpStream::connect(at).expect("a station"), [0; 4096]);
    loop {
        match node.poll(clock.now()) {
            Step::Dial(station, ..) => node.connected(clock.now(), station).expect("one dial"),
            Step::Write(station, bytes) => {
                let count = socket.write(bytes).expect("the link stays up");
                node.wrote(clock.now(), station, count);
            }
            Step::Wait(wait) => {
                let timeout = clock.until(wait.deadline).max(Duration::from_millis(1));
                socket.set_read_timeout(Some(timeout)).expect("a timeout");
                match socket.read(&mut buffer).map_err(|error| error.kind()) {
                    Ok(count @ 1..) => node.received(clock.now(), StationRef(0), &buffer[..count]),
                    Err(ErrorKind::Interrupted | ErrorKind::TimedOut | ErrorKind::WouldBlock) => {}
                    ended => panic!("the link has ended: {ended:?}"),
                }
            }
            Step::Item(_, item) => {
                let goes_on = handle(item);
                if !goes_on {
                    return;
                }
            }
            _ => {}
        }
    }
}
