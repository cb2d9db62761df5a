//! A test fixture: a real `Client`, connected to a fake station (server) that offers history and
//! accepts the client's requests.
//!
//! It serves the test vectors that check what a client does once it has subscribed. A test can also
//! give the station membership records to serve, or make it refuse some publications.

use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::crypto::Profile;
use tidings::record::Record;
use tidings::wire::capability::{BATCH, CREDIT, HISTORY, RECORDS};
use tidings::wire::{
    Event, Frame, Position, Publication, Published, Records, ResumeOutcome, Subscribed, Via,
};
use tidings::{Batches, Client, ClientConfig, Now, RunId};

use crate::entry::{Result, key};
use crate::peer::{self, Peer, advance};

/// A client, and the station's end of its link.
pub(super) struct Party {
    pub(super) client: Client,
    /// The records with which the station answers lookups.
    pub(super) records: Vec<Record>,
    /// How many further publications the station refuses as `queue_full`.
    pub(super) refusals: u64,
    link: Peer,
    /// The id and the topic of each subscription.
    subscriptions: Vec<(u64, String)>,
}

impl Party {
    /// The station announces `capabilities` beside those that history needs.
    pub(super) fn connect(
        seed: u8,
        now: Now,
        capabilities: u64,
        adjust: impl FnOnce(ClientConfig) -> ClientConfig,
    ) -> Result<Self> {
        let config = adjust(peer::config(key(seed))).batches(Batches::Accept);
        let mut client = peer::client(config, 1, [seed; 32], now)?;
        let capabilities = capabilities | BATCH | CREDIT | HISTORY;
        let link = Peer::answer(&mut client, now, 0, capabilities, None)?;
        Ok(Self {
            client,
            records: Vec::new(),
            refusals: 0,
            link,
            subscriptions: Vec::new(),
        })
    }

    /// Accepts all requests of the client, and returns its publications.
    pub(super) fn exchange(&mut self, now: Now) -> Result<Vec<Vec<u8>>> {
        advance(&mut self.client, now)?;
        let mut publications = Vec::new();
        for body in self.link.receive(&mut self.client, now)? {
            let found;
            let answer = match Frame::decode_with(&body, CREDIT | RECORDS)? {
                Frame::Subscribe(request) => self.accept(request.id, request.filter),
                Frame::SubscribePaced(paced) => {
                    self.accept(paced.subscribe.id, paced.subscribe.filter)
                }
                Frame::Ping(probe) => Frame::Pong(probe),
                Frame::Publish(publish) if self.refusals > 0 => {
                    self.refusals -= 1;
                    Frame::Published(Published {
                        id: publish.id,
                        limit: None,
                        reason: Some(PublishRefusal::QueueFull),
                        outcome: OutcomeCode::Refused,
                        subscribers: 0,
                    })
                }
                Frame::Publish(publish) => {
                    publications.push(publish.publication.to_vec());
                    Frame::Published(Published {
                        id: publish.id,
                        limit: None,
                        reason: None,
                        outcome: OutcomeCode::Routed,
                        subscribers: 1,
                    })
                }
                Frame::FindRecords(find) => {
                    let held = self.records.iter().filter(|held| held.key() == find.key);
                    found = Vec::from_iter(held.map(Record::as_bytes)).concat();
                    Frame::Records(Records {
                        id: find.id,
                        reason: None,
                        records: &found,
                    })
                }
                _ => continue,
            };
            self.link.send(&mut self.client, now, &answer)?;
        }
        Ok(publications)
    }

    fn accept(&mut self, id: u64, topic: &str) -> Frame<'static> {
        self.subscriptions.push((id, topic.to_owned()));
        let run = RunId::new([1; 8]);
        Frame::Subscribed(Subscribed {
            id,
            resume: ResumeOutcome::None,
            position: Position { run, offset: 0 },
        })
    }

    pub(super) fn deliver(&mut self, now: Now, publication: &[u8]) -> Result<()> {
        let parsed = Publication::parse(publication, Profile::ED25519)?;
        let mut subscriptions = self.subscriptions.iter();
        let found = subscriptions.find(|(_, topic)| topic == parsed.topic);
        let event = Frame::Event(Event {
            id: found.ok_or("nobody has subscribed to a publication")?.0,
            via: Via::Direct,
            offset: u64::from(!parsed.one),
            publication,
        });
        self.link.send(&mut self.client, now, &event)
    }
}
