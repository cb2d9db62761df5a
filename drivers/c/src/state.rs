//! A client, with integer ids for its handles and buffers for its links.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem::MaybeUninit;

use tidings::code::CloseReason;
use tidings::crypto::SecretKey;
use tidings::pump::LinkIo;
use tidings::{
    Action, Batches, Binding, Client, ClientConfig, Duration, Entropy, Item, LinkEvent, NodeId,
    Notice, Now, Outcome, Publish, Seed, StationRef, Subscribe, SubscriptionId, Ticket,
};

use crate::failure::{EMPTY, Failure, Result, STALE, TOO_SMALL};
use crate::{
    TidingsAction, TidingsActionKind as Kind, TidingsConfig, TidingsItem, TidingsNodeId,
    TidingsStatus,
};

pub(crate) struct State {
    pub(crate) client: Client,
    /// All kinds of id share this counter, so an id of the wrong kind is stale.
    last_id: u64,
    links: BTreeMap<u64, Link>,
    streams: BTreeMap<u64, Stream>,
    tickets: BTreeMap<Ticket, u64>,
}

struct Link {
    io: LinkIo,
    /// The bytes that the caller has received and may report as written.
    offered: usize,
    close_reason: CloseReason,
}

struct Stream {
    id: SubscriptionId,
    /// An item that did not fit in the caller's buffer.
    next: Option<Item>,
}

impl State {
    pub(crate) fn new(
        config: &TidingsConfig,
        stations: &[TidingsNodeId],
        resend_for_ms: u64,
        now: Now,
    ) -> Result<Self> {
        if config.secret_key == [0; 32] || config.entropy == [0; 32] {
            return Err(Failure::refused(
                "fill secret_key and entropy with random bytes",
            ));
        }
        if stations.is_empty() {
            return Err(Failure::refused("name at least one station"));
        }
        let mut settings = ClientConfig::new(SecretKey::from_seed(config.secret_key))
            .allow_local(config.allow_local)
            .last_epoch(config.last_epoch)
            .batches(Batches::Sign);
        if resend_for_ms > 0 {
            settings = settings.resend_for(Duration::from_millis(resend_for_ms));
        }
        for TidingsNodeId { bytes } in stations {
            settings = settings.station((*bytes != [0; 32]).then(|| NodeId::new(*bytes)));
        }
        let settings = settings.build().map_err(Failure::refused)?;
        let mut entropy = Entropy::from_os(config.entropy);
        Ok(Self {
            client: Client::new(settings, Seed::new(entropy.draw()), entropy, now),
            last_id: 0,
            links: BTreeMap::new(),
            streams: BTreeMap::new(),
            tickets: BTreeMap::new(),
        })
    }

    pub(crate) fn poll_action(&mut self) -> Result<TidingsAction> {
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
                let (id, link) = self
                    .links
                    .iter_mut()
                    .find(|(_, known)| known.io.link() == link)?;
                link.close_reason = reason;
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

    pub(crate) fn link_up(
        &mut self,
        now: Now,
        station: StationRef,
        binding: Binding,
    ) -> Result<u64> {
        let dialled = Some(station);
        let link = Link {
            io: LinkIo::new(
                self.client
                    .handle_link(now, LinkEvent::Up { dialled, binding })?,
            ),
            offered: 0,
            close_reason: CloseReason::Io,
        };
        self.last_id += 1;
        self.links.insert(self.last_id, link);
        Ok(self.last_id)
    }

    pub(crate) fn link_down(&mut self, now: Now, id: u64) -> Result {
        let link = self.links.remove(&id).ok_or(STALE)?;
        let (link, reason) = (link.io.link(), link.close_reason);
        self.client
            .handle_link(now, LinkEvent::Down { link, reason })?;
        Ok(())
    }

    pub(crate) fn may_read(&self, id: u64) -> Result<bool> {
        Ok(self.links.get(&id).ok_or(STALE)?.io.may_read())
    }

    pub(crate) fn handle_input(&mut self, now: Now, id: u64, bytes: &[u8]) -> Result {
        let io = &mut self.links.get_mut(&id).ok_or(STALE)?.io;
        if !io.may_read() {
            return Err(Failure::new(
                TidingsStatus::WouldBlock,
                "the link is paused: write its output first",
            ));
        }
        io.input().extend_from_slice(bytes);
        // After an error the client reports it and asks the caller to close the link.
        io.handle_read(&mut self.client, now).ok();
        Ok(())
    }

    pub(crate) fn peek_output(&mut self, id: u64, buffer: &mut [MaybeUninit<u8>]) -> Result<usize> {
        let link = self.links.get_mut(&id).ok_or(STALE)?;
        if !link.io.fill(&mut self.client) {
            return Err(EMPTY);
        }
        if buffer.is_empty() {
            return Err(TOO_SMALL);
        }
        let mut chunks: [&[u8]; 16] = Default::default();
        link.io.chunks(&mut chunks);
        link.offered = 0;
        for chunk in chunks {
            let len = chunk.len().min(buffer.len() - link.offered);
            buffer[link.offered..][..len].write_copy_of_slice(&chunk[..len]);
            link.offered += len;
        }
        Ok(link.offered)
    }

    pub(crate) fn handle_written(&mut self, now: Now, id: u64, bytes: usize) -> Result {
        let link = self.links.get_mut(&id).ok_or(STALE)?;
        let left = link.offered.checked_sub(bytes);
        link.offered =
            left.ok_or_else(|| Failure::refused("the count exceeds the peeked output"))?;
        link.io.wrote(&mut self.client, now, bytes);
        // Only unwritten answers can pause a link, because no subscription uses `OnFull::Pause`.
        if !link.io.may_read() {
            link.io.handle_read(&mut self.client, now).ok();
        }
        Ok(())
    }

    pub(crate) fn publish(&mut self, now: Now, request: Publish) -> Result<u64> {
        let ticket = self.client.publish(now, request)?;
        self.last_id += 1;
        self.tickets.insert(ticket, self.last_id);
        Ok(self.last_id)
    }

    pub(crate) fn subscribe(&mut self, now: Now, request: Subscribe) -> Result<u64> {
        let id = self.client.subscribe(now, request)?;
        self.last_id += 1;
        self.streams.insert(self.last_id, Stream { id, next: None });
        Ok(self.last_id)
    }

    pub(crate) fn subscription(&self, id: u64) -> Result<SubscriptionId> {
        Ok(self.streams.get(&id).ok_or(STALE)?.id)
    }

    pub(crate) fn poll_item(
        &mut self,
        id: u64,
        out: &mut MaybeUninit<TidingsItem>,
        buffer: &mut [MaybeUninit<u8>],
    ) -> Result {
        let stream = self.streams.get_mut(&id).ok_or(STALE)?;
        let (item, data) = loop {
            match &stream.next {
                Some(Item::Fact(fact)) => {
                    break (TidingsItem::of_fact(fact), Cow::from(fact.payload()));
                }
                Some(Item::Notice(notice)) => {
                    break (
                        TidingsItem::of_notice(notice),
                        notice.to_string().into_bytes().into(),
                    );
                }
                _ => stream.next = Some(self.client.poll_item(stream.id).ok_or(EMPTY)?),
            }
        };
        out.write(item).data_len = data.len();
        buffer
            .get_mut(..data.len())
            .ok_or(TOO_SMALL)?
            .write_copy_of_slice(&data);
        if let Some(Item::Notice(notice)) = stream.next.take()
            && let Notice::Ended { .. } = *notice
        {
            self.streams.remove(&id);
        }
        Ok(())
    }
}
