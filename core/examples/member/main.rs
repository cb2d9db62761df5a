//! A member of a private realm that needs only this crate, with the features `invitation` and
//! `tls`.
//!
//! `driver.rs` has its loop, `system.rs` its clocks, socket and files, and `invitation.rs` its
//! settings. Start `tidings up team --group demo/acme --keep 7d --listen tls://127.0.0.1:7400`,
//! and then run:
//!
//! ```sh
//! tidings keygen device.key
//! tidings invite team device --id "$(tidings id device.key)" --json >device.json
//! cargo run -p tidings --features invitation,tls --example member -- device.json device.key
//! ```

mod driver;
mod invitation;
mod system;

use tidings::{Endpoint, Entropy};

use crate::system::{Result, Socket, now, random, stored_epoch};

fn main() -> Result<()> {
    let (settings, entropy) = (invitation::settings()?, Entropy::from_os(random()?));
    let node = Endpoint::new(settings, Some(stored_epoch()?), now(), entropy)?;
    driver::run(node, Socket::new())
}
