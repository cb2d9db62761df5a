//! Turns the bytes that an embedded node receives into verified, ordered and decrypted publications
//! for the application. The file follows this path from top to bottom:
//!
//! ```text
//! frame ─► position ─► match and sources ─► verify ─► copies and order ─► decrypt ─► event
//! ```
//!
//! The node reads a frame only if it has room for everything that the frame can cause. It decrypts
//! a publication when the application polls for it. An invalid frame ends the link, while a forged,
//! repeated or unwanted publication causes only `Event::Discarded`. If the node drops a publication
//! that the subscriber may need, the subscription gets a notice.

use super::Node;
use crate::code::{DropReason, ObjectFault};
use crate::crypto::Profile;
use crate::embedded::framing::FrameReader;
use crate::embedded::inbox::{Item, Rejection};
use crate::embedded::subscription::{Arrival, Subscription};
use crate::embedded::{AsSigner, Event, Fact, Notice};
use crate::inbound::continuity::Advance;
use crate::wire::capability::{BATCH, HISTORY};
use crate::wire::{self, Body, Frame, Freshness, Publication};
use crate::{LinkError, Now};

// The `inline(never)` attributes keep the stack frames of separate steps from adding up.
impl<const SUBSCRIPTIONS: usize, const TOPICS: usize, K: AsSigner + ?Sized>
    Node<'_, SUBSCRIPTIONS, TOPICS, K>
{
    pub(super) fn read_frames(
        &mut self,
        reader: &mut FrameReader<'_>,
        input: &mut &[u8],
    ) -> Result<(), LinkError> {
        while self.connection.has_link() && !input.is_empty() {
            let paused = self.must_pause();
            self.connection.pause(self.now.mono, paused);
            if paused {
                break;
            }
            let body = reader.read(input)?;
            self.connection
                .handle_partial(self.now.mono, body.is_none());
            match body {
                Some(body) if self.is_connected() => self.handle_frame(body)?,
                Some(body) => self.handle_handshake(body)?,
                None => break,
            }
            self.flush();
        }
        Ok(())
    }

    /// Whether the results of another frame might find no room, or be judged by a wrong clock.
    fn must_pause(&self) -> bool {
        self.connection.owes_pong()
            || self.connection.owes_skew()
            || self.discarded.is_some()
            || self.subscriptions.iter().any(Subscription::has_notice)
            || !self.inbox.has_room()
    }

    #[inline(never)]
    fn handle_handshake(&mut self, body: &[u8]) -> Result<(), LinkError> {
        self.connection
            .handshake(self.now, body, self.config.signer())?;
        // The station's proof covers its wall time.
        if let Some(wall) = self.connection.peer().and_then(|station| station.wall) {
            self.station_time
                .get_or_insert_with(|| Now::new(self.now.mono, wall));
            let now = self.advance_clock(self.now);
            self.connection.handle_established(now);
        }
        Ok(())
    }

    #[inline(never)]
    fn handle_frame(&mut self, body: &[u8]) -> Result<(), LinkError> {
        match &Frame::decode_with(body, self.connection.capabilities())? {
            frame @ (Frame::Checkpoint(wire::Checkpoint { id, .. })
            | Frame::Event(wire::Event { id, .. })
            | Frame::Progress(wire::Progress { id, .. })
            | Frame::Refused(wire::Refused { id, .. })
            | Frame::Skipped(wire::Skipped { id, .. })
            | Frame::Subscribed(wire::Subscribed { id, .. })) => {
                self.connection.check_id(*id)?;
                if let (Some((index, advance)), Frame::Event(event)) =
                    (self.route(*id, frame), frame)
                {
                    let replayed = matches!(advance, Advance::Replayed | Advance::ReplayEnds);
                    self.discarded = self.receive(index, event.publication, replayed).err();
                }
            }
            Frame::Published(answer) => {
                self.connection.check_id(answer.id)?;
                self.window
                    .handle_answer(self.connection.clock(self.now.mono), answer);
            }
            Frame::CaughtUp(id) | Frame::Replayed(id) | Frame::SignSingly(id) => {
                self.connection.check_id(*id)?;
            }
            Frame::Ping(nonce) => self.connection.handle_ping(nonce),
            Frame::Pong(nonce) => self.connection.handle_pong(self.now, nonce),
            Frame::Goodbye(goodbye) => self.end_link(goodbye.reason, None, None),
            Frame::Credit(_)
            | Frame::FindRecords(_)
            | Frame::Interest(_)
            | Frame::InterestSingle(_)
            | Frame::InterestWanted
            | Frame::Publish(_)
            | Frame::PutRecord(_)
            | Frame::Subscribe(_)
            | Frame::SubscribePaced(_)
            | Frame::Unsubscribe(_) => return Err(LinkError::UnexpectedFrame),
            _ => {}
        }
        Ok(())
    }

    /// Passes a frame to its subscription, and returns the index of that subscription.
    #[inline(never)]
    fn route(&mut self, request: u64, frame: &Frame<'_>) -> Option<(usize, Advance)> {
        let index = self
            .subscriptions
            .iter()
            .position(|s| s.has_request(request))?;
        let arrival = Arrival {
            now: self.now,
            sent_after: self.connection.sent_after()?,
            clock: self.connection.clock(self.now.mono),
            link: self.connection.established()?,
        };
        Some((
            index,
            self.subscriptions[index].handle_frame(&arrival, frame)?,
        ))
    }

    fn receive(&mut self, index: usize, object: &[u8], replayed: bool) -> Result<(), ObjectFault> {
        let publication = Publication::parse(object, self.config.link.profile)?;
        if publication.batch.is_some() && self.connection.capabilities() & BATCH == 0 {
            return Err(ObjectFault::Malformed);
        }
        self.subscriptions[index].wants(&publication)?;
        verify(object, self.config.link.profile)?;
        match self.accept(index, &publication, replayed) {
            Ok(()) => self.group.prefetch(self.now, &publication),
            Err(Rejection::Discarded(fault)) => return Err(fault),
            Err(Rejection::Dropped(reason)) => {
                self.subscriptions[index].record_drop(self.now, reason, &publication.publisher);
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn accept(
        &mut self,
        index: usize,
        publication: &Publication<'_>,
        replayed: bool,
    ) -> Result<(), Rejection> {
        let (
            now,
            Subscription {
                id, accepted_at, ..
            },
        ) = (self.now, &self.subscriptions[index]);
        let floor = self.subscriptions[index].floor(now);
        let freshness = Freshness::at(now.wall).back_to(floor.filter(|_| !publication.one));
        if let Err(fault) = publication.check_dates(freshness) {
            return Err(match self.inbox.pass_over(now, *id, publication) {
                true => Rejection::Discarded(fault),
                false => Rejection::Dropped(DropReason::OutOfDate),
            });
        }
        // A publisher that sets a time to live does not want its publication replayed after that.
        if publication.has_outlived_ttl(now.wall) {
            self.inbox.pass_over(now, *id, publication);
            return Err(Rejection::Discarded(ObjectFault::Expired));
        }
        if self.group.lacks_seal(publication) {
            self.inbox.pass_over(now, *id, publication);
            return Err(Rejection::Discarded(ObjectFault::ClearRefused));
        }
        let config = self.config.lane(accepted_at.unwrap_or(now.wall));
        self.inbox.offer(now, *id, config, publication, replayed)
    }

    /// Finds a lane whose next item does not wait for a key.
    pub(super) fn ready_lane(&mut self) -> Option<usize> {
        self.inbox.ready_lane(|object| {
            Publication::parse(object, self.config.link.profile)
                .is_ok_and(|publication| self.group.awaits_key(self.now, &publication))
        })
    }

    pub(super) fn deliver(&mut self, lane: usize) -> Option<Event<'_>> {
        let (id, object, epoch, late) = match self.inbox.pop(lane)? {
            (
                id,
                Item::Fact {
                    object,
                    epoch,
                    late,
                },
            ) => (id, object, epoch, late),
            (id, Item::Notice(notice)) => return Some(Event::Notice(id, notice)),
        };
        let publication = Publication::parse(object, self.config.link.profile).ok()?;
        let Publication {
            publisher,
            topic,
            seq,
            published_at,
            ..
        } = publication;
        if publication.has_outlived_ttl(self.now.wall) {
            let subscription = self.subscriptions.iter_mut().find(|it| it.id == id)?;
            subscription.record_drop(self.now, DropReason::HoldExpired, &publisher);
            return Some(Event::Discarded(ObjectFault::Expired));
        }
        let sealed = matches!(publication.body, Body::Sealed(_));
        let historic = self.config.link.capabilities & HISTORY != 0
            && Freshness::at(self.now.wall).is_expired(publication.expires_at());
        Some(
            match self.group.open(self.now, &publication, self.scratch) {
                Ok(payload) => Event::Fact(
                    id,
                    Fact {
                        publisher,
                        topic,
                        epoch,
                        seq,
                        published_at,
                        late,
                        sealed,
                        historic,
                        payload,
                    },
                ),
                Err(reason) => Event::Notice(
                    id,
                    Notice::Unopened {
                        publisher,
                        topic,
                        epoch,
                        seq,
                        reason,
                    },
                ),
            },
        )
    }
}

#[inline(never)]
fn verify(object: &[u8], profile: Profile) -> Result<(), ObjectFault> {
    Publication::open(object, profile).map(drop)
}
