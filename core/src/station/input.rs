//! Splits a link's input into frames and dispatches them.

use bytes::{Buf, BytesMut};

use super::Station;
use crate::action::Intake;
use crate::code::HandshakeRefusal;
use crate::error::LinkError;
use crate::link::Peer;
use crate::link::connection::{Ending, NextFrame};
use crate::time::Now;
use crate::wire::{Frame, Phase, Role};
use crate::{LinkId, NodeId};

impl Station {
    /// Consumes complete frames from the front of `input` and leaves the rest.
    ///
    /// # Errors
    /// The error that ended the link. A `Close` action is queued, and later calls repeat the error.
    pub fn handle_input(
        &mut self,
        now: Now,
        link: LinkId,
        input: &mut BytesMut,
    ) -> Result<Intake, LinkError> {
        let now = self.advance_clock(now);
        let result = self.read_frames(now, link, input);
        if let Err(error) = result {
            self.end_link(now, link, Ending::Error(error));
            input.clear();
        }
        self.links.refresh(link);
        result
    }

    fn read_frames(
        &mut self,
        now: Now,
        link: LinkId,
        input: &mut BytesMut,
    ) -> Result<Intake, LinkError> {
        loop {
            let (body, taken) = match self.links.next_frame(now, link, input)? {
                NextFrame::Frame { body, taken } => (body, taken),
                NextFrame::More { .. } => return Ok(Intake::Open),
                NextFrame::Stop(intake) => return Ok(intake),
            };
            if let Some(peer) = self.links.peer(link) {
                self.handle_frame(now, link, peer, &Frame::decode(body, Phase::Established)?)?;
            } else {
                self.handshake(now, link, body)?;
            }
            self.links.finish_frame(link);
            input.advance(taken);
        }
    }

    fn handshake(&mut self, now: Now, link: LinkId, body: &[u8]) -> Result<(), LinkError> {
        let admit = |peer: &Peer| match peer.role {
            _ if self.draining => Err(HandshakeRefusal::Draining),
            // This station belongs to no mesh, so it accepts no other station.
            Role::Station => Err(HandshakeRefusal::NotAccepted),
            Role::Node => Ok(()),
        };
        let signer = &*self.config.signer.0;
        self.links.handshake(now, link, body, signer, admit)
    }

    fn handle_frame(
        &mut self,
        now: Now,
        link: LinkId,
        peer: NodeId,
        frame: &Frame<'_>,
    ) -> Result<(), LinkError> {
        match frame {
            Frame::Publish(publish) => {
                self.links.use_request_id(link, publish.id)?;
                self.handle_publish(now, link, peer, publish);
            }
            Frame::Subscribe(subscribe) => {
                self.links.use_request_id(link, subscribe.id)?;
                self.handle_subscribe(now, link, peer, subscribe);
            }
            Frame::Unsubscribe(id) => self.handle_unsubscribe(now, link, *id),
            Frame::Goodbye(goodbye) => self.end_link(now, link, Ending::Remote(goodbye.reason)),
            // These frames answer a request, and a station sends no requests to a node.
            Frame::Event(_)
            | Frame::Progress(_)
            | Frame::Published(_)
            | Frame::Refused(_)
            | Frame::Skipped(_)
            | Frame::Subscribed(_) => return Err(LinkError::UnknownId),
            Frame::Interest(_) | Frame::InterestWanted => return Err(LinkError::UnexpectedFrame),
            _ => self.links.handle_other_frame(now, link, frame),
        }
        Ok(())
    }
}
