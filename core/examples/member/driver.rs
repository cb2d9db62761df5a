use tidings::endpoint::{Endpoint, Step};
use tidings::{Action, Item, Sources};

use crate::system::{Result, Socket, now, store};

pub(crate) fn run(mut node: Endpoint, mut socket: Socket) -> Result<()> {
    node.read(now(), "demo/acme/**", Sources::Invited)?;
    node.submit(now(), "demo/acme/hello", "signed and sealed")?;
    loop {
        match node.poll(now()) {
            Step::Dial(station, host, port) => match socket.connect(host, port) {
                Ok(()) => node.connected(now(), station)?,
                Err(_) => node.failed(now(), station, "unreachable"),
            },
            Step::Write(station, bytes) => match socket.write(bytes) {
                Ok(count) => node.wrote(now(), station, count),
                Err(_) => node.disconnected(now(), station),
            },
            Step::Wait(wait) => match socket.read(wait) {
                Some((station, Ok(bytes))) => node.received(now(), station, bytes),
                Some((station, Err(_))) => node.disconnected(now(), station),
                None => {}
            },
            Step::Close(_) => socket.close(),
            Step::Store(request) => store(&mut node, request)?,
            Step::Finished => return Ok(()),
            Step::Item(_, Item::Fact(fact)) => println!("{:?}", fact.decode::<&str>()),
            Step::Item(_, notice) => println!("{notice:?}"),
            Step::Settled(_, Err(error)) => return Err(error.into()),
            Step::Other(Action::Report(report)) => eprintln!("{report}"),
            _ => {} // The other steps only inform.
        }
    }
}
