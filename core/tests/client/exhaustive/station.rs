//! A scripted station with one subscriber, which passes on any publication and replays its log.

use tidings::wire::{self, Frame, Position, ResumeOutcome, capability};
use tidings::{Client, Intake, Now, RunId, StationRef};

use crate::common::{Far, signer};

/// Where the publications come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Source {
    /// A station without capabilities passes them on.
    #[default]
    Memory,
    /// They are the live publications of a kept realm.
    Kept,
    /// They are the history of a kept realm, which lasts until `catch_up`.
    History,
}

#[derive(Default)]
pub(super) struct Station {
    pub(super) source: Source,
    /// The link and the id of its subscription.
    pub(super) link: Option<(Far, u64)>,
    /// The entry at index 0 has the offset 1.
    pub(super) log: Vec<Vec<u8>>,
    /// How many entries it no longer replays.
    pub(super) forgotten: usize,
}

impl Station {
    /// Answers the client's dial, accepts its subscription, and replays what it can.
    pub(super) fn serve(&mut self, client: &mut Client, now: Now, index: u16) {
        let capabilities = match self.source {
            Source::Memory => 0,
            _ => capability::CREDIT | capability::HISTORY | capability::BATCH,
        };
        let key = signer(100 + u64::from(index));
        let mut far = Far::answer_as(client, now, key, StationRef(index), |link| {
            link.capabilities = capabilities;
        });
        let body = far.read(client, now).pop().expect("a request");
        let asked = match Frame::decode_with(&body, capabilities) {
            Ok(Frame::Subscribe(asked)) => asked,
            Ok(Frame::SubscribePaced(paced)) => paced.subscribe,
            other => panic!("the client does not subscribe: {other:?}"),
        };
        let (end, oldest) = (self.log.len() as u64, self.forgotten as u64);
        let (resume, start) = match asked.resume.map(|position| position.offset) {
            None => (ResumeOutcome::None, end),
            Some(offset) if offset < oldest => (ResumeOutcome::Expired { oldest }, end),
            Some(offset) => {
                let count = end.saturating_sub(offset);
                (ResumeOutcome::Resumed { count }, offset)
            }
        };
        let (id, run) = (asked.id, RunId::new([index as u8; 8]));
        let offset = if capabilities == 0 { end } else { start };
        let subscribed = Frame::Subscribed(wire::Subscribed {
            id,
            resume,
            position: Position { run, offset },
        });
        assert_eq!(far.frame(client, now, &subscribed), Ok(Intake::Open));
        for (offset, object) in (1..).zip(&self.log).skip(start as usize) {
            assert_eq!(far.event(client, now, id, offset, object), Ok(Intake::Open));
        }
        self.link = Some((far, id));
        if self.source == Source::Kept {
            self.catch_up(client, now);
        }
    }

    pub(super) fn catch_up(&mut self, client: &mut Client, now: Now) {
        let (far, id) = self.link.as_mut().expect("a link");
        for frame in [Frame::Replayed(*id), Frame::CaughtUp(*id)] {
            assert_eq!(far.frame(client, now, &frame), Ok(Intake::Open));
        }
    }

    pub(super) fn send(&mut self, client: &mut Client, now: Now, object: &[u8]) {
        self.log.push(object.to_vec());
        let (far, id) = self.link.as_mut().expect("a link");
        let taken = far.event(client, now, *id, self.log.len() as u64, object);
        assert_eq!(taken, Ok(Intake::Open));
    }
}
