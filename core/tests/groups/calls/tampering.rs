//! The test plays the station, and replays, alters and redirects call messages.

use tidings::call::{Call, CallError, CallId, CallKey, Message, ServiceId, Suite};
use tidings::wire::{self, Body, Draft, Frame, Phase, Publication, capability};
use tidings::{Client, ClientConfig, RealmId, StationRef};
use tidings_sim::FAKE_PROFILE;

use crate::common::{Far, at, base_config, client, id_of, realm, signer};

pub(super) struct End {
    pub(super) client: Client,
    pub(super) station: Far,
}

impl End {
    fn new(key: u64, capabilities: u64) -> Self {
        Self::with(base_config(signer(key)), capabilities)
    }

    pub(super) fn with(config: ClientConfig, capabilities: u64) -> Self {
        let mut client = client(config.station(None));
        let station = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |settings| {
            settings.capabilities = capabilities;
        });
        Self { client, station }
    }

    /// The publication that the client has sent, if any.
    pub(super) fn sent(&mut self) -> Option<Vec<u8>> {
        let frames = self.station.read(&mut self.client, at(0));
        frames
            .iter()
            .find_map(|body| match Frame::decode(body, Phase::Established) {
                Ok(Frame::Publish(publish)) => Some(publish.publication.to_vec()),
                _ => None,
            })
    }

    pub(super) fn deliver(&mut self, publication: &[u8]) -> Option<Vec<u8>> {
        let event = wire::Event {
            id: 1,
            via: wire::Via::Direct,
            offset: 0,
            publication,
        };
        self.station
            .frame(&mut self.client, at(0), &Frame::Event(event))
            .map(drop)
            .unwrap();
        self.sent()
    }
}

pub(super) fn call() -> Call {
    Call::new(realm(), id_of(&signer(2)), "open", "secret question")
}

/// Returns the caller, the target, and the target's undelivered `key` message.
pub(super) fn start() -> (End, CallId, End, ServiceId, Vec<u8>) {
    let [mut caller, mut target] = [1, 2].map(|key| End::new(key, capability::CALLS));
    let service = target.client.serve(at(0), realm(), "open").unwrap();
    let call = caller.client.call(at(0), &call()).unwrap();
    assert_eq!(caller.sent(), None, "the inbox is not subscribed yet");
    caller.station.accept(&mut caller.client, at(0), 1);
    let key = target.deliver(&caller.sent().unwrap()).unwrap();
    (caller, call, target, service, key)
}

/// Signs a changed copy of a publication with `key`.
pub(crate) fn resign<'a>(
    object: &'a [u8],
    key: u64,
    change: impl FnOnce(&mut Draft<'a>),
) -> Vec<u8> {
    let old = Publication::parse(object, FAKE_PROFILE).unwrap();
    let mut draft = Draft {
        realm: old.realm,
        topic: old.topic,
        publisher: id_of(&signer(key)),
        epoch: old.epoch,
        seq: old.seq,
        published_at: old.published_at,
        ttl_ms: old.ttl_ms,
        one: old.one,
        body: old.body,
    };
    change(&mut draft);
    let mut object = Vec::new();
    draft.sign(&signer(key), &mut object).unwrap();
    object
}

/// Copies of a message from `sender` that its receiver must ignore.
fn forgeries(object: &[u8], sender: u64) -> [Vec<u8>; 4] {
    let mut altered = object.to_vec();
    *altered.last_mut().unwrap() ^= 1;
    [
        altered,
        resign(object, 9, |_| {}),
        resign(object, 9, |draft| draft.publisher = id_of(&signer(sender))),
        resign(object, sender, |draft| {
            draft.realm = RealmId::of_name("other")
        }),
    ]
}

#[test]
fn only_the_signed_original_counts_and_only_once() {
    let (mut caller, call, mut target, service, key) = start();
    for forged in forgeries(&key, 2) {
        assert_eq!(caller.deliver(&forged), None);
    }
    let request = caller.deliver(&key).unwrap();
    assert_eq!(caller.deliver(&key), None);

    let extended = resign(&request, 1, |draft| draft.ttl_ms = Some(60_000));
    for forged in forgeries(&request, 1).iter().chain([&extended]) {
        assert_eq!(target.deliver(forged), None);
        assert!(target.client.poll_request(service).is_none());
    }
    target.deliver(&request);
    let received = target.client.poll_request(service).unwrap();
    assert_eq!(received.caller, id_of(&signer(1)));
    target
        .client
        .reply(at(0), received.id, Err("secret answer"))
        .unwrap();
    let reply = target.sent().unwrap();
    assert_eq!(target.deliver(&request), None);
    assert!(target.client.poll_request(service).is_none());

    for forged in forgeries(&reply, 2) {
        caller.deliver(&forged);
        assert_eq!(caller.client.poll_reply(call), None);
    }
    caller.deliver(&reply);
    assert_eq!(
        caller.client.poll_reply(call),
        Some(Err(CallError::Failed("secret answer".into())))
    );
    assert!(
        ![request, reply]
            .concat()
            .windows(6)
            .any(|bytes| bytes == b"secret")
    );
}

#[test]
fn a_bad_or_ever_changing_key_fails_the_call() {
    let valid = [1, 2, 3].map(|seed| CallKey::derive(Suite::XWing, &[seed; 32]));
    let [a, b, c] = valid.each_ref().map(CallKey::public);
    for (suite, keys) in [
        (Suite::XWing, &[&[0; 32][..]][..]),
        (Suite::X25519, &[&[9; 32][..]]),
        (Suite::XWing, &[a, b, c]),
        // A repeated key asks for the single form, which a call tries at no cost only once.
        (Suite::XWing, &[a, a, a, a]),
        (Suite::XWing, &[a, a, b, b]),
    ] {
        let (mut caller, call, _, _, template) = start();
        let mut request = caller.deliver(&template);
        for key in keys {
            let object = request.unwrap();
            let Body::Payload(payload) = Publication::parse(&object, FAKE_PROFILE).unwrap().body
            else {
                panic!("a call message is a plain payload");
            };
            let Some(Message::Request { id, .. }) = Message::decode(payload) else {
                panic!("the caller has a key");
            };
            let answer = Message::Key { id, suite, key }.encode();
            request = caller.deliver(&resign(&template, 2, |draft| {
                draft.body = Body::Payload(&answer)
            }));
        }
        assert_eq!(request, None);
        assert_eq!(
            caller.client.poll_reply(call),
            Some(Err(CallError::BadReply))
        );
    }
}

#[test]
fn a_station_without_the_capability_gets_no_call_frames() {
    let mut end = End::new(1, 0);
    end.client.serve(at(0), realm(), "open").unwrap();
    assert_eq!(end.client.call(at(0), &call()), Err(CallError::NoStation));
    assert!(end.station.read(&mut end.client, at(0)).is_empty());
}
