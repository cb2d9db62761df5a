//! A blocking driver for one station. It publishes a greeting and prints the facts of a topic.
//! With a position file it resumes. With an invitation or a `node.toml`, it joins a private realm.

mod print;

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};

use tidings::{Duration, Sources, Subscribe};
use tidings_common::endpoint::{self, Step, dial_failure};
use tidings_common::{Clock, files::NodeConfig, timeouts::CONNECT};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, port, topic, paths @ ..] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: own_loop PORT TOPIC [POSITIONS [NODE_TOML]]".into());
    };
    let config = paths.get(1).map(NodeConfig::load).transpose()?;
    let mut config = config.unwrap_or_default();
    // Dial the first TLS address, or else PORT on this host.
    config.stations.retain(|it| it.starts_with("tls://"));
    config.stations.push(format!("tcp://127.0.0.1:{port}"));
    config.stations.truncate(1);
    let (realm, _) = topic.split_once('/').ok_or("write the topic as REALM/…")?;
    let (greeting, sources) = match &config.group {
        Some(group) => (format!("{group}/hello"), Sources::Invited),
        None => (format!("{realm}/hello"), Sources::Open),
    };

    let clock = Clock::start();
    let (mut node, mut files) = endpoint::open(config, clock.now())?;
    let request = Subscribe::new(node.realm_of(topic)?, topic, sources);
    let positions = paths.first();
    let reader = match positions {
        Some(file) => files.resume(&mut node, clock.now(), request, file)?,
        None => node.read_with(clock.now(), request)?,
    };
    node.submit(clock.now(), &greeting, "hello")?;

    let mut socket = None;
    let mut buffer = [0; 16_384];
    loop {
        match (node.poll(clock.now()), &mut socket) {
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
            (Step::Finished, _) => return Ok(()),
            (Step::Item(_, item), _) => {
                print::item(item);
                if positions.is_some() {
                    node.commit(reader)?;
                }
            }
            (Step::Settled(_, Err(error)), _) => return Err(error.into()),
            (Step::Other(action), _) => print::report(action),
            _ => {}
        }
    }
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
