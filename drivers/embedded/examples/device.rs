//! An embedded node on the host, over the sockets of async-io. It prints the facts of a filter as
//! JSON, and publishes each line of standard input. Like many devices, it has no wall clock.
//!
//! Usage: device ADDRESS FILTER TOPIC [KEY_FILE]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;

use async_io::{Async, Timer};
use embassy_futures::select::{Either, select};
use embedded_io_async::{ErrorKind, ErrorType, Read, Write};
use serde_json::json;
use tidings::embedded::LaneItem;
use tidings::embedded::{Config, Event, Node, Notice, Refusal, Sources, Storage};
use tidings::tls::NodeKey;
use tidings::tls::embedded::Dialler;
use tidings::wire::cbor::{Reader, Writer};
use tidings::{Duration, Instant, Now, RealmId, WallMs};
use tidings_common::{StationAddress, files::load_key, generate_key, generate_seeds};
use tidings_embedded::{Channel, Clock, Driver, Transport};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result {
    let [_, address, filter, topic, key @ ..] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: device ADDRESS FILTER TOPIC [KEY_FILE]".into());
    };
    let station = StationAddress::parse(address)?;
    let socket = Socket {
        to: *station.sockets.first().ok_or("name an IP address")?,
        connecting: None,
        stream: None,
    };
    let key = NodeKey::new(match key {
        [file, ..] => load_key(file)?,
        [] => generate_key()?,
    });
    let clock = Uptime(tidings_common::Clock::start());
    let realm = RealmId::of_topic(topic).ok_or("write the topic as REALM/…")?;

    let (mut storage, mut unsettled) = (Storage::<768, 4, 2>::new(), [0; 2048]);
    let config = Config::new(&key).allow_local(!station.secure).history(true);
    let config = station.pin.into_iter().fold(config, Config::station);
    let mut node = Node::new(config, &mut storage, generate_seeds()?.1);
    node.resend_for(Duration::from_secs(300), &mut unsettled);
    node.subscribe(clock.now(), realm, filter, Sources::Open)?;

    let (input, to) = (&mut [0; 256], (realm, topic.as_str()));
    match station.pin.filter(|_| station.secure) {
        Some(id) => {
            let driver = Driver::tls(socket, clock, input, Dialler::new(&key)?, id);
            async_io::block_on(run(driver, clock, node, to))
        }
        None => async_io::block_on(run(Driver::local(socket, clock, input), clock, node, to)),
    }
}

async fn run(
    mut driver: Driver<'_, Socket, Uptime, impl Channel>,
    clock: Uptime,
    mut node: Node<'_>,
    (realm, topic): (RealmId, &str),
) -> Result {
    let (sender, lines) = mpsc::sync_channel(1);
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .try_for_each(|line| sender.send(line))
    });
    let mut reading = None;
    loop {
        // The timer stands for a sensor. It drops the turn wherever that waits.
        let sensor = Timer::after(Duration::from_millis(10));
        if let Either::First(Err(fault)) = select(driver.turn(&mut node, print), sensor).await {
            eprintln!("{fault}");
        }
        if reading.is_none() {
            reading = lines.try_recv().ok().transpose()?;
        }
        if let Some(text) = &reading {
            let mut payload = Vec::new();
            Writer::new(&mut payload).text(text);
            match node.publish(clock.now(), realm, topic, &payload) {
                Ok(_ticket) => reading = None,
                Err(Refusal::NoStation | Refusal::WouldBlock) => {}
                Err(refusal) => return Err(refusal.into()),
            }
        }
    }
}

fn print(event: Event<'_>) {
    let line = match event {
        Event::Fact(_, fact) => {
            let payload = Reader::new(fact.payload).text();
            json!({"topic": fact.topic, "seq": fact.seq, "late": fact.late, "payload": payload})
        }
        Event::Notice(
            _,
            Notice::Sequence {
                item: LaneItem::Skipped { first, last, .. },
                ..
            },
        ) => {
            json!({"notice": "skipped", "first": first, "last": last})
        }
        Event::Notice(_, notice) => json!({"notice": notice.code().text()}),
        other => return eprintln!("{other:?}"),
    };
    println!("{line}");
}

#[derive(Clone, Copy)]
struct Uptime(tidings_common::Clock);

impl Clock for Uptime {
    fn now(&self) -> Now {
        Now::new(self.0.now().mono, WallMs::new(0))
    }

    async fn sleep_until(&self, deadline: Instant) {
        Timer::after(self.0.until(deadline)).await;
    }
}

struct Socket {
    to: SocketAddr,
    /// The attempt outlives a dropped `connect`.
    connecting: Option<futures_lite::future::BoxedLocal<std::io::Result<Async<TcpStream>>>>,
    stream: Option<Async<TcpStream>>,
}

impl Transport for Socket {
    async fn connect(&mut self) -> std::result::Result<(), ErrorKind> {
        let start = || Box::pin(Async::<TcpStream>::connect(self.to)) as _;
        let stream = self.connecting.get_or_insert_with(start).await;
        let stream = self.stream.insert(stream.map_err(kind)?);
        stream.get_ref().set_nodelay(true).map_err(kind)
    }

    fn split(&mut self) -> (impl Read, impl Write) {
        let stream = self.stream.as_ref().expect("the driver has connected");
        (Half(stream), Half(stream))
    }

    fn close(&mut self) {
        (self.connecting, self.stream) = (None, None);
    }
}

fn kind(error: std::io::Error) -> ErrorKind {
    embedded_io_async::Error::kind(&error)
}

struct Half<'a>(&'a Async<TcpStream>);

impl ErrorType for Half<'_> {
    type Error = std::io::Error;
}

impl Read for Half<'_> {
    async fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.0.read_with(|mut stream| stream.read(buffer)).await
    }
}

impl Write for Half<'_> {
    async fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.write_with(|mut stream| stream.write(bytes)).await
    }

    async fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
