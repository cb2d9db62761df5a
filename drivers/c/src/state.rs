//! A client, with integer ids for its links, subscriptions and tickets.

use std::collections::BTreeMap;
use std::mem::MaybeUninit;

use tidings::code::CloseReason;
use tidings::{
    Action, Binding, Client, Instant, LinkState, Misuse, Now, Outcome, Publish, StationRef,
    Subscribe, SubscriptionId, Ticket, Turn,
};
use tidings_common::requests;

use crate::failure::{EMPTY, Result, STALE};
use crate::link::Link;
use crate::setup::Stations;
use crate::stream::Stream;
use crate::{TidingsAction, TidingsActionKind as Kind, TidingsItem, TidingsNow};

pub(crate) struct State {
    pub(crate) client: Client,
    pub(crate) stations: Stations,
    /// The caller's last reading of the clocks.
    now: Now,
    /// All kinds of id share this counter, so an id of the wrong kind is stale.
    last_id: u64,
    links: BTreeMap<u64, Link>,
    streams: BTreeMap<u64, Stream>,
    tickets: BTreeMap<Ticket, u64>,
}

impl State {
    pub(crate) fn new((client, stations): (Client, Stations), now: Now) -> Self {
        Self {
            client,
            stations,
            now,
            last_id: 0,
            links: BTreeMap::new(),
            streams: BTreeMap::new(),
            tickets: BTreeMap::new(),
        }
    }

    /// Sets the time of the next call.
    pub(crate) fn at(&mut self, now: TidingsNow) -> &mut Self {
        self.now = now.into();
        self
    }

    pub(crate) fn close(&mut self) {
        self.client.close(self.now);
        for link in self.links.values_mut() {
            link.give_up(CloseReason::Normal.text());
        }
    }

    pub(crate) fn poll_action(&mut self) -> Result<TidingsAction> {
        for (id, link) in &mut self.links {
            if let Some(reason) = link.poll_failure() {
                return Ok(TidingsAction::new(Kind::Close, *id, reason, ""));
            }
        }
        loop {
            let action = self.client.poll_action().ok_or(EMPTY)?;
            if let Some(action) = self.translate(action) {
                return Ok(action);
            }
        }
    }

    fn translate(&mut self, action: Action) -> Option<TidingsAction> {
        Some(match action {
            Action::Dial { station } => TidingsAction::new(Kind::Dial, station.0.into(), "", ""),
            Action::Close { link, reason } => {
                let mut links = self.links.iter_mut();
                let id =
                    links.find_map(|(id, one)| one.handle_close(link, reason).then_some(id))?;
                TidingsAction::new(Kind::Close, *id, reason.text(), "")
            }
            Action::Settle { ticket, outcome } => {
                let reason = match outcome {
                    Outcome::Refused(reason) => reason.text(),
                    _ => "",
                };
                let id = self.tickets.remove(&ticket)?;
                TidingsAction::new(Kind::Settled, id, outcome.code().text(), reason)
            }
            Action::Report(report) => {
                TidingsAction::new(Kind::Report, 0, report.code.text(), report.reason)
            }
            // The caller polls every link and subscription, and no available setting causes `Ask`.
            _ => return None,
        })
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let links = self.links.values().filter_map(Link::poll_timeout);
        links.chain(self.client.poll_timeout()).min()
    }

    pub(crate) fn handle_timeout(&mut self) {
        while self.client.handle_timeout(self.now) == Turn::More {}
        for link in self.links.values_mut() {
            link.handle_timeout(self.now);
            link.retry_input(&mut self.client, self.now);
        }
    }

    pub(crate) fn link_up(&mut self, station: StationRef, binding: Binding) -> Result<u64> {
        let session = match binding {
            Binding::Local => self.stations.session(station.0.into())?,
            _ => None,
        };
        let link = match session {
            Some(_) if !self.awaits_dial(station) => return Err(Misuse::NotDialled.into()),
            Some(session) => Link::over_tls(self.now, station, session),
            None => Link::bound(&mut self.client, self.now, station, binding)?,
        };
        self.last_id += 1;
        self.links.insert(self.last_id, link);
        Ok(self.last_id)
    }

    fn awaits_dial(&self, station: StationRef) -> bool {
        let mut all = self.client.status().links.into_iter();
        all.any(|one| one.station == station && one.state == LinkState::Dialling)
            && self.links.values().all(|link| link.station() != station)
    }

    pub(crate) fn dial_failed(&mut self, station: StationRef) -> Result {
        Ok(self.client.handle_dial_failed(self.now, station, "io")?)
    }

    pub(crate) fn link_down(&mut self, id: u64) -> Result {
        let link = self.links.remove(&id).ok_or(STALE)?;
        link.handle_down(&mut self.client, self.now)
    }

    pub(crate) fn may_read(&self, id: u64) -> Result<bool> {
        Ok(self.links.get(&id).ok_or(STALE)?.may_read())
    }

    pub(crate) fn handle_input(&mut self, id: u64, bytes: &[u8]) -> Result {
        let link = self.links.get_mut(&id).ok_or(STALE)?;
        link.handle_input(&mut self.client, self.now, bytes)
    }

    pub(crate) fn peek_output(&mut self, id: u64, buffer: &mut [MaybeUninit<u8>]) -> Result<usize> {
        let link = self.links.get_mut(&id).ok_or(STALE)?;
        link.peek_output(&mut self.client, buffer)
    }

    pub(crate) fn handle_written(&mut self, id: u64, bytes: usize) -> Result {
        let link = self.links.get_mut(&id).ok_or(STALE)?;
        link.handle_written(&mut self.client, self.now, bytes)
    }

    pub(crate) fn publish(&mut self, request: Publish) -> Result<u64> {
        let ticket = requests::publish(&mut self.client, self.now, request.covering_group(), None)?;
        self.last_id += 1;
        self.tickets.insert(ticket, self.last_id);
        Ok(self.last_id)
    }

    pub(crate) fn subscribe(&mut self, request: Subscribe) -> Result<u64> {
        let stream = Stream::subscribe(&mut self.client, self.now, request)?;
        self.last_id += 1;
        self.streams.insert(self.last_id, stream);
        Ok(self.last_id)
    }

    pub(crate) fn subscription(&self, id: u64) -> Result<SubscriptionId> {
        Ok(self.streams.get(&id).ok_or(STALE)?.id)
    }

    pub(crate) fn unsubscribe(&mut self, id: u64) -> Result {
        Ok(self.client.unsubscribe(self.now, self.subscription(id)?)?)
    }

    pub(crate) fn poll_item(
        &mut self,
        id: u64,
        out: &mut MaybeUninit<TidingsItem>,
        buffer: &mut [MaybeUninit<u8>],
    ) -> Result {
        let stream = self.streams.get_mut(&id).ok_or(STALE)?;
        // At a station without credit, a reader's full queue pauses the link.
        for link in self.links.values_mut() {
            link.retry_input(&mut self.client, self.now);
        }
        if stream.poll_item(&mut self.client, out, buffer)? {
            self.streams.remove(&id);
        }
        Ok(())
    }

    pub(crate) fn position(&mut self, id: u64) -> Result<String> {
        let stream = self.streams.get(&id).ok_or(STALE)?;
        stream.position(&mut self.client)
    }
}
