//! A node in an application's own event loop, beside another socket.
//!
//! Run `cargo run -p tidings-mio --example own_poll`. It publishes each line of standard input and
//! prints the facts that it receives.

use std::io::{BufRead, ErrorKind, Read};
use std::os::unix::net::UnixStream as Pair;

use mio::net::UnixStream;
use mio::{Events, Interest, Poll, Token};
use tidings::{Action, Client, Item, Publish, Ready, RealmId, Sources, Subscribe};
use tidings_mio::{NodeSettings, PollDriver, StationServer, StationSettings, generate_key};

type Error = Box<dyn std::error::Error>;

/// The application's own socket, which carries standard input.
const LINES: Token = Token(0);
/// The first token for the node's sockets.
const NODE: Token = Token(1);
const TOPIC: &str = "example/lines";

fn main() -> Result<(), Error> {
    let listening = StationSettings::new(generate_key()?).listen("127.0.0.1:0")?;
    let station = StationServer::start(listening)?;
    let realm = RealmId::of_name("example");

    let mut poll = Poll::new()?;
    let mut lines = typed()?;
    let dialling = NodeSettings::new(generate_key()?).station(&station.address())?;
    let dialling = dialling.resend_for(std::time::Duration::from_secs(300));
    let (mut node, _no_epochs) = PollDriver::node(dialling, poll.registry(), NODE)?;
    let request = Subscribe::new(realm, TOPIC, Sources::Open);
    let subscription = node.with(|client, now| client.subscribe(now, request))?;
    let mut accepted = false;

    let mut events = Events::with_capacity(64);
    while !node.is_closed() {
        // An application with its own timers would use the earliest deadline here.
        if let Err(error) = poll.poll(&mut events, node.timeout())
            && error.kind() != ErrorKind::Interrupted
        {
            return Err(error.into());
        }
        for event in &events {
            if !node.handle_event(event) && read(&mut lines, &mut node, realm)? {
                node.close();
            }
        }
        while let Some(action) = node.turn() {
            act(&mut node, action)?;
        }
        // Read input only after the station has accepted the subscription.
        let status = node.machine().subscription(subscription);
        if !accepted && status.is_some_and(|status| status.carriers > 0) {
            accepted = true;
            poll.registry()
                .register(&mut lines, LINES, Interest::READABLE)?;
        }
    }
    station.close();
    Ok(())
}

/// Handles an action from the node.
fn act(node: &mut PollDriver<Client>, action: Action) -> Result<(), Error> {
    match action {
        Action::Ready(Ready::Subscription(stream)) => {
            while let Some(item) = node.with(|client, _| client.poll_item(stream)) {
                match item {
                    Item::Fact(fact) => println!("received {:?}", fact.decode::<String>()?),
                    notice => println!("{notice:?}"),
                }
            }
        }
        Action::Settle { ticket, outcome } => println!("{ticket}: {outcome:?}"),
        _ => {}
    }
    Ok(())
}

/// Publishes the available input. Returns `true` at its end.
fn read(
    lines: &mut UnixStream,
    node: &mut PollDriver<Client>,
    realm: RealmId,
) -> Result<bool, Error> {
    let mut bytes = [0; 4096];
    loop {
        let count = match lines.read(&mut bytes) {
            Ok(0) => return Ok(true),
            Ok(count) => count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        for line in String::from_utf8_lossy(&bytes[..count]).lines() {
            let request = Publish::new(realm, TOPIC, line)?;
            match node.with(|client, now| client.publish(now, request)) {
                Ok(ticket) => println!("{ticket}: sent"),
                Err(refused) => println!("not published: {refused}"),
            }
        }
    }
}

/// A socket on which lines arrive as they are typed.
fn typed() -> Result<UnixStream, Error> {
    let (near, mut far) = Pair::pair()?;
    near.set_nonblocking(true)?;
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            if std::io::Write::write_all(&mut far, (line + "\n").as_bytes()).is_err() {
                return;
            }
        }
    });
    Ok(UnixStream::from_std(near))
}
