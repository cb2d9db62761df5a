//! Chooses the size of a kept realm's new stream if the settings name none.
//!
//! Without a size, one publisher could fill JetStream's store, which would stop all others and also
//! its own revocation. So the stream gets the size of a log on disk, or less if the room is short.
//! JetStream reserves sizes, and the new streams of a station share at most half of what it can
//! still reserve. The rest stays free for the records and for later realms.
//!
//! A client can read its account's limits, but not those of a server. So a station measures the
//! room with an empty *probe* stream, which it deletes at once. It must not create the real stream
//! too large and then shrink it: a cluster of NATS 2.9.10 repeats the first size when it restarts,
//! and crashes if that no longer fits.
//!
//! A default never fails a start. If not even the smallest size fits, the stream gets none.

use std::time::Duration;

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::{Config, Info};
use tidings::RealmId;
use tidings::store::Retention;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::api::Api;
use crate::fault::{Attempt, Fault};
use crate::layout::{SharedRoom, Wanted};
use crate::setup;

const MIB: i64 = 1 << 20;
/// The leader of a cluster can take a second to learn that a probe's room is free again.
const SETTLE: Duration = Duration::from_millis(1500);
/// The probes of other stations can make an attempt fail.
const ATTEMPTS: usize = 4;

impl SharedRoom {
    pub(crate) fn new(realms: impl Iterator<Item = RealmId>) -> Self {
        Self {
            realms: realms.collect(),
            share: Mutex::default(),
        }
    }

    /// Creates a stream with `config` and the default size, unless another station does so first.
    pub(crate) async fn create(&self, api: &Api, wanted: &Wanted, config: Config) -> Attempt<Info> {
        let mut share = self.share.lock().await;
        for attempt in 1..=ATTEMPTS {
            if let Some(info) = setup::get(api, wanted).await? {
                return Ok(info);
            }
            match self.try_create(api, wanted, &config, &mut share).await {
                Ok(Some(info)) => return Ok(info),
                Err(fault) if lacks_room(&fault) => {
                    // If the pause has not helped, somebody has taken the room.
                    share.take_if(|_| attempt == 2);
                }
                Err(fault) if fault.is_transient() && attempt == ATTEMPTS => return Err(fault),
                Err(fault) if fault.is_transient() => {}
                // If the cause is not the size, the last request meets it again.
                Ok(None) | Err(_) => break,
            }
            sleep(SETTLE).await;
        }
        setup::create(api, wanted, config).await
    }

    /// Returns `None` if no size fits.
    async fn try_create(
        &self,
        api: &Api,
        wanted: &Wanted,
        config: &Config,
        share: &mut Option<i64>,
    ) -> Attempt<Option<Info>> {
        if share.is_none() {
            *share = self.measure(api, wanted, config).await?;
        }
        let Some(max_bytes) = *share else {
            return Ok(None);
        };
        let config = Config {
            max_bytes,
            ..config.clone()
        };
        let info = setup::create(api, wanted, config).await?;
        if max_bytes < largest() {
            tracing::warn!(
                stream = info.config.name,
                "JetStream has little room, so a kept realm's new stream holds only {} MiB; to choose its size, set keep_bytes",
                max_bytes / MIB
            );
        }
        Ok(Some(info))
    }

    /// The largest size, in whole MiB, that JetStream can reserve twice for each missing stream.
    async fn measure(&self, api: &Api, wanted: &Wanted, config: &Config) -> Attempt<Option<i64>> {
        let (layout, mut missing) = (wanted.layout(), 0_i64);
        for &realm in &self.realms {
            missing += i64::from(setup::get(api, &layout.log(realm, None)).await?.is_none());
        }
        let probe = layout.probe();
        let fits = |size: i64| {
            let config = Config {
                max_bytes: 2 * missing.max(1) * size,
                num_replicas: config.num_replicas,
                ..probe.config.clone()
            };
            can_create(api, &probe, config)
        };
        // A killed station may have left its probe behind.
        if setup::get(api, &probe).await?.is_some() {
            delete(api, &probe).await;
        }
        let (mut size, mut refused) = (largest(), None);
        while size > 0 && !fits(size).await? {
            refused = Some(size);
            size = size / MIB * 3 / 4 * MIB;
        }
        // A stream keeps its size, so rule out that another station's probe held the room.
        if let Some(refused) = refused {
            sleep(SETTLE).await;
            if fits(refused).await? {
                return Err(Fault::transient("the room in JetStream is changing"));
            }
        }
        Ok(Some(size).filter(|size| *size > 0))
    }
}

/// Creates any other stream. The probe of another station may hold all the room for a moment.
pub(crate) async fn create_despite_probes(
    api: &Api,
    wanted: &Wanted,
    config: Config,
) -> Attempt<Info> {
    for _ in 1..ATTEMPTS {
        match setup::create(api, wanted, config.clone()).await {
            Err(fault) if lacks_room(&fault) => sleep(SETTLE).await,
            result => return result,
        }
    }
    setup::create(api, wanted, config).await
}

fn largest() -> i64 {
    Retention::default().bytes.cast_signed()
}

async fn can_create(api: &Api, probe: &Wanted, config: Config) -> Attempt<bool> {
    let created = setup::create(api, probe, config).await;
    if created.as_ref().is_err_and(lacks_room) {
        return Ok(false);
    }
    // A request without an answer may have created the stream too.
    delete(api, probe).await;
    created.map(|_| true)
}

async fn delete(api: &Api, probe: &Wanted) {
    api.delete(format!("STREAM.DELETE.{}", probe.config.name))
        .await;
}

/// Whether JetStream has refused a stream because of its size.
fn lacks_room(fault: &Fault) -> bool {
    match fault.code {
        // A cluster also sends this code while a server is down, but then with another text.
        Some(ErrorCode::CLUSTER_NO_PEERS) => fault.to_string().contains("insufficient storage"),
        Some(
            ErrorCode::ACCOUNT_RESOURCES_EXCEEDED
            | ErrorCode::STORAGE_RESOURCES_EXCEEDED
            | ErrorCode::STREAM_MAX_STREAM_BYTES_EXCEEDED,
        ) => true,
        _ => false,
    }
}
