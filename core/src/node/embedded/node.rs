//! `Node`, the client for microcontrollers that needs no allocator. Its public methods are here,
//! and coordinate its parts.
//!
//! `Connection` has the link, and each `Subscription` its request and position. `Inbox` orders the
//! received publications, `Numbering` and `Window` follow the node's own, and `Group` has the keys.
//! `node/receive.rs` handles incoming frames, and `node/sleep.rs` saves and restores read
//! positions.
//!
//! The output buffer holds one frame. So the parts remember what they have to send, and `flush`
//! picks the next frame when the buffer is free: first the link's own, then a subscription's, then
//! a publication. A command that finds no room returns a `Refusal`. A protocol error or a timeout
//! leads to `end_link`, which interrupts the subscriptions and gives the driver `Event::Close`.

mod receive;
mod sleep;

use core::fmt;

use heapless::Vec;

use super::checkpoint::SavedStation;
use super::connection::Connection;
use super::framing::FrameReader;
use super::group::Group;
use super::inbox::Inbox;
use super::publishing::{self, Numbering};
use super::refusal::check_name;
use super::subscription::Subscription;
use super::window::Window;
use super::{AsSigner, Config, Event, Refusal, Sources, Storage, SubscriptionId, Ticket};
use crate::code::{CloseReason, ObjectFault, SealPolicy, UnopenedReason};
use crate::crypto::{Seal, Signer};
use crate::keyring::{KeyPeriod, KeySelector, KeysFault};
use crate::wire::capability::RESEND;
use crate::wire::cbor::{Bounds, MAX_DEPTH, MAX_ITEMS, Simples, walk};
use crate::wire::{Body, Draft, Frame, MAX_HEAD, Publish, Route};
use crate::{
    Binding, Duration, Entropy, Instant, LinkError, NodeId, Now, RealmId, Seed, WallMs, topic,
};

/// A payload lies inside one map. A frame of this node is too short to reach the item limit.
const PAYLOAD: Bounds = Bounds {
    depth: MAX_DEPTH - 1,
    items: MAX_ITEMS,
};

/// A publisher and subscriber in fixed memory. See the [module documentation](super).
///
/// It holds up to `SUBSCRIPTIONS` subscriptions and publishes on up to `TOPICS` topics. `K` is
/// the type of its key. See [`Config::with_key`] for a node that is `Send`.
///
/// A device without a wall clock passes a wall time of 0. The node then takes the time from its
/// first handshake and advances it with the monotonic clock.
pub struct Node<
    'a,
    const SUBSCRIPTIONS: usize = 1,
    const TOPICS: usize = 2,
    K: ?Sized = dyn Signer + 'a,
> {
    config: Config<'a, K>,
    entropy: Entropy,
    now: Now,
    /// The station's wall time at the first handshake, or the one that was adopted later.
    station_time: Option<Now>,
    reader: FrameReader<'a>,
    connection: Connection<'a>,
    subscriptions: Vec<Subscription<'a>, SUBSCRIPTIONS>,
    next_subscription: u32,
    inbox: Inbox<'a>,
    numbering: Numbering<TOPICS>,
    window: Window<'a>,
    group: Group<'a>,
    /// Holds a decrypted payload or a freshly signed publication.
    scratch: &'a mut [u8],
    discarded: Option<ObjectFault>,
}

impl<'a, const SUBSCRIPTIONS: usize, const TOPICS: usize, K: AsSigner + ?Sized>
    Node<'a, SUBSCRIPTIONS, TOPICS, K>
{
    /// Creates a node. Its first event is [`Event::Dial`].
    // Inlining would keep the temporary copies of the parts in the caller's stack frame.
    #[inline(never)]
    pub fn new<const FRAME: usize, const LANES: usize, const HELD: usize>(
        mut config: Config<'a, K>,
        storage: &'a mut Storage<FRAME, LANES, HELD>,
        mut entropy: Entropy,
    ) -> Self {
        config.link.max_frame = FRAME as u32;
        config.link.capabilities = config.capabilities();
        let seed = Seed::new(entropy.draw());
        let buffers = storage.buffers.as_flattened_mut();
        Self {
            config,
            entropy,
            now: Now::new(Instant::ORIGIN, WallMs::new(0)),
            station_time: None,
            reader: FrameReader::new(&mut storage.input),
            connection: Connection::new(&mut storage.output, seed.fork("dial")),
            subscriptions: Vec::new(),
            next_subscription: 0,
            inbox: Inbox::new(&mut storage.lanes, &mut storage.held, buffers),
            numbering: Numbering::new(config.stored_epoch, seed.fork("epoch").next_u64() as u32),
            window: Window::default(),
            group: Group::new(seed.fork("keyring")),
            scratch: &mut storage.scratch,
            discarded: None,
        }
    }

    /// Resends each publication for up to `duration` and ten minutes at most, until the station
    /// accepts it or refuses it for good. Call this before the node connects. A second call has no
    /// effect.
    ///
    /// `buffer` holds the unsettled publications, each of which needs less than one frame. While it
    /// has room, [`publish`](Self::publish) also works without a link.
    pub fn resend_for(&mut self, duration: Duration, buffer: &'a mut [u8]) {
        self.config.link.capabilities |= RESEND;
        self.window.resend_for(duration, buffer);
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.config.signer().node_id()
    }

    /// The wall time at the last input, or 0 while it is unknown.
    pub fn wall(&self) -> WallMs {
        self.now.wall
    }

    /// Sets the time of a node without a wall clock again, from the current link's handshake. Call
    /// this after [`Event::ClocksDisagree`]. It does nothing without a link, or with a wall time.
    ///
    /// The node then trusts the station as it does after a reboot: by turning the time back, a
    /// station can make expired publications valid again.
    pub fn adopt_station_time(&mut self, now: Now) {
        if let (0, Some(time)) = (now.wall.as_millis(), self.connection.station_time()) {
            self.station_time = Some(time);
            self.connection.handle_established(time);
            self.advance_clock(now);
        }
    }

    /// Whether the link to the station is established.
    pub fn is_connected(&self) -> bool {
        self.connection.peer().is_some()
    }

    /// Whether the station currently serves this subscription.
    pub fn is_subscribed(&self, id: SubscriptionId) -> bool {
        self.subscriptions
            .iter()
            .any(|s| s.id == id && s.is_carried())
    }

    /// Subscribes to the topics that match `filter`. The node resumes after every reconnection.
    ///
    /// # Errors
    /// `BadTopic`, `SystemTopic`, `NoSources` or `TooManySubscriptions`.
    #[inline(never)]
    pub fn subscribe(
        &mut self,
        now: Now,
        realm: RealmId,
        filter: &'a str,
        sources: Sources<'a>,
    ) -> Result<SubscriptionId, Refusal> {
        self.check_subscribe(filter, sources)?;
        Ok(self.add_subscription(now, realm, filter, (sources, false), None))
    }

    /// Like [`subscribe`](Self::subscribe), for a *worker*, which also gets its share of the
    /// anycasts that match `filter`.
    ///
    /// # Errors
    /// The same as for `subscribe`.
    #[inline(never)]
    pub fn subscribe_worker(
        &mut self,
        now: Now,
        realm: RealmId,
        filter: &'a str,
        sources: Sources<'a>,
    ) -> Result<SubscriptionId, Refusal> {
        self.check_subscribe(filter, sources)?;
        Ok(self.add_subscription(now, realm, filter, (sources, true), None))
    }

    fn check_subscribe(&self, filter: &str, sources: Sources<'_>) -> Result<(), Refusal> {
        check_name(filter, topic::check_filter)?;
        match sources {
            Sources::Nodes([]) => Err(Refusal::NoSources),
            _ if self.subscriptions.is_full() => Err(Refusal::TooManySubscriptions),
            _ => Ok(()),
        }
    }

    fn add_subscription(
        &mut self,
        now: Now,
        realm: RealmId,
        filter: &'a str,
        (sources, is_worker): (Sources<'a>, bool),
        saved: Option<SavedStation>,
    ) -> SubscriptionId {
        let id = SubscriptionId(self.next_subscription);
        let jitter = Seed::new(self.entropy.draw()).fork("subscribe");
        let subscription =
            Subscription::new(id, realm, filter, (sources, is_worker), jitter, saved);
        let added = self.subscriptions.push(subscription).is_ok();
        debug_assert!(added, "check_subscribe checks for room");
        self.next_subscription = id.0.wrapping_add(1);
        self.advance_clock(now);
        self.flush();
        id
    }

    /// Ends a subscription and discards its undelivered items. An unknown id is ignored.
    ///
    /// The subscription counts towards `SUBSCRIPTIONS` until earlier output is written.
    pub fn unsubscribe(&mut self, now: Now, id: SubscriptionId) {
        self.advance_clock(now);
        if let Some(subscription) = self.subscriptions.iter_mut().find(|s| s.id == id) {
            subscription.end();
        }
        self.inbox.remove(id);
        self.flush();
    }

    /// Signs and queues a publication. `payload` is one value of canonical CBOR.
    ///
    /// The node seals the payload if the joined group covers the topic. An [`Event::Settled`]
    /// reports the outcome.
    ///
    /// # Errors
    /// See [`Refusal`]. A refused publication uses no sequence number.
    #[inline(never)]
    pub fn publish(
        &mut self,
        now: Now,
        realm: RealmId,
        topic: &str,
        payload: &[u8],
    ) -> Result<Ticket, Refusal> {
        check_name(topic, topic::check_topic)?;
        walk(payload, Simples::Anywhere, PAYLOAD).map_err(Refusal::BadPayload)?;
        let is_covered = self.group.covers(realm, topic);
        if !is_covered && self.group.is_joined() && !topic::matches_any(self.config.unsealed, topic)
        {
            return Err(Refusal::NotSealed);
        }
        let now = self.advance_clock(now);
        let max_frame = match self.connection.peer() {
            Some(station) => self.scratch.len().min(station.max_frame as usize),
            None if self.window.resends() && now.wall.as_millis() != 0 => self.scratch.len(),
            None => return Err(Refusal::NoStation),
        };
        let limit = self.window.max_len().min(max_frame - MAX_HEAD);
        if self.window.is_full() {
            return Err(Refusal::WouldBlock);
        }
        let spare = self.connection.spare().ok_or(Refusal::WouldBlock)?;
        let sequence = publishing::sequence_of(realm, topic);
        let (epoch, seq) = self.numbering.next_number(now.wall, sequence)?;
        let draft = Draft {
            realm,
            topic,
            publisher: self.config.signer().node_id(),
            epoch: Some(epoch),
            seq,
            published_at: now.wall,
            ttl_ms: None,
            one: false,
            body: Body::Payload(payload),
        };
        let mut seal = None;
        if is_covered {
            let key = self.group.keyring.sealing(now, &draft.publisher);
            let (key_id, subkey) = key.map_err(Refusal::NoKey)?;
            seal = Some(Seal {
                key_id,
                subkey,
                entropy: self.entropy.draw_for_nonce(),
            });
        }
        let object = &mut self.scratch[..limit];
        let (signer, room) = (self.config.signer(), self.window.room());
        let publication = publishing::sign(&draft, seal.as_ref(), signer, spare, object, room)?;
        let ticket = Ticket(self.connection.next_id());
        if self.window.resends() {
            self.window.queue(now.mono, ticket, publication)?;
            self.connection.skip_id();
        } else {
            self.window.sent(self.connection.clock(now.mono), ticket);
            self.connection.send(&publish_frame(ticket.0, publication));
        }
        self.numbering.commit(sequence, (epoch, seq));
        self.flush();
        Ok(ticket)
    }

    /// Confirms that the device has durably stored the epoch from [`Refusal::EpochNotKept`].
    pub fn epochs_kept(&mut self, epoch: u64) {
        self.numbering.keep(epoch);
    }

    /// Joins the sealed group of the topics under `prefix`, and leaves any other group.
    ///
    /// An [`Event::KeysWanted`] follows as soon as the wall time is known.
    ///
    /// # Errors
    /// `BadTopic`, `SystemTopic` or `BadGroup`.
    pub fn join_group(&mut self, now: Now, realm: RealmId, prefix: &'a str) -> Result<(), Refusal> {
        check_name(prefix, topic::check_topic)?;
        if topic::is_topic_segment(prefix) {
            return Err(Refusal::BadGroup);
        }
        self.group.join(realm, prefix);
        self.advance_clock(now);
        Ok(())
    }

    /// Answers an [`Event::KeysWanted`] with the group's policy and keys, or with a refusal.
    ///
    /// # Errors
    /// The answer is invalid, or the node no longer waits for it.
    pub fn handle_keys(
        &mut self,
        now: Now,
        which: KeySelector,
        answer: Result<(SealPolicy, &[KeyPeriod]), UnopenedReason>,
    ) -> Result<(), KeysFault> {
        let (now, keyring) = (self.advance_clock(now), &mut self.group.keyring);
        match answer {
            Ok((policy, periods)) => keyring.handle_keys(now, which, policy, periods),
            Err(reason) => keyring.handle_refusal(now, which, reason),
        }
    }

    /// Starts the handshake on a new transport, which replaces any earlier one.
    ///
    /// # Errors
    /// [`LinkError::LocalNotAllowed`]. Close the transport. The node dials again later.
    #[inline(never)]
    pub fn handle_connected(&mut self, now: Now, binding: Binding) -> Result<(), LinkError> {
        let now = self.advance_clock(now).mono;
        self.end_link(CloseReason::Replaced, None, None);
        self.reader.clear();
        let started = self
            .connection
            .start(now, &self.config, binding, self.entropy.draw());
        self.flush();
        started.inspect_err(|_| self.connection.redial(now))
    }

    /// Reports that the transport has ended or could not be opened. The node dials again later.
    ///
    /// Discard any received bytes that the node has not taken.
    pub fn handle_disconnected(&mut self, now: Now) {
        let now = self.advance_clock(now);
        self.end_link(CloseReason::Io, None, None);
        self.connection.redial(now.mono);
        self.flush();
    }

    /// Handles received bytes, and returns how many it took.
    ///
    /// The node stops reading while it has no room for the results of another frame. Pass the rest
    /// again after polling events, writing output or handling a timeout.
    #[must_use]
    pub fn handle_input(&mut self, now: Now, bytes: &[u8]) -> usize {
        self.advance_clock(now);
        let mut rest = bytes;
        // Frames borrow the reader while they change the rest of the node.
        let mut reader = core::mem::take(&mut self.reader);
        if let Err(error) = self.read_frames(&mut reader, &mut rest) {
            self.fail(error);
            self.flush();
        }
        self.reader = reader;
        match self.connection.has_link() {
            true => bytes.len() - rest.len(),
            false => bytes.len(),
        }
    }

    /// The bytes to write to the transport. More may follow once they are written.
    pub fn output(&self) -> &[u8] {
        self.connection.output()
    }

    /// Reports that the transport accepted the first `bytes` of [`output`](Self::output).
    pub fn handle_written(&mut self, now: Now, bytes: usize) {
        let now = self.advance_clock(now);
        self.connection.handle_written(now, bytes);
        self.flush();
    }

    /// Handles all due deadlines. It may be called at any time.
    pub fn handle_timeout(&mut self, now: Now) {
        let now = self.advance_clock(now);
        self.inbox.handle_timeout(now);
        if let Err(error) = self.connection.handle_timeout(now.mono) {
            self.fail(error);
        }
        let clock = self.connection.clock(now.mono);
        let answered = self
            .subscriptions
            .iter_mut()
            .try_for_each(|s| s.handle_timeout(clock));
        if let Err(detail) = answered.and_then(|()| self.window.handle_timeout(clock)) {
            self.end_link(CloseReason::LivenessLost, None, Some(detail));
        }
        self.flush();
    }

    /// When [`handle_timeout`](Self::handle_timeout) must be called next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let parts = [
            self.connection.poll_timeout(),
            self.inbox.poll_timeout(),
            self.window.poll_timeout(),
            self.group.keyring.poll_timeout(),
        ];
        let subscriptions = self.subscriptions.iter().map(Subscription::poll_timeout);
        subscriptions.chain(parts).flatten().min()
    }

    /// Returns the next event. Call it after every input until it returns `None`.
    #[inline(never)]
    pub fn poll_event(&mut self) -> Option<Event<'_>> {
        let now = self.now.mono;
        // Looking for a fact can start a key request, so it comes first.
        let ready = self.ready_lane();
        let notice = |s: &mut Subscription<'_>| Some(Event::Notice(s.id, s.poll_notice(now)?));
        (self.connection.poll_event(now))
            .or_else(|| Some(Event::KeysWanted(self.group.keyring.poll_ask()?.which)))
            .or_else(|| self.window.poll_event())
            .or_else(|| self.discarded.take().map(Event::Discarded))
            .or_else(|| self.subscriptions.iter_mut().find_map(notice))
            .or_else(|| self.deliver(ready?))
    }

    /// Stores and returns the current time. The monotonic clock never goes back.
    fn advance_clock(&mut self, now: Now) -> Now {
        self.now = now.after(self.now);
        if let (0, Some(then)) = (now.wall.as_millis(), self.station_time) {
            let elapsed = self.now.mono.as_micros() - then.mono.as_micros();
            self.now.wall = then.wall.saturating_add(elapsed / 1000);
        }
        self.group.advance(self.now);
        self.now
    }

    /// Queues the next waiting frame if the output is free.
    fn flush(&mut self) {
        self.connection.flush();
        if let (Some(link), []) = (self.connection.established(), self.connection.output()) {
            let (clock, id) = (
                self.connection.clock(self.now.mono),
                self.connection.next_id(),
            );
            for subscription in &mut self.subscriptions {
                subscription.import(self.now);
            }
            let mut subscriptions = self.subscriptions.iter_mut();
            let max_len = link.station.max_frame as usize - MAX_HEAD;
            if let Some(frame) =
                subscriptions.find_map(|s| s.poll_frame(self.now, clock, &link, id))
            {
                self.connection.send(&frame);
            } else if let Some(publication) = self.window.poll_send(clock, id, max_len) {
                self.connection.send(&publish_frame(id, publication));
            }
        }
        self.subscriptions.retain(|s| !s.has_ended());
    }

    fn fail(&mut self, error: LinkError) {
        self.end_link(error.code(), Some(error), Some(error.text()));
    }

    fn end_link(
        &mut self,
        reason: CloseReason,
        error: Option<LinkError>,
        detail: Option<&'static str>,
    ) {
        self.connection.end(self.now.mono, reason, error, detail);
        self.window.handle_link_ended(self.now.mono);
        for subscription in &mut self.subscriptions {
            subscription.interrupt(self.now, reason);
        }
    }
}

fn publish_frame(id: u64, publication: &[u8]) -> Frame<'_> {
    Frame::Publish(Publish {
        id,
        route: Route::All,
        publication,
    })
}

impl<const SUBSCRIPTIONS: usize, const TOPICS: usize, K: AsSigner + ?Sized> fmt::Debug
    for Node<'_, SUBSCRIPTIONS, TOPICS, K>
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.id())
            .field("connected", &self.is_connected())
            .finish_non_exhaustive()
    }
}
