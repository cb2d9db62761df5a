// The valve's loop, and its clock.

use tidings::endpoint::{Endpoint, Step};
use tidings::{Now, WallMs};

use super::application::{ORDERS, Valve};
use super::system::{self, Result, Socket, load, store};

/// The clock of a board without a battery.
#[derive(Default)]
pub(crate) struct Clock {
    /// The Unix time of the boot, which is 0 until the clock is set.
    booted_at_ms: u64,
}

impl Clock {
    pub(crate) fn now(&self) -> Now {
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

pub(crate) fn run(mut node: Endpoint, mut socket: Socket, mut clock: Clock) -> Result<()> {
    let mut valve = Valve::default();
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
