//! Encrypts an embedded node's link with TLS, by placing a session of `tidings::tls::embedded`
//! between the transport and the node.

use tidings::embedded::{AsSigner, Node};
use tidings::tls::embedded::{Dialler, Session};
use tidings::{Instant, NodeId, Now};

use crate::channel::Steps;
use crate::{Channel, Clock, Driver, Fault, Transport};

/// Links over TLS. See [`Driver::tls`].
#[derive(Debug)]
pub struct Tls {
    dialler: Dialler,
    station: NodeId,
    session: Option<Session>,
}

impl<'a, N: Transport, C: Clock> Driver<'a, N, C, Tls> {
    /// A driver that runs TLS, and accepts only `station`. The dialler must have the node's key.
    ///
    /// `input` holds received bytes until the session takes them. A few hundred are enough.
    ///
    /// # Panics
    /// If `input` is empty.
    pub fn tls(
        transport: N,
        clock: C,
        input: &'a mut [u8],
        dialler: Dialler,
        station: NodeId,
    ) -> Self {
        let session = None;
        Self::new(
            transport,
            clock,
            input,
            Tls {
                dialler,
                station,
                session,
            },
        )
    }
}

impl Channel for Tls {}

impl Steps for Tls {
    fn open<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        _: &mut Node<'_, S, T, K>,
    ) -> Result<(), Fault> {
        self.session = Some(self.dialler.dial(now, self.station).map_err(Fault::Tls)?);
        Ok(())
    }

    fn handle_input<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        _: Now,
        _: &mut Node<'_, S, T, K>,
        bytes: &[u8],
    ) -> usize {
        self.session
            .as_mut()
            .map_or(0, |session| session.handle_input(bytes))
    }

    fn output<'a, const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &'a self,
        _: &'a Node<'_, S, T, K>,
    ) -> &'a [u8] {
        self.session.as_ref().map_or(&[], Session::output)
    }

    fn handle_written<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        _: Now,
        _: &mut Node<'_, S, T, K>,
        bytes: usize,
    ) {
        if let Some(session) = &mut self.session {
            session.handle_written(bytes);
        }
    }

    fn turn<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<bool, Fault> {
        let session = self.session.as_mut().ok_or(Fault::Ended)?;
        let is_busy = session.turn(now, node).map_err(Fault::Tls)?;
        (!session.is_closed())
            .then_some(is_busy)
            .ok_or(Fault::Ended)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.session.as_ref()?.poll_timeout()
    }

    fn close<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) {
        if let Some(session) = &mut self.session {
            session.close(now, node);
        }
    }

    fn reset(&mut self) {
        self.session = None;
    }
}
