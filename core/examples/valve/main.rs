//! A device that boots in 1970 and takes the time from its station. It follows a setting, answers
//! calls, and resumes its orders after a restart.
//!
//! `application.rs` has its one handler. `driver.rs` runs that handler on a socket, and
//! `core/tests/endpoint/valve.rs` runs it on the test bed. Start it with the same arguments as the
//! example `member`, and publish text on `demo/acme/mode` and `demo/acme/orders`.

mod application;
mod driver;
#[path = "../member/invitation.rs"]
mod invitation;
#[path = "../member/system.rs"]
mod system;

use tidings::{Endpoint, Entropy};

use crate::driver::Clock;
use crate::system::{Result, Socket, random, stored_epoch};

fn main() -> Result<()> {
    let (settings, entropy) = (invitation::settings()?, Entropy::from_os(random()?));
    let clock = Clock::default();
    let node = Endpoint::new(settings, Some(stored_epoch()?), clock.now(), entropy)?;
    driver::run(node, Socket::new(), clock)
}
