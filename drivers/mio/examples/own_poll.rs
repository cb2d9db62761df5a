//! A node in an application's own event loop, beside another source of events.
//!
//! Run `cargo run -p tidings-mio --example own_poll`. It publishes each line of standard input and
//! prints the facts that it receives.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use mio::{Events, Poll, Token, Waker};
use tidings::{Action, Client, Item, Publish, Ready, RealmId, Sources, Subscribe};
use tidings_mio::{NodeSettings, PollDriver, StationServer, StationSettings, generate_key};

type Error = Box<dyn std::error::Error>;

/// The application's own event, which announces standard input.
const LINES: Token = Token(0);
/// The first token for the node's sockets.
const NODE: Token = Token(1);
const TOPIC: &str = "example/lines";

fn main() -> Result<(), Error> {
    let listening = StationSettings::new(generate_key()?).listen("127.0.0.1:0")?;
    let station = StationServer::start(listening)?;
    let realm = RealmId::of_name("example");

    let mut poll = Poll::new()?;
    let waker = Arc::new(Waker::new(poll.registry(), LINES)?);
    let dialling = NodeSettings::new(generate_key()?).station(&station.address())?;
    let (mut node, _no_epochs) = PollDriver::node(dialling, poll.registry(), NODE)?;
    let request = Subscribe::new(realm, TOPIC, Sources::Open);
    let subscription = node.with(|client, now| client.subscribe(now, request))?;
    let (mut lines, mut has_ended) = (None, false);

    let mut events = Events::with_capacity(64);
    while !node.is_closed() {
        // An application with its own timers would use the earliest deadline here.
        if let Err(error) = poll.poll(&mut events, node.timeout())
            && error.kind() != ErrorKind::Interrupted
        {
            return Err(error.into());
        }
        for event in &events {
            if !node.handle_event(event)
                && let Some(lines) = &lines
            {
                has_ended = publish(lines, &mut node, realm)?;
            }
        }
        while let Some(action) = node.turn() {
            act(&mut node, action)?;
        }
        if has_ended && node.machine().status().unsettled == 0 {
            node.close();
        }
        // Read input only after the station has accepted the subscription.
        let status = node.machine().subscription(subscription);
        if lines.is_none() && status.is_some_and(|status| status.carriers > 0) {
            lines = Some(typed(Arc::clone(&waker)));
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

/// Publishes the lines that have arrived. Returns `true` at their end.
fn publish(
    lines: &Receiver<String>,
    node: &mut PollDriver<Client>,
    realm: RealmId,
) -> Result<bool, Error> {
    loop {
        let request = match lines.try_recv() {
            Ok(line) => Publish::new(realm, TOPIC, &line)?,
            Err(error) => return Ok(error == TryRecvError::Disconnected),
        };
        match node.with(|client, now| client.publish(now, request)) {
            Ok(ticket) => println!("{ticket}: sent"),
            Err(refused) => println!("not published: {refused}"),
        }
    }
}

/// Reads standard input on a thread, which wakes the loop after each line and at the end.
fn typed(waker: Arc<Waker>) -> Receiver<String> {
    let (sender, lines) = sync_channel(64);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            if sender.send(line).is_err() || waker.wake().is_err() {
                break;
            }
        }
        drop(sender);
        waker.wake()
    });
    lines
}
