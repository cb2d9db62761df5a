//! The driver of `own_loop.rs` with an outbox. It stores each line of its input, and then sends
//! what the outbox holds. After a crash or an outage, the next run sends the rest, and none arrives
//! twice.
//!
//! ```sh
//! seq 3000 | cargo run -p tidings-common --features outbox --example outbox_loop -- \
//!     alice/node.toml alice/outbox demo/acme/news
//! ```

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};

use tidings::{Action, Duration};
use tidings_common::endpoint::{Outbox, Step, dial_failure};
use tidings_common::{Clock, files::NodeConfig, timeouts::CONNECT};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, target, folder, topic] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: outbox_loop NODE_TOML OUTBOX TOPIC".into());
    };
    let input = io::read_to_string(io::stdin())?;
    let mut config = NodeConfig::load(target)?;
    config.outbox = Some(folder.into());
    // Blocking sockets suit only one station.
    config.stations.truncate(1);

    let clock = Clock::start();
    let (mut node, mut files, mut outbox) = Outbox::open(config, clock.now())?;
    for line in input.lines() {
        outbox.submit(&mut node, clock.now(), topic, line)?;
    }
    outbox.sync()?;
    println!("stored; {} to send", outbox.waiting()?);
    outbox.finish();

    let mut socket = None;
    let mut buffer = [0; 16_384];
    loop {
        match (outbox.poll(&mut node, clock.now()), &mut socket) {
            (Step::Dial(station, host, port), _) => match connect(host, port) {
                Ok(stream) => {
                    socket = Some(stream);
                    node.connected(clock.now(), station)?;
                }
                Err(error) => node.failed(clock.now(), station, dial_failure(&error)),
            },
            (Step::Write(station, bytes), Some(stream)) => match stream.write(bytes) {
                Ok(count) => node.wrote(clock.now(), station, count),
                Err(_) => node.disconnected(clock.now(), station),
            },
            (Step::Close(_), _) => socket = None,
            (Step::Wait(wait), Some(stream)) if let [station] = *wait.may_read => {
                match read(stream, &mut buffer, clock.until(wait.deadline)) {
                    Ok(count) => node.received(clock.now(), station, &buffer[..count]),
                    Err(_) => node.disconnected(clock.now(), station),
                }
            }
            (Step::Wait(wait), _) => std::thread::sleep(clock.until(wait.deadline)),
            (Step::Store(request), _) => files.store(&mut node, request)?,
            (Step::Other(Action::Report(report)), _) => eprintln!("{report}"),
            (Step::Finished, _) => break,
            _ => {}
        }
    }
    println!("{} left for the next run", outbox.waiting()?);
    Ok(())
}

fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut attempt = Err(ErrorKind::NotFound.into());
    for address in (host, port).to_socket_addrs()? {
        attempt = attempt.or_else(|_| TcpStream::connect_timeout(&address, CONNECT));
    }
    let stream = attempt?;
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(Duration::from_secs(30)))?;
    Ok(stream)
}

/// Returns 0 after the timeout, and an error at the end of the stream.
fn read(stream: &mut TcpStream, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
    use ErrorKind::{Interrupted, TimedOut, WouldBlock};
    stream.set_read_timeout(Some(timeout.max(Duration::from_millis(1))))?;
    match stream.read(buffer) {
        Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
        Err(error) if matches!(error.kind(), WouldBlock | TimedOut | Interrupted) => Ok(0),
        result => result,
    }
}
