//! The fixture of the conformance cases that test a station (server). A `Rig` connects to the
//! running station as a publisher with a topic of its own, and opens further client connections
//! when a case asks for them.
//!
//! If the station lacks an optional feature that a case needs, the rig ends the case as not
//! applicable.

use std::cell::RefCell;
use std::net::TcpStream;
use std::sync::mpsc;

use tidings::WallMs;
use tidings::crypto::SecretKey;
use tidings::tls::{NodeKey, Tls};
use tidings::wire::capability::{BATCH, CREDIT, HISTORY, RUNS};
use tidings::wire::{
    CreditLimits, DEFAULT_MAX_FRAME, Frame, Pace, Position, Publish, Role, Route, Subscribe,
    SubscribePaced,
};
use tidings_common::StationAddress;

use crate::connection::{Connection, Offer};
use crate::facts::{self, Facts};
use crate::noise::{Noise, Seed};
use crate::reader::Reader;
use crate::system;
use crate::wait::{Checked, NoRoom, NotApplicable, SetupError, Timeout};

/// A capability bit, and what to report about a station without it.
pub(crate) type Need = (u64, &'static str);

pub(crate) const FOR_BATCH: Need = (BATCH, "the station does not announce batch");
pub(crate) const FOR_CREDIT: Need = (CREDIT, "the station does not announce credit");
pub(crate) const FOR_RUNS: Need = (RUNS, "the station does not announce runs");
pub(crate) const FOR_HISTORY: &[Need] = &[
    FOR_CREDIT,
    (HISTORY, "the station does not announce history"),
    FOR_BATCH,
];

/// A publisher with a topic of its own, connected to the station.
pub struct Rig {
    address: StationAddress,
    pub(crate) timeout: Timeout,
    seed: RefCell<Seed>,
    pub(crate) facts: Facts,
    pub(crate) publisher: Connection,
    /// The id of the last `publish` frame.
    pub(crate) last_id: u64,
}

impl Rig {
    pub fn new(text: &str, timeout: Timeout) -> Result<Self, SetupError> {
        Self::with_seed(text, Seed::default(), timeout)
    }

    pub fn with_seed(text: &str, mut seed: Seed, timeout: Timeout) -> Result<Self, SetupError> {
        let address = StationAddress::parse(text)
            .map_err(|error| SetupError::Usage(format!("cannot test the station: {error}")))?;
        let (publisher, key) = dial(&address, 0, seed.next_noise(), timeout).map_err(|error| {
            let next = "check the address, and that the station accepts any node";
            SetupError::Unreachable(format!("cannot connect to {text}: {error}. {next}"))
        })?;
        let topic = format!("conformance/{:.16}/facts", key.node_id().to_string());
        Ok(Self {
            address,
            timeout,
            seed: RefCell::new(seed),
            facts: Facts::new(key, topic),
            publisher,
            last_id: 0,
        })
    }

    /// Connects a new node.
    pub(crate) fn dial(&self, capabilities: u64) -> Checked<(Connection, SecretKey)> {
        let noise = self.seed.borrow_mut().next_noise();
        dial(&self.address, capabilities, noise, self.timeout)
    }

    /// Connects a new node and asks for a subscription.
    pub(crate) fn request(&self, filter: &str, resume: Option<Position>) -> Checked<Connection> {
        let (mut connection, _) = self.dial(0)?;
        connection.queue(&Frame::Subscribe(subscription(filter, resume)));
        Ok(connection)
    }

    /// Like [`Self::dial`]. The case does not apply if the station lacks one of the capabilities.
    pub(crate) fn dial_with(&self, needs: &[Need]) -> Checked<(Connection, SecretKey)> {
        let (connection, key) = self.dial(needs.iter().map(|(bit, _)| bit).sum())?;
        match needs.iter().find(|(bit, _)| !connection.supports(*bit)) {
            Some((_, why)) => Err(NotApplicable(why).into()),
            None => Ok((connection, key)),
        }
    }

    /// Continues with a new publisher that has these capabilities.
    pub(crate) fn replace_publisher(&mut self, needs: &[Need]) -> Checked {
        let (publisher, key) = self.dial_with(needs)?;
        self.facts = Facts::new(key, self.facts.topic.clone());
        self.publisher = publisher;
        Ok(())
    }

    /// A request for the rig's topic, without a position or history.
    pub(crate) fn paced(&self, paced: Pace, limits: CreditLimits) -> SubscribePaced<'_> {
        SubscribePaced {
            subscribe: subscription(&self.facts.topic, None),
            limits,
            paced,
            since: WallMs::new(0),
            history: None,
        }
    }

    pub(crate) fn subscribe_paced(&self, request: SubscribePaced<'_>) -> Checked<Reader> {
        let needs = request.history.map_or(&[FOR_CREDIT][..], |_| FOR_HISTORY);
        self.subscribe_by(needs, &Frame::SubscribePaced(request))
    }

    /// Subscribes to the rig's topic on a link with these capabilities.
    pub(crate) fn subscribe_with(&self, needs: &[Need]) -> Checked<Reader> {
        self.subscribe_by(
            needs,
            &Frame::Subscribe(subscription(&self.facts.topic, None)),
        )
    }

    pub(crate) fn subscribe_by(&self, needs: &[Need], request: &Frame<'_>) -> Checked<Reader> {
        let (mut connection, _) = self.dial_with(needs)?;
        connection.queue(request);
        Reader::accepted(connection, self.timeout)
    }

    pub(crate) fn subscribe(&self, resume: Option<Position>) -> Checked<Reader> {
        self.subscribe_to(&self.facts.topic, resume)
    }

    pub(crate) fn subscribe_to(&self, filter: &str, resume: Option<Position>) -> Checked<Reader> {
        Reader::accepted(self.request(filter, resume)?, self.timeout)
    }

    pub(crate) fn queue(&mut self, publication: &[u8]) {
        self.queue_to(Route::All, publication);
    }

    pub(crate) fn queue_to(&mut self, route: Route, publication: &[u8]) {
        self.last_id += 1;
        self.publisher.queue(&Frame::Publish(Publish {
            id: self.last_id,
            route,
            publication,
        }));
    }

    /// Expects one of these outcomes or refusal reasons for the last publication.
    pub(crate) fn expect_answer(&mut self, codes: &[&str]) -> Checked {
        self.answer(codes).map(drop)
    }

    /// Like `expect_answer`, and returns the code that arrived.
    pub(crate) fn answer(&mut self, codes: &[&str]) -> Checked<&'static str> {
        let code = self
            .publisher
            .expect(&codes.join(" or "), |frame| match frame {
                Frame::Published(answer) if answer.id == self.last_id => {
                    let outcome = answer.outcome.text();
                    let code = answer.reason.map_or(outcome, |reason| reason.text());
                    (codes.contains(&code) || code == "topics_full").then_some(code)
                }
                _ => None,
            })?;
        match codes.contains(&code) {
            true => Ok(code),
            false => Err(NoRoom.into()),
        }
    }

    pub(crate) fn publish(&mut self, numbers: impl IntoIterator<Item = u64>) -> Checked {
        for seq in numbers {
            self.queue(&self.facts.genuine(seq)?);
            self.expect_answer(&["routed"])?;
        }
        Ok(())
    }

    /// Expects these publications unchanged, at rising offsets.
    pub(crate) fn expect_events(
        &self,
        reader: &mut Reader,
        numbers: impl IntoIterator<Item = u64>,
    ) -> Checked {
        for seq in numbers {
            reader.expect_event(seq, &self.facts.genuine(seq)?)?;
        }
        Ok(())
    }
}

pub(crate) fn subscription(filter: &str, resume: Option<Position>) -> Subscribe<'_> {
    Subscribe {
        id: 1,
        realm: facts::realm(),
        filter,
        resume,
        worker: false,
    }
}

/// Connects with a new key.
fn dial(
    address: &StationAddress,
    capabilities: u64,
    noise: Option<Noise>,
    timeout: Timeout,
) -> Checked<(Connection, SecretKey)> {
    let (sender, found) = mpsc::channel();
    address.look_up(move |sockets| drop(sender.send(sockets)));
    let mut stream = Err(std::io::ErrorKind::AddrNotAvailable.into());
    for socket in found.recv_timeout(timeout.limit)?? {
        stream = stream.or_else(|_| TcpStream::connect_timeout(&socket, timeout.limit));
    }
    let seed = system::seed()?;
    let tls = Tls::new(&NodeKey::new(SecretKey::from_seed(*seed)))?;
    let (session, key) = (address.session(Some(&tls))?, SecretKey::from_seed(*seed));
    let offer = Offer {
        role: Role::Node,
        capabilities,
        max_frame: DEFAULT_MAX_FRAME,
        noise,
    };
    Ok((
        Connection::new(stream?, session, timeout)?.open(&key, offer)?,
        key,
    ))
}
