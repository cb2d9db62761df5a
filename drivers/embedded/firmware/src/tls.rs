//! Runs TLS between the firmware's node and its serial line, so that the link to the station is
//! encrypted and authenticated.
//!
//! With the feature `tls`, this file replaces `channel.rs`, which describes the functions.

use tidings::crypto::SecretKey;
use tidings::embedded::Node;
use tidings::tls::NodeKey;
use tidings::tls::embedded::{Dialler, Session};
use tidings::{Duration, NodeId, Now};

use crate::heap;
use crate::host::log;

pub(crate) struct Channel {
    dialler: Dialler,
    station: NodeId,
    session: Option<Session>,
}

impl Channel {
    pub(crate) const IS_LOCAL: bool = false;
    /// The answer to a probe can wait behind whole records of 16 KiB.
    pub(crate) const PROBE_EVERY: Duration = Duration::from_secs(10);

    pub(crate) fn new(key: SecretKey, station: NodeId) -> (Self, NodeKey) {
        heap::init();
        let key = NodeKey::new(key);
        let channel = Self {
            dialler: Dialler::new(&key).unwrap_or_else(|fault| crate::host::fail!("{fault}")),
            station,
            session: None,
        };
        (channel, key)
    }

    #[inline(never)]
    pub(crate) fn open(&mut self, now: Now, _: &mut Node<'_>) -> bool {
        let session = self.dialler.dial(now, self.station);
        self.session = session
            .inspect_err(|fault| log!("tls {}", fault.text()))
            .ok();
        self.session.is_some()
    }

    #[inline(never)]
    pub(crate) fn turn(&mut self, now: Now, node: &mut Node<'_>) -> Option<bool> {
        let session = self.session.as_mut()?;
        let turned = session.turn(now, node);
        let turned = turned.inspect_err(|fault| log!("tls {}", fault.text()));
        turned.ok().filter(|_| !session.is_closed())
    }

    pub(crate) fn push(&mut self, _: Now, _: &mut Node<'_>, byte: u8) -> bool {
        let session = self.session.as_mut();
        session.is_none_or(|session| session.handle_input(&[byte]) == 1)
    }

    pub(crate) fn pop(&mut self, _: Now, _: &mut Node<'_>) -> Option<u8> {
        let session = self.session.as_mut()?;
        let byte = *session.output().first()?;
        session.handle_written(1);
        Some(byte)
    }

    pub(crate) fn close(&mut self, now: Now, node: &mut Node<'_>) {
        if let Some(session) = &mut self.session {
            session.close(now, node);
        }
    }

    pub(crate) fn reset(&mut self) {
        self.session = None;
    }
}
