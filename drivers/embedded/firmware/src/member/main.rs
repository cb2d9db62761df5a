//! Example firmware that runs a full member of a private realm, which admits only invited nodes, on
//! a Cortex-M4. It has an allocator but no `std`.
//!
//! An [`Endpoint`] runs TLS and fetches the keys for encrypted topics. The device reads encrypted
//! orders, answers each with an encrypted message, and resumes after a power cut. To port it,
//! replace `board.rs`, `host.rs`, `platform.rs` and `memory.x`, and on a network also `line.rs`.

#![no_std]
#![no_main]

extern crate alloc;

#[path = "../board.rs"]
mod board;
#[path = "../escape.rs"]
mod escape;
#[path = "../heap.rs"]
mod heap;
#[path = "../host.rs"]
mod host;
mod limits;
mod line;
mod node;
mod orders;
mod platform;
#[path = "../random.rs"]
mod random;

use host::{fail, log};
use line::Line;
use node::STATION;
use orders::Orders;
use tidings::Action;
use tidings::endpoint::{Step, Store};

const HEAP_BYTES: usize = 180 * 1024;

#[cortex_m_rt::entry]
fn main() -> ! {
    heap::init();
    let (uart, uptime) = board::init();
    let mut clock = platform::clock(uptime);
    let mut node = node::start(clock(), u64::from_be_bytes(host::load(c"epoch")));
    let mut orders = Orders::read(clock(), &mut node);
    let mut line = Line::new(uart);
    loop {
        let now = clock();
        match node.poll(now) {
            Step::Dial(..) => line.dial(),
            Step::Close(_) => line.close(),
            Step::Write(_, bytes) => {
                let written = line.write(bytes);
                node.wrote(now, STATION, written);
            }
            Step::Wait(wait) => {
                let may_read = wait.may_read.contains(&STATION);
                node::wait(&mut node, now, &mut line, may_read);
            }
            Step::Store(request) => {
                store(&request, &orders);
                node.stored(request);
            }
            Step::Item(_, item) => orders.handle_item(now, &mut node, item),
            Step::Settled(_, outcome) => orders.handle_settled(&mut node, outcome.err()),
            Step::Other(Action::Report(report)) => log!("report {} {}", report.code, report.reason),
            _ => {}
        }
    }
}

/// On real flash, alternate between two checksummed pages, so that a power cut leaves one intact.
fn store(request: &Store, orders: &Orders) {
    log!("stack {}", board::stack_used());
    log!("heap {}", heap::peak());
    match request {
        Store::Epoch(reservation) => host::store(c"epoch", &reservation.bound().to_be_bytes()),
        Store::Position(_, position) => {
            host::store(c"position", position);
            log!("stored after {:?}", orders.last_done());
        }
        _ => fail!("this firmware cannot store what the endpoint asks for"),
    }
}
