//! A device on embassy joins a realm of `tidings up`, and publishes the readings of a sensor.

#![no_std]

use embassy_futures::select::{Either, select};
use embassy_net::tcp::{State, TcpSocket};
use embassy_net::{IpEndpoint, Stack};
use embassy_sync::channel::DynamicReceiver;
use embassy_time::{Instant, Timer};
use embedded_io_async::{ErrorKind, Read, Write};
use tidings::embedded::{Event, Node, Refusal};
use tidings::tls::embedded::Dialler;
use tidings::{NodeId, Now, RealmId, WallMs};
use tidings_embedded::{Clock, Driver, Transport};

/// `station` and `address` are those of the invitation. `dialler` and `node` have the invited key.
/// Each reading is a CBOR value.
pub async fn run(
    stack: Stack<'_>,
    (station, address): (NodeId, IpEndpoint),
    (dialler, mut node): (Dialler, Node<'_>),
    readings: DynamicReceiver<'_, [u8; 2]>,
    handle_event: fn(Event<'_>),
    store_epoch: fn(u64),
    log: fn(&dyn core::error::Error),
) -> ! {
    let (mut received, mut to_send, mut input) = ([0; 1024], [0; 1024], [0; 256]);
    let socket = Socket(TcpSocket::new(stack, &mut received, &mut to_send), address);
    let mut driver = Driver::tls(socket, Uptime, &mut input, dialler, station);
    let (realm, mut reading) = (RealmId::of_name("demo"), None);
    loop {
        let turn = driver.turn(&mut node, handle_event);
        let first = match reading {
            None => select(turn, readings.receive()).await,
            Some(_) => Either::First(turn.await),
        };
        match first {
            Either::First(result) => result.unwrap_or_else(|fault| log(&fault)),
            Either::Second(next) => reading = Some(next),
        }
        while let Some(payload) = reading {
            match node.publish(Uptime.now(), realm, "demo/sensors/hall", &payload) {
                Ok(_ticket) => reading = None,
                Err(Refusal::NoStation | Refusal::WouldBlock) => break,
                Err(Refusal::EpochNotKept(epoch)) => {
                    store_epoch(epoch);
                    node.epochs_kept(epoch);
                }
                Err(refusal) => {
                    log(&refusal);
                    reading = None;
                }
            }
        }
    }
}

struct Socket<'a>(TcpSocket<'a>, IpEndpoint);

impl Transport for Socket<'_> {
    async fn connect(&mut self) -> Result<(), ErrorKind> {
        if self.0.state() == State::Closed {
            return self
                .0
                .connect(self.1)
                .await
                .or(Err(ErrorKind::NotConnected));
        }
        // The attempt of a dropped call goes on in the socket.
        self.0.wait_write_ready().await;
        Ok(())
    }

    fn split(&mut self) -> (impl Read, impl Write) {
        self.0.split()
    }

    fn close(&mut self) {
        self.0.abort();
    }
}

struct Uptime;

impl Clock for Uptime {
    fn now(&self) -> Now {
        let mono = tidings::Instant::from_micros(Instant::now().as_micros());
        Now::new(mono, WallMs::new(0))
    }

    async fn sleep_until(&self, deadline: tidings::Instant) {
        Timer::at(Instant::from_micros(deadline.as_micros())).await;
    }
}
