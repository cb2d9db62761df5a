//! An async subscriber without tokio. It uses smol's reactor and runs on any executor.
//!
//! Start `tidings station`, and then:
//!
//! `cargo run -p tidings-common --features files --example async_loop -- 7400 'demo/**'`
//!
//! With an invitation or a `node.toml` as a third argument, it joins a private realm. With
//! `--history` as the last one, it begins with the oldest fact of a kept realm.

mod print;

use std::error::Error;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};

use async_io::{Async, Timer};
use futures_lite::{FutureExt, future};
use tidings::{Sources, Start, Subscribe};
use tidings_common::endpoint::{self, Step, dial_failure};
use tidings_common::{Clock, files::NodeConfig, timeouts};

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = Vec::from_iter(std::env::args());
    let start = match arguments.pop_if(|last| last.as_str() == "--history") {
        Some(_) => Start::Oldest,
        None => Start::Now,
    };
    let [_, port, filter, file @ ..] = &arguments[..] else {
        return Err("usage: async_loop PORT FILTER [NODE_TOML] [--history]".into());
    };
    let config = file.first().map(NodeConfig::load).transpose()?;
    let mut config = config.unwrap_or_default();
    // Dial the first TLS address, or else PORT on this host.
    config.stations.retain(|it| it.starts_with("tls://"));
    config.stations.push(format!("tcp://127.0.0.1:{port}"));
    config.stations.truncate(1);
    async_io::block_on(subscribe(config, filter, start))
}

async fn subscribe(config: NodeConfig, filter: &str, start: Start) -> Result<(), Box<dyn Error>> {
    let sources = match config.group {
        Some(_) => Sources::Invited,
        None => Sources::Open,
    };
    let clock = Clock::start();
    let (mut node, mut files) = endpoint::open(config, clock.now())?;
    let request = Subscribe::new(node.realm_of(filter)?, filter, sources);
    node.read_with(clock.now(), request.history(start))?;

    let mut socket = None;
    let mut buffer = [0; 16_384];
    loop {
        match (node.poll(clock.now()), &socket) {
            (Step::Dial(station, host, port), _) => match connect(host, port).await {
                Ok(stream) => {
                    socket = Some(stream);
                    node.connected(clock.now(), station)?;
                }
                Err(error) => node.failed(clock.now(), station, dial_failure(&error)),
            },
            (Step::Write(station, bytes), Some(stream)) => match stream.get_ref().write(bytes) {
                Ok(count) => node.wrote(clock.now(), station, count),
                Err(error) if would_block(&error) => node.wrote(clock.now(), station, 0),
                Err(_) => node.disconnected(clock.now(), station),
            },
            (Step::Close(_), _) => socket = None,
            (Step::Wait(wait), Some(stream)) => {
                let timer = Timer::after(clock.until(wait.deadline));
                let readable = when(!wait.may_read.is_empty(), stream.readable());
                let writable = when(!wait.wants_write.is_empty(), stream.writable());
                readable.or(writable).or(after(timer, Ok(()))).await?;
                if let [station] = *wait.may_read {
                    match stream.get_ref().read(&mut buffer) {
                        Ok(count @ 1..) => node.received(clock.now(), station, &buffer[..count]),
                        Err(error) if would_block(&error) => {}
                        _ => node.disconnected(clock.now(), station),
                    }
                }
            }
            (Step::Wait(wait), None) => _ = Timer::after(clock.until(wait.deadline)).await,
            (Step::Store(request), _) => files.store(&mut node, request)?,
            (Step::Finished, _) => return Ok(()),
            (Step::Item(_, item), _) => print::item(item),
            (Step::Other(action), _) => print::report(action),
            _ => {}
        }
    }
}

async fn connect(host: &str, port: u16) -> io::Result<Async<TcpStream>> {
    let mut attempt = Err(ErrorKind::NotFound.into());
    // The lookup of a name blocks. If other tasks share the thread, use an async resolver.
    for address in (host, port).to_socket_addrs()? {
        let timeout = after(
            Timer::after(timeouts::CONNECT),
            Err(ErrorKind::TimedOut.into()),
        );
        attempt = Async::<TcpStream>::connect(address).or(timeout).await;
        if attempt.is_ok() {
            break;
        }
    }
    let stream = attempt?;
    stream.get_ref().set_nodelay(true)?;
    Ok(stream)
}

fn would_block(error: &io::Error) -> bool {
    error.kind() == ErrorKind::WouldBlock
}

async fn when<T>(enabled: bool, work: impl Future<Output = T>) -> T {
    match enabled {
        true => work.await,
        false => future::pending().await,
    }
}

async fn after<T>(timer: Timer, value: T) -> T {
    timer.await;
    value
}
