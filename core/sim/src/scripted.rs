//! A station that misbehaves on command, for testing clients, drivers and applications.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::fmt;

use bytes::{Buf, BytesMut};
use tidings::code::{CloseReason, OutcomeCode, PublishRefusal, SubscribeRefusal};
use tidings::internal::sim::LinkTable;
use tidings::pump::Machine;
use tidings::wire::{
    Frame, FrameSplit, Phase, Published, Records, Refused, capability, next_frame,
};
use tidings::{
    Action, ConfigError, Duration, Entropy, Instant, Intake, LinkError, LinkEvent, LinkId, Misuse,
    Now, Ready, Seed, Station, StationConfig, Transmit, Turn, soonest,
};

/// A link with this many queued bytes produces no more output until some are sent.
const QUEUE_BYTES: usize = 4 << 20;

/// A kind of frame that a station sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FrameKind {
    /// `challenge` and `hello`.
    Handshake,
    /// The answer to a `ping`.
    Pong,
    /// The answer to a `subscribe`: `subscribed` or `refused`.
    Subscribed,
    /// The answer to a `publish`.
    Published,
    /// A publication for a subscriber.
    Event,
    /// A subscription's periodic position report.
    Progress,
    /// A report of publications that the station could not send.
    Skipped,
}

impl FrameKind {
    fn of(body: &[u8]) -> Option<Self> {
        Some(match Frame::decode(body, Phase::Established) {
            // The station's own frames fail to decode only if they belong to another phase.
            Err(_) => Self::Handshake,
            Ok(Frame::Pong(_)) => Self::Pong,
            Ok(Frame::Subscribed(_) | Frame::Refused(_)) => Self::Subscribed,
            Ok(Frame::Published(_)) => Self::Published,
            Ok(Frame::Event(_)) => Self::Event,
            Ok(Frame::Progress(_)) => Self::Progress,
            Ok(Frame::Skipped(_)) => Self::Skipped,
            Ok(_) => return None,
        })
    }
}

/// How a [`ScriptedStation`] deviates from a normal station. The default has no deviations.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Script {
    /// The delay of each affected kind. `None` withholds it.
    delays: BTreeMap<FrameKind, Option<Duration>>,
    subscribe_refusal: Option<SubscribeRefusal>,
    publish_refusal: Option<PublishRefusal>,
    lookup_answer: Option<Vec<u8>>,
}

impl Script {
    /// Discards frames of this kind. The station behaves as if it had sent them.
    pub fn withhold(mut self, kind: FrameKind) -> Self {
        self.delays.insert(kind, None);
        self
    }

    /// Sends frames of this kind late. Other kinds overtake them.
    ///
    /// A link holds back all its output while 4 MiB of delayed frames are waiting.
    pub fn delay(mut self, kind: FrameKind, by: Duration) -> Self {
        self.delays.insert(kind, Some(by));
        self
    }

    /// Refuses every new subscription.
    pub fn refuse_subscriptions(mut self, reason: SubscribeRefusal) -> Self {
        self.subscribe_refusal = Some(reason);
        self
    }

    /// Refuses every publication.
    pub fn refuse_publications(mut self, reason: PublishRefusal) -> Self {
        self.publish_refusal = Some(reason);
        self
    }

    /// Answers every lookup of records with these concatenated records.
    pub fn answer_lookups(mut self, records: &[u8]) -> Self {
        self.lookup_answer = Some(records.to_vec());
        self
    }

    /// Returns the scripted answer to a request, if there is one.
    fn answer(&self, request: &[u8]) -> Option<Frame<'_>> {
        match Frame::decode_with(request, capability::RECORDS).ok()? {
            Frame::FindRecords(find) => Some(Frame::Records(Records {
                id: find.id,
                reason: None,
                records: self.lookup_answer.as_deref()?,
            })),
            Frame::Subscribe(subscribe) => Some(Frame::Refused(Refused {
                id: subscribe.id,
                limit: None,
                reason: self.subscribe_refusal?,
            })),
            Frame::Publish(publish) => Some(Frame::Published(Published {
                id: publish.id,
                limit: None,
                reason: Some(self.publish_refusal?),
                outcome: OutcomeCode::Refused,
                subscribers: 0,
            })),
            _ => None,
        }
    }
}

/// One link's output, after the script was applied.
#[derive(Debug, Default)]
struct ScriptedLink {
    /// The link's id in the inner station. `None` after a restart.
    inner: Option<LinkId>,
    /// Frames by the time at which they may be sent.
    queue: VecDeque<(Instant, Vec<u8>)>,
    queued_bytes: usize,
    /// Whether a `Ready` action is outstanding.
    ready: bool,
    /// Whether a `Close` action was queued.
    closing: bool,
}

impl ScriptedLink {
    fn enqueue(&mut self, now: Instant, script: &Script, mut frames: &[u8]) {
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(frames, u32::MAX) {
            let rule = FrameKind::of(body).and_then(|kind| script.delays.get(&kind));
            if let Some(delay) = rule.copied().unwrap_or(Some(Duration::ZERO)) {
                let due = now.saturating_add(delay);
                let index = self.queue.partition_point(|(at, _)| *at <= due);
                self.queue.insert(index, (due, frames[..taken].to_vec()));
                self.queued_bytes += taken;
            }
            frames = &frames[taken..];
        }
    }

    fn next_due(&self) -> Option<Instant> {
        self.queue.front().map(|(at, _)| *at)
    }

    fn has_due(&self, now: Instant) -> bool {
        self.next_due().is_some_and(|at| at <= now)
    }
}

/// A real [`Station`] that refuses, withholds, delays and restarts on command.
///
/// Drive it through [`Machine`], like any station. Check `poll_timeout` after writing too, because
/// a delay starts in `poll_transmit`.
///
/// Use it only in tests. It accepts unencrypted links, and its nonces are predictable.
///
/// ```
/// use tidings::crypto::SecretKey;
/// use tidings_sim::{FrameKind, Script, ScriptedStation};
/// use tidings::{Instant, Now, StationConfig, WallMs};
///
/// let now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));
/// let config = || StationConfig::new(SecretKey::from_seed([1; 32]));
/// let mut station = ScriptedStation::new(config, now)?;
/// // Publishers now get no answer.
/// station.set_script(Script::default().withhold(FrameKind::Published));
/// # Ok::<(), tidings::ConfigError>(())
/// ```
pub struct ScriptedStation {
    config: Box<dyn Fn() -> StationConfig + Send + Sync>,
    /// Seeds each run of the inner station.
    entropy: Entropy,
    station: Station,
    script: Script,
    now: Now,
    links: LinkTable<ScriptedLink>,
    closes: VecDeque<(LinkId, CloseReason)>,
}

impl ScriptedStation {
    /// Starts a station that behaves normally. `config` is called again at each restart.
    ///
    /// # Errors
    /// If the configuration is invalid.
    pub fn new(
        config: impl Fn() -> StationConfig + Send + Sync + 'static,
        now: Now,
    ) -> Result<Self, ConfigError> {
        let mut entropy = super::entropy(0);
        Ok(Self {
            station: start(config(), &mut entropy, now)?,
            config: Box::new(config),
            entropy,
            script: Script::default(),
            now,
            links: LinkTable::default(),
            closes: VecDeque::new(),
        })
    }

    /// Replaces the script on all links. Frames that are already delayed keep their send time.
    pub fn set_script(&mut self, script: Script) {
        self.script = script;
    }

    /// Simulates a crash and restart. Every link closes without a `goodbye`, and all subscriptions
    /// and retained publications are lost. The script stays.
    ///
    /// # Errors
    /// If the new configuration is invalid. The station then keeps running.
    pub fn restart(&mut self, now: Now) -> Result<(), ConfigError> {
        self.station = start((self.config)(), &mut self.entropy, now)?;
        self.now = now;
        for (id, link) in self.links.iter_mut() {
            if !core::mem::take(link).closing {
                self.closes.push_back((id, CloseReason::Io));
            }
            link.closing = true;
        }
        Ok(())
    }

    /// Returns the inner station, for calls such as `id`, `status`, `publish` and `purge`.
    /// Its link ids differ from those of the scripted station.
    pub fn station(&mut self) -> &mut Station {
        &mut self.station
    }

    fn by_inner(&mut self, inner: LinkId) -> Option<(LinkId, &mut ScriptedLink)> {
        let mut links = self.links.iter_mut();
        links.find(|(_, link)| link.inner == Some(inner))
    }
}

fn start(config: StationConfig, entropy: &mut Entropy, now: Now) -> Result<Station, ConfigError> {
    let config = config.allow_local(true).build()?;
    let bytes = entropy.draw();
    Ok(Station::new(
        config,
        Seed::new(bytes),
        Entropy::from_hardware(bytes),
        now,
    ))
}

impl Machine for ScriptedStation {
    fn handle_link(&mut self, now: Now, event: LinkEvent) -> Result<LinkId, Misuse> {
        self.now = now;
        let LinkEvent::Down { link: id, reason } = event else {
            let inner = Some(self.station.handle_link(now, event)?);
            return Ok(self.links.insert(ScriptedLink {
                inner,
                ..ScriptedLink::default()
            }));
        };
        if let Some(link) = self.links.remove(id).ok_or(Misuse::DeadHandle)?.inner {
            self.station
                .handle_link(now, LinkEvent::Down { link, reason })?;
        }
        Ok(id)
    }

    fn handle_input(
        &mut self,
        now: Now,
        link: LinkId,
        input: &mut BytesMut,
    ) -> Result<Intake, LinkError> {
        self.now = now;
        let Some((inner, link)) = self.links.get_mut(link).and_then(|l| Some((l.inner?, l))) else {
            input.clear();
            return Ok(Intake::Open);
        };
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(input, u32::MAX) {
            if let Some(answer) = self.script.answer(body) {
                if link.queued_bytes >= QUEUE_BYTES {
                    return Ok(Intake::Paused);
                }
                let mut frame = Vec::new();
                answer.encode_framed(&mut frame);
                link.enqueue(now.mono, &self.script, &frame);
                input.advance(taken);
                continue;
            }
            let mut frame = BytesMut::from(&input[..taken]);
            let intake = self.station.handle_input(now, inner, &mut frame)?;
            input.advance(taken - frame.len());
            if intake != Intake::Open || !frame.is_empty() {
                return Ok(intake);
            }
        }
        // The station applies its size and time limits to the incomplete frame.
        self.station.handle_input(now, inner, input)
    }

    fn handle_written(&mut self, now: Now, link: LinkId, _bytes: usize) {
        self.now = now;
        // `poll_transmit` has reported the bytes. The station needs only the time.
        if let Some(inner) = self.links.get(link).and_then(|link| link.inner) {
            self.station.handle_written(now, inner, 0);
        }
    }

    fn handle_timeout(&mut self, now: Now) -> Turn {
        self.now = now;
        self.station.handle_timeout(now)
    }

    fn close_link(&mut self, now: Now, link: LinkId, reason: CloseReason) -> Result<(), Misuse> {
        self.now = now;
        let inner = self.links.get(link).ok_or(Misuse::DeadHandle)?.inner;
        inner.map_or(Ok(()), |inner| self.station.close_link(now, inner, reason))
    }

    fn poll_action(&mut self) -> Option<Action> {
        if let Some((link, reason)) = self.closes.pop_front() {
            return Some(Action::Close { link, reason });
        }
        while let Some(action) = self.station.poll_action() {
            match action {
                Action::Ready(Ready::Link(inner)) => {
                    if let Some((id, link)) = self.by_inner(inner)
                        && !core::mem::replace(&mut link.ready, true)
                    {
                        return Some(Action::Ready(Ready::Link(id)));
                    }
                }
                Action::Close {
                    link: inner,
                    reason,
                } => {
                    if let Some((id, link)) = self.by_inner(inner) {
                        link.closing = true;
                        return Some(Action::Close { link: id, reason });
                    }
                }
                other => return Some(other),
            }
        }
        let mut links = self.links.iter_mut();
        let (id, link) = links.find(|(_, link)| !link.ready && link.has_due(self.now.mono))?;
        link.ready = true;
        Some(Action::Ready(Ready::Link(id)))
    }

    fn poll_transmit(&mut self, link: LinkId, out: &mut Vec<u8>) -> Option<Transmit> {
        let link = self.links.get_mut(link)?;
        let inner = link.inner?;
        while !link.has_due(self.now.mono) {
            let mut frames = Vec::new();
            if link.queued_bytes < QUEUE_BYTES
                && let Some(transmit) = self.station.poll_transmit(inner, &mut frames)
            {
                frames.extend_from_slice(transmit.body());
                self.station.handle_written(self.now, inner, frames.len());
                link.enqueue(self.now.mono, &self.script, &frames);
            } else {
                link.ready = false;
                return None;
            }
        }
        let (_, frame) = link.queue.pop_front()?;
        link.queued_bytes -= frame.len();
        out.extend_from_slice(&frame);
        Some(Transmit {
            head: frame.len(),
            body: None,
            more: true,
        })
    }

    fn poll_timeout(&self) -> Option<Instant> {
        // Frames that are already due are announced by `poll_action`.
        let delayed = self
            .links
            .iter()
            .map(|(_, link)| link.next_due().filter(|at| *at > self.now.mono));
        delayed.fold(self.station.poll_timeout(), soonest)
    }
}

impl fmt::Debug for ScriptedStation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScriptedStation")
            .field("id", &self.station.id())
            .field("script", &self.script)
            .finish_non_exhaustive()
    }
}
