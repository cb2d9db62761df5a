//! The well-behaved node beside the hostile ones: a client with the default configuration, which
//! reads its own facts in a realm of its own.

use tidings::pump::LinkIo;
use tidings::station_endpoint::ConnectionId;
use tidings::{
    Action, Client, Item, Now, Publish, RealmId, Sources, Subscribe, SubscriptionId, Turn,
};
use tidings_fuzz::input::deployment::{connect, default_client};

use crate::socket::Socket;

const TOPIC: &str = "own/facts";

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) id: ConnectionId,
    pub(crate) client: Client,
    io: LinkIo,
    reader: SubscriptionId,
    published: u64,
    received: u64,
}

fn realm() -> RealmId {
    RealmId::of_name("member")
}

impl Member {
    pub(crate) fn new(id: ConnectionId, key: u8, now: Now) -> Self {
        let mut client = default_client(key, now);
        let io = LinkIo::new(connect(&mut client, now));
        let reader = client.subscribe(now, Subscribe::new(realm(), TOPIC, Sources::Open));
        Self {
            id,
            client,
            io,
            reader: reader.expect("a valid filter"),
            published: 0,
            received: 0,
        }
    }

    pub(crate) fn is_subscribed(&self) -> bool {
        let status = self.client.subscription(self.reader);
        status.is_some_and(|status| status.carriers > 0)
    }

    pub(crate) fn publish(&mut self, now: Now) {
        let request = Publish::new(realm(), TOPIC, &self.published).expect("a number");
        let ticket = self.client.publish(now, request);
        ticket.expect("the member has a link");
        self.published += 1;
    }

    pub(crate) fn has_everything(&self) -> bool {
        self.received == self.published
    }

    /// Reads what the station has written, runs the timers, and queues the client's output.
    pub(crate) fn serve(&mut self, now: Now, socket: &mut Socket, may_close: bool) {
        self.io.input().extend(socket.incoming.drain(..));
        let intake = self.io.handle_read(&mut self.client, now);
        assert!(intake.is_ok() || may_close, "the member reads {intake:?}");
        while self.client.handle_timeout(now) == Turn::More {}
        while let Some(action) = self.client.poll_action() {
            let closes = matches!(action, Action::Close { .. });
            assert!(!closes || may_close, "the member gives up: {action:?}");
        }
        while let Some(item) = self.client.poll_item(self.reader) {
            if let Item::Fact(fact) = item {
                assert_eq!(fact.decode().ok(), Some(self.received));
                self.received += 1;
            }
        }
        while self.io.fill(&mut self.client) {
            let mut chunk = [&[][..]];
            self.io.chunks(&mut chunk);
            socket.queue(chunk[0]);
            let count = chunk[0].len();
            self.io.wrote(&mut self.client, now, count);
        }
    }
}
