//! A blocking driver for one station. It publishes a greeting and prints the facts of a topic.
//! With a position file it resumes, and with a `node.toml` it reads the members of a private realm.

mod print;

use std::io::{ErrorKind::TimedOut, ErrorKind::WouldBlock, Read, Write};
use std::net::{SocketAddr, TcpStream};
use tidings::pump::{Pump, Step};
use tidings::{Action, Binding, Duration, Publish, RealmId, Sources, Subscribe};
use tidings_common::{CheckpointFile, files::NodeConfig, timeouts::CONNECT};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, port, topic, paths @ ..] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: own_loop PORT TOPIC [POSITIONS [NODE_TOML]]".into());
    };
    let address = SocketAddr::from(([127, 0, 0, 1], port.parse()?));
    let (name, _) = topic.split_once('/').ok_or("write the topic as REALM/…")?;
    let (realm, greeting) = (RealmId::of_name(name), format!("{name}/hello"));
    let node = paths.get(1).map(NodeConfig::load).transpose()?;
    let mut node = node.unwrap_or_default();
    node.stations = vec![format!("tcp://{address}")];
    let (mut client, clock) = node.client()?;
    let sources = node.group.map_or(Sources::Open, |_| Sources::Invited);
    let open = |path| CheckpointFile::open(path, realm, topic);
    let mut file = paths.first().map(open).transpose()?;
    let request = Subscribe::new(realm, topic, sources).reading();
    let request = file.iter().try_fold(request, |it, file| file.resume(it))?;
    let id = client.subscribe(clock.now(), request)?;
    client.publish(clock.now(), Publish::new(realm, greeting, "hello")?)?;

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
                if let Some(file) = &mut file {
                    file.save(&pump.client_mut().checkpoint(id)?)?;
                }
                match stream.read(&mut buffer) {
                    Ok(count @ 1..) => pump.received(clock.now(), station, &buffer[..count]),
                    Err(error) if matches!(error.kind(), WouldBlock | TimedOut) => {}
                    _ => pump.disconnected(clock.now(), station),
                }
            }
            (Step::Wait(wait), _) => std::thread::sleep(clock.until(wait.deadline)),
            (Step::Other(Action::Settle { outcome, .. }), _) => _ = outcome.accepted()?,
            (step, _) => print::step(step),
        }
    }
}
