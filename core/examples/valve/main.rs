//! A device that boots in 1970 and takes the time from its station. It follows a setting, answers
//! calls, and resumes its orders after a restart.
//!
//! `application.rs` has its one handler. This file runs that handler on a socket, and
//! `core/tests/endpoint/valve.rs` runs it on the test bed. Start it with the same arguments as the
//! example `member`, and publish text on `demo/acme/mode` and `demo/acme/orders`.

mod application;
#[path = "../member/invitation.rs"]
mod invitation;
#[path = "../member/system.rs"]
mod system;

use tidings::endpoint::{Endpoint, Step};
use tidings::{Entropy, Now, WallMs};

use crate::application::{ORDERS, Valve};
use crate::system::{Result, Socket, load, random, store, stored_epoch};

/// The clock of a board without a battery.
#[derive(Default)]
struct Clock {
    /// The Unix time of the boot, which is 0 until the clock is set.
    booted_at_ms: u64,
}

impl Clock {
    fn now(&self) -> Now {
        let mono = system::now().mono;
        Now::new(
            mono,
            WallMs::new(self.booted_at_ms + mono.as_micros() / 1000),
        )
    }

    fn step(&mut self, millis: i64) {
        self.booted_at_ms = self.booted_at_ms.saturating_add_signed(millis);
    }
}

fn main() -> Result<()> {
    let (mut clock, mut socket, mut valve) = (Clock::default(), Socket::new(), Valve::default());
    let (settings, entropy) = (invitation::settings()?, Entropy::from_os(random()?));
    let mut node = Endpoint::new(settings, Some(stored_epoch()?), clock.now(), entropy)?;
    loop {
        match node.poll(clock.now()) {
            Step::Dial(station, host, port) => match socket.connect(host, port) {
                Ok(()) => node.connected(clock.now(), station)?,
                Err(_) => node.failed(clock.now(), station, "unreachable"),
            },
            Step::Write(station, bytes) => match socket.write(bytes) {
                Ok(count) => node.wrote(clock.now(), station, count),
                Err(_) => node.disconnected(clock.now(), station),
            },
            Step::Wait(wait) => match socket.read(wait) {
                Some((station, Ok(bytes))) => node.received(clock.now(), station, bytes),
                Some((station, Err(_))) => node.disconnected(clock.now(), station),
                None => {}
            },
            Step::Close(_) => socket.close(),
            Step::Store(request) => store(&mut node, request)?,
            Step::Finished => return Ok(()),
            other => {
                if let Some(step) = other.into_owned()
                    && let Some(behind_ms) = valve.handle(&mut node, clock.now(), step)?
                {
                    clock.step(behind_ms);
                    valve.start(&mut node, clock.now(), load(ORDERS)?.as_deref())?;
                }
            }
        }
    }
}
