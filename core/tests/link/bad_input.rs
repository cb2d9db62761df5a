//! Invalid input ends only the sender's link or drops only one object, and is counted by reason.

mod frames;
mod ids;
mod publications;
mod time;

use std::path::PathBuf;

use serde_json::Value as Json;
use tidings::code::CloseReason;
use tidings::pump::Machine;
use tidings::{
    Client, ClientConfig, Intake, LinkError, LinkEvent, Now, Sources, Station, StationConfig,
    StationRef, SubscriptionId,
};

use crate::common::{
    self, Fact, Far, TOPIC, at, closed, counter, items, lagging, realm, signer, words,
};

fn read(name: &str) -> Vec<Json> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("../../vectors/{name}.json"));
    let text = std::fs::read_to_string(path).expect("the family is there");
    let mut file: Json = serde_json::from_str(&text).expect("the family is JSON");
    match file["entries"].take() {
        Json::Array(entries) => entries,
        other => panic!("entries are {other}"),
    }
}

fn text<'a>(entry: &'a Json, key: &str) -> &'a str {
    entry[key]
        .as_str()
        .unwrap_or_else(|| panic!("{key} of {entry}"))
}

fn bytes(entry: &Json) -> Vec<u8> {
    let hex = text(entry, "hex");
    (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex"))
        .collect()
}

/// A client or station with one well-behaved link, which must survive faults on other links.
trait Honest {
    fn machine(&mut self) -> &mut dyn Machine;
    /// Opens another link without starting its handshake.
    fn stranger(&mut self, now: Now) -> Far;
    /// Sends the answers that a newly connected peer owes.
    fn welcome(&mut self, far: &mut Far);
    /// Sends the `progress` that the well-behaved peer owes, if it is a station.
    fn keep_alive(&mut self, _: Now) {}
    /// Asserts that the well-behaved link still delivers.
    fn still_delivers(&mut self, now: Now);
    fn links_failed(&self) -> u64;
}

/// A station with an honest reader and an honest writer.
struct HonestStation {
    station: Station,
    reader: Far,
    writer: Far,
    sent: u64,
}

impl HonestStation {
    fn new(config: StationConfig) -> Self {
        let mut station = common::station(config);
        let mut reader = Far::dial(&mut station, at(0), signer(2));
        let writer = Far::dial(&mut station, at(0), signer(7));
        assert_eq!(
            reader.subscribe(&mut station, at(0), 1, TOPIC),
            Ok(Intake::Open)
        );
        assert_eq!(reader.types(&mut station, at(0)), ["subscribed 1"]);
        Self {
            station,
            reader,
            writer,
            sent: 0,
        }
    }
}

impl Honest for HonestStation {
    fn machine(&mut self) -> &mut dyn Machine {
        &mut self.station
    }

    fn stranger(&mut self, now: Now) -> Far {
        Far::new(&mut self.station, now, signer(66))
    }

    fn welcome(&mut self, _: &mut Far) {}

    fn still_delivers(&mut self, now: Now) {
        self.sent += 1;
        let fact = Fact {
            published_at: now.wall,
            ..Fact::numbered(self.sent)
        };
        let object = fact.sign(&signer(7));
        let taken = self
            .writer
            .publish(&mut self.station, now, self.sent, &object);
        assert_eq!(taken, Ok(Intake::Open));
        let mut expected_reply = self.reader.types(&mut self.station, now);
        expected_reply.retain(|word| word != "progress");
        assert_eq!(expected_reply, [format!("event {}", self.sent)]);
        let answer = self.writer.types(&mut self.station, now);
        assert_eq!(answer, [format!("published {} routed", self.sent)]);
    }

    fn links_failed(&self) -> u64 {
        counter(&self.station.status().counters, "links_failed")
    }
}

/// A client with a well-behaved station and a second one configured.
struct HonestClient {
    client: Client,
    honest: Far,
    stream: SubscriptionId,
    sent: u64,
}

impl HonestClient {
    fn new(config: ClientConfig) -> Self {
        let mut client = common::client(config.station(None).station(None));
        let mut honest = Far::answer(&mut client, at(0), signer(100), StationRef(0));
        let request = lagging(realm(), TOPIC, Sources::Open);
        let stream = client.subscribe(at(0), request).expect("accepted here");
        assert_eq!(honest.types(&mut client, at(0)), ["subscribe 1"]);
        honest.accept(&mut client, at(0), 1);
        Self {
            client,
            honest,
            stream,
            sent: 0,
        }
    }
}

impl Honest for HonestClient {
    fn machine(&mut self) -> &mut dyn Machine {
        &mut self.client
    }

    fn stranger(&mut self, now: Now) -> Far {
        Far::answering(&mut self.client, now, signer(101), StationRef(1))
    }

    fn welcome(&mut self, far: &mut Far) {
        far.accept(&mut self.client, at(0), 1);
    }

    fn keep_alive(&mut self, now: Now) {
        self.honest.keep_alive(&mut self.client, now);
    }

    fn still_delivers(&mut self, now: Now) {
        self.sent += 1;
        let fact = Fact {
            published_at: now.wall,
            ..Fact::numbered(self.sent)
        };
        let object = fact.sign(&signer(7));
        let taken = self
            .honest
            .event(&mut self.client, now, 1, self.sent, &object);
        assert_eq!(taken, Ok(Intake::Open));
        let expected_reply = words(&items(&mut self.client, self.stream));
        assert_eq!(expected_reply, [self.sent.to_string()]);
    }

    fn links_failed(&self) -> u64 {
        counter(&self.client.status().counters, "links_failed")
    }
}

/// Asserts that only the faulty link ended, with a repeatable error, one `Close` and the expected
/// reply.
fn ended(honest: &mut dyn Honest, now: Now, far: &mut Far, error: LinkError, expected_reply: &str) {
    let failed = honest.links_failed();
    let machine = honest.machine();
    assert_eq!(closed(machine), [(far.id, error.code())]);
    assert_eq!(far.types(machine, now), [expected_reply], "{error}");
    assert_eq!(far.raw(machine, now, b"more"), Err(error), "it repeats");
    assert!(closed(machine).is_empty());
    assert!(far.read(machine, now).is_empty());
    let down = LinkEvent::Down {
        link: far.id,
        reason: error.code(),
    };
    assert_eq!(machine.handle_link(now, down), Ok(far.id));
    assert_eq!(
        far.raw(machine, now, b"more"),
        Ok(Intake::Open),
        "a dead link's bytes are nothing"
    );
    honest.still_delivers(now);
    assert_eq!(honest.links_failed(), failed, "counted once");
}

/// The summary of the goodbye for `error`.
fn goodbye(error: LinkError) -> String {
    format!("goodbye {} {}", CloseReason::ProtocolError, error.text())
}
