//! Polls the limits and the size of a realm's stream, and reports them to the station for its
//! status and its warnings.
//!
//! Each poll also brings the station and the stream into agreement on batch signatures
//! (`batches.rs`). Under `tidings up`, it checks whether NATS has lost the stream too (`loss.rs`).

use std::time::Duration;

use async_nats::jetstream::stream::Info;
use tidings::backbone::Event;
use tidings::internal::backbone::{LogState, handle_log_state};
use tidings::{RealmId, WallMs};
use tidings_tokio::StationHandle;
use tokio::time::sleep;

use crate::layout::Description;
use crate::loss::LossWatch;
use crate::stream::Stream;
use crate::{batches, policy, setup, size, state};

/// A station appends a heartbeat after 4 s without an entry or a state.
const INTERVAL: Duration = Duration::from_millis(2500);

pub(crate) struct Watcher {
    station: StationHandle,
    realm: RealmId,
    stream: Stream,
    before: Option<Info>,
    evicted: u64,
    /// When NATS stored the oldest message, and its original time if it was uploaded.
    oldest: Option<(WallMs, Option<WallMs>)>,
}

impl Watcher {
    pub(crate) fn new(station: StationHandle, realm: RealmId, stream: Stream) -> Self {
        Self {
            station,
            realm,
            stream,
            before: None,
            evicted: 0,
            oldest: None,
        }
    }

    /// This never returns. A host of `up` passes `loss`, and also watches for a lost stream.
    pub(crate) async fn run(mut self, mut loss: Option<LossWatch>) {
        loop {
            sleep(INTERVAL).await;
            let found = self.stream.find().await.ok().flatten();
            let Some(info) = found.filter(state::is_reliable) else {
                continue;
            };
            batches::align(&self.station, &self.stream, &info.config, loss.is_some()).await;
            if self.stream.wanted().conflict(&info.config).is_none() {
                if let Some(loss) = &mut loss {
                    loss.check(&self.stream, &info).await;
                }
                // An operator has changed the age or the policy. The next poll retries a failure.
                if policy::new_record(&info.config).is_some() {
                    let (api, name) = (self.stream.api(), self.stream.name());
                    setup::update(api, name, &[]).await.ok();
                }
                self.report(info).await;
            }
        }
    }

    pub(crate) async fn report(&mut self, info: Info) {
        self.stream.note(&info);
        let mut state = LogState {
            retention: state::retention(&info.config),
            extent: state::extent(&info.state),
            evicted: 0,
        };
        if let Some(stored_at) = state.extent.oldest_at {
            state.extent.oldest_at = self
                .original_time(&info, stored_at)
                .await
                .or(Some(stored_at));
        }
        let (max_message, is_rare) = (
            self.stream.max_message(&info),
            state.allows_rare_heartbeats(),
        );
        let before = self.before.replace(info.clone());
        let evicted = before.map_or(0, |before| {
            size::evicted(&before, &info, max_message, is_rare)
        });
        self.evicted += evicted;
        state.evicted = self.evicted;
        let realm = self.realm;
        self.station.with(|station, now| {
            handle_log_state(station, now, realm, state);
            if evicted > 0 {
                station.handle_backbone(now, Event::Evicted { realm });
            }
        });
    }

    /// The original time of the oldest message, for as long as that is an uploaded one.
    async fn original_time(&mut self, info: &Info, stored_at: WallMs) -> Option<WallMs> {
        Description::of(&info.config)?.upload?;
        let is_known = |(at, original): (_, Option<_>)| at == stored_at || original.is_none();
        if !self.oldest.is_some_and(is_known)
            && let Ok(time) = self.stream.time_of(info.state.first_sequence).await
        {
            // Only an uploaded entry is older than its message.
            self.oldest = Some((stored_at, (time < stored_at).then_some(time)));
        }
        self.oldest.and_then(|(_, original)| original)
    }
}
