//! A client or a station with one link, which delivers the publications that it accepts.

use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::wire::capability::{BATCH, RUNS};
use tidings::wire::{self, Event, Frame, Publish, Role, Route, Run, Via};
use tidings::{
    Action, Answer, AskId, Batches, Binding, Client, ClientConfig, Duration, Instant, Item,
    LinkEvent, Now, OnFull, Question, Seed, Sources, Station, StationConfig, StationRef, Subscribe,
    SubscriptionId, Turn, Verification,
};

use crate::harness::hostile::Subject;
use crate::harness::peer::{PeerLink, honest};
use crate::input::draft::realm;

pub const TOPIC: &str = "a/b";

pub struct Receiver {
    subject: Subject,
    link: PeerLink,
    now: Now,
    /// The client's subscription. A station delivers to the publisher's own link.
    subscription: Option<SubscriptionId>,
    /// The results of signature checks that the client is waiting for.
    verdicts: Vec<(AskId, bool)>,
    sent: u64,
    delivered: Vec<Vec<u8>>,
}

const BEGIN: Now = Now::new(Instant::ORIGIN, START);

impl Receiver {
    pub fn client(verification: Verification) -> Self {
        let config = ClientConfig::new(fake_signer(5))
            .allow_local(true)
            .station(None)
            .batches(Batches::Accept)
            .resend_for(Duration::ZERO)
            .order_timeout(Duration::from_millis(250))
            .verification(verification);
        let mut client = Client::new(
            config.build().unwrap(),
            Seed::new([3; 32]),
            entropy(4),
            BEGIN,
        );
        let subscription = client
            .subscribe(
                BEGIN,
                Subscribe::new(realm(), TOPIC, Sources::Open).on_full(OnFull::Lag),
            )
            .unwrap();
        while client.poll_action().is_some() {}
        Self::connect(Subject::Client(Box::new(client)), Some(subscription))
    }

    pub fn station() -> Self {
        let config = StationConfig::new(fake_signer(6))
            .allow_local(true)
            .batch_signatures(true);
        let station = Station::new(
            config.build().unwrap(),
            Seed::new([3; 32]),
            entropy(4),
            BEGIN,
        );
        let mut receiver = Self::connect(Subject::Station(Box::new(station)), None);
        receiver.send(&Frame::Subscribe(wire::Subscribe {
            id: 1,
            realm: realm(),
            filter: TOPIC,
            resume: None,
            worker: false,
        }));
        receiver
    }

    fn connect(mut subject: Subject, subscription: Option<SubscriptionId>) -> Self {
        let (dialled, role) = match subject {
            Subject::Client(_) => (Some(StationRef(0)), Role::Station),
            Subject::Station(_) => (None, Role::Node),
        };
        let binding = Binding::Local;
        let id = subject
            .machine()
            .handle_link(BEGIN, LinkEvent::Up { dialled, binding })
            .unwrap();
        let mut receiver = Self {
            subject,
            link: PeerLink::new(id, 1, 0, role, BATCH | RUNS, dialled.is_some(), BEGIN),
            now: BEGIN,
            subscription,
            verdicts: Vec::new(),
            sent: 0,
            delivered: Vec::new(),
        };
        (0..5).for_each(|_| receiver.exchange());
        receiver
    }

    /// Adds a publication to the input of the next [`exchange`](Self::exchange).
    pub fn offer(&mut self, publication: &[u8]) {
        self.frame(publication)
            .encode_framed(&mut self.link.replies);
        self.sent += 1;
    }

    /// Like [`offer`](Self::offer) for an encoded run, and returns the objects that it stands for.
    /// A run that would end the link is left out.
    pub fn offer_run(&mut self, encoded: &[u8]) -> Vec<Vec<u8>> {
        let frame = match self.frame(encoded) {
            Frame::Event(first) => Frame::EventRun(first),
            Frame::Publish(first) => Frame::PublishRun(first),
            other => other,
        };
        let mut run = Run::default();
        if run.expand(&frame, wire::DEFAULT_MAX_FRAME).is_err() {
            return Vec::new();
        }
        let members = run.frames().map(|one| match one {
            Frame::Event(event) => (event.offset, event.publication.to_vec()),
            Frame::Publish(publish) => (publish.id - 1, publish.publication.to_vec()),
            other => panic!("{other:?} is no member"),
        });
        let (numbers, objects): (Vec<_>, Vec<_>) = members.unzip();
        if !(self.sent + 1..)
            .zip(numbers)
            .all(|(next, number)| next == number)
        {
            return Vec::new();
        }
        frame.encode_framed(&mut self.link.replies);
        self.sent += objects.len() as u64;
        objects
    }

    fn frame<'a>(&self, publication: &'a [u8]) -> Frame<'a> {
        match self.subject {
            Subject::Client(_) => Frame::Event(Event {
                id: 1,
                via: Via::Direct,
                offset: self.sent + 1,
                publication,
            }),
            Subject::Station(_) => Frame::Publish(Publish {
                id: self.sent + 2,
                route: Route::All,
                publication,
            }),
        }
    }

    /// Finishes one of the pending signature checks.
    pub fn answer(&mut self, which: usize) {
        if let (Some(client), Some(at)) = (
            self.subject.client(),
            which.checked_rem(self.verdicts.len()),
        ) {
            let (ask, valid) = self.verdicts.remove(at);
            client
                .answer(self.now, ask, Answer::Verified(valid))
                .unwrap();
            self.exchange();
        }
    }

    /// Finishes all checks, waits out the order timeout, and returns the delivered objects.
    pub fn finish(mut self) -> Vec<Vec<u8>> {
        self.exchange();
        while !self.verdicts.is_empty() {
            self.answer(0);
        }
        for ms in (1000..=20_000).step_by(1000) {
            self.now = Now::new(Instant::from_millis(ms), START.saturating_add(ms));
            while self.subject.machine().handle_timeout(self.now) == Turn::More {}
            self.exchange();
        }
        self.delivered
    }

    fn send(&mut self, frame: &Frame<'_>) {
        frame.encode_framed(&mut self.link.replies);
        self.exchange();
    }

    /// Moves bytes once in each direction, and collects questions and deliveries.
    pub fn exchange(&mut self) {
        let (link, machine) = (&mut self.link, self.subject.machine());
        while link.peer.poll_transmit(&mut link.replies) {}
        link.io.input().extend(link.replies.drain(..));
        link.intake = link
            .io
            .handle_read(machine, self.now)
            .expect("a forgery never ends a link");
        while let Some(action) = machine.poll_action() {
            if let Action::Ask {
                ask,
                question: Question::Verify(job),
                ..
            } = action
            {
                self.verdicts.push((ask, job.run()));
            }
        }
        link.take_written(machine, self.now);
        link.read_written(self.now, 0, |frame, replies| match frame {
            Frame::Event(event) => self.delivered.push(event.publication.to_vec()),
            _ => honest(frame, self.subscription.is_some(), replies),
        });
        if let (Some(client), Some(id)) = (self.subject.client(), self.subscription) {
            while let Some(item) = client.poll_item(id) {
                if let Item::Fact(delivery) = item {
                    self.delivered.push(delivery.bytes().to_vec());
                }
            }
        }
    }
}
