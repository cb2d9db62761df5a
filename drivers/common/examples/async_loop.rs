//! An async subscriber without tokio. It uses smol's reactor and runs on any executor.
//!
//! Start `tidings station`, and then:
//!
//! `cargo run -p tidings-common --example async_loop -- 7400 'demo/**'`

mod print;

use std::error::Error;
use std::io::{self, ErrorKind::TimedOut, Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use async_io::{Async, Timer};
use futures_lite::{FutureExt, future};
use tidings::pump::{Pump, Step};
use tidings::{Binding, Client, ClientConfig, RealmId, Sources, Subscribe};
use tidings_common::{Clock, generate_key, generate_seeds, timeouts, would_block};

fn main() -> Result<(), Box<dyn Error>> {
    let [_, port, filter] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: async_loop PORT FILTER".into());
    };
    async_io::block_on(subscribe(port.parse()?, filter))
}

async fn subscribe(port: u16, filter: &str) -> Result<(), Box<dyn Error>> {
    let (clock, (seed, entropy)) = (Clock::start(), generate_seeds()?);
    let config = ClientConfig::new(generate_key()?).allow_local(true);
    let mut client = Client::new(config.station(None).build()?, seed, entropy, clock.now());
    let realm = RealmId::of_topic(filter).ok_or("the filter must begin with a realm")?;
    client.subscribe(clock.now(), Subscribe::new(realm, filter, Sources::Open))?;

    let (mut pump, mut socket, mut buffer) = (Pump::new(client), None, [0; 16_384]);
    loop {
        match (pump.poll(clock.now()), &socket) {
            (Step::Dial(station), _) => match connect(port).await {
                Ok(stream) => {
                    socket = Some(stream);
                    pump.connected(clock.now(), station, Binding::Local)?;
                }
                Err(_) => pump.disconnected(clock.now(), station),
            },
            (Step::Write(station, bytes), Some(stream)) => match stream.get_ref().write(bytes) {
                Ok(count) => pump.wrote(clock.now(), station, count),
                Err(error) if would_block(&error) => pump.wrote(clock.now(), station, 0),
                Err(_) => pump.disconnected(clock.now(), station),
            },
            (Step::Close(_), _) => socket = None,
            (Step::Wait(wait), Some(stream)) => {
                let timer = Timer::after(clock.until(wait.deadline));
                let readable = when(!wait.may_read.is_empty(), stream.readable());
                let writable = when(!wait.wants_write.is_empty(), stream.writable());
                readable.or(writable).or(after(timer, Ok(()))).await?;
                if let [station] = *wait.may_read {
                    match stream.get_ref().read(&mut buffer) {
                        Ok(count @ 1..) => pump.received(clock.now(), station, &buffer[..count]),
                        Err(error) if would_block(&error) => {}
                        _ => pump.disconnected(clock.now(), station),
                    }
                }
            }
            (Step::Wait(wait), None) => _ = Timer::after(clock.until(wait.deadline)).await,
            (step, _) => print::step(step),
        }
    }
}

async fn connect(port: u16) -> io::Result<Async<TcpStream>> {
    let timeout = after(Timer::after(timeouts::CONNECT), Err(TimedOut.into()));
    let connect = Async::<TcpStream>::connect((Ipv4Addr::LOCALHOST, port));
    let stream = connect.or(timeout).await?;
    stream.get_ref().set_nodelay(true)?;
    Ok(stream)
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
