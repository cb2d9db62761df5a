//! A worker whose scripted stations offer jobs.

use tidings::wire::{Event, Frame, Via, capability};
use tidings::{Client, Intake, StationRef, Subscribe};

use crate::common::{Fact, Far, Node, at, signer};

pub(crate) fn job(seq: u64) -> Fact<'static> {
    Fact {
        one: true,
        ..Fact::numbered(seq)
    }
}

impl Node {
    /// A worker that has not been polled. Its client must have `links` configured stations.
    pub(crate) fn worker(mut client: Client, links: u16, request: Subscribe) -> Self {
        let answer = |n| {
            let key = signer(100 + u64::from(n));
            Far::answer_as(&mut client, at(0), key, StationRef(n), |settings| {
                settings.capabilities = capability::JOBS;
            })
        };
        let links = (0..links).map(answer).collect();
        Self::over(client, links, request.worker())
    }

    /// Offers a job as the answer to the request with the number `ask`.
    pub(crate) fn offer(&mut self, millis: u64, link: usize, ask: u64, publication: &[u8]) {
        let offer = Frame::JobOffer(Event {
            id: 1,
            via: Via::Direct,
            offset: ask,
            publication,
        });
        let taken = self.links[link].frame(&mut self.client, at(millis), &offer);
        assert_eq!(taken, Ok(Intake::Open));
    }

    /// The types of the frames that a station has got since the last call.
    pub(crate) fn told(&mut self, link: usize) -> Vec<String> {
        let bodies = self.links[link].read(&mut self.client, at(0));
        let frames = bodies.iter().map(|body| Frame::decode_with(body, u64::MAX));
        frames.map(|it| it.unwrap().frame_type().into()).collect()
    }
}
