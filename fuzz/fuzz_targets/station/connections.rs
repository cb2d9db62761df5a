//! A `StationEndpoint` whose connections send anything, stall, and end at any time. Checks that:
//!
//! - a well-behaved node beside them keeps its link, and gets each of its own facts back;
//! - the limiter rejects exactly the connections beyond a limit, and reports them all;
//! - the steps keep their contract with the driver (`driver.rs`);
//! - every silent connection ends and frees its place, and `finish` ends.
//!
//! Input: an options byte, then steps as in `src/steps`. The options select the limits with bits 0
//! and 1, a peer with bit 2, a kept realm with bit 3, and old links with bit 4.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use tidings::code::CloseReason;
use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::station_endpoint::{ConnectionId, ConnectionLimits, Settings};
use tidings::store::{MemoryStore, Retention};
use tidings::tls::NodeKey;
use tidings::wire::{Frame, Goodbye, Publish, Role, Route, Subscribe};
use tidings::{Duration, Instant, Now, StationEndpoint, StationLimits};
use tidings_fuzz::input::deployment::default_capabilities;
use tidings_fuzz::input::draft::{PublicationSpec, node, realm};
use tidings_fuzz::steps::common::{FILTERS, TOPICS, burst, steps};

use crate::driver::Driver;
use crate::gate::Gate;
use crate::socket::{PEER_KEY, Socket};

const ADDRESSES: [IpAddr; 8] = [
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V6(Ipv4Addr::LOCALHOST.to_ipv6_mapped()),
    IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2)),
    IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3)),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];
const WAITS_MS: [u64; 8] = [1, 100, 250, 999, 1_000, 5_000, 11_000, 31_000];
/// The most bytes of one read or write.
const PIECES: [usize; 8] = [usize::MAX, 0, 0, 1, 5, 40, 200, 1_000];
/// What a connection may bring while the endpoint does not read it.
const MAX_OVERRUN: usize = 1 << 20;

struct Run {
    driver: Driver,
    /// What the hostile nodes announce.
    capabilities: u64,
    /// Whether the driver polls after each step.
    is_polling: bool,
}

pub(crate) fn run(options: u8, script: &[u8]) {
    let mut run = Run {
        driver: start(options),
        capabilities: if options & 16 == 0 {
            default_capabilities()
        } else {
            0
        },
        is_polling: true,
    };
    steps(script, |kind, bytes, raw| {
        run.step(kind, bytes, raw);
        if run.is_polling {
            run.driver.run();
        }
    });
    run.end();
}

fn start(options: u8) -> Driver {
    let (mut limits, mut counts) = (StationLimits::default(), ConnectionLimits::default());
    if options & 2 != 0 {
        (limits.links, counts.links_per_address) = [(5, 2), (14, 10)][usize::from(options & 1)];
        (counts.handshakes_per_address, counts.bound_loopback) = (1, true);
        (limits.publish_window, limits.answers, limits.ring_items) = (8, 16, 8);
    }
    let (gate, store) = (Gate::new(limits.links, counts), MemoryStore::new(0));
    let max_bytes = limits.worst_case_bytes(1);
    let mut settings = Settings::with_signer(NodeKey::new(fake_signer(6)))
        .plain()
        .connection_limits(counts)
        .configure(|config| config.limits(limits));
    if options & 4 != 0 {
        settings = settings.configure(|config| config.mesh_name("fuzz"));
        settings = settings.peer(node(PEER_KEY), "127.0.0.1", 7400);
    }
    if options & 8 != 0 {
        let contents = store.contents();
        settings = settings.configure(|it| it.keep(realm(), Retention::default(), contents));
    }
    let now = Now::new(Instant::ORIGIN, START);
    let endpoint = StationEndpoint::new(settings, now, entropy(4)).expect("settings of this file");
    Driver::new(endpoint, now, gate, store, max_bytes)
}

impl Run {
    /// The high half of `kind` selects a hostile connection, counted from the newest.
    fn step(&mut self, kind: u8, [a, b, c]: [u8; 3], raw: &[u8]) {
        let driver = &mut self.driver;
        match (kind % 16, a % 8) {
            (2, wait) => driver.wait(Duration::from_millis(WAITS_MS[usize::from(wait)])),
            (3, _) => self.accept([a, b, c]),
            (4, 0 | 1) => self.is_polling = a % 8 == 1,
            (4, 2 | 3) => driver.is_stalled = a % 8 == 2,
            (4, 4) if b < 32 => driver.finish(b < 8),
            (4, 4 | 5) => driver.answer_dial(b & 1 == 0, self.capabilities),
            (4, _) => driver.check_service(PIECES[usize::from(b % 8)].max(1), c % 4),
            (5, _) => self.report(a, b),
            _ => {
                if let Some(id) = driver.pick(kind >> 4) {
                    self.use_socket(id, kind % 16, [a, b, c], raw);
                }
            }
        }
    }

    /// `a` selects the address, the number and whether they shake hands, and `b` the key.
    fn accept(&mut self, [a, b, _]: [u8; 3]) {
        for index in 0..burst(a >> 3) as u64 {
            let role = if b >= 224 { Role::Station } else { Role::Node };
            let (now, key) = (self.driver.now.mono, PEER_KEY + u64::from(b % 4) + index);
            let socket = Socket::accepted(now, key, role, self.capabilities);
            let id = self.driver.accept(ADDRESSES[usize::from(a % 8)], socket);
            if a < 128 {
                self.shake_hands(id);
            }
        }
    }

    fn shake_hands(&mut self, id: ConnectionId) {
        for _ in 0..3 {
            self.driver.deliver(id, usize::MAX);
            self.driver.run();
        }
    }

    /// Reports an event for any connection but the member's, even a closed or a future one.
    fn report(&mut self, event: u8, choice: u8) {
        let driver = &mut self.driver;
        let (now, id) = (driver.now, ConnectionId(choice.into()));
        match event % 4 {
            _ if driver.is_member(id) => {}
            0 => driver.disconnect(id),
            1 => driver.endpoint.writable(id),
            2 => driver.endpoint.received(now, id, &[]),
            _ => driver.connect(id, self.capabilities),
        }
    }

    /// Queues bytes on a socket or changes it. `c` selects how much of its queue then arrives.
    fn use_socket(&mut self, id: ConnectionId, kind: u8, [a, b, c]: [u8; 3], raw: &[u8]) {
        let (now, driver) = (self.driver.now, &mut self.driver);
        let socket = driver.socket(id);
        match kind {
            0 => socket.queue(&[&(raw.len() as u32).to_be_bytes(), raw].concat()),
            1 => socket.queue(raw),
            6 => socket.request(|id| {
                Frame::Subscribe(Subscribe {
                    id,
                    realm: realm(),
                    filter: FILTERS[usize::from(a % 6)],
                    resume: None,
                    worker: b & 1 == 1,
                })
            }),
            7 | 8 => publish(socket, now, a, b),
            9 if a < 32 => socket.request(|_| {
                Frame::Goodbye(Goodbye {
                    detail: "",
                    reason: CloseReason::Normal,
                })
            }),
            9 => socket.request(|_| Frame::Ping(&[7; 16])),
            10 => socket.damage(a.into(), b),
            11 => {
                socket.window = PIECES[usize::from(a % 8)];
                if b & 1 == 0 {
                    driver.endpoint.writable(id);
                }
            }
            12 if a < 64 => return driver.disconnect(id),
            12 if a < 96 && !socket.interest.read => return driver.flood(id, MAX_OVERRUN + 1),
            13 => return self.shake_hands(id),
            _ => {}
        }
        driver.deliver(id, PIECES[usize::from(c % 8)]);
    }

    /// Lets every hostile connection fall silent, and then stops the station.
    fn end(mut self) {
        let driver = &mut self.driver;
        driver.is_stalled = false;
        driver.check_service(usize::MAX, 0);
        driver.outlast_strangers();
        driver.check_service(usize::MAX, 0);
        driver.replace_member();
        driver.check_service(usize::MAX, 0);
        driver.stop();
    }
}

/// `a` selects the count and the first number, and `b` the topic and the kind of publication.
fn publish(socket: &mut Socket, now: Now, a: u8, b: u8) {
    for seq in (1 + u64::from(a >> 2)..).take(burst(a)) {
        let spec = PublicationSpec {
            key: socket.key,
            topic: TOPICS[usize::from(b % 4)],
            epoch: 1,
            seq,
            one: b & 32 != 0,
            other: b & 4 != 0,
            forged: b & 8 != 0,
            at: START.saturating_add(now.wall.since(START).unsigned_abs() / 300_000 * 300_000),
            seal: None,
        };
        let (publication, _) = spec.sign();
        socket.request(|id| {
            Frame::Publish(Publish {
                id,
                route: if spec.one { Route::One } else { Route::All },
                publication: &publication,
            })
        });
    }
}
