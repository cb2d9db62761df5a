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
mod orders;
mod platform;
#[path = "../random.rs"]
mod random;

use host::log;
use line::{Input, Line};
use orders::Orders;
use tidings::crypto::SecretKey;
use tidings::{Action, Duration, Entropy, Group, KeyId, NodeId, Now, RealmId, StationRef, Token};
use tidings_tls::endpoint::{Address, Endpoint, Settings, Step, Store};

const REALM: &str = "demo";
const GROUP: &str = "demo/acme";
/// The only station.
const STATION: StationRef = StationRef(0);
const HEAP_BYTES: usize = 180 * 1024;

#[cortex_m_rt::entry]
fn main() -> ! {
    heap::init();
    let (uart, mut uptime) = board::init();
    // Unlike the node without an allocator, an endpoint needs a wall clock.
    let started = platform::date();
    let mut clock = || {
        let mono = uptime.now().mono;
        Now::new(mono, started.saturating_add(mono.as_micros() / 1000))
    };
    let mut node = start(clock());
    let mut orders = Orders::read(clock(), &mut node);
    let (mut line, mut buffer) = (Line::new(uart), [0; 512]);
    loop {
        let now = clock();
        match node.poll(now) {
            Step::Dial(..) => line.dial(),
            Step::Close(_) => line.close(),
            Step::Write(_, bytes) => {
                let written = line.write(bytes);
                node.wrote(now, STATION, written);
            }
            Step::Wait(wait) => match line.read(&mut buffer, wait.may_read.contains(&STATION)) {
                Input::Connected => node
                    .connected(now, STATION)
                    .unwrap_or_else(|_| line.close()),
                Input::Bytes(bytes) => node.received(now, STATION, bytes),
                Input::Disconnected => node.disconnected(now, STATION),
                Input::Nothing => board::sleep(),
            },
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

/// Creates the endpoint from the device's key and the parts of its invitation.
// Inlining would keep the temporary copies of the endpoint in the stack frame of `main`.
#[inline(never)]
fn start(now: Now) -> alloc::boxed::Box<Endpoint> {
    let realm = RealmId::of_name(REALM);
    let realm_key = KeyId::new(host::load(c"trust"));
    let grant = platform::file(c"grant").expect("provide the file grant");
    let settings = Settings::new(SecretKey::from_seed(host::load(c"key")))
        // The bridge knows where the station is, so only the id matters here.
        .station(Address::tls(
            NodeId::new(host::load(c"station")),
            "bridge",
            7400,
        ))
        .group(
            Group::new(realm, GROUP)
                .pull_keys()
                .token(Token::new(grant)),
        )
        .configure(|config| limits::apply(config).trust(realm, realm_key))
        .dial_timeout(Duration::from_secs(5))
        .random_source(|| Some(host::random()));
    let epoch = u64::from_be_bytes(host::load(c"epoch"));
    let node = Endpoint::new(
        settings,
        Some(epoch),
        now,
        Entropy::from_hardware(host::random()),
    );
    node.unwrap_or_else(|error| panic!("{error}")).into()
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
        _ => panic!("this firmware cannot store what the endpoint asks for"),
    }
}
