//! A blocking driver for one station. It publishes a greeting and prints the facts of a topic.

mod print;

use std::io::{ErrorKind::TimedOut, ErrorKind::WouldBlock, Read, Write};
use std::net::{SocketAddr, TcpStream};
use tidings::pump::{Pump, Step};
use tidings::{Binding, Client, ClientConfig, Duration, Publish, RealmId, Sources, Subscribe};
use tidings_common::{Clock, generate_key, generate_seeds, timeouts::CONNECT};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, port, topic] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: own_loop PORT TOPIC".into());
    };
    let address = SocketAddr::from(([127, 0, 0, 1], port.parse()?));
    let realm = RealmId::of_topic(topic).ok_or("the topic must begin with a realm")?;
    let (clock, (seed, entropy)) = (Clock::start(), generate_seeds()?);
    let config = ClientConfig::new(generate_key()?).allow_local(true);
    let config = config.station(None).resend_for(Duration::from_secs(300));
    let mut client = Client::new(config.build()?, seed, entropy, clock.now());
    client.subscribe(clock.now(), Subscribe::new(realm, topic, Sources::Open))?;
    client.publish(clock.now(), Publish::new(realm, topic, "hello")?)?;

    let (mut pump, mut socket, mut buffer) = (Pump::new(client), None, [0; 16_384]);
    loop {
        match (pump.poll(clock.now()), &mut socket) {
            (Step::Dial(station), _) => match TcpStream::connect_timeout(&address, CONNECT) {
                Ok(stream) => {
                    stream.set_nodelay(true)?;
                    socket.insert(stream).set_write_timeout(Some(CONNECT))?;
                    pump.connected(clock.now(), station, Binding::Local)?;
                }
                Err(_) => pump.disconnected(clock.now(), station),
            },
            (Step::Write(station, bytes), Some(stream)) => match stream.write(bytes) {
                Ok(count) => pump.wrote(clock.now(), station, count),
                Err(_) => pump.disconnected(clock.now(), station),
            },
            (Step::Close(_), _) => socket = None,
            (Step::Wait(wait), Some(stream)) if let [station] = *wait.may_read => {
                let timeout = clock.until(wait.deadline).max(Duration::from_millis(1));
                stream.set_read_timeout(Some(timeout))?;
                match stream.read(&mut buffer) {
                    Ok(count @ 1..) => pump.received(clock.now(), station, &buffer[..count]),
                    Err(error) if matches!(error.kind(), WouldBlock | TimedOut) => {}
                    _ => pump.disconnected(clock.now(), station),
                }
            }
            (Step::Wait(wait), _) => std::thread::sleep(clock.until(wait.deadline)),
            (step, _) => print::step(step),
        }
    }
}
