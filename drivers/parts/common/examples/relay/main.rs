//! A station on plain sockets, with TLS and with its logs and its records on disk. It can be the
//! untrusted relay of `tidings up`.
//!
//! `driver.rs` has its loop, `sockets.rs` its poller, and this file its start. Start
//! `tidings up team --group demo/acme --keep 7d`, and then run:
//!
//! ```sh
//! tidings invite team relay --station 127.0.0.1:7401 --untrusted
//! cargo run -p tidings-common --features station --example relay -- relay/station.toml
//! ```
//!
//! Further arguments are its peers, as `tls://NODE_ID@HOST:PORT`. Enter drains the station.
//! On Unix, SIGTERM drains it too, and SIGHUP reads its access rules again.

mod driver;
mod sockets;

use mio::net::TcpListener;
use tidings::StationEndpoint;
use tidings_common::station::{StationFile, StationLog};
use tidings_common::{Clock, generate_seeds};

use crate::sockets::{Event, Remote, Sockets};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let path = (arguments.next()).ok_or("the arguments are a station.toml, and any peers")?;
    let file = arguments.try_fold(StationFile::load(path)?, |file, peer| file.peer(&peer))?;
    let log = StationLog::new(|entry| eprintln!("{entry}"));
    let (settings, stores) = file.endpoint_settings(&log)?;

    let (clock, (_, entropy)) = (Clock::start(), generate_seeds()?);
    let station = StationEndpoint::new(settings, clock.now(), entropy)?;
    let listener = TcpListener::bind(file.listen().socket)?;
    let (id, address) = (station.station().id(), listener.local_addr()?);
    let sockets = Sockets::new(listener)?;
    take_orders(sockets.remote())?;
    let remote = sockets.remote();
    let mut stores = stores.start(move || remote.wake())?;
    let scheme = if file.listen().secure { "tls" } else { "tcp" };
    println!("listening on {scheme}://{id}@{address}");

    let result = driver::run(station, clock, sockets, &mut stores, &file, &log);
    log.flush();
    stores.close();
    result
}

/// Passes the operator's signals and the Enter key to the loop.
fn take_orders(remote: Remote) -> Result<()> {
    #[cfg(unix)]
    {
        use signal_hook::consts::{SIGHUP, SIGTERM};

        let mut signals = signal_hook::iterator::Signals::new([SIGHUP, SIGTERM])?;
        let remote = remote.clone();
        std::thread::spawn(move || {
            signals.forever().for_each(|signal| match signal {
                SIGHUP => remote.send(Event::Reload),
                _ => remote.send(Event::Stop),
            });
        });
    }
    std::thread::spawn(move || {
        if let Some(Ok(_)) = std::io::stdin().lines().next() {
            remote.send(Event::Stop);
        }
    });
    Ok(())
}
