//! Creating and removing topics, and a backend from outside the crate.

use std::collections::VecDeque;

use tidings_hub::CreateErrorKind as Kind;
use tidings_hub::{
    AckMode, Backend, Capabilities, Entry, Error, Hub, Mode, OnLag, Store, TopicOptions,
};

use crate::{drain, fill, topic};

#[test]
fn a_batch_is_created_completely_or_not_at_all() {
    let hub = Hub::<u64>::new();
    let sized = |name, capacity| (name, TopicOptions::default().capacity(capacity));
    let created = hub.create_all(&[sized("b", 1), sized("a", 2)]).unwrap();
    assert_eq!(created[1].options().balanced_capacity, 2);
    for (name, capacity, kind) in [
        ("a", 1, Kind::AlreadyExists),
        ("c", 1, Kind::AlreadyExists),
        (" ", 1, Kind::BlankName),
        ("d", 0, Kind::Zero("balanced_capacity")),
    ] {
        let error = hub
            .create_all(&[sized("c", 1), sized(name, capacity)])
            .unwrap_err();
        assert_eq!((error.topic.as_str(), error.kind), (name, kind));
        assert_eq!(hub.names(), ["a", "b"]);
    }
}

#[test]
fn a_removed_topic_drains_and_shares_nothing_with_its_successor() {
    let hub = Hub::new();
    let create = || hub.create("t", TopicOptions::default());
    let mut worker = create().unwrap().join("g").unwrap();
    fill(&hub.get("t").unwrap(), [5]);
    assert!(hub.remove("t") && !hub.remove("t"));
    let successor = create().unwrap();
    assert_eq!(successor.try_publish(6), Ok(1));
    assert_eq!(drain(&mut worker), "5 Closed");
    hub.close();
    assert!(successor.status().closed && hub.get("t").is_none());
    create().unwrap().close();
    assert_eq!(create().unwrap_err().kind, Kind::AlreadyExists);
}

#[test]
fn a_topic_refuses_subscribers_of_another_mode() {
    let [balanced, broadcast] =
        [Mode::Balanced, Mode::Broadcast].map(|mode| topic(mode, 1, |_| ()));
    assert_eq!(
        balanced.subscribe().err(),
        Some(Error::BroadcastNotSupported)
    );
    assert_eq!(broadcast.join("g").err(), Some(Error::BalancedNotSupported));
    assert_eq!(balanced.join("\t").err(), Some(Error::BlankGroup));
}

/// Multiplies payloads by ten, which shows that they passed through the store.
#[derive(Default)]
struct Tenfold(VecDeque<Entry<u64>>);

impl Backend<u64> for Tenfold {
    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::ALL;
        capabilities.modes = &[Mode::Mixed];
        capabilities.on_lag = &[OnLag::DropOldest];
        capabilities.quorum_acks = false;
        capabilities
    }

    fn open(&self, _: &str, _: Option<&str>, _: usize) -> Box<dyn Store<u64>> {
        Box::<Self>::default()
    }
}

impl Store<u64> for Tenfold {
    fn push(&mut self, mut entry: Entry<u64>) {
        entry.payload *= 10;
        self.0.push_back(entry);
    }

    fn pop(&mut self) -> Option<Entry<u64>> {
        self.0.pop_front()
    }

    fn get(&self, index: usize) -> Option<Entry<u64>> {
        self.0.get(index).cloned()
    }
}

#[test]
fn a_custom_backend_is_checked_and_used() {
    let hub = Hub::new();
    let create = |change: fn(&mut TopicOptions)| {
        let mut options = TopicOptions::default().capacity(2);
        options.backend = "tenfold".into();
        change(&mut options);
        hub.create("t", options)
    };
    let refusal = |change| create(change).unwrap_err().kind;
    assert_eq!(refusal(|_| ()), Kind::UnsupportedBackend("tenfold".into()));
    hub.register_backend("tenfold", Tenfold::default());
    assert_eq!(
        refusal(|options| options.mode = Mode::Balanced),
        Kind::UnsupportedMode(Mode::Balanced)
    );
    assert_eq!(
        refusal(|options| options.on_lag = OnLag::Disconnect),
        Kind::UnsupportedPolicy("on_lag")
    );
    assert_eq!(
        refusal(|options| options.ack_mode = AckMode::All),
        Kind::UnsupportedPolicy("ack_mode")
    );

    let topic = create(|_| ()).unwrap();
    let mut reader = topic.subscribe().unwrap();
    fill(&topic, [1]);
    let mut worker = topic.join("g").unwrap();
    fill(&topic, [2, 3]);
    assert_eq!(drain(&mut reader), "lag(1 from 1) 20 30 Empty");
    assert_eq!(drain(&mut worker), "20 30 Empty");
}
