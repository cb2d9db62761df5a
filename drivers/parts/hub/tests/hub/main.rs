//! The hub's integration tests. None of them uses an async runtime.

mod acks;
mod backlog;
mod config;
mod delivery;
mod ledger;
mod registry;
mod scripts;
mod waiting;

use std::time::Duration;

use tidings_hub::{Event, Hub, Message, Mode, Subscription, Topic, TopicOptions};

const TIMEOUT: Duration = Duration::from_secs(30);

fn topic(mode: Mode, capacity: usize, change: impl FnOnce(&mut TopicOptions)) -> Topic<u64> {
    let mut options = TopicOptions::new(mode).capacity(capacity);
    change(&mut options);
    Hub::new().create("test", options).unwrap()
}

fn fill(topic: &Topic<u64>, payloads: impl IntoIterator<Item = u64>) {
    for payload in payloads {
        topic.try_publish(payload).unwrap();
    }
}

fn message(subscription: &mut Subscription<u64>) -> Message<u64> {
    match subscription.blocking_recv(TIMEOUT) {
        Ok(Event::Message(message)) => message,
        other => panic!("expected a message, got {other:?}"),
    }
}

/// Describes the ready events and the error that follows them.
fn drain(subscription: &mut Subscription<u64>) -> String {
    let mut text = String::new();
    loop {
        text += &match subscription.try_recv() {
            Ok(Event::Message(message)) => format!("{} ", message.payload),
            Ok(Event::Lagged { first, missed }) => format!("lag({missed} from {first}) "),
            Ok(_) => "notice ".into(),
            Err(error) => return format!("{text}{error:?}"),
        };
    }
}
