//! The distributor that a client hosts, and the key pulls that it has started.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use super::groups::KeyPull;
use crate::Instant;
use crate::call::{CallId, ServiceId};
use crate::distributor::Distributor;

#[derive(Debug, Default)]
pub(super) struct Distribution {
    pub(super) hosted: Option<(ServiceId, Box<Distributor>)>,
    pub(super) pulls: BTreeMap<CallId, KeyPull>,
}

impl Distribution {
    pub(super) fn distributor(&mut self) -> Option<&mut Distributor> {
        Some(&mut self.hosted.as_mut()?.1)
    }

    /// The distributor, unless it was stopped or replaced since `service` was its service.
    pub(super) fn behind(&mut self, service: ServiceId) -> Option<&mut Distributor> {
        self.serves(service).then(|| self.distributor())?
    }

    pub(super) fn serves(&self, service: ServiceId) -> bool {
        self.hosted.as_ref().is_some_and(|(own, _)| *own == service)
    }

    /// Brings the next renewal forward, because the new station may lack the advertisement.
    pub(super) fn handle_link_up(&mut self, now: Instant) {
        if let Some(at) = self
            .distributor()
            .and_then(|own| own.authority.renew_at.as_mut())
        {
            *at = now;
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.hosted.as_ref()?.1.authority.renew_at
    }
}
