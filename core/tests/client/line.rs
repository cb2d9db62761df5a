//! The line in which calls wait, and `finish`, with one scripted station that holds jobs.

mod model;
mod property;
mod rules;

use tidings::code::{CloseReason, OutcomeCode, PublishRefusal};
use tidings::internal::node::{CallKind, LineEvent, Offered};
use tidings::wire::{Body, Frame, Phase, Publication, Published, capability};
use tidings::{
    Client, ClientLimits, Intake, LinkEvent, LinkState, Now, Publish, Refusal, StationRef,
};

use crate::common::{Far, at, base_config, client, ms, realm, signer};

/// How long the client resends, in ms.
const RESEND: u64 = 70_000;
/// The most jobs that the line keeps without a caller.
const KEPT_JOBS: usize = 5;
const TOPICS: [&str; 2] = ["weather/north", "weather/south"];

/// A client, and the far end of its link. Each publication has a *label* as its payload.
struct Driver {
    client: Client,
    far: Option<Far>,
    /// The request id and the label of each publication that the station has not answered.
    unanswered: Vec<(u64, usize)>,
    ms: u64,
}

impl Driver {
    fn new(window: usize) -> Self {
        let mut limits = ClientLimits::default();
        (limits.publish_window, limits.tickets) = (window, KEPT_JOBS);
        let config = base_config(signer(1)).resend_for(ms(RESEND));
        Self {
            client: client(config.limits(limits).station(None)),
            far: None,
            unanswered: Vec::new(),
            ms: 0,
        }
    }

    fn now(&self) -> Now {
        at(self.ms)
    }

    /// Returns false if the client is not dialling.
    fn connect(&mut self) -> bool {
        let (now, state) = (self.now(), self.client.status().links[0].state);
        if state != LinkState::Dialling {
            return false;
        }
        // With `credit`, the station may be silent about a publication for `RESEND`.
        let bits = capability::CREDIT | capability::JOBS;
        let far = Far::answer_as(&mut self.client, now, signer(100), StationRef(0), |link| {
            link.capabilities = bits;
        });
        self.far = Some(far);
        true
    }

    fn cut(&mut self) {
        let (link, reason) = (self.far.take().unwrap().id, CloseReason::Io);
        let down = LinkEvent::Down { link, reason };
        self.client.handle_link(self.now(), down).unwrap();
        self.unanswered.clear();
    }

    fn line_up(&mut self, request: Publish, kind: CallKind) -> Result<Offered, Refusal> {
        let offered = self.client.line_up(self.now(), request, kind);
        offered.map_err(|refused| refused.reason)
    }

    /// Wakes the client only if it has asked for that, so that a missing timer shows.
    fn move_to(&mut self, ms: u64) {
        self.ms = ms;
        let now = self.now();
        for _ in 0..100 {
            if self.client.poll_timeout().is_none_or(|due| due > now.mono) {
                return;
            }
            _ = self.client.handle_timeout(now);
        }
        panic!("the client never sleeps at {ms} ms");
    }

    /// The labels that the station has received since the last call.
    fn sent(&mut self) -> Vec<usize> {
        let (now, before) = (self.now(), self.unanswered.len());
        let bodies = self.far.as_mut().map(|far| far.read(&mut self.client, now));
        for body in bodies.unwrap_or_default() {
            if let Ok(Frame::Publish(publish)) = Frame::decode(&body, Phase::Established) {
                let found = Publication::parse(publish.publication, tidings_sim::FAKE_PROFILE);
                let Body::Payload(&[_, label]) = found.unwrap().body else {
                    panic!("the payload is no label");
                };
                self.unanswered.push((publish.id, label.into()));
            }
        }
        Vec::from_iter(self.unanswered[before..].iter().map(|(_, label)| *label))
    }

    /// The station routes a publication, or refuses it for good.
    fn answer(&mut self, label: usize, is_routed: bool) {
        let index = self.unanswered.iter().position(|it| it.1 == label);
        let (id, _) = self.unanswered.remove(index.unwrap());
        let (outcome, reason) = match is_routed {
            true => (OutcomeCode::Routed, None),
            false => (OutcomeCode::Refused, Some(PublishRefusal::NotAllowed)),
        };
        let answer = Frame::Published(Published {
            id,
            limit: None,
            reason,
            outcome,
            subscribers: is_routed.into(),
        });
        let (now, far) = (self.now(), self.far.as_mut().unwrap());
        assert_eq!(far.frame(&mut self.client, now, &answer), Ok(Intake::Open));
    }

    fn events(&mut self) -> Vec<LineEvent> {
        std::iter::from_fn(|| self.client.poll_line()).collect()
    }
}

/// A request whose payload is a string of one byte.
fn labelled(topic: usize, label: usize) -> Publish {
    let label = u8::try_from(label).unwrap();
    Publish::raw(realm(), TOPICS[topic], vec![0x41, label])
}
