//! Connects both ends of a key pull to the calls and the records of a client.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::Client;
use super::purpose::{Purpose, Waiter};
use crate::call::{Call, CallError, CallId, Response, ServiceId};
use crate::client::groups::KeyPull;
use crate::code::{PublishRefusal, RecordRefusal, SubscribeRefusal, UnopenedReason};
use crate::crypto::PeriodKey;
use crate::distributor::{
    Distributor, DistributorConfig, DistributorSecret, DistributorStatus, KeySnapshot, NotReady,
    Procedure,
};
use crate::record::{Found, Query, RecordError, Stored};
use crate::wire::Publication;
use crate::{Answer, ConfigError, GroupId, KeyPeriods, NodeId, Now};

pub(super) type Perform = fn(&mut Client, Duty);

/// Work for a hosted distributor.
pub(super) enum Duty {
    Renew,
    Serve(ServiceId, Procedure),
    Found(Waiter, Found),
    Stored(ServiceId, Stored),
}

impl Client {
    /// Starts to hand out an organisation's group keys. The driver has no further duties.
    ///
    /// The organisation must have delegated this node as a distributor.
    /// [`distributor_status`](Self::distributor_status) shows what is still missing.
    ///
    /// # Errors
    /// A setting is invalid, the client trusts no key for the realm, or it cannot take on a
    /// distributor.
    pub fn start_distributor(
        &mut self,
        now: Now,
        config: DistributorConfig,
    ) -> Result<(), ConfigError> {
        self.host_distributor(now, config, |_, _| Ok(()))
    }

    /// Like [`start_distributor`](Self::start_distributor), with keys that outlast a restart.
    /// `stored` is the last snapshot of an earlier run.
    ///
    /// The driver must store what [`unstored_keys`](Self::unstored_keys) returns. No member gets a
    /// random key before that. Derived keys do not wait, as their snapshots only record the clock.
    ///
    /// # Errors
    /// As for `start_distributor`, or `stored` is no snapshot of this realm and organisation.
    pub fn start_distributor_with_store(
        &mut self,
        now: Now,
        config: DistributorConfig,
        stored: Option<&[u8]>,
    ) -> Result<(), ConfigError> {
        self.host_distributor(now, config, |own, now| own.use_store(now, stored))
    }

    /// Returns the distributor's keys while its store lacks a new one, or still has an expired one.
    /// No action announces that, so poll after each input while no write is in progress.
    ///
    /// Replace the previous snapshot atomically, and then call [`keys_stored`](Self::keys_stored).
    pub fn unstored_keys(&self) -> Option<KeySnapshot> {
        let (service, distributor) = self.distribution.hosted.as_ref()?;
        distributor.unstored_keys(*service)
    }

    /// Confirms that a snapshot is stored durably, and sends the answers that have waited for it.
    pub fn keys_stored(&mut self, now: Now, snapshot: &KeySnapshot) {
        self.advance_clock(now);
        if let Some(distributor) = self.distribution.behind(snapshot.service) {
            for (request, answer) in distributor.handle_stored(snapshot) {
                self.queue_reply(request, Response::Success(&answer));
            }
            self.update_calls();
        }
    }

    fn host_distributor(
        &mut self,
        now: Now,
        config: DistributorConfig,
        prepare: impl FnOnce(&mut Distributor, Now) -> Result<(), ConfigError>,
    ) -> Result<(), ConfigError> {
        const UNAVAILABLE: ConfigError = ConfigError {
            setting: "distributor",
            must: "the only one on an open node that has room for a service",
        };
        let now = self.advance_clock(now);
        let realm_key = self.realm_key(config.realm).ok_or(ConfigError {
            setting: "trust",
            must: "set to the realm's key",
        })?;
        if self.distribution.hosted.is_some() {
            return Err(UNAVAILABLE);
        }
        let (realm, org) = (config.realm, config.org.clone());
        let profile = self.config.signer.0.profile();
        let mut distributor = Distributor::new(now, config, profile, realm_key)?;
        prepare(&mut distributor, now)?;
        let service = self.serve(now, realm, &Procedure::Keys.name(&org));
        let service = service.or(Err(UNAVAILABLE))?;
        if distributor.keeps_history() {
            let Ok(history) = self.serve(now, realm, &Procedure::History.name(&org)) else {
                self.stop_serving(now, service);
                return Err(UNAVAILABLE);
            };
            self.distribution.history = Some(history);
        }
        self.distribution.hosted = Some((service, Box::new(distributor)));
        self.distribution.perform = Some(Self::perform);
        self.update_calls();
        Ok(())
    }

    /// Stops the distributor, if there is one, and wipes its keys.
    pub fn stop_distributor(&mut self, now: Now) {
        let keys = self.distribution.hosted.take().map(|(service, _)| service);
        for service in keys.into_iter().chain(self.distribution.history.take()) {
            self.stop_serving(now, service);
        }
    }

    /// The nodes to which the distributor gives no keys. `None` without a distributor.
    ///
    /// A change applies at once. The driver stores the set, and passes it to
    /// [`DistributorConfig::removed`] in the next run.
    pub fn removed_nodes(&mut self) -> Option<&mut BTreeSet<NodeId>> {
        Some(&mut self.distribution.distributor()?.config.removed)
    }

    /// Replaces the secrets of [`DistributorConfig::secrets`]. If they differ, members pull again
    /// within a minute or two.
    ///
    /// # Errors
    /// No distributor runs, there are too many secrets, or the last one would be removed.
    pub fn set_distributor_secrets(
        &mut self,
        now: Now,
        secrets: Vec<DistributorSecret>,
    ) -> Result<(), ConfigError> {
        let now = self.advance_clock(now);
        let distributor = self.distribution.distributor().ok_or(ConfigError {
            setting: "distributor",
            must: "running",
        })?;
        distributor.set_secrets(now, secrets)
    }

    /// A snapshot of the distributor, if there is one.
    pub fn distributor_status(&self) -> Option<DistributorStatus> {
        let (service, distributor) = self.distribution.hosted.as_ref()?;
        let mut status = distributor.status(self.now);
        status.ready = match self.service_ready(*service) {
            None => Err(NotReady::Starting),
            Some(ready) => ready.map_err(NotReady::Calls).and(status.ready),
        };
        Some(status)
    }

    /// For the check of an export: the key of a sealed publication, as a replay would get it.
    ///
    /// Returns `None` while the client pulls the key. No action announces its arrival, so repeat
    /// the call after each input.
    ///
    /// # Errors
    /// The reason that a replay would report in an `Unopened` notice.
    #[doc(hidden)]
    pub fn old_key(
        &mut self,
        now: Now,
        group: GroupId,
        publication: &Publication<'_>,
    ) -> Result<Option<PeriodKey>, UnopenedReason> {
        let now = self.advance_clock(now);
        self.groups
            .old_key(now, group, publication, &mut self.actions)
    }

    pub(super) fn renew_advertisement(&mut self) {
        self.assign(Duty::Renew);
    }

    pub(super) fn serve_pulls(&mut self, service: ServiceId, procedure: Procedure) {
        self.assign(Duty::Serve(service, procedure));
    }

    pub(super) fn distribution_stored(&mut self, waiter: &Waiter, stored: Stored) {
        if let Waiter::Renewal(service) = waiter {
            self.assign(Duty::Stored(*service, stored));
        }
    }

    fn assign(&mut self, duty: Duty) {
        if let Some(perform) = self.distribution.perform {
            perform(self, duty);
        }
    }

    fn perform(&mut self, duty: Duty) {
        match duty {
            Duty::Renew => self.start_renewal(),
            Duty::Serve(service, procedure) => self.answer_pulls(service, procedure),
            Duty::Found(waiter, found) => self.distributor_found(waiter, found),
            Duty::Stored(service, stored) => self.advertisement_stored(service, stored),
        }
    }

    fn start_renewal(&mut self) {
        if let Some((service, distributor)) = &mut self.distribution.hosted
            && let Some((query, warning)) = distributor.handle_timeout(self.now, self.id)
        {
            let waiter = Waiter::Renewal(*service);
            if let Some((code, reason)) = warning {
                self.report(code, None, reason);
            }
            self.look_up(query, waiter);
        }
    }

    fn answer_pulls(&mut self, service: ServiceId, procedure: Procedure) {
        while let Some(request) = self.poll_request(service)
            && let Some(distributor) = self.distribution.distributor()
        {
            match distributor.handle_pull(self.now, (procedure, request.caller), &request.body) {
                Ok((query, pull)) => {
                    self.look_up(query, Waiter::Membership(service, request.id, pull))
                }
                Err(refusal) => {
                    self.queue_reply(request.id, Response::Failure(refusal));
                }
            }
        }
    }

    fn look_up(&mut self, query: Query, waiter: Waiter) {
        let purpose = Purpose::Distribution(Box::new(waiter));
        if let Err(error) = self.records.find(self.now, purpose.clone(), query) {
            self.records.report_found(self.now, purpose, Err(error));
        }
    }

    pub(super) fn distribution_found(&mut self, waiter: Waiter, found: Found) {
        match waiter {
            Waiter::Distributors(mut pull) => {
                self.groups.address(&mut pull, &found.unwrap_or_default());
                self.call_distributor(pull);
            }
            Waiter::Restart(group) => {
                if let Ok(advertisements) = found {
                    self.groups.handle_lookup(self.now, group, &advertisements);
                    self.groups.refresh(self.now, group, &mut self.actions);
                }
            }
            _ => self.assign(Duty::Found(waiter, found)),
        }
        self.update_calls();
    }

    fn distributor_found(&mut self, waiter: Waiter, found: Found) {
        match waiter {
            Waiter::Distributors(_) | Waiter::Restart(_) => {}
            Waiter::Membership(service, request, pull) => {
                let answer = match self.distribution.behind(service) {
                    Some(own) => {
                        let (now, entropy) = (self.now, &mut self.entropy);
                        own.handle_membership(now, request, &pull, found, entropy)
                    }
                    None => Err(UnopenedReason::NoDistributor.text()),
                };
                match answer {
                    Ok(Some(answer)) => self.queue_reply(request, Response::Success(&answer)),
                    Ok(None) => None,
                    Err(refusal) => self.queue_reply(request, Response::Failure(refusal)),
                };
            }
            Waiter::Renewal(service) => {
                let (now, signer) = (self.now, &*self.config.signer.0);
                let purpose = Purpose::Distribution(Box::new(waiter));
                if let Some(Distributor { authority, .. }) = self.distribution.behind(service)
                    && let Some(advertisement) = authority.handle_lookup(now, found, signer)
                    && let Err(error) = self.records.put(now, purpose, &advertisement)
                {
                    authority.finish_renewal(now.mono, Err(NotReady::Advertisement(error)));
                }
            }
            Waiter::Superseded(service) => {
                if let (Some(own), Ok(held)) = (self.distribution.behind(service), found) {
                    own.authority.outrank(self.now.mono, self.id, &held);
                }
            }
        }
    }

    fn advertisement_stored(&mut self, service: ServiceId, stored: Stored) {
        if let Some(Distributor { authority, .. }) = self.distribution.behind(service) {
            let superseded = Err(RecordError::Refused(RecordRefusal::Superseded));
            let is_superseded = stored.iter().any(|(_, result)| *result == superseded);
            let results = stored.into_iter().map(|(_, result)| result);
            let anywhere = results.fold(Err(RecordError::NoStation), Result::or);
            authority.finish_renewal(self.now.mono, anywhere.map_err(NotReady::Advertisement));
            if let Some(key) = authority.key.filter(|_| is_superseded) {
                self.look_up(Query::Key(key), Waiter::Superseded(service));
            }
            self.update_calls();
        }
    }

    /// Starts the lookups and pulls that the groups have asked for. Without a link, they wait.
    pub(super) fn start_pulls(&mut self) {
        self.groups.pulls_due = None;
        while self.calls.is_connected()
            && let Some((group, query)) = self.groups.poll_lookup()
        {
            self.look_up(query, Waiter::Restart(group));
        }
        while self.calls.is_connected()
            && let Some(pull) = self.groups.poll_pull()
        {
            if pull.targets.is_empty() {
                let query = Query::Distributors(pull.realm, pull.org().into());
                self.look_up(query, Waiter::Distributors(pull));
            } else {
                self.call_distributor(pull);
            }
        }
    }

    /// Calls the next target. All members try them in the same order, so they agree on the keys.
    fn call_distributor(&mut self, mut pull: KeyPull) {
        let call = pull.targets.pop_front().and_then(|target| {
            let procedure = pull.procedure.name(pull.org());
            let call = Call::new(pull.realm, target, procedure, pull.body.clone());
            // A target that has frozen must leave time for the next ones.
            let share = if pull.targets.is_empty() { 1 } else { 2 };
            let timeout = pull.deadline.saturating_since(self.now.mono) / share;
            self.start_call(call.timeout(timeout)).ok()
        });
        match call {
            Some(call) => drop(self.distribution.pulls.insert(call, pull)),
            None => self.answer_keyring(&pull, Err(UnopenedReason::NoDistributor)),
        }
    }

    /// Handles a finished call. Returns `None` if it belongs to the application.
    pub(super) fn finish_pull(&mut self, call: CallId) -> Option<()> {
        let pull = self.distribution.pulls.remove(&call)?;
        match self.poll_reply(call)? {
            Ok(answer) => {
                let keys = self
                    .groups
                    .read_answer(self.now, &pull, &Zeroizing::new(answer));
                self.answer_keyring(&pull, keys.ok_or(UnopenedReason::NoDistributor));
            }
            Err(
                CallError::NoResponder
                | CallError::TimedOut
                | CallError::PublishRefused(PublishRefusal::QueueFull),
            ) => self.call_distributor(pull),
            Err(error) => {
                let reason = unopened_reason(&error);
                if !(reason.refuses_token() && self.groups.repeat_with_new_token(self.now, &pull)) {
                    self.answer_keyring(&pull, Err(reason));
                }
            }
        }
        Some(())
    }

    fn answer_keyring(&mut self, pull: &KeyPull, keys: Result<KeyPeriods, UnopenedReason>) {
        self.groups.has_wrong_clock = self.clock_error().is_some();
        // This fails if the request has timed out, or the client has left the group.
        self.answer(self.now, pull.ask, Answer::KeyPeriods(keys))
            .ok();
    }
}

fn unopened_reason(error: &CallError) -> UnopenedReason {
    use UnopenedReason::{NoDistributor, NoGroup, NotAMember, TagInvalid};
    match error {
        CallError::Failed(text) => UnopenedReason::from_text(text)
            .filter(|reason| !matches!(reason, NoGroup | TagInvalid))
            .unwrap_or(NoDistributor),
        CallError::PublishRefused(PublishRefusal::NotAllowed)
        | CallError::SubscribeRefused(SubscribeRefusal::NotAllowed) => NotAMember,
        _ => NoDistributor,
    }
}
