//! Injects the faults that `tidings demo` shows: a cut link, a suspended node and a station
//! restart.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidings::RealmId;
use tidings::crypto::SecretKey;
use tidings_tokio::{LogStore, Retention, StationServer, StationServerBuilder};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::error::{broken, no_folder};
use crate::files::keyfile;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::signals::Shutdown;

/// The realm that the restartable station keeps on disk.
pub(super) const KEPT_REALM: &str = "demo-kept";
/// Longer than two missed probes.
const SUSPENSION: Duration = Duration::from_millis(4500);
const DOWN: Duration = Duration::from_millis(700);
/// The keepalive interval of the slow station, which must detect the suspended node.
const PROBE: Duration = Duration::from_secs(1);

/// A station that restarts with the same address, key and folder.
pub(super) struct RestartableStation {
    seed: Zeroizing<[u8; 32]>,
    folder: PathBuf,
    pub(super) server: StationServer,
}

impl RestartableStation {
    pub(super) async fn start(folder: &Path) -> Result<Self, Failure> {
        let seed = keyfile::random_seed()?;
        let server = keeping_station(SecretKey::from_seed(*seed), "127.0.0.1:0", folder).await?;
        Ok(Self {
            seed,
            folder: folder.to_owned(),
            server,
        })
    }

    async fn start_again(&mut self, at: SocketAddr) -> Result<(), Failure> {
        let key = SecretKey::from_seed(*self.seed);
        self.server = keeping_station(key, &at.to_string(), &self.folder).await?;
        Ok(())
    }
}

pub(super) async fn keeping_station(
    key: SecretKey,
    listen: &str,
    folder: &Path,
) -> Result<StationServer, Failure> {
    let store = LogStore::open(folder, RealmId::of_name(KEPT_REALM));
    let store = store.map_err(|error| no_folder(&error))?;
    let builder = builder(key, listen)?.keep(store, Retention::default());
    builder.start().await.map_err(|error| broken(&error))
}

/// Starts a station that keeps no realm.
pub(super) async fn station(
    key: SecretKey,
    listen: &str,
    slowed_by: Duration,
) -> Result<StationServer, Failure> {
    let mut builder = builder(key, listen)?;
    // The other stations keep the default, so a busy machine does not disconnect the publisher.
    if !slowed_by.is_zero() {
        builder = builder.probe_every(PROBE).delay_writes(slowed_by);
    }
    builder.start().await.map_err(|error| broken(&error))
}

fn builder(key: SecretKey, listen: &str) -> Result<StationServerBuilder, Failure> {
    StationServer::builder(key)
        .listen(&format!("tcp://{listen}"))
        .map_err(|error| broken(&error))
}

/// The targets of the faults.
pub(super) struct Faults {
    pub(super) cut: Arc<Notify>,
    pub(super) suspender: mpsc::Sender<Duration>,
    pub(super) restartable: RestartableStation,
    /// Messages for the screen.
    pub(super) announcer: mpsc::Sender<String>,
}

impl Faults {
    /// Injects the faults over roughly `pace` and returns the restarted station.
    pub(super) async fn inject(mut self, pace: Duration) -> Result<RestartableStation, Failure> {
        let began = Instant::now();
        // A signal cancels the faults that have not begun. A killed station is still restarted.
        let at =
            |share: f64| Shutdown::cancels(tokio::time::sleep_until(began + pace.mul_f64(share)));
        if at(0.12).await.is_none() {
            return Ok(self.restartable);
        }
        self.cut.notify_waiters();
        self.announce("latest_only is cut from station A");
        if at(0.2).await.is_none() {
            return Ok(self.restartable);
        }
        let woken = Instant::now() + SUSPENSION;
        self.suspender.try_send(SUSPENSION).ok();
        self.announce(&format!(
            "ordered sleeps for {}",
            format::duration(SUSPENSION)
        ));
        if at(0.72).await.is_none() {
            return Ok(self.restartable);
        }
        let address = self.restartable.server.local_addr();
        self.announce("station C is killed");
        self.restartable.server.kill().await;
        tokio::time::sleep(DOWN).await;
        self.restartable.start_again(address).await?;
        self.announce("station C restarts and has only its kept realm");
        Shutdown::cancels(tokio::time::sleep_until(woken)).await;
        Ok(self.restartable)
    }

    fn announce(&self, what: &str) {
        // Drop the message if the screen is not reading.
        self.announcer.try_send(what.to_owned()).ok();
    }
}
